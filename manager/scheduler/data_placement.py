"""Places tasks that have local volumes: each goes where its data is, or waits for that node.

A task whose volumes exist somewhere (`manager.volumes`) is tried on these nodes, in this order:

1. Those that have all of its data.
2. Those where a backup was restored since the data was last in use.
3. Only if it waits no longer (`manager.orchestrator.data_wait`): those with a part of its data, then those with another
   copy, then those on which it starts empty, then any.

A node from which the files have vanished comes after 2. The task waits there (`manager.orchestrator.data_wait`).

After a restore of the cluster, a task first waits while some node may have newer data
(`manager.volumes.cluster_restore`).

Tasks that have no data yet prefer the nodes with a copy that no slot of their service claims, one task for each node.
The rule `away` outranks such a copy if it is empty.
The other tasks are spread as usual. A service with one replica starts on a node on which the services that share its
volumes can run, too (`volume_partners`), and which has Btrfs if one of them asks for a standby.

Replicas that share a volume (`manager.volumes.sharing`) stay together, and the first one serves before the others start.
"""

from collections import defaultdict
from collections.abc import Sequence
from copy import copy as shallow_copy

from msgspec.structs import replace

from covey.derived.copy_advice import joining_move, restore_advice, restored_or_own
from covey.model.missing_data import apart_text, doubt_text, waiting_reason, waiting_text
from covey.model.names import listed
from covey.model.objects import Task, VolumeLocation
from covey.model.reasons import TaskReason
from covey.model.standbys import is_restarting
from covey.model.states import Availability, DataState, NodeState
from covey.model.volumes import is_folder
from manager.store.draft import Draft
from manager.store.lookup import name_of_node
from manager.volumes import claims
from manager.volumes.copies import get_or_new
from manager.volumes.rejoined_hosts import rejoined_text
from manager.volumes.service_volumes import SlotData
from manager.volumes.sharing import placed
from manager.volumes.unfinished_restores import unfinished_for_task

from .feasibility import fits_once_stopped
from .filters import Reason
from .folder_affinity import FOLDER_IS_THERE, FolderAffinity
from .node_set import NodeInfo, NodeSet
from .pending_reason import explain
from .placement import Placer, describe_choice, reject
from .plan_writer import PlanWriter, has_awaited_move
from .preferences import AwayFromServices
from .replica_waits import starting_replica
from .task_group import DataNodes, TaskGroup
from .volume_partners import VolumePartners

_NO_DATA = SlotData((), ())
_ALL_TAKEN = (
    "no suitable node: on each available node, its volume holds another replica's database; hint: make its node "
    "available again, add a node, or reduce the replicas"
)


