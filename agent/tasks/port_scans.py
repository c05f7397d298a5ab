"""Decides when the listening sockets of tasks are read, and what follows from them. No connection is opened.

A new task without a health check is ready once it listens, not only on loopback, on one of its routed or published TCP
ports, or after `task_listen_wait_ms`. Jobs, one-off tasks and tasks on the host's network are ready at once. So is the
owner of a sidecar, since the sidecar may be the one that listens, and starts only afterwards.

Every task with routes also tells the managers which of their ports are open. Once all are, nothing is read any more,
until a route gets another port. A task with neither routes nor a check tells of its published ports, until one is open.

A task that is ready stays ready, and its wait counts toward the start deadline. An update stops at a closed routed
port; rollbacks and owners of sidecars do not. If only a route has changed, a stack's release fails at the start
deadline, and `covey service update` after 15 seconds.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import ip_address

from msgspec.structs import replace

from agent.network.networks import Listener
from covey import limits
from covey.model.names import listed
from covey.model.objects import PortScan
from covey.model.reasons import TaskReason
from covey.model.routing.routes import published_tcp_ports, routed_ports, uses_ingress
from covey.model.states import HealthState, TaskState

from .assignment_cache import AssignmentCache
from .container import uses_host_network
from .events import PortsScanned, ScanPorts
from .lifecycle import ContainerPhase, Goal
from .task_record import TaskRecord

SCAN_PAUSE_MS_MIN = 20  # else the pause is a tenth of the time for which a port has been closed
SCAN_PAUSE_MS_MAX = 2_000
STARTING_SCAN_PAUSE_MS_MAX = 250
LISTEN_WAIT_SHOWN_MS = 1_000  # most servers listen sooner, and then the wait costs no report


@dataclass(slots=True)
class _Watch:
    since_ms: int
    routed: frozenset[int]
    published: frozenset[int]
    in_progress: bool = False


class PortScans:
    """The tasks of this node for whose ports somebody waits."""

    def __init__(self) -> None:
        self._watches = dict[str, _Watch]()
        self._due_ms = dict[str, int]()

    @property
    def wake_ms(self) -> int | None:
        """When the next scan is due."""
        return min(self._due_ms.values(), default=None)

    def watch(self, record: TaskRecord, assignments: AssignmentCache, now_ms: int) -> None:
        """Follow the ports of a running container. Call it at its start, and whenever its routes may have changed."""
        revision, id = assignments.revisions.get(record.task.revision_id), record.task.id
        if revision is None or not _runs_on(record) or record.one_off or assignments.is_job(record.task):
            return
        endpoint = revision.spec.endpoint
        routed, published = routed_ports(endpoint), published_tcp_ports(endpoint)
        watch = self._watches.get(id)
        if uses_host_network(revision) or (watch and (watch.routed, watch.published) == (routed, published)):
            return
        if record.status.state is TaskState.STARTING and record.check is None:
            record.awaits_port = bool(routed or published)
        if record.status.ports is None and uses_ingress(endpoint):  # it can get a route while it runs
            record.status = replace(record.status, ports=PortScan())
        if watch:
            watch.routed, watch.published = routed, published
        elif _is_awaited(record, routed, published):
            watch = self._watches[id] = _Watch(now_ms, routed, published)
        if watch and not watch.in_progress:
            self._due_ms[id] = now_ms

    def due(self, records: Mapping[str, TaskRecord], now_ms: int) -> Iterator[ScanPorts]:
        """Begin the scans that are due."""
        for id in [id for id, due_ms in self._due_ms.items() if due_ms <= now_ms]:
            del self._due_ms[id]
            if (record := records.get(id)) is None or not _runs_on(record):
                del self._watches[id]
                continue
            self._watches[id].in_progress = True
            yield ScanPorts(id, record.pid)

    def finish(
        self,
        event: PortsScanned,
        records: Mapping[str, TaskRecord],
        assignments: AssignmentCache,
        now_ms: int,
    ) -> bool:
        """Put a result into the task's record. Returns whether the managers need its status now."""
        id = event.task_id
        watch, record = self._watches.pop(id), records.get(id)
        if record is None or not _runs_on(record):
            return False
        before, waited_ms, found = record.status, now_ms - watch.since_ms, event.listeners
        if watch.routed or before.ports is not None:
            told = watch.routed or watch.published
            scan = None if found is None else _scan(found, told, _ingress_addresses(assignments, id))
            record.status = replace(record.status, ports=scan)
        is_news = record.status != before and before.state is TaskState.RUNNING
        if record.awaits_port:
            wanted = watch.routed | watch.published
            listens = any(each.port in wanted and not each.address.is_loopback for each in found or ())
            if listens or waited_ms >= limits.task_listen_wait_ms or _has_sidecar(id, records):
                record.awaits_port = False
            elif waited_ms >= LISTEN_WAIT_SHOWN_MS:
                is_news = _show_wait(record, wanted, found or ())
        if _is_awaited(record, watch.routed, watch.published):
            most_ms = STARTING_SCAN_PAUSE_MS_MAX if record.awaits_port else SCAN_PAUSE_MS_MAX
            watch.in_progress, self._watches[id] = False, watch
            self._due_ms[id] = now_ms + min(max(waited_ms // 10, SCAN_PAUSE_MS_MIN), most_ms)
        return is_news


def _runs_on(record: TaskRecord) -> bool:
    is_ending = record.goal >= Goal.STOP or record.health is HealthState.UNHEALTHY
    return record.container is ContainerPhase.RUNNING and not is_ending


def _is_awaited(record: TaskRecord, routed: frozenset[int], published: frozenset[int]) -> bool:
    scan = record.status.ports
    if published and not routed and scan is not None and record.check is None:
        return record.awaits_port or published.isdisjoint(scan.open)
    return record.awaits_port or not routed.issubset(scan.open if scan else ())


def _has_sidecar(task_id: str, records: Mapping[str, TaskRecord]) -> bool:
    return any(each.task.owner_id == task_id and each.one_off is None for each in records.values())


def _ingress_addresses(assignments: AssignmentCache, task_id: str) -> list[str]:
    endpoints = assignments.endpoints_by_task.get(task_id, {})
    ids = (id for id in endpoints if id in assignments.networks and assignments.networks[id].spec.ingress)
    return [address for id in ids for address in endpoints[id].addresses]


def _scan(found: Sequence[Listener], routed: frozenset[int], addresses: Sequence[str]) -> PortScan:
    """A proxy connects to one of the task's `addresses`, so a server that has bound another one is not reached."""
    own = {ip_address(each) for each in addresses}
    reached = {each.port for each in found if each.address.is_unspecified or each.address in own}
    return PortScan(tuple(sorted(routed & reached)), _listening_text(found, routed))


def _listening_text(found: Sequence[Listener], wanted: frozenset[int]) -> str:
    """Name the open ports. Those on loopback, such as the one of Covey's resolver, only matter if they are wanted."""
    shown = (each for each in found if each.port in wanted or not each.address.is_loopback)
    texts = dict.fromkeys(map(_socket_text, sorted(shown, key=lambda each: (each.port, str(each.address)))))
    return listed(list(texts), limits.open_ports_shown_max) if texts else ""


def _socket_text(listener: Listener) -> str:
    address, port = listener.address, listener.port
    if address.is_unspecified:
        return str(port)
    return f"{address}:{port}" if address.version == 4 else f"[{address}]:{port}"


def _show_wait(record: TaskRecord, wanted: frozenset[int], found: Sequence[Listener]) -> bool:
    """Give a task the status of one whose health check has not passed yet. Returns whether that is new."""
    ports, others = " or ".join(map(str, sorted(wanted)[:3])), _listening_text(found, wanted)
    message = f"it does not listen on port {ports} yet" + (f", only on {others}" if others else "")
    before = record.status
    record.status = replace(
        before, health=HealthState.STARTING, message=message, reason=TaskReason.AWAITS_PORT
    )
    return record.status != before
