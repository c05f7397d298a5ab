"""What is copied from the agent for one scrape, and the metrics made of it."""

import logging
import os
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cache
from pathlib import Path

from msgspec import Struct, field

from agent.logs.forwarding.forwarder import ForwardingStats, forwarding_families
from agent.proxy.proxy import Proxy
from agent.proxy.traffic import route_families
from agent.runtime.oci.cgroups import hierarchies
from agent.tasks.io.action_stats import ActionStats
from agent.tasks.lifecycle import ActionKind, ContainerPhase
from agent.tasks.task_record import TaskRecord
from covey.errors import Unavailable
from covey.metrics.family import MetricFamily, counter, gauge, histogram
from covey.model.names import task_name
from covey.model.objects import Revision
from covey.model.states import HealthState, TaskState
from covey.v1.route_traffic_pb2 import RouteTraffic

from .container_usage import UsageReader

log = logging.getLogger(__name__)


class RunningTask(Struct, frozen=True):
    """A task with a running container. `pid` is the container's first process."""

    id: str
    service: str
    name: str
    pid: int
    own_network: bool
    memory_limit_bytes: int
    oom_kills: int = 0


class AgentFacts(Struct, frozen=True):
    """What is copied from the agent. `connected`: it has a session with a manager."""

    connected: bool = False
    states: Mapping[TaskState, int] = {}
    health: Mapping[HealthState, int] = {}
    running: Sequence[RunningTask] = ()
    actions: ActionStats = field(default_factory=ActionStats)
    logs: ForwardingStats = field(default_factory=ForwardingStats)


def read_agent(
    connected: bool, records: Iterable[TaskRecord], revisions: Mapping[str, Revision], actions: ActionStats
) -> AgentFacts:
    """Copy what metrics need of the agent's state."""
    states, health, running = Counter[TaskState](), Counter[HealthState](), list[RunningTask]()
    for record in records:
        states[record.status.state] += 1
        if record.container is not ContainerPhase.RUNNING or record.task.revision_id not in revisions:
            continue
        health[HealthState.UNHEALTHY if record.status.kept_unhealthy else record.health] += 1
        spec = revisions[record.task.revision_id].spec
        limit = spec.task.resources.limits.memory_bytes
        own_network = record.has_own_network
        name = task_name(spec, record.task)
        running.append(
            RunningTask(
                record.task.id, spec.name, name, record.pid, own_network, limit, record.limits_hit.oom_kills
            )
        )
    return AgentFacts(connected, states, health, running, actions)


def agent_families(facts: AgentFacts, proxy: Proxy | None = None) -> Iterator[MetricFamily]:
    """Return all metrics of an agent. This blocks."""
    yield gauge("covey_agent_connected", "Whether the agent has a session with a manager.", facts.connected)
    yield gauge(
        "covey_node_tasks",
        "Tasks of this node by state, until the managers remove them.",
        {state.name.lower(): number for state, number in facts.states.items()},
        ("state",),
    )
    yield gauge(
        "covey_node_task_health",
        "Running containers of this node by the state of their health check.",
        {health.name.lower(): facts.health.get(health, 0) for health in HealthState},
        ("health",),
    )
    yield from _usage_families(facts.running)
    yield from _action_families(facts.actions)
    yield from route_families(_read_traffic(proxy))
    yield from forwarding_families(facts.logs)
    for name, (file, meaning) in _CONNTRACK.items():
        yield gauge(name, meaning, {(): int(file.read_text())} if file.exists() else {})


def _read_traffic(proxy: Proxy | None) -> Sequence[RouteTraffic]:
    try:
        return proxy.read_traffic() if proxy else ()
    except Unavailable as error:
        log.warning("the metrics of routes are left out: %s", error)
        return ()


_CONNTRACK = {
    "covey_node_conntrack_entries": (
        Path("/proc/sys/net/netfilter/nf_conntrack_count"),
        "Connections that the kernel tracks in the host's network namespace: those to published ports, from tasks to the "
        "outside, and others of the host.",
    ),
    "covey_node_conntrack_entries_max": (
        Path("/proc/sys/net/netfilter/nf_conntrack_max"),
        "Maximum number of connections that the kernel can track in one namespace. Above that, new connections fail.",
    ),
}

_USAGE = {  # by the names that `UsageReader` gives
    "cpu_s": (counter, "covey_task_cpu_seconds_total", "Processor time that a task has used."),
    "throttled_s": (
        counter,
        "covey_task_cpu_throttled_seconds_total",
        "How long a task had to wait because it had reached its CPU limit.",
    ),
    "memory_bytes": (
        gauge,
        "covey_task_memory_bytes",
        "Memory usage of a task, excluding inactive page cache.",
    ),
    "read_bytes": (counter, "covey_task_disk_read_bytes_total", "Bytes read from disks by a task."),
    "written_bytes": (counter, "covey_task_disk_written_bytes_total", "Bytes written to disks by a task."),
    "received_bytes": (
        counter,
        "covey_task_network_received_bytes_total",
        "Bytes received by a task, over all networks.",
    ),
    "sent_bytes": (
        counter,
        "covey_task_network_sent_bytes_total",
        "Bytes sent by a task, over all networks.",
    ),
    "connections": (
        gauge,
        "covey_task_connections",
        "Connections that the kernel tracks in a task's network namespace: to virtual addresses of services, and by the "
        "routing mesh.",
    ),
}


def _usage_families(running: Sequence[RunningTask]) -> Iterator[MetricFamily]:
    used = defaultdict[str, dict[tuple[str, str], float]](dict)
    reader = usage_reader()
    for task in running:
        for name, number in reader.read(task.pid, task.id, task.own_network).items():
            used[name][task.service, task.name] = number
    labels = ("service", "task")
    for name, (kind, metric, meaning) in _USAGE.items():
        yield kind(metric, meaning, used[name], labels)
    limits = {
        (task.service, task.name): task.memory_limit_bytes for task in running if task.memory_limit_bytes
    }
    yield gauge("covey_task_memory_limit_bytes", "Memory limit of a task, if it has one.", limits, labels)
    yield counter(
        "covey_task_oom_kills_total",
        "Processes of a running task that the kernel has killed for lack of memory.",
        {(task.service, task.name): task.oom_kills for task in running},
        labels,
    )


@cache
def usage_reader() -> UsageReader:
    """Once for this process: hierarchies stay, and the list of mounts is long where there are many containers."""
    return UsageReader(hierarchies(os.fsdecode(Path("/proc/self/mountinfo").read_bytes())))


def _action_families(actions: ActionStats) -> Iterator[MetricFamily]:
    yield histogram(
        "covey_task_action_seconds",
        "Actions for tasks that succeeded. `pull` gets the image, unless the node has it.",
        {kind.name.lower(): timings for kind, timings in actions.succeeded.items()},
        ("action",),
    )
    yield counter(
        "covey_task_action_failures_total",
        "Actions for tasks that failed. Most are retried.",
        {kind.name.lower(): actions.failed[kind] for kind in ActionKind},
        ("action",),
    )
    yield counter(
        "covey_health_checks_total",
        "Health checks by result. `not_run`: the check could not be started.",
        {result: actions.checks[result] for result in ("passed", "failed", "not_run")},
        ("result",),
    )