class DataPlacer:
    """Places the pending tasks of one group, in one planning pass."""

    def __init__(
        self,
        draft: Draft,
        nodes: NodeSet,
        placer: Placer,
        writer: PlanWriter,
        group: TaskGroup,
        partners: VolumePartners,
    ) -> None:
        assert group.volumes is not None, "other groups are placed all at once"
        self._draft = draft
        self._nodes = nodes
        self._placer = placer
        self._writer = writer
        self._group = group
        self._volumes = group.volumes
        self._partners = partners
        self._folders = FolderAffinity(group, nodes, writer)
        self._placed: list[Task] = []
        self._starting = dict[str, Task]()  # the first replica, by node, while others wait for it
        self._no_node_text = ""  # why no node can take a task of this group; computed when first needed

    def place(self, tasks: Sequence[Task]) -> list[Task]:
        """Assign nodes to as many tasks as possible, and return those tasks. The status of the others says why not."""
        unbound: list[Task] = []
        for task in sorted(tasks, key=lambda task: task.slot):
            if self._writer.left <= 0:
                break
            data = self._volumes.find(task)
            if self._waits_for_restore(task, data):
                continue
            if data.copies:
                self._place_bound(task, data)
            elif self._waits_for_move(task, self._volumes.moving(task)):
                continue
            elif data.excluded or (task.missing_data and self._volumes.taken_nodes(task)):
                self._place_elsewhere(task, data, "it cannot run on the node that has its earlier data")
            elif text := self._volumes.unknown_data_text:
                self._writer.explain(task, text)
            elif not (self._stays_with_folder(task) or self._join_partners(task)):
                unbound.append(task)
        self._place_unbound(unbound)
        return self._placed

    def _place_bound(self, task: Task, data: SlotData) -> None:
        """Place a task that has data, by the order in the module's docstring, or record what it waits for."""
        if self._waits_for_move(task, data.moving) or self._waits_in_doubt(task, data):
            return
        if data.lost and not self._volumes.moving(task):
            intact = (data.nodes | data.restored_nodes) - {copy.node_id for copy in data.lost}
            if self._try(task, data, intact, "its data, or a restored backup of it, is there"):
                return
        if self._try(task, data, data.nodes, "its data is there") or self._return_to_paused_node(task, data):
            return
        infos = [
            self._nodes.nodes[id]
            for id in sorted(data.nodes - self._unfinished_nodes(task))
            if id in self._nodes.nodes
        ]
        soon = next((info for info in infos if fits_once_stopped(self._group, task, info.node)), None)
        if soon is not None:
            self._writer.explain(
                task, f"needs the resources of a task that is still stopping on node {soon.name}"
            )
            return
        # A move may be under way for a copy that the task does not follow. Until it ends, the task goes neither to a
        # restored backup nor to a fallback node.
        other_move = self._volumes.moving(task)
        restored = frozenset[str]() if other_move else data.restored_nodes
        if self._try(task, data, restored, "a backup of its data was restored there"):
            return
        copy = self._copy_to_wait_for(data)
        wait_ns = self._volumes.wait_ns(copy.node_id, data)
        if wait_ns and not self._is_released(task):
            self._wait(task, data, copy, wait_ns)
        elif not self._waits_for_move(task, other_move):
            self._place_elsewhere(task, data, "it has stopped waiting for its data")

    def _is_released(self, task: Task) -> bool:
        """Tell whether a task waits no longer. With separate copies, none takes the place of one on a removed node."""
        missing = task.missing_data
        if self._volumes.sharing.is_dispensable:
            return missing is not None and missing.state is DataState.RELEASED
        return claims.waits_no_longer(self._draft, missing)

    def _wait(self, task: Task, data: SlotData, copy: VolumeLocation, wait_ns: int) -> None:
        """Record that a task waits for a copy, and the ways out."""
        name, missing = self._group.service.name, self._volumes.missing(copy)
        obstacle, remedy = self._obstacle(data, copy)
        is_up = self._volumes.node_of(copy).status.state is NodeState.READY
        # For a node that is down, the text promises that the remedy loses nothing.
        if is_up and copy.name in self._volumes.sharing.gathered and self._is_new_writer(task):
            remedy = ", or ".join(filter(None, (remedy, "allow separate copies (--volume-sharing separate)")))
        remedy = rejoined_text(self._draft, name, missing) or remedy
        claims.inherit(self._draft, self._volumes, task, data)
        if command := self._joining_move(data, copy):
            text = apart_text(missing, obstacle, command, wait_ns)
        else:
            copy = get_or_new(self._draft, copy.node_id, copy.name)
            is_sound = is_up and not copy.gone_back
            advice = "" if is_sound else restore_advice(self._draft, self._volumes.spec, copy)
            text = waiting_text(name, missing, obstacle, remedy, wait_ns, node_is_up=is_up, if_lost=advice)
        self._writer.explain(task, text, waiting_reason(wait_ns), missing)

    def _joining_move(self, data: SlotData, copy: VolumeLocation) -> str:
        """Return the move that joins a copy and another volume of its task; empty unless only that is in the way."""
        copy = restored_or_own(self._draft, copy)
        others = ([restored_or_own(self._draft, each) for each in copies] for copies in data.copies)
        apart = [some[0] for some in others if all(each.node_id != copy.node_id for each in some)]
        if not apart or any(
            is_folder(e.name) or e.lost or e.gone_back or self._rejection(e.node_id) for e in (copy, *apart)
        ):
            return ""
        return joining_move(self._draft, copy, apart[0])

    def _unfinished_nodes(self, task: Task) -> set[str]:
        return {each.node_id for each in unfinished_for_task(self._draft, self._group.revision.spec, task)}

    def _waits_for_restore(self, task: Task, data: SlotData) -> bool:
        """Keep a task pending during an unfinished restore, unless it can run on its data on another node."""
        unfinished = self._unfinished_nodes(task)
        if not unfinished or any(
            self._rejection(id) is None for id in (data.nodes | data.restored_nodes) - unfinished
        ):
            return False
        self._writer.wait_for_restore(task, self._group)
        return True

    def _waits_in_doubt(self, task: Task, data: SlotData) -> bool:
        """Keep a task pending while a restored cluster cannot tell whether its copy is the newest.

        Returns whether it waits.
        """
        text = self._volumes.doubt_text(data)
        unheard = self._volumes.unheard_text(data)
        with_data = data.nodes | data.restored_nodes
        # Unheard nodes are only given as the reason if the task could start otherwise. If no node with its data can take
        # it, the caller reports that, which is more useful.
        if not text and unheard and any(self._rejection(id) is None for id in with_data):
            text = unheard
        if not text:
            return False
        copy = data.copies[0][0]
        wait_ns = self._volumes.wait_ns(copy.node_id, data)
        if claims.waits_no_longer(self._draft, task.missing_data) or not wait_ns:
            return False
        self._writer.explain(
            task, doubt_text(text, wait_ns), waiting_reason(wait_ns), self._volumes.missing(copy)
        )
        return True

    def _place_elsewhere(self, task: Task, data: SlotData, why: str) -> None:
        taken = self._volumes.taken_nodes(task)
        fallbacks = self._volumes.fallback_nodes(
            task, data, frozenset(self._nodes.nodes), self._spare_nodes(task)
        )
        if any(self._try(task, data, ids - taken, why) for ids in fallbacks):
            return
        # Commands warn when they put two servers on the same files. Nothing would warn when a node fails.
        has_lost_node = task.missing_data is not None or bool(self._volumes.claimed(task))
        if has_lost_node and any(self._rejection(id) is None for id in taken):
            self._writer.explain(task, _ALL_TAKEN)
        elif not self._try(task, data, taken, why):
            self._explain_no_node(task)

    def _waits_for_move(self, task: Task, moving: VolumeLocation | None) -> bool:
        """Keep a task pending during a move: on either node, it would write to files that are being copied."""
        if moving is None or moving.move is None:
            return False
        target = name_of_node(self._draft, moving.move.to_node_id)
        what = "prepared for its standby" if is_restarting(moving) else f"moved to node {target}"
        text = f"waits while volume {moving.name} is {what}"
        self._writer.explain(task, text, TaskReason.AWAITS_MOVE)
        return True

    def _return_to_paused_node(self, task: Task, data: SlotData) -> bool:
        """Place a task that has waited for a move on a paused node with its data. Returns whether it was placed.

        A paused node takes no new tasks, but keeps those that it has. So if a move stopped a task there and was called
        off, the replacement may return, provided that the node passes all other filters.
        """
        if not has_awaited_move(task):
            return False
        for node_id in sorted(data.nodes):
            info = self._nodes.nodes.get(node_id)
            if info is None or info.node.spec.availability is not Availability.PAUSE:
                continue
            active = shallow_copy(info)
            active.node = replace(info.node, spec=replace(info.node.spec, availability=Availability.ACTIVE))
            if not reject(self._group, (active,)):
                self._assign(task, data, info, "its data is there")
                return True
        return False

    def _spare_nodes(self, task: Task) -> tuple[frozenset[str], frozenset[str]]:
        """Return `ServiceVolumes.spare_nodes`. An empty copy does not draw a task to a service that it avoids."""
        filled, existing = self._volumes.spare_nodes(task)
        self._placer.prepare(self._group)
        away, nodes = AwayFromServices(), self._nodes.nodes
        if not away.prepare(self._group):
            return filled, existing
        return filled, filled.union(id for id in existing if id in nodes and not away.tier(nodes[id]))

    def _copy_to_wait_for(self, data: SlotData) -> VolumeLocation:
        """Choose the copy that a waiting task names in its status.

        If backups of only some volumes have been restored, it is a volume that still lacks one. Otherwise it is a copy
        on a node with all of the data. If the volumes are on different nodes, it is a copy whose node cannot take the
        task, or else the last one.
        """
        firsts = [copies[0] for copies in data.copies]
        if any(copy.restored_on for copy in firsts) and (rest := [e for e in firsts if not e.restored_on]):
            return rest[0]
        if data.nodes:
            return next(copy for copy in data.copies[0] if copy.node_id in data.nodes)
        return next((copy for copy in firsts if self._rejection(copy.node_id) is not None), firsts[-1])

    def _obstacle(self, data: SlotData, copy: VolumeLocation) -> Reason:
        """Say why the node of a copy cannot take the task: a filter rejects it, or other volumes are on other nodes."""
        reason = self._rejection(copy.node_id)
        if reason is not None:
            return reason
        apart = data.left_behind(copy.node_id)
        elsewhere = [f"{each.name} is on {name_of_node(self._draft, each.node_id)}" for each in apart]
        return Reason(f"but {listed(elsewhere)}")

    def _rejection(self, node_id: str) -> Reason | None:
        """Return why the filters reject a node for this group; None if the node can take a task."""
        info = self._nodes.nodes.get(node_id)
        if info is None:
            return Reason("removed")
        return next((filter.explain(infos) for filter, infos in reject(self._group, (info,)).items()), None)

    def _try(self, task: Task, data: SlotData, node_ids: frozenset[str], why: str) -> bool:
        """Assign a task to one of these nodes, if one can take it. Returns whether one was found."""
        node_ids -= self._unfinished_nodes(task)
        if len(node_ids) == 1:  # as for almost all tasks: there is nothing to choose
            (node_id,) = node_ids
            chosen = [] if self._rejection(node_id) is not None else [self._nodes.nodes[node_id]]
        else:
            chosen = list(self._choose([task], DataNodes(node_ids))[0]) if node_ids else []
        for info in chosen:
            if not self._waits_for_first_replica(task, info.node.id):
                self._assign(task, data, info, why)
        return bool(chosen)

    def _is_new_writer(self, task: Task, node_id: str = "") -> bool:
        """Tell whether a gathered task writes to a common volume that its slot has not used yet, on this node or any."""
        if not self._volumes.sharing.gathered or self._volumes.spec.mode.kind.job:
            return False
        claimed = {each.name for each in self._volumes.claimed(task) if node_id in ("", each.node_id)}
        return any(
            self._volumes.names(task).get(name) and name not in claimed
            for name in self._volumes.sharing.common
        )

    def _waits_for_first_replica(self, task: Task, node_id: str) -> bool:
        if not self._is_new_writer(task, node_id):
            return False
        first = self._starting.get(node_id) or starting_replica(self._group, node_id)
        if first is None or first.slot == task.slot:
            return False
        self._starting[node_id] = first
        name, volume = self._group.task_name(first.id), self._volumes.sharing.gathered[0]
        text = f"waits until {name} is ready, because they share volume {volume} (see --volume-sharing)"
        self._writer.explain(task, text, TaskReason.AWAITS_FIRST_REPLICA)
        return True

    def _stays_with_folder(self, task: Task) -> bool:
        """Assign a task without data in volumes to the node with its folder, or let it wait. Returns whether it did."""
        if (info := self._folders.node_for(task)) is None:
            return self._folders.waits(task)
        return self._try(task, _NO_DATA, frozenset((info.node.id,)), FOLDER_IS_THERE)

    def _join_partners(self, task: Task) -> bool:
        """Assign a task without data to a node that suits its partners (`volume_partners`). Returns whether it did.

        Each set of suitable nodes narrows the choice. A set that would leave no node is skipped.
        """
        suitable = [
            *self._partners.suitable_nodes(self._volumes.spec),
            *self._volumes.sharing.preferred_nodes(),
        ]
        is_spread = self._volumes.spec.mode.replicas > 1 and not self._volumes.sharing.gathered
        able = [] if is_spread else list(filter(None, self._partners.snapshot_nodes(self._volumes.spec)))
        if not suitable and not able:
            return False
        nodes = frozenset(id for id in self._nodes.nodes if self._rejection(id) is None)
        others = nodes - self._volumes.nodes_with_old_copies(task)
        for preferred in (*self._spare_nodes(task), *suitable, others, *able):
            nodes = nodes & preferred or nodes
        shares = "the services that share its volumes can run there"
        return self._try(
            task, _NO_DATA, nodes, shares if suitable else "it suits its volumes and their standby best"
        )

    def _place_unbound(self, tasks: list[Task]) -> None:
        """Place tasks without data: on nodes whose unclaimed copy has files, then where it is empty, then anywhere.

        A node with an old copy gets a replica only when each of the others has one.
        """
        by_spare = defaultdict[tuple[frozenset[str], frozenset[str]], list[Task]](list)
        for task in tasks:
            (filled, existing), taken = self._spare_nodes(task), self._volumes.taken_nodes(task)
            by_spare[filled - taken, existing - taken].append(task)
        rest: list[Task] = []
        for (filled, existing), alike in by_spare.items():
            for node_ids in filter(None, (filled, existing - filled)):
                alike = self._spread(alike, DataNodes(node_ids, one_each=True), "its volume is there")
            rest += alike
        if old := frozenset[str]().union(*map(self._volumes.nodes_with_old_copies, rest)):
            occupied = {each.node_id for each in (*placed(self._volumes.sharing.tasks), *self._placed)}
            rest = self._spread(rest, DataNodes(frozenset(self._nodes.nodes) - old - occupied, one_each=True))
        for task in self._spread(rest, None):
            if self._writer.left > 0:
                self._explain_no_node(task)

    def _spread(self, tasks: list[Task], nodes: DataNodes | None, reason: str = "") -> list[Task]:
        """Spread tasks over some nodes, or all; return those that are left."""
        batch = tasks[: max(self._writer.left, 0)]
        chosen, why = self._choose(batch, nodes) if batch else ((), "")
        for task, info in zip(batch, chosen, strict=False):
            self._assign(task, _NO_DATA, info, reason or why)
        return tasks[len(chosen) :]

    def _choose(self, tasks: Sequence[Task], nodes: DataNodes | None) -> tuple[Sequence[NodeInfo], str]:
        """Choose nodes for tasks among `nodes`, or among all if that is None. Also returns why they were chosen."""
        group = self._group
        replaced = self._nodes.nodes_of_slots(group.service.id, [task.slot for task in tasks])
        group.data_nodes = nodes
        choice = self._placer.place(group, len(tasks), replaced)
        group.data_nodes = None
        return choice.nodes, describe_choice(group, choice.feasible, len(self._nodes.nodes))

    def _assign(self, task: Task, data: SlotData, info: NodeInfo, why: str) -> None:
        missing = claims.assign(self._draft, self._volumes, task, info.node, data, self._writer.now_ns)
        assigned = replace(task, missing_data=missing, awaited_move=False)
        self._writer.assign((assigned,), (info,), self._group, why)
        self._writer.left -= len(self._volumes.names(task, info.node))
        self._placed.append(task)

    def _explain_no_node(self, task: Task) -> None:
        infos = self._nodes.sorted()
        self._no_node_text = self._no_node_text or explain(reject(self._group, infos), len(infos))
        self._writer.explain(task, self._no_node_text)
