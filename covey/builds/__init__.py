"""Builds images, for `covey build` and for the gateway's `POST /build`. It blocks, and its output goes to standard error.

* `builder` chooses buildah or Docker, and `builder_process` runs and ends them.
* `buildah` makes that builder give Docker's image: `dockerfile` reads the steps, `contexts` copies the files that they
  read, `buildah_steps` adds what its cache overlooks, and `buildah_syntax` names what older versions lack.
* `buildah_copies` and `buildah_mounts` rewrite those steps, by what `stage_state` knows and `patterns` match.
  `buildah_removals` finds what an old buildah has deleted under mounts. `buildah_health`, `buildah_volumes`
  and `cache_lock` do what it cannot.
* `buildah_output` shows the user's steps in the place of those that buildah got.
* `named_paths` says which files of a context a client has to send.
* `cluster_transfers` brings base images from the cluster, and built images into it; `buildah_export` reads only
  the layers that the cluster lacks.

A step whose inputs are not certain is left as it is, and built without the cache, or else refused.
"""
