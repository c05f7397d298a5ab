"""Backups in restic repositories: the destination, and all that is done there. It needs no cluster.

* `destination`: reads the secret that names the destination.
* `databases`: the databases that Covey knows. `dumped_files`: which files of volumes a dump stands for.
* `tags`: what a snapshot says of its backup.
* `retention`: which backups of a series stay.
* `selection`: which backups people mean by their names.
* `io.restic`: runs restic on one repository. Nodes use only its `save` and `read`.
* `io.catalog`: the series of a destination, their keys and their whole backups, for whoever has the owner's password.

Credentials never stand in an argument, a file or a message of an error.
"""
