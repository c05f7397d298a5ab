"""Turns what releases up to 0.8.0 stored about volumes into volumes and bindings. It moves no file, and stops no task.

The functions are pure. Nothing else reads the old records.

* `open_work`: ends what cannot go on, such as a move. Its result is in the old form, which any manager can read.
* `copies`: collects the directories that the old records know, and who uses each.
* `volumes`, `bindings`: the new records of those.
* `records`: `migrate`, which gives the whole result, and `migrated` for the objects of a backup.

`manager.store.shown_volumes` shows the result until the leader has stored it (`manager.volumes.migration`).

What the old records become:

* `VolumeLocation`: an unmarked `Volume`.
* `lineage`, else `former_lineage`: `id`. If there is none, or a claimed or earlier copy has it: a digest of the old id
  and `created_ns`.
* `node_id`, `used`, `shared`: `home`, `is_written`, `is_remote`.
* `generation`, `restored_ns`: `generation`: the higher one.
* `name`, `created_ns`, `left_ns`, `copied_from`, `awaits_dump`, `retirement`: the same.
* `unfinished_restore`: `BUSY`, with its stored commands as advice.
* else `unconfirmed`, an `AwaitedBackup`, or `from_backup` while a node is unheard: `IN_DOUBT`.
* else `superseded`, unless a started task mounts it: `OLD`.
* else `lost` or `gone_back`: `MISSING`; if gone back, marked, so that no directory matches.
* else: `READY`; `NEW` if its node has never reported it.
* `move`: cancelled; its switch ends with an error.
* a standby: `standby` of its source, and `sent_ns` that one's `stamp`.
* `claims`: slots' bindings for folders, `separate`, and services on several copies; otherwise the service's, which is
  the cluster's if existing services claim no other copy. `OLD` volumes lose theirs. A job gets the copy of its last
  task. `mounts` become `users`, `addresses` stay, and the mount's label gives `stack`.
* a slot without a claim (formats 1 and 2, plain folders, readers that constraints keep off the data): as if it claimed
  the directory of its last started task, written unless a folder; folders are scanned since the service's creation.
* a global task or Docker's container that writes: an `@NODE` binding.
* `former_claims` with `left_by`; unaccepted `LostData`: `replaced_id`.
* `AwaitedBackup` or `LostData` whose copy is deleted: a volume in doubt and bound, or an old one, with its series'
  lineage and `node-removed`.
* `SpareCopy`: `volume_id`, `source_id` and `pinned_for` name volumes, by the old ids or else the name's only bound
  volume.
* the cluster's wait of two minutes: unset.
* all other fields, `left_files`: dropped; waits begin again.

What cannot be attached is kept, and named by a problem: a standby without a source and an unresolved pin are pinned for
good, and a series without a volume ends, so nothing of it expires.
"""

NO_VOLUME = "the upgrade found no volume for these backups, so they are kept, and get no successors"
"""The `error` of a series that the migration has ended."""
