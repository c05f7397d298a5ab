"""The stored form of a node's trash, which has removed volumes, replaced files, and the files of single containers.

`entries.py` says what an entry is, and `folders.py` renames folders into the trash and out of it. The agent and coveyd
use them, the latter when the host leaves its cluster. Only the agent deletes entries (`agent/volumes/io/trash.py`).
"""
