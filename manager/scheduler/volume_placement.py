"""Places tasks that have volumes or folders: each goes to their home, or waits (`covey.derived.wanted_volumes`).

If the home cannot take it and some bindings are free, it goes where it keeps the most of them. For new volumes, it
prefers nodes that suit the connected services, then those that have a directory of the name.

Replicas that share a volume start one after the other, until the first serves. Members do not: they need their peers.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from copy import copy as shallow_copy
from functools import cached_property

from msgspec.structs import replace

from covey.derived.waits import WaitForData
from covey.derived.wanted_volumes import WaitCause, Want, common_homes
from covey.model.binding_owners import CLUSTER
from covey.model.names import listed
from covey.model.objects import Task
from covey.model.reasons import TaskReason
from covey.model.services.timeline import may_have_run
from covey.model.states import Availability, UpdateOrder
from covey.model.volume_states import OLD, USABLE
from covey.model.volumes import claimed_folders, depends_on_node, has_members, is_common, is_folder
from covey.wording.waits import WaitTexts, missing_data, wait_reason
from manager.store.draft import Draft
from manager.volumes.binder import Binder

from .feasibility import fits_once_stopped
from .filters import OTHER_FILES_REMEDY, Reason
from .node_set import NodeInfo, NodeSet
from .pending_reason import explain, explain_bound
from .placement import Placer, describe_choice, reject
from .plan_writer import PlanWriter, has_awaited_move
from .preferences import AwayFromServices
from .replica_waits import starting_replica
from .task_group import DataNodes, TaskGroup

_Wanting = tuple[Task, Sequence[Want]]
_ANYWHERE = DataNodes()


class VolumePlacer:
    """Places the pending tasks of one group, in one planning pass."""

    def __init__(
        self, draft: Draft, nodes: NodeSet, placer: Placer, writer: PlanWriter, group: TaskGroup
    ) -> None:
        assert group.volumes is not None, "other groups are placed all at once"
        self._nodes, self._placer, self._writer, self._group = nodes, placer, writer, group
        self._volumes = group.volumes
        self._binder = Binder(draft, group.volumes, writer.now_ns)
        self._texts = WaitTexts(group.volumes, writer.copies)
        self._placed: list[Task] = []
        self._starting = dict[str, Task | None]()  # the first replica, by node, while others wait for it
        self._no_node_texts = dict[DataNodes, str]()

    def place(self, tasks: Sequence[Task]) -> list[Task]:
        """Assign nodes to as many tasks as possible, and return those tasks. The status of the others says why not."""
        self._placed, independent = [], list[_Wanting]()
        for task in sorted(tasks, key=lambda task: task.slot):
            if self._writer.left <= 0:
                break
            wants = self._volumes.of(task)
            if self._volumes.for_server(task) or any(each.obstacle for each in wants):
                self._wait(task, wants)
            elif task.node_id or any(each.volumes for each in wants):
                self._place_at_home(task, wants)
            elif any(map(self._is_for_all_slots, wants)):
                self._spread_new([(task, wants)])
            else:
                independent.append((task, wants))
        self._spread_new(independent)
        return self._placed

    def _is_for_all_slots(self, want: Want) -> bool:
        return want.owner in (CLUSTER, self._volumes.spec.name) and ".Task.Slot" not in want.mounts[0].source

    # --- tasks that have volumes ---

    def _place_at_home(self, task: Task, wants: Sequence[Want]) -> None:
        homes = frozenset([task.node_id]) if task.node_id else common_homes(wants) or frozenset()
        homes = frozenset(id for id in homes if all(e.usable_on(id) for e in wants if e.volumes))
        homes = frozenset(id for id in homes if self._is_open(task, wants, id))
        if self._has_only_failed_on(task, homes) and not self._volumes.held(wants):
            self._spread_new([(task, wants)])
            return
        if self._try(task, wants, homes) or self._return_to_paused_node(task, wants, homes):
            return
        infos = (
            self._nodes.nodes[id] for id in sorted(homes) if id in self._nodes.nodes and not task.node_id
        )
        if soon := next((each for each in infos if self._has_room_soon(task, wants, each)), None):
            self._writer.explain(
                task, f"needs the resources of a task that is still stopping on node {soon.name}"
            )
            return
        held = self._volumes.held(wants)
        kept = Counter(id for want in wants for id in want.homes if want.usable_on(id))
        others = {id for want in wants for id in want.homes} - homes
        others = {
            id for id in others if all(e.usable_on(id) for e in held) and self._is_open(task, wants, id)
        }
        for count in sorted({kept[id] for id in others}, reverse=True):
            if self._try(task, wants, frozenset(id for id in others if kept[id] == count)):
                return
        if held or task.node_id:
            self._wait(task, wants)
        else:
            self._spread_new([(task, wants)])

    def _has_only_failed_on(self, task: Task, homes: frozenset[str]) -> bool:
        """Tell whether the tasks of a slot have been rejected by these nodes, and none has ever started there."""
        if task.node_id or not homes or not homes <= self._group.last_failure_ms.keys():
            return False
        return not any((task.slot, id) in self._started for id in homes)

    @cached_property
    def _started(self) -> set[tuple[int, str]]:
        """The slots of the service, each with the nodes on which it has started."""
        return {
            (e.slot, e.node_id)
            for e in self._volumes.view.tasks_of(self._group.service.id)
            if may_have_run(e)
        }

    @cached_property
    def _assigned(self) -> set[tuple[int, str]]:
        """The slots, each with the volumes that it was assigned; for tasks of earlier releases, with their nodes."""
        tasks = (each for each in self._volumes.view.tasks_of(self._group.service.id) if each.node_id)
        return {(each.slot, id) for each in tasks for id in each.volume_ids or (each.node_id,)}

    def _has_room_soon(self, task: Task, wants: Sequence[Want], info: NodeInfo) -> bool:
        """Tell whether only tasks that stop are in the way. A predecessor stops first for data that holds its slot."""
        stops_first = (
            self._group.revision.spec.update.order is not UpdateOrder.START_FIRST or self._volumes.held(wants)
        )
        return bool(stops_first) and fits_once_stopped(self._group, task, info.node)

    def _is_open(self, task: Task, wants: Sequence[Want], node_id: str) -> bool:
        """Tell whether a node could give a task a directory for each name that it has no wanted volume of."""
        info = self._nodes.nodes.get(node_id)
        return info is not None and not any(
            self._volumes.closes(want, volume)
            for want in wants
            if not want.usable_on(node_id)
            for volume in self._volumes.view.volumes_at(node_id, self._volumes.name_on(want, task, info.node))
        )

    def _try(self, task: Task, wants: Sequence[Want], node_ids: frozenset[str]) -> bool:
        """Assign a task to one of these nodes, or have it wait for its turn there. Returns whether one can take it."""
        if len(node_ids) == 1:  # as for almost all tasks: there is nothing to choose
            chosen = [self._nodes.nodes[id] for id in node_ids if self._rejection(id) is None]
        else:
            chosen = list(self._choose([task], DataNodes(node_ids))[0]) if node_ids else []
        for info in chosen:
            if not self._waits_for_first_replica(task, wants, info.node.id):
                self._assign(task, wants, info, self._why_there(task, wants, info.node.id))
        return bool(chosen)

    def _why_there(self, task: Task, wants: Sequence[Want], node_id: str) -> str:
        kept = [each.name for each in wants if each.usable_on(node_id)]
        if task.node_id:
            return "its service runs on every suitable node"
        if not kept:
            return "it has stopped waiting for its data"
        return "its folder is there" if all(map(is_folder, kept)) else "its data is there"

    def _return_to_paused_node(self, task: Task, wants: Sequence[Want], homes: frozenset[str]) -> bool:
        """Place a task that has waited for a move on a paused node with its data. Returns whether it was placed.

        A paused node takes no new tasks, but keeps those that it has. So if a move stopped a task there and was called
        off, the replacement may return, provided that the node passes all other filters.
        """
        for info in (self._nodes.nodes[id] for id in sorted(homes) if has_awaited_move(task)):
            active = shallow_copy(info)
            active.node = replace(info.node, spec=replace(info.node.spec, availability=Availability.ACTIVE))
            if info.node.spec.availability is Availability.PAUSE and not reject(self._group, (active,)):
                self._assign(task, wants, info, "its data is there")
                return True
        return False

    def _waits_for_first_replica(self, task: Task, wants: Sequence[Want], node_id: str) -> bool:
        """Keep a slot that is new to a shared volume pending while the first replica may still be filling it."""
        shared = (e for e in wants if e.writes and self._is_for_all_slots(e) and not is_folder(e.name))
        volume = next(filter(None, (each.usable_on(node_id) for each in shared)), None)
        if volume is None or self._volumes.spec.mode.kind.job or has_members(self._volumes.spec):
            return False
        if not self._assigned.isdisjoint({(task.slot, volume.id), (task.slot, node_id)}):
            return False
        if node_id not in self._starting:
            self._starting[node_id] = starting_replica(self._group, node_id)
        if (first := self._starting[node_id]) is None or first.slot == task.slot:
            return False
        name = self._group.task_name(first.id)
        text = f"waits until {name} is ready, because they share volume {volume.name} (see --volume-sharing)"
        self._writer.explain(task, text, TaskReason.AWAITS_FIRST_REPLICA)
        return True

    # --- tasks that get new volumes ---

    def _spread_new(self, tasks: Sequence[_Wanting]) -> None:
        """Place tasks that need no particular volume. Those with the same choice of nodes are spread together."""
        tiers, alike = (
            dict[object, tuple[DataNodes, ...]](),
            defaultdict[tuple[DataNodes, ...], list[_Wanting]](list),
        )
        for task, wants in tasks:
            key = (
                *(each.name for each in wants),
                *(task.slot for e in wants if depends_on_node(e.mounts[0])),
            )
            if key not in tiers:
                tiers[key] = tuple(self._tiers(task, wants))
            alike[tiers[key]].append((task, wants))
        for choices, rest in alike.items():
            self._group.preferred_nodes = tuple(self._preferred(rest[0][1]))
            for nodes in choices:
                batch = rest[: max(self._writer.left, 0)]
                chosen, why = self._choose([task for task, _ in batch], nodes) if batch else ((), "")
                for (task, wants), info in zip(batch, chosen, strict=False):
                    self._assign(task, wants, info, nodes.why or why)
                rest = rest[len(chosen) :]
            self._group.preferred_nodes = ()
            for task, _ in rest:
                self._explain_no_node(task, choices[-1])

    def _tiers(self, task: Task, wants: Sequence[Want]) -> Iterator[DataNodes]:
        """Yield the nodes to try one after the other: first those with a directory that no other slot has."""
        volumes, closing = self._volumes, self._volumes.closed_nodes(task, wants)
        found, closed = (
            [(want, e) for want in wants for e in volumes.directories(task, want)],
            frozenset(closing),
        )
        spare = [
            e
            for want, e in found
            if e.state in USABLE and want.writes and not volumes.is_of_other_slot(want, e)
        ]
        spare = [each for each in spare if not each.is_remote]
        filled = frozenset(each.home for each in spare if each.is_written) - closed
        yield from [DataNodes(filled, one_each=True, why="its files are there")] if filled else ()
        self._placer.prepare(self._group)
        if not (any(self._preferred(wants)) or AwayFromServices().prepare(self._group)):
            shared = {
                each.source for each in claimed_folders(volumes.spec)
            }  # the project may write to it later
            empty = (
                frozenset(e.home for e in spare if not is_folder(e.name) or e.name in shared)
                - closed
                - filled
            )
            empty = empty.difference(self._group.last_failure_ms)
            yield from [DataNodes(empty, one_each=True, why="its volume is there")] if empty else ()
        is_exclusive = volumes.is_database and any(e.writes and is_common(e.mounts[0]) for e in wants)
        old = frozenset(each.home for _, each in found if each.state is OLD and is_folder(each.name))
        yield from [DataNodes(None, closed | old, is_exclusive)] if old else ()
        yield DataNodes(None, closed, is_exclusive, names=listed(sorted({*closing.values()})))

    def _preferred(self, wants: Sequence[Want]) -> Iterator[frozenset[str]]:
        """Yield the sets of nodes that suit the connected services, the most important first, and their standbys."""
        volumes, (specs, names) = self._volumes, self._volumes.connected
        is_shared = any(self._is_for_all_slots(each) and not is_folder(each.name) for each in wants)
        if is_shared and len(specs) > 1 and not volumes.is_apart:
            yield from filter(None, (frozenset(e.home for e in volumes.candidates(name)) for name in names))
            yield from filter(None, volumes.suitable)
            existing = ([e for e in volumes.view.volumes_named(name) if e.state in USABLE] for name in names)
            yield from (frozenset(e.home for e in each) for each in existing if each)
        if (is_shared or volumes.spec.mode.replicas == 1) and any(each.standby_ns for each in specs):
            existing_too = (
                e for want in wants for e in volumes.view.volumes_named(want.name) if e.state in USABLE
            )
            yield from filter(None, [frozenset(each.home for each in existing_too)])
            yield frozenset(each.id for each in volumes.view.nodes if each.description.takes_snapshots)

    # --- choosing and writing ---

    def _choose(self, tasks: Sequence[Task], nodes: DataNodes) -> tuple[Sequence[NodeInfo], str]:
        """Choose nodes for tasks. Also returns why they were chosen."""
        group = self._group
        replaced = self._nodes.nodes_of_slots(group.service.id, [task.slot for task in tasks])
        group.data_nodes = None if nodes == _ANYWHERE else nodes
        choice = self._placer.place(group, len(tasks), replaced)
        group.data_nodes = None
        if group.preferred_nodes:
            return choice.nodes, "it suits the services that share its volumes, and their standbys, best"
        return choice.nodes, describe_choice(group, choice.feasible, len(self._nodes.nodes))

    def _rejection(self, node_id: str) -> Reason | None:
        """Return why the filters reject a node for this group; None if the node can take a task."""
        info = self._nodes.nodes.get(node_id)
        if info is None:
            return Reason("removed")
        return next((filter.explain(infos) for filter, infos in reject(self._group, (info,)).items()), None)

    def _assign(self, task: Task, wants: Sequence[Want], info: NodeInfo, why: str) -> None:
        self._writer.assign((self._binder.assign(task, wants, info.node),), (info,), self._group, why)
        self._writer.left -= 2 * sum(each.binding is None and each.owner is not None for each in wants)
        self._placed.append(task)
        if info.count_tasks(task.service_id) == 1:  # it is the first replica there
            self._starting.pop(info.node.id, None)

    def _wait(self, task: Task, wants: Sequence[Want]) -> None:
        """Have a task say what it waits for, and the ways out."""
        wait, node = self._volumes.find(task, wants), self._nodes.nodes.get(task.node_id)
        if node is not None and (ruled_out := reject(self._group, (node,))):
            self._writer.explain(task, explain_bound(ruled_out))
        elif wait is None or (task.node_id and wait.cause is WaitCause.HOME):
            self._explain_no_node(task, tuple(self._tiers(task, wants))[-1])
        else:
            self._binder.hold(wants)
            text = self._texts.text(task, wait, *self._obstacle(task, wants, wait))
            self._writer.explain(task, text, wait_reason(wait), missing_data(self._volumes, wait))

    def _obstacle(self, task: Task, wants: Sequence[Want], wait: WaitForData) -> Reason:
        """Say why the home of a volume cannot take a task."""
        if wait.cause not in (WaitCause.HOME, WaitCause.APART):
            return Reason("")
        if (reason := self._rejection(wait.volume.home)) is not None:
            info = self._nodes.nodes.get(wait.volume.home)
            is_full = info is not None and info.is_schedulable and info.count_tasks(task.service_id) > 0
            is_shared = self._volumes.spec.mode.replicas > 1 and any(map(self._is_for_all_slots, wait.wants))
            separate = (
                "let each replica have files of its own (--volume-sharing separate)"
                if is_full and is_shared
                else ""
            )
            return Reason(reason.detail, ", or ".join(filter(None, (reason.remedy, separate))))
        if wait.others:
            return Reason("")
        names = [e.name for e in wants if not self._is_open(task, [e], wait.volume.home)]
        return (
            Reason(f"which has other files in {listed(names)}", OTHER_FILES_REMEDY) if names else Reason("")
        )

    def _explain_no_node(self, task: Task, nodes: DataNodes) -> None:
        if self._writer.left <= 0:
            return
        if nodes not in self._no_node_texts:
            infos, self._group.data_nodes = self._nodes.sorted(), nodes
            self._no_node_texts[nodes] = explain(reject(self._group, infos), len(infos))
            self._group.data_nodes = None
        self._writer.explain(task, self._no_node_texts[nodes])
