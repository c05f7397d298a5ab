"""Finds garbage: what containers that are gone left on this host. Also finds what running containers lack.

A container has a directory of files, a state directory of the OCI runtime, mounts, a cgroup, and a cgroup for each
command that runs in it. `_Traces` is a snapshot of what exists of these on the host. The rest of this module compares
the snapshot with what should exist: `live` are the containers that the runtime has, and `is_known` tells whether an id
belongs to a task of this node.

Two rules keep this safe. What belongs to a known task or to a live container is never garbage: the container may just be
being created. And a cgroup in which processes run is reported, but never removed.
"""

import os
import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from enum import Enum, auto
from pathlib import Path
from typing import NamedTuple

from msgspec import Struct

from agent.audit_result import AuditResult
from agent.mounts import mount_table, unescape
from covey.ids import LENGTH
from covey.model.diagnosis.audit import Finding
from covey.trash.folders import TRASH

from . import cgroups
from .bundle import Bundle
from .cgroups import CgroupHierarchy

# An id within a cgroup's name. A part of a longer word is no id of ours: other engines have longer ids.
_ID = re.compile(rf"(?<![0-9a-z])[0-9a-z]{{{LENGTH}}}(?![0-9a-z])")
_CHECKS_PER_CONTAINER = 3  # its mount, its image's layers, the cgroups of its commands


class Rootfs(Enum):
    """What should be true of a container's file system."""

    MOUNTED = auto()  # the container runs
    UNMOUNTED = auto()  # it has ended
    CHANGING = auto()  # it is being unmounted: nothing can be said


class LiveContainer(Struct, frozen=True, gc=False):
    """A container that the runtime has.

    `execs` are the cgroups of the commands that run in it now; all of them are below `exec_parent`.
    """

    cgroup: str
    rootfs: Rootfs
    exec_parent: str
    execs: frozenset[str] = frozenset()


class ContainerPaths(Struct, frozen=True):
    """Where on the host to look for traces of containers. Cgroups of commands begin with `exec_prefix`."""

    containers: Path
    runtime_root: Path
    memory_files: Path
    cgroup_parent: str
    trees: Sequence[CgroupHierarchy]
    exec_tree: CgroupHierarchy
    exec_prefix: str


class Garbage(Struct, frozen=True):
    """What can be removed.

    - `unknown`: ids of which something is left, though no task and no live container has them.
    - `still_mounted`: ids of ended containers whose file system is still mounted.
    - `empty_cgroups`: paths of cgroups that belong to no container and have no processes.
    """

    unknown: frozenset[str]
    still_mounted: frozenset[str]
    empty_cgroups: frozenset[str]


def audit_garbage(
    paths: ContainerPaths, live: Mapping[str, LiveContainer], is_known: Callable[[str], bool]
) -> AuditResult:
    """Report what is left of containers that are gone, and what live ones lack."""
    traces = _read_traces(paths)
    findings = [
        *(
            Finding("container", id, f"its files are left in {paths.containers / id}")
            for id in _unknown(traces.directories, live, is_known)
        ),
        *(
            Finding("container", id, f"its state is left in {paths.runtime_root / id}")
            for id in _unknown(traces.runtime_states, live, is_known)
        ),
        *(
            Finding("mount", id, "its file system is still mounted, but the container is gone")
            for id in _unknown(traces.mount_counts, live, is_known)
        ),
        *(
            Finding("mount", id, "its secrets and configs are still in memory, but the container is gone")
            for id in _unknown(traces.memory_files, live, is_known)
        ),
        *_wrong_mounts(traces, live),
        *_missing_layers(paths, traces, live),
        *(
            Finding("cgroup", path, _describe_cgroup(paths, path))
            for path in _unknown_cgroups(traces, live, is_known)
        ),
        *_leftover_execs(paths, live),
    ]
    return AuditResult(_CHECKS_PER_CONTAINER * len(live) + len(traces.mounts), tuple(findings))


def find_garbage(
    paths: ContainerPaths, live: Mapping[str, LiveContainer], is_known: Callable[[str], bool]
) -> Garbage:
    """Find what can be removed."""
    traces = _read_traces(paths)
    mounted = traces.memory_files.union(traces.mount_counts)
    return Garbage(
        unknown=frozenset(_unknown({*traces.directories, *traces.runtime_states, *mounted}, live, is_known)),
        still_mounted=frozenset(
            id for id, each in live.items() if each.rootfs is Rootfs.UNMOUNTED and id in mounted
        ),
        empty_cgroups=frozenset(
            path
            for path in _unknown_cgroups(traces, live, is_known)
            if not cgroups.processes(paths.trees, path)
        ),
    )


def mounted_images(containers: Path) -> frozenset[str]:
    """Return the topmost image layer of each container below this directory whose file system is mounted."""
    layers = (
        next(_layers_of(mount, Bundle(containers / mount.container_id).layers), "")
        for mount in _read_mounts(containers)
    )
    return frozenset(layers) - {""}


# --- what exists on the host -------------------------------------------------------------------------------


class _Mount(NamedTuple):
    """A mount below a container's directory, with the file system's options."""

    container_id: str
    options: str


