"""Cgroups of containers: finds, empties and removes them, in each of the three layouts that Linux hosts have.

A v1 host has one hierarchy for each controller, a v2 host has a single one, and a hybrid host has those of v1 and a v2
tree with few controllers or none. A container has the same path in every hierarchy, below the node's parent, so killing
everything below the parent kills all containers of the node (cgroups(7); kernel
`Documentation/admin-guide/cgroup-v2.rst`).
"""

import os
import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from enum import StrEnum
from pathlib import Path
from signal import SIGKILL

from msgspec import Struct

from covey.io.trees import remove_folders, walk_tree

_FIRST_THAW = 8


class CgroupLayout(StrEnum):
    """Which cgroup hierarchies the host has mounted."""

    V1 = "v1"
    HYBRID = "hybrid"
    V2 = "v2"


class CgroupHierarchy(Struct, frozen=True, gc=False):
    """One mounted cgroup tree. `controllers` is empty for v2."""

    mount: str
    v2: bool
    controllers: tuple[str, ...] = ()


_V1_NOT_CONTROLLERS = frozenset({"rw", "ro"})
_NO_LIMIT_BYTES = 1 << 62  # cgroup v1 shows the largest number of whole pages


def hierarchies(mountinfo: str) -> tuple[CgroupHierarchy, ...]:
    """The cgroup mounts in the text of /proc/self/mountinfo (proc(5)): each once, and only whole trees."""
    found: dict[str, CgroupHierarchy] = {}
    for line in mountinfo.splitlines():
        left, _, right = line.partition(" - ")
        fields, kinds = left.split(), right.split()
        if len(fields) < 5 or len(kinds) < 3 or kinds[0] not in ("cgroup", "cgroup2") or fields[3] != "/":
            continue
        mount = re.sub(r"\\([0-7]{3})", lambda match: chr(int(match[1], 8)), fields[4])
        v2 = kinds[0] == "cgroup2"
        options = () if v2 else tuple(o for o in kinds[2].split(",") if o not in _V1_NOT_CONTROLLERS)
        found.setdefault(mount, CgroupHierarchy(mount, v2, options))
    return tuple(found.values())


def layout(trees: Sequence[CgroupHierarchy]) -> CgroupLayout:
    """The layout that these hierarchies have."""
    if all(tree.v2 for tree in trees):
        return CgroupLayout.V2
    return CgroupLayout.HYBRID if any(tree.v2 for tree in trees) else CgroupLayout.V1


class _LimitFiles(Struct, frozen=True):
    """Where a limit is set. Kernels can lack the file though they have the controller.

    On v2 the root cgroup has no limits: a cgroup below it that has `v2_beside` must have `v2`, too.
    """

    controller: str
    v1: str = ""
    v2: str = ""
    v2_beside: str = ""
    v1_controller: str = ""  # if it has another name there


LIMITS = {
    "memory": _LimitFiles("memory"),
    "swap": _LimitFiles("memory", "memory.memsw.limit_in_bytes", "memory.swap.max", "memory.max"),
    "cpu": _LimitFiles("cpu", "cpu.cfs_quota_us", "cpu.max", "cpu.weight"),
    "cpuset": _LimitFiles("cpuset"),
    "pids": _LimitFiles("pids"),
    "io": _LimitFiles("io", "blkio.throttle.read_bps_device", "io.max", "io.stat", "blkio"),
    # On v1 only the scheduler BFQ has weights, and the root cgroup has only its counters.
    "io weight": _LimitFiles("io", "blkio.bfq.io_service_bytes", "io.weight", "io.stat", "blkio"),
}
"""The limits of containers."""


def settable_limits(trees: Sequence[CgroupHierarchy]) -> frozenset[str]:
    """Which of `LIMITS` this kernel can set."""
    return frozenset(
        name for name, files in LIMITS.items() if any(_is_settable(files, tree) for tree in trees)
    )


def _is_settable(files: _LimitFiles, tree: CgroupHierarchy) -> bool:
    if not tree.v2:
        controller = files.v1_controller or files.controller
        return controller in tree.controllers and Path(tree.mount, files.v1).exists()
    if files.controller not in Path(tree.mount, "cgroup.controllers").read_text().split():
        return False
    beside = next(Path(tree.mount).glob(f"*/{files.v2_beside}"), None) if files.v2 else None
    return beside is None or beside.with_name(files.v2).exists()


def members(text: str) -> frozenset[str]:
    """The cgroups of a process, by path, from the text of its /proc/PID/cgroup."""
    return frozenset(line.split(":", 2)[2] for line in text.splitlines() if line.count(":") >= 2)


