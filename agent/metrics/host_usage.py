"""What the whole host uses, read from /proc (proc(5))."""

import os
from collections.abc import Sequence
from functools import lru_cache
from pathlib import Path

TICK_NS = 1_000_000_000 // os.sysconf("SC_CLK_TCK")
_IDLE_STATES = slice(3, 5)  # idle, and waiting for I/O
_BLOCK_DEVICES = Path("/sys/dev/block")
_STOLEN = 7  # the hypervisor has run other machines
_SECTOR_BYTES = 512  # in /proc/diskstats, whatever the disk has
_STATES = 8  # columns of /proc/stat before those of guests, which are part of others


def cpu_ticks() -> list[int]:
    """Return the time that all processors have spent in each state."""
    return [int(each) for each in Path("/proc/stat").read_text().split(maxsplit=_STATES + 1)[1 : _STATES + 1]]


def busy_cpu_ns(ticks: Sequence[int]) -> int:
    """Return the time in which processors have worked for this host."""
    return (sum(ticks) - sum(ticks[_IDLE_STATES]) - ticks[_STOLEN]) * TICK_NS


@lru_cache(1_024)
def is_disk(number: str) -> bool:
    """Tell whether bytes count on the block device `MAJOR:MINOR`. Partitions, LVM and loop files pass them on.

    An array of software RAID counts in place of the disks that it fills, because a mirror writes to each of them.
    """
    device = _BLOCK_DEVICES / number
    if (device / "md").exists():
        members = [each.resolve() for each in device.glob("slaves/*")]
        return any(_is_in_arrays(each.parent if (each / "partition").exists() else each) for each in members)
    return (device / "device").exists() and not _is_in_arrays(device)


def _is_in_arrays(disk: Path) -> bool:
    """Tell whether most of a hardware disk belongs to arrays. The kernel counts a task's bytes only for whole disks."""
    parts = (disk, *(each.parent for each in disk.glob("*/partition")))
    members = [each for each in parts if any(each.glob("holders/*/md"))]
    if not members or not (disk / "device").exists():
        return False
    return 2 * sum(map(_sectors, members)) > _sectors(disk)


def _sectors(device: Path) -> int:
    return int((device / "size").read_text())


def disk_bytes(diskstats: str) -> tuple[int, int]:
    """Return what was read from and written to disks, by the text of /proc/diskstats."""
    rows = [words for words in map(str.split, diskstats.splitlines()) if is_disk(f"{words[0]}:{words[1]}")]
    return sum(int(row[5]) for row in rows) * _SECTOR_BYTES, sum(int(row[9]) for row in rows) * _SECTOR_BYTES


def memory_used_bytes() -> int:
    """Return the memory that the kernel cannot free for programs."""
    text = Path("/proc/meminfo").read_text()
    total, available = (
        int(text.split(key)[1].split(maxsplit=1)[0]) for key in ("MemTotal:", "MemAvailable:")
    )
    return (total - available) * 1024
