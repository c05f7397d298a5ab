"""Reads what the processes and nodes of a soak hold: from the kernel, the disks and the metrics."""

import json
import os
import re
import time
from collections import Counter
from collections.abc import Iterator, Sequence, Set
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from covey import limits
from covey.model.objects import Task
from devcluster import cgroups, members, mounts, namespaces, queries
from devcluster.paths import ClusterPaths
from tests.soak.growth import MIB, Reading, Sample
from tests.soak.shop import API_REPLICAS_MAX, LOG_BYTES, LOG_FILES, WAIT_S, Shop
from tests.support.data.database import VOLUME
from tests.support.faults.injected_bug import metric
from tests.support.processes.descriptors import open_files
from tests.support.waiting import wait_until

_MODULES = {
    "coveyd": "node",
    "agent": "agent",
    "dns": "agent.dns",
    "gateway": "gateway",
    "manager": "manager",
}
_LOOKS = 3  # at a process; the lowest counts, since health checks, scrapes and backups go on
_NETWORKS_MAX = 3  # of a task
_BLOB_GRACE_S = limits.cluster_image_grace_s + 3 * limits.cluster_image_check_s
_BOUNDS = {
    "Raft log bytes": 2 * (limits.log_bytes_between_snapshots + limits.log_reserved_bytes),
    "snapshots": limits.snapshots_kept + 1,  # one may be being written
    "agent database bytes": 4 * limits.agent_reserved_bytes
    + 4 * MIB,  # sqlite's write-ahead log has up to 4 MiB
    "usage history bytes": limits.usage_history_bytes_max,
    "recent logs bytes": len(_MODULES) * limits.recent_log_bytes,
    "container log bytes": LOG_BYTES * (LOG_FILES + limits.container_log_overrun),
    "gone addresses": _NETWORKS_MAX * limits.gone_addresses_max,
}


@dataclass
class Details:
    """What the counts of a sample consist of, by subject, for whoever looks for a leak."""

    descriptors: dict[str, Counter[str]] = field(default_factory=dict[str, Counter[str]])
    files: dict[str, Counter[str]] = field(default_factory=dict[str, Counter[str]])


def take_sample(shop: Shop, tasks: Sequence[Task], at_s: float) -> tuple[Sample, Details]:
    """Read everything. `tasks` are those of the store, whose containers belong to the stack."""
    dev, details = shop.dev, Details()
    commits = queries.status(dev.paths).applied_index
    slots = sum(not task.status.state.terminal for task in tasks) + API_REPLICAS_MAX
    kept = slots * limits.task_history_per_slot + (limits.job_runs_kept + 1) * (1 + limits.scheduled_restarts)
    readings = [Reading("cluster", "task history", len(tasks), bound=kept)]
    looks = list[list[Reading]]()
    for _ in range(_LOOKS):
        looks.append(list(_of_processes(shop, details)))
        time.sleep(1)
    readings += [min(same, key=lambda each: each.value) for same in zip(*looks, strict=True)]
    ids = {task.id for task in tasks}
    for node in dev.config.nodes:
        counts = {**_of_kernel(dev.paths, node, ids), **_of_disk(dev.paths, node, ids, details)}
        readings += [Reading(node, name, value, bound=_BOUNDS.get(name)) for name, value in counts.items()]
    readings += [_since_snapshot(dev.paths, node, commits) for node in dev.config.manager_nodes]
    return Sample(at_s, commits, tuple(readings)), details


def _of_processes(shop: Shop, details: Details) -> Iterator[Reading]:
    dev = shop.dev
    yield from _of_process("dashboard", shop.dashboard.process.pid, details)
    for node in dev.config.nodes:
        names = [name for name in _MODULES if name != "manager" or node in dev.config.manager_nodes]
        for name in names:
            (pid,) = members.processes_of_module(dev.paths, node, _MODULES[name])
            yield from _of_process(f"{node} {name}", pid, details)
            yield Reading(
                f"{node} {name}", "loop tasks", _loop_tasks(dev.paths.run(node) / f"metrics/{name}.sock"), pid
            )
        (proxy,) = (pid for pid in cgroups.processes(dev.paths.cgroup(node)) if _program(pid) == "haproxy")
        yield from _of_process(f"{node} haproxy", proxy, details)


def _loop_tasks(metrics_socket: Path) -> int:
    """From the process itself, as the node's page leaves out one that takes over a second."""
    read = partial(metric, metrics_socket, "covey_event_loop_tasks")
    return wait_until(f"the metrics of {metrics_socket}", read, WAIT_S)


def _program(pid: int) -> str:
    with suppress(FileNotFoundError, ProcessLookupError):
        return Path(f"/proc/{pid}/comm").read_text().strip()
    return ""


