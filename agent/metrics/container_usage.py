"""What a container uses, read from its cgroups and its network namespace.

cgroup v1 has a hierarchy for each controller, v2 one for all (kernel `Documentation/admin-guide/cgroup-v1` and
`cgroup-v2.rst`). What a kernel does not count is left out.
"""

import os
from collections.abc import Iterator, Sequence
from functools import lru_cache
from pathlib import Path

from agent.runtime.oci.cgroups import CgroupHierarchy

from .host_usage import is_disk

METRICS_CGROUPS_CACHED = 5_000  # of the containers of a node

_READ_BYTES = 16 * 1024
_NO_CGROUP = "/no/such/cgroup"
_PART_BYTES = 3 * 1024  # the kernel gives whole lines, a page at most: after so many bytes there may be more


class UsageReader:
    """Reads what containers use on a host with these cgroup hierarchies."""

    def __init__(self, trees: Sequence[CgroupHierarchy], proc: Path = Path("/proc")) -> None:
        self._proc = proc
        self._known_cgroup = lru_cache(METRICS_CGROUPS_CACHED)(self._read_cgroup)
        self._readers = [(tree.mount, _read_v2) for tree in trees if tree.v2]
        self._detail_readers = [(tree.mount, _read_details_v2) for tree in trees if tree.v2]
        self._pids_mounts = [tree.mount for tree in trees if tree.v2 or "pids" in tree.controllers]
        self._cpu_mount, self._memory_mount = _mount_of(trees, "cpu"), _mount_of(trees, "memory")
        self._cpuacct_mount = next((tree.mount for tree in trees if "cpuacct" in tree.controllers), "")
        for tree in trees:
            self._readers += [(tree.mount, _V1[name]) for name in tree.controllers if name in _V1]
            details = [name for name in tree.controllers if name in _DETAILS_V1]
            self._detail_readers += [(tree.mount, _DETAILS_V1[name]) for name in details]

    def read(self, pid: int, container_id: str, own_network: bool) -> dict[str, float]:
        """Return numbers by name.

        They are `cpu_s`, `throttled_s`, `memory_bytes`, `read_bytes`, `written_bytes`, and for a container
        with a network of its own `received_bytes`, `sent_bytes` and `connections`.

        `pid` is the container's first process. If that has ended meanwhile, there are none.
        """
        used = dict[str, float]()
        cgroup = self._find_cgroup(pid, container_id)
        for mount, read in self._readers:
            used.update(read(mount + cgroup))
        if own_network and used:  # else it has ended, and its pid may be another program's
            used.update(_network(_read(f"{self._proc}/{pid}/net/dev")))
            used.update(_connections(_read(f"{self._proc}/{pid}/net/stat/nf_conntrack")))
        return used

    def read_cpu_s(self, pid: int, container_id: str) -> float | None:
        """Return only the `cpu_s` of `read`, from one file."""
        cgroup = self._find_cgroup(pid, container_id)
        if self._cpuacct_mount:
            return dict(_read_cpuacct(self._cpuacct_mount + cgroup)).get("cpu_s")
        stat = _read(f"{self._cpu_mount}{cgroup}/cpu.stat")
        return _field(stat, "usage_usec") / 1e6 if stat else None

    def read_details(self, pid: int, container_id: str) -> dict[str, float]:
        """Return what only Docker's API tells: `cache_bytes`, `cpu_user_s` and `cpu_system_s`."""
        cgroup = self._find_cgroup(pid, container_id)
        found = dict[str, float]()
        for mount, read in self._detail_readers:
            found.update(read(mount + cgroup))
        return found

    def read_pids(self, pid: int, container_id: str) -> int:
        """Return how many processes and threads a container has."""
        cgroup = self._find_cgroup(pid, container_id)
        return next(
            (int(found) for each in self._pids_mounts if (found := _read(f"{each}{cgroup}/pids.current"))), 0
        )

    def read_host_oom_kills(self) -> int | None:
        """Return how many processes the kernel has killed for memory, in any cgroup; None if it does not tell."""
        text = _read(f"{self._proc}/vmstat")
        return _field(text, "oom_kill") if "oom_kill " in text else None

    def read_oom_kills(self, pid: int, container_id: str) -> int:
        """Return how many processes of a container the kernel has killed for memory."""
        folder = self._memory_mount + self._find_cgroup(pid, container_id)
        return _field(_read(f"{folder}/memory.events") or _read(f"{folder}/memory.oom_control"), "oom_kill")

    def read_throttled_periods(self, pid: int, container_id: str) -> int:
        """Return in how many periods of the scheduler a container has used up its CPU limit."""
        return _field(
            _read(f"{self._cpu_mount}{self._find_cgroup(pid, container_id)}/cpu.stat"), "nr_throttled"
        )

    def _find_cgroup(self, pid: int, container_id: str) -> str:
        try:
            return self._known_cgroup(pid, container_id)
        except LookupError:  # which is not cached, so one failed reading does not hide the container for good
            return _NO_CGROUP

    def _read_cgroup(self, pid: int, container_id: str) -> str:
        """Return the path of a container's cgroup. Its process may be in one below."""
        for line in _read(f"{self._proc}/{pid}/cgroup").splitlines():
            before, found, after = line.split(":", 2)[-1].partition(container_id)
            if found:
                return before + found + after.partition("/")[0]
        raise LookupError(container_id)


