"""Queues updates of networks and their tables: one at a time for each network, and always the newest.

A table is put into force in the namespaces of all tasks on its network, and while many tasks start, a new one comes every
few milliseconds. So after each there is a pause, in proportion to the time it took. Only tables wait that do no more than
add endpoints: nothing may delay one that takes an endpoint out, or has a new service.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field

from msgspec import Struct

from covey import limits
from covey.model.networks.tables import NetworkTable, NetworkTableDelta
from covey.model.objects import ClusterVersion, Network
from covey.model.states import EndpointState
from covey.statemachine import StateMachine, Tick

TABLE_REST_FACTOR = 4  # pause after each table, as a multiple of the time it took to put it into force
TABLE_REST_MS_MAX = 100


class NetworkUpdate(Struct, frozen=True):
    """What to change for one network. If `removed`, forget the network first; then apply what else is given.

    `can_wait`: the table only has more endpoints than the one before.
    """

    removed: bool = False
    network: Network | None = None
    table: NetworkTable | None = None
    can_wait: bool = False

    def merged_with(self, newer: "NetworkUpdate") -> "NetworkUpdate":
        """Both updates as one."""
        if newer.removed:
            return newer
        return NetworkUpdate(
            self.removed,
            newer.network or self.network,
            newer.table or self.table,
            can_wait=self.can_wait and newer.can_wait,
        )


def only_adds_endpoints(change: NetworkTableDelta | None) -> bool:
    """Tell whether a delta takes no endpoint out, and has no new service or peer."""
    if change is None or change.services or change.peers:
        return False
    removed = change.endpoints_removed or change.services_removed or change.peers_removed
    return not removed and all(row.state is not EndpointState.DRAINING for row in change.endpoints)


class UpdateRequested(Struct, frozen=True):
    """A network needs an update."""

    network_id: str
    update: NetworkUpdate


class UpdateApplied(Struct, frozen=True):
    """The update under way for a network has finished. An empty `error` means success."""

    network_id: str
    error: str = ""


Event = UpdateRequested | UpdateApplied


class ApplyUpdate(Struct, frozen=True):
    """Apply the update to the kernel and the DNS server; answered by UpdateApplied."""

    network_id: str
    update: NetworkUpdate


class KernelTableApplied(Struct, frozen=True):
    """The kernel uses this version of the table now, and it was sent to the DNS server."""

    network_id: str
    version: ClusterVersion


class UpdateFailed(Struct, frozen=True):
    """An update failed; it will be tried again."""

    network_id: str
    error: str


Effect = ApplyUpdate | KernelTableApplied | UpdateFailed


@dataclass(slots=True)
class TableQueue:
    """What is under way for each network, since when, and what comes next.

    `resume_at_ms` has the networks whose next update waits for a time: after a failure for a second, after a table until
    its pause is over (`paused_until_ms`).
    """

    waiting: dict[str, NetworkUpdate] = field(default_factory=dict[str, NetworkUpdate])
    busy: dict[str, tuple[int, NetworkUpdate]] = field(default_factory=dict[str, tuple[int, NetworkUpdate]])
    resume_at_ms: dict[str, int] = field(default_factory=dict[str, int])
    paused_until_ms: dict[str, int] = field(default_factory=dict[str, int])
    now_ms: int = 0

    @property
    def wake_ms(self) -> int | None:
        """When the next Tick is needed; None if only an event can change anything."""
        return min(self.resume_at_ms.values(), default=None)

    def step(self, event: Event | Tick) -> Sequence[Effect]:
        """Handle one event; returns the effects to perform, in order."""
        match event:
            case Tick(now_ms):
                self.now_ms = now_ms
                due = sorted(id for id, at_ms in self.resume_at_ms.items() if at_ms <= now_ms)
                return [effect for network_id in due for effect in self._next(network_id)]
            case UpdateRequested(network_id, update):
                known = self.waiting.get(network_id)
                self.waiting[network_id] = update if known is None else known.merged_with(update)
                return self._next(network_id)
            case UpdateApplied(network_id, error):
                return self._applied(network_id, error)

    def _next(self, network_id: str) -> Sequence[Effect]:
        if network_id in self.busy or network_id not in self.waiting:
            return ()
        paused_until_ms = self.paused_until_ms.get(network_id, 0)
        if self.waiting[network_id].can_wait and self.now_ms < paused_until_ms:
            self.resume_at_ms[network_id] = paused_until_ms
            return ()
        self.resume_at_ms.pop(network_id, None)
        self.paused_until_ms.pop(network_id, None)
        update = self.waiting.pop(network_id)
        self.busy[network_id] = self.now_ms, update
        return (ApplyUpdate(network_id, update),)

    def _applied(self, network_id: str, error: str) -> Sequence[Effect]:
        begun_ms, update = self.busy.pop(network_id)
        if not error:
            if update.table is None:
                return self._next(network_id)
            pause_ms = min(TABLE_REST_FACTOR * (self.now_ms - begun_ms), TABLE_REST_MS_MAX)
            self.paused_until_ms[network_id] = self.now_ms + pause_ms
            return (KernelTableApplied(network_id, update.table.version), *self._next(network_id))
        newer = self.waiting.get(network_id)
        self.waiting[network_id] = update if newer is None else update.merged_with(newer)
        if newer is not None:  # the newer update may well succeed: try it at once
            return (UpdateFailed(network_id, error), *self._next(network_id))
        self.resume_at_ms[network_id] = self.now_ms + limits.task_retry_delay_ms
        return (UpdateFailed(network_id, error),)


_: type[StateMachine[Event, Effect]] = TableQueue
