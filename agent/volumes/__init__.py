"""The data of a node: its volumes, their snapshots and standbys, and the trash.

`node_volumes.py` and `node_trash.py` have the interfaces. The runtime puts the parts together, and tells them which
containers use a volume. This package starts no container.

* `volumes.py` has the directories under `STATE/volumes`, and `volume_records.py` what is known of each volume.
  `used_volumes.py` remembers which have had data, `volume_losses.py` notices their loss, and `volume_errors.py` says
  why a task waits. `label_room.py` limits the labels of all together.
* `checked_volumes.py` marks, stamps, compares and retires directories as the managers have told (`told_volumes.py`).
  `removed_volumes.py` remembers removals for them. `io/change_times.py` finds out whether anything was written.
* `old_managers.py` and `volume_stamps.py` have what managers of 0.8.0 need instead.
* `stored_volumes.py` creates, removes, backs up and restores volumes for people, and `stages.py` replaces their files.
  `io/volume_files.py` reads and writes those in a process of its own.
* `copying_volumes.py` adds copies of folders, and `folder_copies.py` remembers which of those are current.
* `snapshot_volumes.py` makes subvolumes of volumes. `standbys.py` takes, sends and receives their snapshots, with
  `snapshot_calls.py`, `io/snapshot_folders.py`, `io/snapshot_streams.py` and `io/subvolumes.py`.
  `io/confined_receive.py` keeps a stream from the node's other volumes. `disk_forecast.py` says when snapshots must give
  way to tasks, and `second_copy.py` where that may come too late.
* `one_moment.py` gives backups each database as of one moment, by a snapshot or by `io/database_copy.py`.
* `io/trash.py` takes removed and replaced data, and deletes it later. `covey/trash` has its layout on disk.
* `io/volume_mounts.py` mounts volumes that have options; `io/bind_sources.py` checks that the disks of binds are there.

Rules:

* A directory is mounted, saved or sent only with the id that the managers expect, and no lower generation or stamp.
* Only the trash deletes a user's data.
* The agent may be killed after any step, and the next one finishes or undoes it.
"""
