"""Finds the slots and tasks that depend on a volume, and whether another node could run them."""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from shlex import quote
from typing import NamedTuple

from covey.derived.bindings import bound_mounts, uses_own_node
from covey.model.binding_owners import owning_service, owning_slot
from covey.model.names import task_name
from covey.model.objects import Binding, Node, Revision, Service, Task, Volume
from covey.model.specs import ServiceSpec
from covey.model.states import TaskState
from covey.model.volumes import local_mounts, member_mounts, volume_name
from manager.orchestrator.slots import is_live
from manager.scheduler.demand import Reservation
from manager.scheduler.feasibility import build_node_set
from manager.scheduler.filters import ConstraintFilter, PlatformFilter, ReadyFilter
from manager.scheduler.placement import Placer, reject
from manager.scheduler.sidecars import sidecar_services
from manager.scheduler.task_group import DataNodes, TaskGroup, read_group
from manager.store.view import BY_NODE, BY_SERVICE, View
from manager.volumes.homes import Indexed, satisfied


class BoundSlot(NamedTuple):
    """A slot whose tasks have to run at the home of its `volumes`, among which are its folders.

    `group` belongs to the service's current revision. A slot that was scaled away has no `tasks`.
    """

    group: TaskGroup
    number: int
    tasks: Sequence[Task]
    volumes: Sequence[Volume]

    @property
    def service(self) -> str:
        """The name of its service."""
        return self.group.service.name

    @property
    def name(self) -> str:
        """The name of the slot in messages: `db.1`."""
        return f"{self.service}.{self.number}"

    @property
    def live(self) -> list[Task]:
        """The tasks that run or are meant to."""
        return list(filter(is_live, self.tasks))

    @property
    def needs_room(self) -> bool:
        """Whether it reserves something on a node. The room for a sidecar is part of that for its owner."""
        return bool(self.live) and not self.group.revision.spec.task.network_of

    def follows(self, volume: Volume) -> bool:
        """Tell whether the slot needs this volume."""
        return any(each.id == volume.id for each in self.volumes)


def bound_slots(view: View, among: Iterable[Service] | None = None) -> list[BoundSlot]:
    """List all slots that have to follow volumes, also of stopped or scaled-down services, and of jobs between runs.

    `among` limits the search to these services, and must have their sidecars.
    """
    among = view.all(Service) if among is None else among
    services = sorted((each for each in among if not each.pending_delete), key=lambda s: s.name)
    slots = {service.id: list(_slots_of(view, service)) for service in services}
    for owner in services:  # it follows the volumes of its sidecars, too
        of_sidecars = [
            v for each in sidecar_services(view, owner.name) for slot in slots[each.id] for v in slot.volumes
        ]
        if of_sidecars and (group := read_group(view, (owner.id, owner.revision_id))) is not None:
            first, *rest = slots[owner.id] or [BoundSlot(group, 1, view.find(Task, BY_SERVICE, owner.id), ())]
            slots[owner.id] = [first._replace(volumes=[*first.volumes, *of_sidecars]), *rest]
    return [slot for some in slots.values() for slot in some if slot.volumes]


def own_slots(service: Service, spec: ServiceSpec, bindings: Iterable[Binding]) -> set[int]:
    """Return the slots of a service that own one of these bindings, or have their number in its name."""
    found, mounts = set[int](), member_mounts(spec)
    for binding in bindings:
        if owning_service(binding) == spec.name and (slot := owning_slot(binding)) is not None:
            found.add(slot)
        for slot in map(int, re.findall("[0-9]{1,9}", binding.name) if mounts else ()):
            task = Task(service_id=service.id, slot=slot)
            if any(volume_name(each, spec, task, Node()) == binding.name for each in mounts):
                found.add(slot)
    return found


def _slots_of(view: View, service: Service) -> Iterator[BoundSlot]:
    """Yield the slots of a service that have a volume of their own, or whose tasks run or will run again."""
    revision, bindings = view.get(Revision, service.revision_id), view.find(Binding, BY_SERVICE, service.name)
    if revision is None or uses_own_node(spec := revision.spec) or not (bindings or local_mounts(spec)):
        return
    group = read_group(view, (service.id, revision.id))
    assert group is not None, "it has that revision"
    by_slot = {number: list[Task]() for number in own_slots(service, spec, bindings)}
    if bindings and spec.mode.kind.job:  # also between its runs
        by_slot.setdefault(
            min((each.slot for each in view.find(Task, BY_SERVICE, service.id)), default=0), []
        )
    runs_again = not spec.mode.kind.job or spec.schedule is not None
    for task in view.find(Task, BY_SERVICE, service.id):
        if task.desired_state < TaskState.REMOVE and (runs_again or is_live(task) or task.slot in by_slot):
            by_slot.setdefault(task.slot, []).append(task)
    for number, tasks in sorted((by_slot or ({1: []} if bindings else {})).items()):
        any_task = Task(service_id=service.id, slot=number)
        found = {each.volume.name: each.volume for each in bound_mounts(Indexed(view), spec, any_task)}
        for task in filter(is_live, tasks):  # it may be of an earlier revision, or read what nothing binds
            old = view.get(Revision, task.revision_id) or revision
            own = [each.volume for each in bound_mounts(Indexed(view), old.spec, any_task)]
            for each in (*own, *filter(None, (view.get(Volume, id) for id in task.volume_ids))):
                found.setdefault(each.name, each)
        yield BoundSlot(group, number, tasks, list(found.values()))


