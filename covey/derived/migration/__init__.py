"""Turns what releases up to 0.8.0 stored about volumes into volumes and bindings. It moves no file, and stops no task.

The functions are pure. Nothing else reads the old records.

* `open_work`: ends what cannot go on, such as a move. Its result is in the old form, which any manager can read.
* `copies`: collects the directories that the old records know, and who uses each.
* `volumes`, `bindings`: the new records of those.
* `records`: `migrate`, which gives the whole result, and `migrated` for the objects of a backup.

`manager.store.shown_volumes` shows the result until the leader has stored it (`manager.volumes.migration`).
"""

NO_VOLUME = "the upgrade found no volume for these backups, so they are kept, and get no successors"
"""The `error` of a series that the migration has ended."""