def _mount_of(trees: Sequence[CgroupHierarchy], controller: str) -> str:
    """Return where a controller is: in its hierarchy of v1 if it has one, else in that of v2."""
    found = [tree for tree in trees if controller in tree.controllers] or [tree for tree in trees if tree.v2]
    return found[0].mount if found else _NO_CGROUP


def _read_v2(folder: str) -> Iterator[tuple[str, float]]:
    cpu = _read(f"{folder}/cpu.stat")
    if cpu.startswith("usage_usec "):
        yield "cpu_s", _field(cpu, "usage_usec") / 1e6
        yield "throttled_s", _field(cpu, "throttled_usec") / 1e6
    if memory := _read(f"{folder}/memory.current"):
        yield "memory_bytes", max(int(memory) - _field(_read(f"{folder}/memory.stat"), "inactive_file"), 0)
    if (io := _read_or_none(f"{folder}/io.stat")) is not None:  # it is empty before the first byte
        counts = [word.partition("=") for words in _disk_rows(io) for word in words]
        yield "read_bytes", sum(int(value) for name, _, value in counts if name == "rbytes")
        yield "written_bytes", sum(int(value) for name, _, value in counts if name == "wbytes")


def _read_cpuacct(folder: str) -> Iterator[tuple[str, float]]:
    if used := _read(f"{folder}/cpuacct.usage"):
        yield "cpu_s", int(used) / 1e9


def _read_cpu(folder: str) -> Iterator[tuple[str, float]]:
    if stat := _read(f"{folder}/cpu.stat"):
        yield "throttled_s", _field(stat, "throttled_time") / 1e9


def _read_memory(folder: str) -> Iterator[tuple[str, float]]:
    if used := _read(f"{folder}/memory.usage_in_bytes"):
        cache = _field(_read(f"{folder}/memory.stat"), "total_inactive_file")
        yield "memory_bytes", max(int(used) - cache, 0)


def _read_blkio(folder: str) -> Iterator[tuple[str, float]]:
    if text := _read(f"{folder}/blkio.throttle.io_service_bytes"):
        rows = _disk_rows(text)  # such as `8:0 Read 4096`
        yield "read_bytes", sum(int(words[2]) for words in rows if words[1] == "Read")
        yield "written_bytes", sum(int(words[2]) for words in rows if words[1] == "Write")


def _disk_rows(text: str) -> list[list[str]]:
    """Split the lines that begin with the number of a disk."""
    return [words for words in map(str.split, text.splitlines()) if words and is_disk(words[0])]


_V1 = {
    "cpuacct": _read_cpuacct,
    "cpu": _read_cpu,
    "memory": _read_memory,
    "blkio": _read_blkio,
}


def _read_details_v2(folder: str) -> Iterator[tuple[str, float]]:
    cpu = _read(f"{folder}/cpu.stat")
    yield "cpu_user_s", _field(cpu, "user_usec") / 1e6
    yield "cpu_system_s", _field(cpu, "system_usec") / 1e6
    yield "cache_bytes", _field(_read(f"{folder}/memory.stat"), "inactive_file")


def _read_cpu_parts(folder: str) -> Iterator[tuple[str, float]]:
    yield "cpu_user_s", int(_read(f"{folder}/cpuacct.usage_user") or 0) / 1e9
    yield "cpu_system_s", int(_read(f"{folder}/cpuacct.usage_sys") or 0) / 1e9


def _read_cache(folder: str) -> Iterator[tuple[str, float]]:
    yield "cache_bytes", _field(_read(f"{folder}/memory.stat"), "total_inactive_file")


_DETAILS_V1 = {"cpuacct": _read_cpu_parts, "memory": _read_cache}


def _network(text: str) -> Iterator[tuple[str, float]]:
    """Add up the interfaces in /proc/PID/net/dev, but for loopback (proc(5)). Columns 1 and 9 are bytes."""
    lines = [line.split() for line in text.splitlines()[2:]]
    if lines:
        yield "received_bytes", sum(int(words[1]) for words in lines if words[0] != "lo:")
        yield "sent_bytes", sum(int(words[9]) for words in lines if words[0] != "lo:")


def _connections(text: str) -> Iterator[tuple[str, float]]:
    """The first column of each row after the heading is the number of tracked connections, hexadecimal."""
    _, _, row = text.partition("\n")
    if row:
        yield "connections", int(row[: row.index(" ")], 16)


def _field(text: str, name: str) -> int:
    """Read one line such as `usage_usec 1234`; 0 if there is none."""
    found = f"\n{text}".partition(f"\n{name} ")[2]
    return int(found.partition("\n")[0] or 0)


def _read(path: str) -> str:
    return _read_or_none(path) or ""


def _read_or_none(path: str) -> str | None:
    """Read a small file of the kernel. Python's own files take twice as long, and there are hundreds."""
    try:
        file = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    except OSError:
        return None
    try:
        text = part = os.read(file, _READ_BYTES)
        while len(part) > _PART_BYTES:
            text += (part := os.read(file, _READ_BYTES))
        return text.decode()
    except OSError:
        return None
    finally:
        os.close(file)
