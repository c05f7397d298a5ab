"""A Raft member's disk, in STATE/manager: `key`, `log.db`, `snapshots/`.

* `sqlite_disk`: `SqliteDisk`, the `RaftDisk` that managers use. One thread of its own writes the log. Writes that
  wait while it syncs go into the next transaction together, so that one fsync serves many.
* `sqlite_log`: the log and the hard state, in a sqlite file. `database` opens the file, and checks it for damage.
* `snapshots`: snapshots as files. `keys`: the key that log and snapshots are encrypted with.
* `member_files`: opens all of that, and checks that it fits together. `files`: durable directories and files.
* `recovery`: makes a member the only one, after the majority was lost. `rekey`: gives it a new key, for autolock.

What makes it durable, and why each setting is there:

* WAL with `synchronous=FULL`: every commit is fsynced before it returns. With `NORMAL` it would not be.
* `locking_mode=EXCLUSIVE`: no shared-memory file, and a second manager on the same state is refused. So it is by a
  lock on the directory, before anything in it is touched.
* `wal_autocheckpoint=0`: sqlite ignores errors of its automatic checkpoints; ours are not ignored.
* Both files have room reserved (`covey.io.reserved_room`), so that what fills the disk can still be removed.
* After a failed fsync the kernel may have dropped the pages, and report success next time. So the disk stops for
  good, and only reading it again tells what is there.
* New files count only once their directory is fsynced, and so do the directories we make.
* Entries, hard state and the bounds of the log are encrypted with AES-256-GCM. What cannot be decrypted is damaged,
  and is reported. sqlite's pages have no checksums of their own.

After a crash the disk has every write that was acknowledged, and of those in flight the first few or none, each
complete. An installed snapshot counts from the transaction that empties the log. Its file is durable before that, and
gets its name after it, at the next start if need be.
"""
