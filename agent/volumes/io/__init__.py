"""The parts of volumes that wait: for disks, for mounts, and for the programs that read and write files."""
