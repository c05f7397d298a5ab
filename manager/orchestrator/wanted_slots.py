"""Which slots a service should have: as many as there are replicas, or one on every node that can have one."""

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain, count, islice

from covey.model.nodes.conditions import excluding, is_schedulable
from covey.model.objects import Node, Revision, Service
from covey.model.services.slot_key import SlotKey
from covey.model.states import ServiceModeKind, TaskState
from covey.model.volumes import writes_files
from manager.volumes.binding_upkeep import slots_with_data
from manager.volumes.homes import Indexed
from manager.volumes.removal_order import removal_order

from .plan_context import PlanContext
from .service_context import ServiceContext, fits
from .slots import Slot


def adjust_slots(ctx: ServiceContext) -> list[Slot]:
    """Remove the slots that a service should not have any more, and add missing ones; return those to keep filled."""
    return _adjust_global(ctx) if ctx.is_global else _adjust_replicated(ctx)


# --- global services ---


def _adjust_global(ctx: ServiceContext) -> list[Slot]:
    """Remove the slots of nodes that are gone, and have one on every node that can run a task now.

    A node that is paused, excluded by a condition, or in an unknown state for the moment keeps its task and gets no new
    one. So no rollout waits for it. A task that must leave its node has been told to stop already: see `eviction`.
    """
    plan = ctx.plan
    filled: list[Slot] = []
    nodes = {node.id: node for node in plan.draft.all(Node) if plan.node(node.id) is not None}
    for slot in list(ctx.slots.values()):
        if plan.exhausted:
            break
        if slot.key.node_id not in nodes and all(task.status.state.terminal for task in slot.tasks):
            ctx.remove_slot(slot)
    for node in nodes.values():
        if can_run(node, ctx.revision):
            key = SlotKey(node_id=node.id)
            slot = ctx.slots.get(key) or Slot(key)
            ctx.slots[key] = slot
            filled.append(slot)
    return filled


def can_run(node: Node, revision: Revision) -> bool:
    """Tell whether a node can have a new task of a global service now."""
    return is_schedulable(node) and excluding(node) is None and fits(revision, node)


# --- replicated services ---


def _adjust_replicated(ctx: ServiceContext) -> list[Slot]:
    """Remove surplus slots, or open missing ones."""
    surplus = len(ctx.slots) - ctx.revision.spec.mode.replicas
    if surplus > 0:
        live = {key: slot.live for key, slot in ctx.slots.items()}
        order = removal_order(ctx.plan.draft, ctx.service, live, ctx.plan.drain_until_ms, ctx.is_stale)
        for key in order[:surplus]:
            if ctx.plan.exhausted:
                break
            ctx.remove_slot(ctx.slots[key])
    elif surplus < 0 and _fills_more_than_a_pass(ctx, -surplus):
        ctx.missing_slots = -surplus
    elif surplus < 0:
        for number in islice(_free_numbers(ctx), -surplus):
            if ctx.plan.exhausted:
                break
            slot = ctx.slots[SlotKey(number)] = Slot(SlotKey(number))
            ctx.create(slot, ctx.revision_for_new_slots(), TaskState.RUNNING)
    return list(ctx.slots.values())


def _free_numbers(ctx: ServiceContext) -> Iterator[int]:
    """Yield the free slot numbers in ascending order, those with data first.

    One whose last task still stops is not free, unless that writes files: then the new task must come after it.
    """
    with_data = slots_with_data(Indexed(ctx.plan.draft), ctx.service) if ctx.volumes else []
    stopping = {task.slot for task in ctx.removing if not task.status.state.terminal}
    writers = (*ctx.predecessors, *(ctx.silent_predecessors if ctx.volumes else ()))
    stopping -= {*with_data, *(key.number for key in writers)}
    taken = stopping | {key.number for key in ctx.slots}
    passed = {*taken, *with_data}
    others = (number for number in count(1) if number not in passed)
    return chain([number for number in with_data if number not in taken], others)


# --- many new slots ---


@dataclass(slots=True)
class SlotsToOpen:
    """Slots that a service still lacks after it was reconciled, and that no other step depends on.

    The next passes open them without reading the service's tasks again, so the time grows linearly with their number.
    When something happens to the service, this is discarded and the service is reconciled again.
    """

    service: Service
    revision: Revision
    numbers: Iterator[int]
    missing: int

    def open(self, plan: PlanContext) -> None:
        """Open as many as this pass may write."""
        desired = TaskState.READY if self.service.awaited else TaskState.RUNNING
        while self.missing and not plan.exhausted:
            plan.create(self.revision, SlotKey(next(self.numbers)), desired)
            self.missing -= 1


def first_slots(plan: PlanContext, service: Service) -> SlotsToOpen | None:
    """Return the slots of a new service, if it can take the fast path: nothing but creating tasks is to be done."""
    if service.last_revision_number > 1 or service.awaited or service.stopped or service.pending_delete:
        return None
    revision = plan.revision(service.revision_id)
    if (
        revision.spec.mode.kind is not ServiceModeKind.REPLICATED
        or writes_files(revision.spec)
        or service.hold
    ):
        return None
    return SlotsToOpen(service, revision, count(1), revision.spec.mode.replicas)


def _fills_more_than_a_pass(ctx: ServiceContext, missing: int) -> bool:
    """Tell whether so many slots are missing that they are opened last, over several passes.

    Not during rollouts and drains: they must see new slots, and read the whole service in each pass anyway.
    """
    in_progress = ctx.service.update_status.state.unfinished or ctx.plan.drain_until_ms or ctx.predecessors
    waits = ctx.service.hold or ctx.service.trial or ctx.silent_predecessors
    return missing > ctx.plan.objects_left // 2 and not in_progress and not waits


def slots_to_open(ctx: ServiceContext) -> SlotsToOpen | None:
    """Say which slots of a service are yet to be opened, once all its other steps are done."""
    if not ctx.missing_slots or ctx.plan.exhausted:
        return None
    return SlotsToOpen(ctx.service, ctx.revision, _free_numbers(ctx), ctx.missing_slots)
