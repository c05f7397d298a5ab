"""Images outside a node's store, for managers, agents and clients alike.

* `registry` asks registries through skopeo, with the host's mirrors and CA files, and turns its errors into reasons.
* `node_names` shortens and selects the names in a node's list of images.
* `archives` reads and writes the files of `docker save` and OCI image layouts.
"""
