"""Decides what is saved when, and what a restore has to do. `runner` carries that out, with nodes and restic.

* `destination`: the secret that names the destination, and the checks that guard it.
* `sources`: finds what is to be saved (`BackupItem`): bound volumes, dumps, and the cluster's state and images.
* `schedules`: chooses among the items, by the schedules of services and the defaults. `coverage` lists the result.
* `recovery_basis`: notices changes after which the cluster's state is saved ahead of its schedule.
* `dump_or_files`: which servers Covey dumps unasked, and when their files are saved instead.
* `series_upkeep`: keeps a `BackupSeries` for each chosen item. `planner` begins attempts to save it, and records how
  they end.
* `stamps`: notices backups that the store does not know, because it has gone back in time with its disk.
* `known_series`: corrects the destination's list of series by what the store knows, such as backups that are missing.
* `shared_series`: finds the backups of a shared volume by the name of any of its services.
* `other_service`: what a restore into another service does for its passwords.
* `restore_target`: the slot and the node that get a restore.
* `restore_warnings`: what a restore cannot close, hold back or undo.
* `restore_plan`: where the backups that people have chosen go.
* `restore_progress`: what the store notes before, during and after a restore.
* `cluster_restore`: what the restore of a cluster changes about its series and dumps.

Invariants:

* A volume is saved only while a slot is bound to it, it is ready, and no dump is being loaded into it.
* A volume is saved once, unless several services that write to it have schedules of their own.
* While the cluster is paused, as after its restore, nothing is written to the destination or removed there.
* A series is of one volume id, and a node saves no directory with another id or generation, or with a lower stamp. So
  old data enters a series only by a restore, or if the store has gone back too. Then earlier backups are protected.
* A series has one attempt or check at a time. A backup that is due stays due (`owed_ns`) until an attempt succeeds.
* The stable revision decides: canaries are not saved, and a candidate's settings count once it is promoted.

A restore of several volumes marks each before it writes it, and clears all marks in one transaction. They cannot be
exchanged in one step, because they may be on different file systems. `stamps` compares the series with the store, not
with the disk: an old disk catches up before the next backup.
"""
