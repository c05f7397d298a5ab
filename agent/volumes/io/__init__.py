"""The parts of volumes that wait: for disks, for mounts, and for the programs that read and write files.

`volume_files.py`, `mount_volume.py` and `confined_receive.py` are such programs, and are started by their paths. So a
disk that hangs blocks no thread of the agent.
"""
