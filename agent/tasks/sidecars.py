"""What sidecars and their owners on this node wait for, and when a sidecar ends (`covey.model.placement.sidecars`). Pure.

A sidecar is created in the namespace of its owner's running container, and starts once that is healthy. An owner that is
to stop is drained first, since the connections to its ports may be the sidecar's. Then the sidecar stops, and then the
owner. If the owner ends first, the sidecar is killed: a tunnel may have ended with it. None of this needs a manager.

Tasks of several containers would change every layer, so a sidecar is a service that names its owner. Both have one
replica and stop first, since pairing slots would need rules for two owners in one slot. A namespace in which a
container with `NET_ADMIN` has started is never repaired: a default route that is put back would send a VPN's traffic
out in the clear.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from covey.model.states import HealthState, TaskState

from .lifecycle import ActionKind, ContainerPhase, DrainPhase, Goal
from .task_record import TaskRecord

_LIVE = (ContainerPhase.CREATED, ContainerPhase.RUNNING)


@dataclass(slots=True)
class NodeSidecars:
    """The tasks of this node that have an owner. Most nodes have none, and then this costs nothing."""

    _ids: set[str] = field(default_factory=set[str])

    def add(self, *records: TaskRecord) -> None:
        """Take note of new tasks."""
        self._ids.update(each.task.id for each in records if each.task.owner_id)

    def refresh(self, record: TaskRecord, records: Mapping[str, TaskRecord]) -> bool:
        """Note in a record what it waits for now. Tells whether that has changed."""
        before = record.awaits_owner, record.has_sidecars
        record.awaits_owner = bool(record.task.owner_id) and _awaits(
            record, records.get(record.task.owner_id)
        )
        others = (records[id] for id in self._ids if id in records)
        record.has_sidecars = any(
            each.task.owner_id == record.task.id and _is_inside(each) for each in others
        )
        return before != (record.awaits_owner, record.has_sidecars)

    def changed(self, records: Mapping[str, TaskRecord], now_ms: int) -> Iterator[tuple[TaskRecord, Goal]]:
        """Yield the sidecars and owners that can take another step, each with the goal that it has now."""
        pairs = [
            (records[id], records.get(records[id].task.owner_id)) for id in sorted(self._ids) if id in records
        ]
        for sidecar, owner in pairs:
            if not sidecar.status.state.terminal and _must_end(sidecar, owner, now_ms):
                yield sidecar, Goal.STOP
        waiting = (
            [each for each in records.values() if each.has_sidecars or each.awaits_owner] if self._ids else []
        )
        yield from ((each, each.goal) for each in waiting if self.refresh(each, records))
        self._ids = {each.task.id for each, _ in pairs if _is_inside(each) or not each.status.state.terminal}


def network_holder(record: TaskRecord, records: Mapping[str, TaskRecord]) -> TaskRecord:
    """Return the task whose network namespace a task is in. A one-off task may have joined a sidecar."""
    owner = records.get(record.task.owner_id)
    return record if owner is None else network_holder(owner, records)


def _is_inside(sidecar: TaskRecord) -> bool:
    return sidecar.container in _LIVE or sidecar.action is ActionKind.CREATE


def _awaits(sidecar: TaskRecord, owner: TaskRecord | None) -> bool:
    """Tell whether a sidecar must wait with its container, or with the start of that."""
    if sidecar.status.state > TaskState.READY:
        return False
    if owner is None or _is_ending(owner) or owner.status.state < TaskState.READY:
        return True
    if sidecar.one_off is None:
        return owner.status.state is not TaskState.RUNNING or owner.container is not ContainerPhase.RUNNING
    # Compose's client creates all containers before it starts any. And people debug tasks that never become healthy.
    return owner.container not in (_LIVE if sidecar.container is ContainerPhase.ABSENT else _LIVE[1:])


def _is_ending(owner: TaskRecord) -> bool:
    return owner.goal >= Goal.STOP or owner.health is HealthState.UNHEALTHY or owner.status.state.terminal


def _must_end(sidecar: TaskRecord, owner: TaskRecord | None, now_ms: int) -> bool:
    """Tell whether a sidecar has to be stopped now, or killed. Sets the time that it has for that."""
    if owner is None or _has_ended(owner):
        is_news = not 0 < sidecar.kill_at_ms <= max(now_ms, 1)
        sidecar.kill_at_ms = max(now_ms, 1)
    else:
        drains = (
            owner.status.state is TaskState.RUNNING and owner.drain.phase(now_ms) is not DrainPhase.DRAINED
        )
        is_news = _is_ending(owner) and not drains and sidecar.goal < Goal.STOP
        if is_news and sidecar.one_off is not None:
            sidecar.grace_ms = min(sidecar.grace_ms, owner.grace_ms)
    sidecar.ends_with_owner |= is_news and sidecar.goal < Goal.STOP
    return is_news


def _has_ended(owner: TaskRecord) -> bool:
    state = owner.status.state
    return state.terminal or (state >= TaskState.STARTING and owner.container not in _LIVE)
