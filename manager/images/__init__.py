"""The images that the cluster keeps: their names, and which nodes hold their blobs. Pure. See ADR 35.

The store has a `ClusterImage` for each, and never its bytes. An image is *in use* while it has a name or a revision
refers to it. `manager.api.images` serves the requests, and has the nodes make the copies.

* `catalog`: finds images, and says what refers to them and whether copies are missing.
* `changes`: loads, names, and what holders report.
* `holders`: which nodes should hold an image.
* `copy_planner`: has copies made and dropped, and deletes what is no longer in use.
"""
