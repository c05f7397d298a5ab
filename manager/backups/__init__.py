"""Decides what is saved when, and what a restore has to do. `runner` carries that out, with nodes and restic.

* `destination`: the secret that names the destination, and the checks that guard it.
* `sources`: finds what is to be saved (`BackupItem`): copies of volumes, dumps, and the cluster's state and images.
* `planner`: keeps a `BackupSeries` for each such item, begins attempts to save it, and records how they end.
* `known_series`: corrects the destination's list of series by what the store knows, such as backups that are missing.
* `restore_target`: the slot and the node that get a restore.
* `restore_warnings`: what a restore cannot close, hold back or undo.
* `restore_plan`: where the backups that people have chosen go.
* `restore_progress`: what the store notes before, during and after a restore.
* `cluster_restore`: the data that a restored cluster waits for.

Invariants:

* A copy is saved only while a slot claims it, and no dump is being loaded into it. So a superseded copy is never saved.
* While the cluster is paused, as after its restore, nothing is written to the destination or removed there.
* A copy whose data is older than the newest backup of a series does not have that series' lineage, so it cannot add old
  data to the series. The exception is a copy that somebody has chosen for the slot.
* A series has one attempt or check at a time. A backup that is due stays due (`owed_ns`) until an attempt succeeds.
* The stable revision decides: canaries are not saved, and a candidate's settings count once it is promoted.
"""
