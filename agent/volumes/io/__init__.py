"""The parts of volumes that wait: for disks, for mounts, and for the programs that read and write files.

`volume_files.py` and `mount_volume.py` are such programs. They are started by their paths, so that a disk that hangs
blocks no thread of the agent.
"""
