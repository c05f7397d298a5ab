"""When a task begins and ceases to use its fixed addresses (`covey.model.networks.fixed_addresses`). Pure.

A task is prepared as any other, but without the addresses of its endpoints on standby. Its network is built once more
when the managers give it the addresses, and if they have taken them back while this node was silent.

Any address of a member (`has_members`) may be that of the task before it, and is treated like a fixed one.

So a failed pull leaves the old task running, and the outage of an update does not include the pull. It does if the
new task must wait for the old one's host-mode port or reserved resources, and no other node can run it.
"""

from collections.abc import Iterable

from covey.model.networks.fixed_addresses import AddressKey, fixed_numbers
from covey.model.objects import Endpoint
from covey.model.states import TaskState
from covey.model.volumes import has_members

from .assignment_cache import AssignmentCache
from .lifecycle import AddressPhase, Goal
from .task_record import TaskRecord


def held_addresses(endpoints: Iterable[Endpoint]) -> frozenset[AddressKey]:
    """Return the addresses that a task with these endpoints may use."""
    return frozenset((each.network_id, each.number) for each in endpoints if not each.standby)


def address_phase(
    record: TaskRecord, assignments: AssignmentCache, records: Iterable[TaskRecord]
) -> AddressPhase:
    """Compare the addresses in a task's network with those that it may use."""
    endpoints = assignments.endpoints_by_task.get(record.task.id, {}).values()
    if record.goal >= Goal.STOP:
        is_taken = any(
            each.standby and (each.network_id, each.number) in record.addresses for each in endpoints
        )
        return AddressPhase.CHANGED if is_taken else AddressPhase.SETTLED
    revision = assignments.revisions.get(record.task.revision_id)
    if revision is None or record.status.state > TaskState.READY:
        return AddressPhase.SETTLED
    fixed = set(fixed_numbers(revision.spec).items())
    if has_members(revision.spec):
        fixed.update((each.network_id, each.number) for each in endpoints)
    if not fixed:
        return AddressPhase.SETTLED
    held = held_addresses(endpoints).intersection(fixed)
    # The end of a task is reported before its network is removed.
    if any(each is not record and each.network_exists and each.addresses & held for each in records):
        return AddressPhase.IN_USE
    if len(held) < len(fixed):
        return AddressPhase.AWAITED
    return AddressPhase.SETTLED if held <= record.addresses and record.netns else AddressPhase.CHANGED
