"""`covey image`, `covey build`, `covey login` and `covey logout`.

* `group` lists, pulls and removes images; `transfers` loads, saves, tags and pushes those that the cluster keeps.
* `build` is the command; `builder` runs buildah, podman or docker for it.
* `registry_logins`: the cluster's logins at registries.
"""