def _of_process(subject: str, pid: int, details: Details) -> Iterator[Reading]:
    status = dict(re.findall(r"^(\w+):\s+(\d+)", Path(f"/proc/{pid}/status").read_text(), re.MULTILINE))
    details.descriptors[subject] = files = open_files(pid)
    yield Reading(subject, "memory bytes", 1024 * (int(status["RssAnon"]) + int(status["VmSwap"])), pid)
    yield Reading(subject, "descriptors", files.total(), pid)
    yield Reading(subject, "threads", int(status["Threads"]), pid)


def _of_kernel(paths: ClusterPaths, node: str, tasks: Set[str]) -> Counter[str]:
    """Links and rules are those of all network namespaces of the node. Rules include routes and static neighbours."""
    group = paths.cgroup(node)
    monitors = [pid for pid in cgroups.processes(group) if _program(pid) == "conmon"]
    counts = Counter(
        processes=len(members.processes_of_member(paths, node) | set(monitors)),
        cgroups=sum(
            Path(each).name not in tasks for each, _, _ in os.walk(cgroups.cgroup_trees()[0].root / group)
        ),
        mounts=len(mounts.mounted_under(paths.home(node))),
    )
    counts["gone addresses"] = 0
    rules = "ip rule; ip -o route show table all; ip neigh show nud permanent; bridge fdb show state static"
    for namespace in (paths.netns(node), *paths.run(node).glob("netns/*")):
        script = f"set -e; ip -o link | wc -l; ({rules}) | wc -l; nft -j list ruleset"
        links, entries, ruleset = namespaces.run(namespace, ["sh", "-c", script]).split("\n", 2)
        counts.update(links=int(links), rules=int(entries))
        for each in (each for entry in json.loads(ruleset)["nftables"] for each in entry.values()):
            elements = len(each.get("elem", ()))
            if each.get("name") == "gone":
                counts["gone addresses"], elements = max(counts["gone addresses"], elements), 0
            counts["rules"] += 1 + elements
    return counts


def _of_disk(paths: ClusterPaths, node: str, tasks: Set[str], details: Details) -> dict[str, int]:
    """Files and their bytes, apart from what has a bound, and without the database and the containers of `tasks`."""
    kinds = ("files", "disk bytes", "agent database bytes", "usage history bytes", "recent logs bytes")
    counts = dict.fromkeys(kinds, 0)
    counts |= dict.fromkeys(("Raft log bytes", "snapshots") if node.startswith("m") else (), 0)
    logs, details.files[node] = Counter[str](), Counter()
    for parts, found in _files(paths, node):
        match parts:
            case ("state", "containers", task, *rest) if task in tasks:
                logs[task] += found.st_size if len(rest) == 1 and rest[0].startswith("log") else 0
            case ("run", "runtime", task, *_) if task in tasks:
                pass
            case ("state", "volumes", name, *_) if name == VOLUME:
                pass
            case ("state", "trash", *_):
                pass  # bounded by the number of entries, and by the free space
            case ("state", "blobs", *_) if time.time() - found.st_mtime < _BLOB_GRACE_S:
                pass  # those of a removed image stay that long
            case ("state", "manager", name) if name.startswith("log.db"):
                counts["Raft log bytes"] += found.st_size
            case ("state", "manager", "snapshots", _):
                counts["snapshots"] += 1
            case ("state", "agent", name) if name.startswith("tasks.db"):
                counts["agent database bytes"] += found.st_size
            case ("state", "agent", name) if name.startswith("usage.db"):
                counts["usage history bytes"] += found.st_size
            case ("run", "logs", _):
                counts["recent logs bytes"] += found.st_size
            case _:
                counts["files"] += 1
                counts["disk bytes"] += found.st_size
                details.files[node]["/".join(parts[:-1][:3])] += 1
    return counts | {"container log bytes": max(logs.values())}


def _files(paths: ClusterPaths, node: str) -> Iterator[tuple[tuple[str, ...], os.stat_result]]:
    """The files and folders of a node, without what is mounted among them."""
    home = paths.home(node)
    mounted = set(mounts.mounted_under(home))
    for top in (paths.state(node), paths.run(node)):
        for folder, folders, files in os.walk(top):
            for path in (Path(folder, name) for name in (*folders, *files)):
                with suppress(FileNotFoundError):
                    yield path.relative_to(home).parts, path.lstat()
            folders[:] = [name for name in folders if Path(folder, name) not in mounted]


def _since_snapshot(paths: ClusterPaths, node: str, commits: int) -> Reading:
    newest = max(
        (int(each.stem) for each in paths.state(node).glob("manager/snapshots/*.snapshot")), default=0
    )
    bound = limits.log_entries_between_snapshots + limits.log_entries_kept_for_followers
    return Reading(node, "entries since the snapshot", commits - newest, bound=bound)
