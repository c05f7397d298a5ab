"""What the containers of a dev cluster's node have left on the host, read from the kernel and the disk."""

import json
import os
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from covey.io.process import stat_after_name
from devcluster import cgroups, members, mounts
from devcluster.paths import ClusterPaths
from tests.support.networks.kernel_view import links

_GROUP_OF_MONITORS = "conmon"
_TASK_LINKS = ("covey_g", "covey_i", "covey_x", "covey_t")
_NODE_LINKS = ("covey_gw0", "covey_in0")


@dataclass(frozen=True, slots=True)
class Process:
    """A process, with its start time, since pids are reused."""

    pid: int
    started: int

    @property
    def lives(self) -> bool:
        """Whether it is still there, and no zombie."""
        return _process(self.pid) == self


def containers(place: ClusterPaths, node: str) -> dict[str, Process]:
    """The first process of every container that lives on the node, by its task's id.

    An ended container's pid may be another's by now, even on this node, so only the task's own cgroup counts.
    """
    found = {}
    group = f"{place.cgroup(node)}/{members.tasks_group}"
    for written in sorted(place.state(node).glob("containers/*/pid")):
        try:
            process = _process(int(written.read_text()))
        except (FileNotFoundError, ValueError):
            continue  # just being made, or removed
        if process is not None and process.pid in cgroups.processes(f"{group}/{written.parent.name}"):
            found[written.parent.name] = process
    return found


def all_containers(place: ClusterPaths, nodes: list[str]) -> dict[str, Process]:
    """Those of several nodes."""
    return {id: process for node in nodes for id, process in containers(place, node).items()}


def _process(pid: int) -> Process | None:
    try:
        words = stat_after_name(pid)
    except (FileNotFoundError, ProcessLookupError):
        return None
    return None if words[0] in "ZX" else Process(pid, int(words[19]))


def remains(place: ClusterPaths, node: str) -> list[str]:
    """The processes, mounts, files and links that tasks have on the node; nothing if it has none."""
    return sorted(_remains(place, node))


def _remains(place: ClusterPaths, node: str) -> Iterator[str]:
    home, group = place.home(node), f"{place.cgroup(node)}/{members.tasks_group}"
    yield from (f"process {pid}" for pid in cgroups.processes(group))
    yield from (f"mount {point}" for point in mounts.mounted_under(home) if point != place.volumes(node))
    groups = (
        path for tree in cgroups.cgroup_trees() for path in (tree.root / group).glob("*") if path.is_dir()
    )
    yield from sorted({f"cgroup {path.name}" for path in groups} - {f"cgroup {_GROUP_OF_MONITORS}"})
    for folder in ("state/containers", "run/netns", "run/runtime", "run/dns/resolvers"):
        yield from (f"file {path}" for path in (home / folder).glob("*"))
    for link in _links(place, node):
        if link not in _NODE_LINKS and link.startswith(_TASK_LINKS):
            yield f"link {link}"


def _links(place: ClusterPaths, node: str) -> list[str]:
    return list(links(place.netns(node)))


def of_machine() -> dict[str, set[str]]:
    """What dev clusters, and containers in them, could leave on the whole machine."""
    listed = subprocess.run(["ip", "-json", "netns"], capture_output=True, text=True, timeout=30, check=True)
    return {
        "named namespaces": {str(each["name"]) for each in json.loads(listed.stdout or "[]")},
        "mounts": {line.split(" ")[4] for line in _lines("/proc/self/mountinfo") if "covey" in line},
        "cgroups": {
            path
            for hierarchy in cgroups.cgroup_trees()
            for path, _, _ in os.walk(hierarchy.root)  # `rglob` fails if another test removes one meanwhile
            if "covey" in Path(path).name
        },
        "files": {str(path) for path in Path("/var/lib/covey-dev").glob("*")},
        "links": {line.split(":")[0].strip() for line in _lines("/proc/net/dev")[2:]},
    }


def _lines(path: str) -> list[str]:
    return Path(path).read_text().splitlines()