def own_cgroups() -> frozenset[str]:
    """The cgroups of this process, by path."""
    return members(Path("/proc/self/cgroup").read_text())


def is_below(path: str, parent: str) -> bool:
    """Whether cgroup `path` is `parent` or below it."""
    return f"{path}/".startswith(parent.rstrip("/") + "/")


def location(cgroup: str) -> str:
    """The path of a runtime specification's `cgroupsPath`, which is a path or systemd's `slice:prefix:name`.

    Each dash in a slice's name is a level (systemd.slice(5)): `a-b.slice` is `/a.slice/a-b.slice`.
    """
    if ":" not in cgroup:
        return cgroup
    group, prefix, name = cgroup.split(":", 2)
    parts = group.removesuffix(".slice").split("-")
    levels = ["-".join(parts[: n + 1]) + ".slice" for n in range(len(parts))]
    return "/" + "/".join((*levels, f"{prefix}-{name}.scope"))


def parent_of(cgroup: str) -> str:
    """The path of the parent cgroup, given a container's `cgroupsPath`."""
    return location(cgroup).rpartition("/")[0]


def processes(trees: Sequence[CgroupHierarchy], path: str) -> set[int]:
    """The pids in cgroup `path` and below, in any hierarchy."""
    pids: set[int] = set()
    for tree in trees:
        for folder in walk_tree(_place(tree, path)):
            with (
                suppress(OSError),
                open(os.open("cgroup.procs", os.O_RDONLY, dir_fd=folder.fd), "rb") as file,
            ):
                pids.update(map(int, file.read().split()))
    return pids


def oom_kills(trees: Sequence[CgroupHierarchy], path: str) -> int:
    """How many processes of cgroup `path` the kernel has killed for memory: at its limit, or at the host's."""
    for tree in trees:
        if tree.v2 or "memory" in tree.controllers:
            counters = _place(tree, path) / ("memory.events" if tree.v2 else "memory.oom_control")
            with suppress(OSError):
                fields = dict(line.split()[:2] for line in counters.read_text().splitlines())
                if "oom_kill" in fields:
                    return int(fields["oom_kill"])
    return 0


def oom_cause(trees: Sequence[CgroupHierarchy], path: str) -> str:
    """Say why the kernel has killed for memory in cgroup `path`, as far as that tells. systemd may have removed it."""
    for tree in trees:
        with suppress(OSError):
            limit = (_place(tree, path) / ("memory.max" if tree.v2 else "memory.limit_in_bytes")).read_text()
            if limit.strip() == "max" or int(limit) > _NO_LIMIT_BYTES:
                return "the node ran out of memory"
            return "the container reached its memory limit"
    return "memory ran out"


def kill(trees: Sequence[CgroupHierarchy], path: str) -> bool:
    """Send SIGKILL to everything in cgroup `path` and below; returns whether anything was there."""
    pids = processes(trees, path)
    kill_processes(pids)
    return bool(pids)


def kill_processes(pids: Iterable[int]) -> None:
    """Send SIGKILL to processes that were just found in a cgroup."""
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, SIGKILL)


def remove(trees: Sequence[CgroupHierarchy], path: str) -> list[str]:
    """Remove the empty cgroup `path` and what is below it; returns what is still in use."""
    tops = [_place(tree, path) for tree in trees]
    return [str(top) for top in tops if not remove_folders(top)]


def join(trees: Sequence[CgroupHierarchy], path: str, pid: int) -> None:
    """Move a process into cgroup `path` of one tree: v2's if there is one, else that of the pids controller.

    One tree is enough to find the process again, and each move waits for an RCU grace period of the kernel.
    """
    tree = next((t for t in trees if t.v2), None) or next((t for t in trees if "pids" in t.controllers), None)
    if tree is not None:
        folder = _place(tree, path)
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "cgroup.procs").write_text(str(pid))


def move(tree: CgroupHierarchy, path: str, pids: Iterable[int]) -> None:
    """Move processes that were just found in a cgroup to cgroup `path`. They, or their container, may have ended."""
    for pid in pids:
        with suppress(ProcessLookupError, FileNotFoundError):
            (_place(tree, path) / "cgroup.procs").write_text(str(pid))


def for_processes(tree: CgroupHierarchy, path: str) -> str:
    """`path`, or a cgroup below it if it can have no processes itself.

    On v2 it cannot once it passes controllers on, as systemd or Docker have it do in a privileged container.
    """
    with suppress(FileNotFoundError):  # the container may have ended
        if tree.v2 and (_place(tree, path) / "cgroup.subtree_control").read_text().strip():
            (_place(tree, path) / "covey-background").mkdir(exist_ok=True)
            return f"{path}/covey-background"
    return path


