"""Streaming tar archives: packed and unpacked in constant memory.

Names are bytes, and sizes, times, owners, hard links, sparse files and extended attributes are kept. Neither side trusts
the other: a folder can change while it is packed, and an archive can name any path. So both walk by descriptors of
folders, and follow no link out of the root that they are given.

`covey cp` copies what it can, as Docker does. The backup of a volume is `exact`: it keeps everything, or it fails.
What the `covey` command uses also works without Linux, but then without extended attributes.

* `entry`: one file, folder or link of an archive.
* `tar_headers`: writes an entry's header; `tar_reader`: reads archives, also those of GNU tar, bsdtar and Go.
* `packing`: yields the archive of a file or folder. `places`: holds on to a file until it is packed.
* `unpacking`: takes an archive in pieces, and writes its files below a folder.
* `digest`: tells whether two archives have the same files; `listing`: whether two folders seem to.
* `compression`: recognizes compressed archives. `attributes`: reads and sets extended attributes.

All of it blocks on files: run it in a thread (`covey.io.own_thread`). It never waits for its input or its reader. It
imports only the standard library, `covey.errors`, `covey.limits`, `covey.io.linux` and `covey.io.rooted_paths`: the
program that reads and writes volumes starts without site-packages.
"""
