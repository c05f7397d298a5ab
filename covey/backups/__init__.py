"""Backups in restic repositories: the destination, and all that is done there. This package needs no cluster.

* `destination`: reads the secret that names the destination.
* `databases`: the databases that Covey knows.
* `dump_readers`: prepares a dump for loading, so that an error harms no other data.
* `postgres_statements`: what it adds to dumps of PostgreSQL. `postgres_passwords`: whether one has changed a password.
* `dumped_files`: which files of volumes a dump covers, so that they are not saved as files.
* `tags`: how the facts about a backup are stored as tags of its snapshot.
* `retention`: which backups of a series stay.
* `selection`: which series and backups the names on a command line mean. `rounds`: which were made together.
* `io.restic`: runs restic on one repository. Nodes only save and read.
* `io.restic_settings`: its environment and options. `io.confinement`: the root in which it sees a volume.
* `saved_paths`: which backup has a path. `io.backup_files` lists and reads it there, with `io.archive_parts`.
* `io.catalog`: the series of a destination, with their keys and backups. It needs the owner's password.

The *owner's password* is the `RESTIC_PASSWORD` of the destination's secret, and opens all repositories. Each series
also has a *key* of its own: a second password, which opens only that series. A node gets that key, never the owner's
password.

A backup is *whole* once its snapshot is tagged as complete. Other snapshots are never listed or restored.

Credentials never appear in a command's arguments, in a file on disk, or in an error message.

A backup must never cost data:

* A damaged repository is left, and its series goes on in `SERIES.N`. restic deduplicates by its index, so new backups
  there would succeed and not restore. `restic repair` needs version 0.17, and deletes at the destination. A new series
  would make each restore ask which one is meant.
* No error advises `backup run` before a restore: that backup would be the newest, and so the one that is restored.
* A dump is made before the files that belong to it. They are protected with it, and none expires while it fails.
* restic walks by paths while tasks may swap folders for links, so it runs in a root of its own.
* Nodes keep no cache of restic, which would hide damage of the repository.
"""
