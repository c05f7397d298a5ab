"""`covey image`, `covey build`, `covey login` and `covey logout`.

* `group` lists, pulls and removes images; `transfers` loads, saves, tags and pushes those that the cluster keeps.
* `build` is the command; `builder` chooses buildah or Docker for it, and `builder_process` runs and ends them.
* `buildah` makes that builder give Docker's image: `dockerfile` reads the steps, `contexts` copies the files that they
  read, `buildah_steps` adds what its cache overlooks, and `buildah_syntax` names what older versions lack.
* `registry_logins`: the cluster's logins at registries.
"""
