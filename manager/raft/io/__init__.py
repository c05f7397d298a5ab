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

Why sqlite: it writes 2,800 encrypted entries of 1 KiB a second one at a time, and 80,000 a hundred at a time, on two
shared cores. A preallocated file is up to 2.5 times as fast in large batches, but torn writes and recovery would be our
work. lmdb and rocksdict are no better.

Each entry is bound to its cluster, member, index, term and kind, which SQLCipher would not do. Disk encryption protects
a host that is off, not a copied file. Each run and each snapshot derives its own key, so nonces can be counted; random
ones would reach GCM's limit in days. The key has a file of its own, or it would be copied with the log. Indexes, terms,
sizes and the managers' ids and addresses are not encrypted. Damage to the very last transaction cannot be told from a
crash. A snapshot that is newer than the end of the log means that the log was lost, and is refused: a member that
forgot its vote must return with another id.
"""
