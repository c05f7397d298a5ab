"""`covey image`, `covey build`, `covey login` and `covey logout`.

* `group` lists, pulls and removes images; `transfers` loads, saves, tags and pushes those that the cluster keeps.
* `build` is the command; `covey.builds` does the work.
* `registry_logins`: the cluster's logins at registries.
"""