class _Traces(Struct, frozen=True):
    """What exists on the host.

    `directories`, `runtime_states` and `memory_files` are container ids; `cgroups` has an id for each path.
    """

    directories: frozenset[str]
    runtime_states: frozenset[str]
    memory_files: frozenset[str]
    mounts: Sequence[_Mount]
    cgroups: Mapping[str, str]

    @property
    def mount_counts(self) -> Counter[str]:
        """How many mounts each container has, by id."""
        return Counter(mount.container_id for mount in self.mounts)


def _read_traces(paths: ContainerPaths) -> _Traces:
    return _Traces(
        directories=_directories_in(paths.containers),
        runtime_states=_directories_in(paths.runtime_root) - {".cache"},  # crun's compiled seccomp filters
        memory_files=_directories_in(paths.memory_files),
        mounts=_read_mounts(paths.containers),
        cgroups=_read_cgroups(paths),
    )


def _directories_in(folder: Path) -> frozenset[str]:
    with suppress(FileNotFoundError):
        return frozenset(each.name for each in folder.iterdir() if each.is_dir()) - {TRASH}
    return frozenset()


def _read_mounts(containers: Path) -> list[_Mount]:
    """The mounts below `containers`."""
    root = f"{os.path.realpath(containers)}/"
    mounts = []
    for mount_point, options in mount_table():
        if mount_point.startswith(root):
            container_id = mount_point.removeprefix(root).split("/")[0]
            mounts.append(_Mount(container_id, options))
    return mounts


def _read_cgroups(paths: ContainerPaths) -> dict[str, str]:
    """The cgroups that are named like containers: their ids by path. Those that this process is in are left out."""
    own = cgroups.own_cgroups()
    found: dict[str, str] = {}
    for tree in paths.trees:
        for path in cgroups.children(tree, paths.cgroup_parent, ""):
            name = path.rpartition("/")[2]
            match = _ID.search(name)
            if match and not any(cgroups.is_below(each, path) for each in own):
                found[path] = match[0]
    return found


# --- compared with what should exist -----------------------------------------------------------------------


def _unknown(
    ids: Iterable[str], live: Mapping[str, LiveContainer], is_known: Callable[[str], bool]
) -> list[str]:
    """Those of `ids` that belong to no live container and to no task."""
    return [id for id in sorted(ids) if id not in live and not is_known(id)]


def _unknown_cgroups(
    traces: _Traces, live: Mapping[str, LiveContainer], is_known: Callable[[str], bool]
) -> list[str]:
    """The cgroups that belong to no live container and to no task."""
    in_use = {each.cgroup for each in live.values()}
    return [path for path, id in sorted(traces.cgroups.items()) if path not in in_use and not is_known(id)]


def _wrong_mounts(traces: _Traces, live: Mapping[str, LiveContainer]) -> Iterator[Finding]:
    """Live containers whose file system should be mounted and is not, or the other way round."""
    counts = traces.mount_counts
    for id in sorted(traces.memory_files & live.keys()):
        if live[id].rootfs is Rootfs.UNMOUNTED:
            yield Finding("mount", id, "its secrets and configs are still in memory, but it has ended")
    for id, container in live.items():
        match container.rootfs, counts[id]:
            case (Rootfs.CHANGING, _) | (Rootfs.UNMOUNTED, 0) | (Rootfs.MOUNTED, 1):
                pass
            case Rootfs.UNMOUNTED, _:
                yield Finding("mount", id, "its file system is still mounted, but the container has ended")
            case Rootfs.MOUNTED, 0:
                yield Finding("mount", id, "the container runs, but its file system is not mounted")
            case Rootfs.MOUNTED, count:
                yield Finding("mount", id, f"its file system is mounted {count} times")


def _missing_layers(
    paths: ContainerPaths, traces: _Traces, live: Mapping[str, LiveContainer]
) -> Iterator[Finding]:
    """Image layers that somebody removed while a container uses them: files not read before cannot be read any more."""
    for mount in traces.mounts:
        if mount.container_id not in live:
            continue
        for layer in _layers_of(mount, Bundle(paths.containers / mount.container_id).layers):
            if not os.path.isdir(layer):
                remedy = "replace the task, so that the image is pulled again"
                yield Finding("image", mount.container_id, f"layer {layer} of its image is gone: {remedy}")


def _layers_of(mount: _Mount, links: Path) -> Iterator[str]:
    """The layers of an overlay. Those that are not given by path are links in the directory `links`.

    Earlier releases gave descriptors (/proc/self/fd/N), which cannot be checked.
    """
    for option in mount.options.split(","):
        name, _, layers = option.partition("=")
        if name in ("lowerdir", "lowerdir+"):
            for layer in map(unescape, layers.split(":")):
                if not layer.startswith("/proc/"):
                    yield layer if layer.startswith("/") else os.path.realpath(links / layer)


def _leftover_execs(paths: ContainerPaths, live: Mapping[str, LiveContainer]) -> Iterator[Finding]:
    """Cgroups of commands that are not running any more."""
    for id, container in live.items():
        for path in cgroups.children(paths.exec_tree, container.exec_parent, paths.exec_prefix):
            if path not in container.execs:
                yield Finding("exec", id, f"the cgroup of a command that has ended is left at {path}")


def _describe_cgroup(paths: ContainerPaths, path: str) -> str:
    pids = sorted(cgroups.processes(paths.trees, path))
    if not pids:
        return "is left over from a removed container"
    examples = ", ".join(map(str, pids[:5]))
    return f"belongs to no container, but {len(pids)} processes run in it (such as {examples}): end them manually"
