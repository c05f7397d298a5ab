"""The images that the cluster keeps: their names, and which nodes hold their blobs. Pure.

The store has a `ClusterImage` for each, and never its bytes. An image is *in use* while it has a name or a revision
refers to it. One whose last name went to another image is *listed* for a day more, but is not in use: it is neither
backed up nor missed. `manager.images.runner` serves the requests, and has the nodes make the copies.

* `catalog`: finds images, and says what refers to them and whether copies are missing.
* `changes`: loads, names, and what holders report.
* `holders`: which nodes should hold an image.
* `copy_planner`: replicates images to their holders, and collects those that are no longer in use.
* `tag_checks`: which tags of registries the leader asks about, to tell people of newer images.

Up to three nodes hold an image: managers first, then workers, and drained workers last.

* No name is set or moved until all images of an archive have arrived and are verified. A load fails if no second node
  has room, and leaves 64 MiB free. The blobs of an interrupted load, or of a deleted image, go after about two minutes.
* A copy is made anew if its holder is down for 30 s, is removed, or has lost or damaged a blob. When holders change, an
  old copy is removed once three others are complete. A reader whose holder fails goes on with the next, from the same
  byte.
* All blobs pass through a manager. A worker may read only the images that it holds, that one of its tasks needs, or
  that somebody pulls to it.
* A cluster that is restored from a file uses the blobs that holders still have, even if one joins as a new node. They
  delete those of images that were loaded after the backup.

Why no registry: as a service it needs an image, a port, certificates and a volume that outlives a node, and on each
node's loopback other users of the host could reach it. Nodes that fetched from each other would need a port, and
workers would have to trust each other. Copies on every node would fill disks with images that most never run.
"""
