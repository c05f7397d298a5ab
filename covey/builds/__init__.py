"""Builds images, for `covey build` and for the gateway's `POST /build`. It blocks, and its output goes to standard error.

* `builder` chooses buildah or Docker, and `builder_process` runs and ends them.
* `buildah` makes that builder give Docker's image: `dockerfile` reads the steps, `contexts` copies the files that they
  read, `buildah_steps` adds what its cache overlooks, and `buildah_syntax` names what older versions lack.
* `named_paths` says which files of a context a client has to send.
* `cluster_transfers` brings base images from the cluster, and built images into it; `buildah_export` reads only
  the layers that the cluster lacks.

The reading of Dockerfiles does not grow: a step whose inputs are not certain is built without the cache (ADR 53).
"""
