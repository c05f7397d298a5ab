"""Backups: all of a cluster's desired state in one file, written while the cluster runs.

    COVEY-BACKUP 1\\n                 the format, readable by `head -1`
    length (4 bytes, big-endian), header as msgpack: cluster id, epoch, index, when, by which version
    length, chunk                    of objects, as in the store's snapshots; repeated
    0 (4 bytes)                      the end, by which a file that was cut off is noticed
    SHA-256                          of everything before it

* `archive`: writes and reads the format. It refuses a file that is damaged, cut off or of another format, with the
  reason.
* `backup_server`: `Control.Backup`.
* `cluster_series`: saves this file, and the images, on a schedule.

Scheduled backups, as `manager.backups` decides them: `backup_loop` begins `attempts` and checks, `series_server` serves
the commands, `restorer` carries out a restore, and `destination_access` lets one of them at a time work on a series.

A backup has the state at one index, whatever is written meanwhile: objects are immutable, so the rows are copied at
once, and encoded chunk by chunk. Nothing of a file is used before its checksum was verified. A backup contains the
cluster's root key, join tokens, secrets and registry credentials, so only root can read it.

With a passphrase, `covey cluster backup` encrypts all of this as it arrives (`covey.io.encrypted_file`). So a manager
never learns the passphrase, and does not wait for the making of the key.
"""

from .archive import Archive, BackupHeader, open_archive, pack

__all__ = ["Archive", "BackupHeader", "open_archive", "pack"]
