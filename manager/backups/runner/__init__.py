"""Makes and restores backups: scheduled ones at the destination, and the file with the cluster's state.

Scheduled backups, which `manager.backups` plans:

* `series_server`: handles the RPCs of `covey backup`.
* `file_server`: handles those that list and read single files of a backup.
* `backup_loop`: runs the planner on the leader, and starts attempts and checks.
* `attempts`: carries out one attempt to make a backup, or one check.
* `restorer`: carries out a restore. `load_lease` stores that its dump is being loaded.
* `refusals`: the risks of a restore of backups. `node_files`: the calls to nodes that restores share.
* `restore_stops`: starts the services that a restore has stopped.
* `destination_access`: lets only one attempt, check or command at a time change a series.

`covey restore`, which brings back any copy, and is undone unless it succeeds:

* `service_restore_server`: handles the RPC, and has the leader undo the restores that nobody carries out any more.
* `slot_copies`: finds the slot, and lists its copies. `restore_choice` chooses among them, and
  `service_restore_plan` makes parts of those.
* `service_restorer`: checks that the copies open, and carries the parts out.
* `restore_records`: what is stored of it (`ServiceRestore`). `restore_undo` goes back to the earlier files by that.

The backup file has all of a cluster's desired state, and is written while the cluster runs:

    COVEY-BACKUP 1\\n                 the format, readable by `head -1`
    length (4 bytes, big-endian), header as msgpack: cluster id, epoch, index, when, by which version
    length, chunk                    of objects, as in the store's snapshots; repeated
    0 (4 bytes)                      the end, by which a file that was cut off is noticed
    SHA-256                          of everything before it

* `archive`: writes and reads the format. It refuses a file that is damaged, cut off or of another format, with the
  reason.
* `backup_server`: handles the RPC `Control.Backup`, which streams the file.
* `cluster_series`: saves this file, and the images, on a schedule.

The file has the state at one index, whatever is written meanwhile: objects are immutable, so the rows are copied at
once, and encoded chunk by chunk. Nothing of a file is used before its checksum was verified. A backup contains the
cluster's root key, join tokens, secrets and registry credentials, so only root can read it.

With a passphrase, `covey cluster backup` encrypts all of this as it arrives (`covey.io.encrypted_file`). So a manager
never learns the passphrase, and does not wait while the key is derived from it.
"""

from .archive import Archive, BackupHeader, open_archive, pack

__all__ = ["Archive", "BackupHeader", "open_archive", "pack"]
