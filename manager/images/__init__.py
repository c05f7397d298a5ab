"""The images that the cluster keeps: their names, and which nodes hold their blobs. Pure. See ADR 35.

The store has a `ClusterImage` for each, and never its bytes. An image is *in use* while it has a name or a revision
refers to it. One whose last name went to another image is *listed* for a day more, but is not in use: it is neither
backed up nor missed. `manager.images.runner` serves the requests, and has the nodes make the copies.

* `catalog`: finds images, and says what refers to them and whether copies are missing.
* `changes`: loads, names, and what holders report.
* `holders`: which nodes should hold an image.
* `copy_planner`: replicates images to their holders, and collects those that are no longer in use.
* `tag_checks`: which tags of registries the leader asks about, to tell people of newer images.
"""
