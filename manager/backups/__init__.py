"""Decides what is saved when, and what a restore has to do. `manager.api.backup` has the nodes and restic do it.

* `destination`: the secret that names the destination, and what may not be done with it.
* `sources`: the copies of volumes and the tasks that a service's backups are of, and the cluster's own.
* `planner`: keeps a `BackupSeries` for each of them, begins attempts, and records how they end.
* `known_series`: what the store knows better than the destination's list.
* `restore_target`: the slot and the node that get a restore.
* `restore_plan`: where the backups that people have chosen go, and what the store notes before and after.
* `cluster_restore`: the data that a restored cluster waits for.

What always holds:

* Only a copy that a slot claims now is saved. So a superseded one never is, nor one that a dump is being loaded into.
* While the cluster is paused, as after its restore, nothing is written to the destination or removed there.
* Only a copy that is as new as its series has the series' lineage, unless somebody has chosen it for the slot.
* A series has one attempt or check at a time. A due time stays owed until one succeeds.
* The stable revision decides: canaries are not saved, and a candidate's settings count once it is promoted.
"""
