"""Images outside a node's store, for managers, agents and clients alike.

* `registry` asks registries through skopeo, with the host's mirrors and CA files, and turns its errors into reasons.
* `archives` reads and writes the files of `docker save` and OCI image layouts.
"""