def exec_hierarchy(trees: Sequence[CgroupHierarchy]) -> CgroupHierarchy:
    """The hierarchy in which a command that runs in a container gets a cgroup of its own, below the container's.

    One is enough to find its processes, and moving a process waits for an RCU grace period in each hierarchy. On a v1
    host the pids controller is preferred, as it can also forbid forks.
    """
    if layout(trees) is CgroupLayout.V2:
        return trees[0]
    real = [tree for tree in trees if tree.controllers and not tree.controllers[0].startswith("name=")]
    return next((tree for tree in real if "pids" in tree.controllers), real[0])


def exec_parent(tree: CgroupHierarchy, path: str) -> str:
    """The cgroup below which the cgroups of commands are made: the container's, `path`, or one inside it.

    On v2 under systemd crun puts a container into `container` below its scope (crun(1), run.oci.systemd.subgroup).
    """
    inner = f"{path}/container"
    return inner if tree.v2 and _place(tree, inner).is_dir() else path


def make(tree: CgroupHierarchy, path: str) -> None:
    """Make the cgroup `path`. Its parent must exist."""
    _place(tree, path).mkdir()


def children(tree: CgroupHierarchy, path: str, prefix: str) -> list[str]:
    """The cgroups right below `path` whose names begin with `prefix`."""
    with suppress(FileNotFoundError):
        names = sorted(
            each.name
            for each in _place(tree, path).iterdir()
            if each.name.startswith(prefix) and each.is_dir()
        )
        return [f"{path}/{name}" for name in names]
    return []


def forbid_forks(tree: CgroupHierarchy, path: str) -> None:
    """Allow no new processes in cgroup `path`, so that they cannot fork faster than they are killed.

    On v2 the cgroup is frozen (frozen processes can be killed there); on v1 the pids controller does it.
    """
    name, value = ("cgroup.freeze", "1") if tree.v2 else ("pids.max", "0")
    with suppress(OSError):
        (_place(tree, path) / name).write_text(value)


def _freezer(trees: Sequence[CgroupHierarchy]) -> CgroupHierarchy:
    return max(trees, key=lambda tree: ("freezer" in tree.controllers, tree.v2))


def set_frozen(trees: Sequence[CgroupHierarchy], path: str, *, frozen: bool) -> None:
    """Begin to freeze the processes in cgroup `path` and below, or let them go on."""
    file, word = freeze_switch(trees, path, frozen=frozen)
    file.write_text(word)


def freeze_switch(trees: Sequence[CgroupHierarchy], path: str, *, frozen: bool) -> tuple[Path, str]:
    """The file to which `set_frozen` writes, and what."""
    if (tree := _freezer(trees)).v2:
        return _place(tree, path) / "cgroup.freeze", "1" if frozen else "0"
    return _place(tree, path) / "freezer.state", "FROZEN" if frozen else "THAWED"


def is_frozen(trees: Sequence[CgroupHierarchy], path: str) -> bool:
    """Whether all processes in cgroup `path` are frozen."""
    tree = _freezer(trees)
    name, line = ("cgroup.events", "frozen 1") if tree.v2 else ("freezer.state", "FROZEN")
    with suppress(FileNotFoundError):
        return line in (_place(tree, path) / name).read_text().splitlines()
    return False


def push_freeze(trees: Sequence[CgroupHierarchy], path: str, attempt: int) -> bool:
    """Make one of repeated attempts, counted from 0, to freeze cgroup `path`. Return whether it is frozen.

    v1 can miss a process that is just starting another, so each attempt asks again. And a thread in `execve` waits for
    the end of its frozen siblings, so some attempts thaw: ever more rarely, to let processes finish with a slow disk.
    """
    if is_frozen(trees, path):
        return True
    thaws = not _freezer(trees).v2 and attempt >= _FIRST_THAW and attempt.bit_count() == 1
    set_frozen(trees, path, frozen=not thaws)
    return is_frozen(trees, path)


def pids_limit_reached(trees: Sequence[CgroupHierarchy], path: str, spare: int = 0) -> int:
    """The limit on processes of cgroup `path` if it is reached, or no more than `spare` processes away; else 0."""
    for tree in trees:
        with suppress(OSError, ValueError):  # no such controller in this tree, or `max`: no bound
            most = int((_place(tree, path) / "pids.max").read_text())
            if int((_place(tree, path) / "pids.current").read_text()) + spare >= most:
                return most
    return 0


def _place(tree: CgroupHierarchy, path: str) -> Path:
    return Path(tree.mount) / path.lstrip("/")
