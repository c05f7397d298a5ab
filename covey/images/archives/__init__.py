"""Reads and writes the archives in which images travel without a registry, in constant memory.

There are two formats, and Docker writes both into one archive since version 25:

* The OCI image layout: `index.json` leads to manifests, and each file is `blobs/sha256/DIGEST`.
* That of `docker save`: `manifest.json` lists the files of each image's configuration and layers. It has no manifests,
  so they are made here, always in the same way.

Nothing is unpacked: a file of an archive is a range of its bytes, so no name in it can reach a file of this machine.

* `contents`: the files of an archive or a folder, by name. `spool`: gives a stream, or a compressed archive, a file.
* `documents`: the JSON of both formats.
* `reading`: finds the images. `writing`: makes an archive that has both formats.
"""
