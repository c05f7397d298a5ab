"""Writes what the scheduler has decided."""

from collections.abc import Sequence

from msgspec.structs import replace

from covey.derived.known_copies import KnownCopies
from covey.model.names import node_name
from covey.model.objects import Endpoint, MissingData, Task, TaskStatus, Timeline
from covey.model.reasons import TaskReason, with_reason
from covey.model.released_texts import task_reason
from covey.model.states import TaskState
from manager.store.draft import Draft
from manager.store.view import BY_TASK
from manager.timeline import planned_timeline

from .demand import Reservation, demand_of
from .node_set import NodeInfo, NodeSet
from .task_group import TaskGroup


def has_awaited_move(task: Task) -> bool:
    """Tell whether a pending task had to wait for the move of a volume. Below feature level 4 only its status tells."""
    return task.awaited_move or task_reason(task.status) == TaskReason.AWAITS_MOVE


class PlanWriter:
    """Writes what was decided for one task after another, into the draft and into the node set."""

    def __init__(self, draft: Draft, node_set: NodeSet, now_ns: int, objects_max: int) -> None:
        self._draft = draft
        self._status = TaskStatus(TaskState.ASSIGNED, "assigned to a node", "", now_ns)
        self._node_set = node_set
        self.now_ns = now_ns
        self.left = objects_max
        self.copies = KnownCopies(draft)  # for the advice to waiting tasks

    def assign(self, tasks: Sequence[Task], infos: Sequence[NodeInfo], group: TaskGroup, why: str) -> None:
        """Assign tasks and their endpoints to `infos`, pairwise; surplus tasks stay pending. `why` is shown to users."""
        service_id = group.service.id
        demand = demand_of(group.revision, group.service) if group.sidecars else group.demand
        spec = group.revision.spec
        on_networks = spec.task.networks or spec.endpoint.ports or spec.endpoint.routes
        new_timelines: dict[int, Timeline] = {}  # by time of creation: thousands share one
        for task, info in zip(tasks, infos, strict=False):
            node_id, timeline = info.node.id, task.timeline
            generic = info.pick_generic(demand.generic) if demand.generic else ()
            if timeline.reached_ms:
                timeline = planned_timeline(task, why, self.now_ns)
            else:
                created_at_ns = task.meta.created_at_ns
                if created_at_ns not in new_timelines:
                    new_timelines[created_at_ns] = planned_timeline(task, why, self.now_ns)
                timeline = new_timelines[created_at_ns]
            status = with_reason(task, self._status)
            placed = replace(task, node_id=node_id, status=status, generic=generic, timeline=timeline)
            if group.files_node is not None and group.files_node.id != node_id:
                placed = replace(placed, files_left_on=node_name(group.files_node))
            if group.owner is not None:
                placed = replace(placed, owner_id=group.owner.id)
            self._draft.put(placed)
            if on_networks:
                for endpoint in self._draft.find(Endpoint, BY_TASK, task.id):
                    self._draft.put(replace(endpoint, node_id=node_id))
            reservation = Reservation(node_id, service_id, task.slot, True, demand, generic)
            self._node_set.observe_reservation(task.id, reservation)
            self.left -= 1

    def explain(
        self,
        task: Task,
        text: str,
        reason: TaskReason = TaskReason.NO_NODE,
        missing: MissingData | None = None,
    ) -> None:
        """Have a task say why it waits, if it does not already. `missing` is the data that it waits for."""
        if (task.status.err, task.status.reason, task.missing_data) != (text, reason, missing):
            status = replace(task.status, err=text, reason=reason, at_ns=self.now_ns)
            awaited_move = reason is TaskReason.AWAITS_MOVE or has_awaited_move(task)
            self._draft.put(replace(task, status=status, missing_data=missing, awaited_move=awaited_move))
            self.left -= 1