class MountingTask(NamedTuple):
    """A task that has or had a volume mounted."""

    task: Task
    revision: Revision

    @property
    def name(self) -> str:
        """The name of the task in messages, without its id."""
        return task_name(self.revision.spec, self.task).removesuffix(f".{self.task.id}")

    @property
    def may_run(self) -> bool:
        """Whether the task has been assigned to its node, and the node has not reported that it has ended."""
        return TaskState.ASSIGNED <= self.task.status.state < TaskState.COMPLETE


def mounting_tasks(view: View, volume: Volume) -> Iterator[MountingTask]:
    """Yield the tasks on the home of a volume that mount its name, of any kind of service and in any state."""
    node = view.get(Node, volume.home)
    for task in view.find(Task, BY_NODE, volume.home):
        revision = view.get(Revision, task.revision_id)
        if node is None or revision is None:
            continue
        spec = revision.spec
        if not any(each.source == volume.name or "{{" in each.source for each in spec.task.container.mounts):
            continue  # a shortcut: each waiting switch asks this often, for all tasks of two nodes
        if any(volume_name(mount, spec, task, node) == volume.name for mount in local_mounts(spec)):
            yield MountingTask(task, revision)


class Room:
    """Checks with the scheduler's filters whether nodes can run the slots that follow their volumes there."""

    def __init__(self, view: View) -> None:
        self._nodes = build_node_set(view)

    def obstacle(self, slots: Iterable[BoundSlot], node: Node) -> str:
        """Say why a node cannot take all of these slots, and the remedy; empty if it can."""
        info = self._nodes.nodes[node.id]
        if not info.is_schedulable:
            detail, remedy = ReadyFilter().explain([info])
            return f"node {info.name} is {detail}; hint: {remedy}"
        coming = [slot for slot in slots if all(task.node_id != node.id for task in slot.live)]
        # Reserve for each slot in turn, to check that they all fit together. The reservations are undone at the end.
        try:
            for slot in coming:
                if text := self._rejection(slot, node):
                    return text
                self.reserve([slot], node)
            return ""
        finally:
            self.release(coming)

    def _rejection(self, slot: BoundSlot, node: Node) -> str:
        """Say which filter rejects a node for one slot, and the remedy; empty if none does."""
        for filter, infos in reject(
            replace(slot.group, confinement=None), (self._nodes.nodes[node.id],)
        ).items():
            if not slot.needs_room and not isinstance(filter, ConstraintFilter | PlatformFilter):
                continue  # the slot runs no task now, and the node may have room by the time it does
            detail, remedy = filter.explain(infos)
            if isinstance(filter, ConstraintFilter) and slot.group.files_node is not None:
                remedy = f"if its files are not needed, remove it first: covey rm -f {slot.service}"
            elif isinstance(filter, ConstraintFilter):
                wanted = slot.group.placement.constraints
                flags = [f"--constraint-rm {quote(each)}" for each in wanted if not satisfied((each,), node)]
                remove = f"remove the constraint first: covey service update {' '.join(flags)} {slot.service}"
                remedy = (
                    remedy if not flags else f"{remedy}, or {remove}" if remedy else remove
                )  # it may be a sidecar's
            hint = f"; hint: {remedy}" if remedy else ""
            return f"node {infos[0].name} cannot run {slot.name} ({filter.name}: {detail}){hint}"
        return ""

    def reserve(self, slots: Iterable[BoundSlot], node: Node) -> None:
        """Count these slots as running on a node."""
        for slot in slots:
            if slot.needs_room:
                info, demand = self._nodes.nodes[node.id], slot.group.demand
                generic = info.pick_generic(demand.generic)
                reservation = Reservation(node.id, slot.group.service.id, slot.number, True, demand, generic)
                self._nodes.observe_reservation(slot.name, reservation)

    def release(self, slots: Iterable[BoundSlot]) -> None:
        """Undo `reserve`."""
        for slot in slots:
            self._nodes.observe_reservation(slot.name, None)

    def choose(self, slots: Sequence[BoundSlot], nodes: Sequence[Node]) -> Node:
        """Choose among `nodes`, which all fit these slots, as the scheduler would for the first slot with a live task."""
        if not slots:  # the volumes of removed services
            return nodes[0]
        first = next((slot for slot in slots if slot.needs_room), slots[0])
        group = replace(
            first.group, confinement=None, data_nodes=DataNodes(frozenset(node.id for node in nodes))
        )
        return next((info.node for info in Placer(self._nodes).place(group, 1).nodes), nodes[0])
