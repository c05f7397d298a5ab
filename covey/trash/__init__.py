"""The stored form of a node's trash, which has removed volumes, replaced files, and the files of single containers.

`entries.py` says what an entry is, and `folders.py` renames folders into the trash and out of it. The agent and coveyd
use them, the latter when the host leaves its cluster. Only the agent deletes entries (`agent/volumes/io/trash.py`).

Many commands, in two APIs, delete data, and guards in each will always have gaps. So the last step of all is a rename,
and each mount of the state directory has its own trash. Scripts and Docker's clients skip confirmations, and ext4 and
XFS have no snapshots. Volumes that were only marked as deleted in the store would keep their names taken, and workers
remove volumes without a manager.
"""
