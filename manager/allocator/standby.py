"""Gives each fixed address to one endpoint at a time (`covey.model.fixed_addresses`).

An endpoint leaves standby when its task is told to start and nobody holds its address. The holder goes when its
task has ended. If its node is silent, the orchestrator puts it back on standby (`manager.orchestrator.silent_addresses`).
"""

from msgspec.structs import replace

from covey.model.objects import Endpoint, Node, Task
from covey.model.reasons import TaskReason, with_error
from covey.model.states import NodeState, TaskState
from manager.store.draft import Draft
from manager.store.lookup import name_of_node, name_of_service
from manager.store.transaction import Change
from manager.store.view import BY_TASK, View

from .addresses import AddressPools


class StandbyEndpoints:
    """The endpoints on standby. It is `dirty` if one of them may get its address now."""

    def __init__(self, addresses: AddressPools) -> None:
        self._addresses = addresses
        self._task_ids: dict[str, str] = {}  # by endpoint
        self.dirty = False

    def observe(self, change: Change) -> None:
        """Take note of any change. Few endpoints are on standby, so all of them are looked at again."""
        if change.kind is Endpoint:
            if isinstance(change.after, Endpoint) and change.after.standby:
                self._task_ids[change.id] = change.after.task_id
            else:
                self._task_ids.pop(change.id, None)
        self.dirty = bool(self._task_ids)

    def plan(self, draft: Draft) -> None:
        """Give tasks all their fixed addresses or none, so that two tasks never wait for each other."""
        self.dirty = False
        for task_id in sorted(set(self._task_ids.values())):
            task = draft.get(Task, task_id)
            if (
                task is None
                or task.status.state.terminal
                or not TaskState.READY < task.desired_state < TaskState.SHUTDOWN
            ):
                continue
            waiting = [each for each in draft.find(Endpoint, BY_TASK, task_id) if each.standby]
            if text := next(filter(None, (self._obstacle(draft, each) for each in waiting)), ""):
                if task.status.state is TaskState.READY and not task.silence:
                    draft.put(with_error(task, text, TaskReason.NO_ADDRESS))
                continue
            for endpoint in waiting:
                draft.put(holding := replace(endpoint, standby=False))
                self._addresses.observe_endpoint(holding.id, holding)

    def _obstacle(self, view: View, endpoint: Endpoint) -> str:
        for id in self._addresses.holders_of((endpoint.network_id, endpoint.number)):
            begin = f"waits for its address {endpoint.addresses[0]}"
            if (holder := view.get(Endpoint, id)) is None:
                return f"{begin}, which is the virtual address of {name_of_service(view, id)}"
            text = f"{begin}, which task {holder.task_id} of {name_of_service(view, holder.service_id)} still has"
            node = view.get(Node, holder.node_id)
            if node is None or node.status.state is not NodeState.DOWN:
                return text
            name = name_of_node(view, node.id)
            remedy = f"start {name} again; if it is off, shorten --data-wait or remove the node"
            return f"{text} on node {name} (down); hint: {remedy}"
        return ""
