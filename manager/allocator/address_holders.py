"""Gives each fixed address to one endpoint at a time (`covey.model.networks.fixed_addresses`).

An endpoint leaves standby when its task is told to start and nobody holds its address. The holder goes when its
task has ended. If its node is silent, the orchestrator puts it back on standby (`manager.orchestrator.silent_addresses`).

A member waits in the same way for the address of the task before it (`last_addresses`). But it only prefers that address:
if the wait would not end, it is replaced by a task with another one. Its container has the address in /etc/hosts already.
"""

from msgspec.structs import replace

from covey.model.networks.fixed_addresses import fixed_numbers
from covey.model.networks.network_options import LAN_DRIVERS
from covey.model.objects import Endpoint, Network, Node, Revision, Task
from covey.model.reasons import TaskReason, with_error
from covey.model.states import NodeState, SilenceState, TaskState
from covey.model.volumes import has_members
from manager.store.draft import Draft
from manager.store.lookup import name_of_node, name_of_service
from manager.store.transaction import Change
from manager.store.view import BY_TASK, View

from .addresses import AddressPools
from .endpoints import update_endpoints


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
            if not all(self._may_await(draft, task, each) for each in _only_preferred(draft, task, waiting)):
                stopped = replace(task, desired_state=TaskState.SHUTDOWN, silence=SilenceState.NONE)
                draft.put(with_error(stopped, "stopped: the last address of its slot is not available"))
                update_endpoints(draft, self._addresses, task_id)
                continue
            if text := next(filter(None, (self._obstacle(draft, each) for each in waiting)), ""):
                if task.status.state is TaskState.READY and not task.silence:
                    draft.put(with_error(task, text, TaskReason.NO_ADDRESS))
                continue
            for endpoint in waiting:
                draft.put(holding := replace(endpoint, standby=False))
                self._addresses.observe_endpoint(holding.id, holding)

    def _may_await(self, draft: Draft, task: Task, endpoint: Endpoint) -> bool:
        """Tell whether a member will get its preferred address. A stopped task on a silent node loses it here."""
        key = endpoint.network_id, endpoint.number
        if self._addresses.is_fixed(key):
            return False
        for id in self._addresses.holders_of(key):
            if (holder := draft.get(Endpoint, id)) is None:
                return False  # it has become a virtual address
            before, node = draft.get(Task, holder.task_id), draft.get(Node, holder.node_id)
            if before is not None and before.desired_state.wants_up:
                return False
            if node is None or node.status.state is NodeState.DOWN:
                draft.put(released := replace(holder, standby=True))
                self._addresses.observe_endpoint(id, released)
        return True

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
        name = self._addresses.reserving_node((endpoint.network_id, endpoint.number))
        if (
            name
            and (network := view.get(Network, endpoint.network_id))
            and network.spec.driver in LAN_DRIVERS
        ):
            return (
                f"waits for its address {endpoint.addresses[0]}, which an earlier task may still use on node {name}; "
                f"hint: it is free soon after {name} is back; if {name} is off for good, remove it"
            )
        return ""


def _only_preferred(view: View, task: Task, endpoints: list[Endpoint]) -> list[Endpoint]:
    """Select the endpoints of a member whose addresses its spec does not fix."""
    revision = view.get(Revision, task.revision_id)
    if revision is None or not has_members(revision.spec):
        return []
    return [each for each in endpoints if each.network_id not in fixed_numbers(revision.spec)]
