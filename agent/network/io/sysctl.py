"""Kernel settings of a namespace. /proc/sys/net has those of the namespace that the reading thread is in."""

import os
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from covey.io import netns

_ROOT = Path("/proc/sys")


def read(netns_path: Path | None, paths: Iterable[str]) -> dict[str, str]:
    """The values of settings, with single spaces; those that the kernel does not have are left out."""
    wanted = tuple(paths)

    def look() -> dict[str, str]:
        found = {}
        for each in wanted:
            with suppress(FileNotFoundError):  # a link's settings go with it, also while they are read
                found[each] = " ".join((_ROOT / each).read_text().split())
        return found

    return netns.call_inside(netns_path, look)


def write(netns_path: Path | None, values: dict[str, str]) -> None:
    """Write settings; raises OSError if the kernel has no such setting or refuses the value."""

    def put() -> None:
        for each, value in values.items():
            fd = os.open(f"{_ROOT}/{each}", os.O_WRONLY | os.O_CLOEXEC)  # a task's namespace needs a dozen
            try:
                os.write(fd, value.encode())
            finally:
                os.close(fd)

    netns.call_inside(netns_path, put)


def entries(path: str) -> list[str]:
    """The names in a folder of settings, such as links, in the process's own namespace."""
    folder = _ROOT / path
    return sorted(each.name for each in folder.iterdir()) if folder.is_dir() else []


def present(path: str) -> bool:
    """Tell whether the kernel has this setting, in the process's own namespace."""
    return (_ROOT / path).exists()


def has_ipv6() -> bool:
    """Tell whether this kernel has IPv6: it may be built or booted without."""
    return present("net/ipv6/conf")
