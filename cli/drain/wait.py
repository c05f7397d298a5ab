"""Waits for the drain of a node that has the data of services, and says what has become of their tasks."""

from collections.abc import Sequence

from click import echo

from cli.app import print_notes, print_warnings
from cli.wait_for import stop_target
from covey.client.cluster import ClusterClient
from covey.client.stored_volumes import read_volumes
from covey.client.views import ServiceDetail
from covey.errors import FailedPrecondition
from covey.io.waiting import poll_until
from covey.model.binding_owners import is_of_node, services_of
from covey.model.data_reports import awaited_data
from covey.model.names import listed, node_name
from covey.model.objects import Binding, Node, Task, Volume
from covey.model.states import Availability, NodeState
from covey.wording.hints import split_shared_hints

DRAIN_POLL_MS = 250


async def services_with_data(cluster: ClusterClient, node: Node) -> list[ServiceDetail]:
    """List the services whose tasks return to volumes of a node, or have left them there."""
    stored = await read_volumes(cluster)
    ids = {each.id for each in stored.all(Volume) if each.home == node.id and each.is_written}
    bindings = (e for e in stored.all(Binding) if ids & {e.volume_id, e.replaced_id} and not is_of_node(e))
    names = {name for each in bindings for name in services_of(each)}
    return [each for each in await cluster.services() if each.service.name in names] if names else []


async def wait_for_drain(cluster: ClusterClient, node: Node, services: Sequence[ServiceDetail]) -> None:
    """Wait until the tasks of `services` on a node have stopped. Then name those that wait for it, or started empty."""
    name, names = node_name(node), listed(sorted(each.service.name for each in services))
    echo(
        f"{name} has the data of {names}; waiting for their tasks to stop (--detach returns at once)",
        err=True,
    )
    stop_s = max(stop_target(each).timeout_s for each in services)
    timeout_s = node.spec.drain_deadline_ns / 1e9 + stop_s
    try:
        if not await poll_until(
            lambda: _is_drained(cluster, node.id, services), DRAIN_POLL_MS / 1000, timeout_s
        ):
            raise FailedPrecondition(
                f"tasks of {name} have not stopped after {timeout_s:.0f} s; the drain continues in the background, "
                f"and `covey node ps {name}` shows them"
            )
    finally:
        await _print_missing_data(cluster, node, services)


async def _is_drained(cluster: ClusterClient, node_id: str, services: Sequence[ServiceDetail]) -> bool:
    """Tell whether their tasks on a node have stopped, and the scheduler has looked at the replacements."""
    node = await cluster.get_node(node_id)
    if node.spec.availability is not Availability.DRAIN:
        raise FailedPrecondition(f"node {node_name(node)} is no longer drained: its availability was changed")
    silent = node.status.state is NodeState.DOWN  # it will not report that they have stopped
    tasks = await _tasks_of(cluster, services)
    left = (task for task in tasks if task.node_id == node_id and not task.status.state.terminal)
    if any(task.desired_state.wants_up or not silent for task in left):
        return False
    return not any(task.desired_state.wants_up and not task.node_id and not task.status.err for task in tasks)


async def _print_missing_data(cluster: ClusterClient, node: Node, services: Sequence[ServiceDetail]) -> None:
    ids = {each.service.id for each in services}
    now = [each for each in await cluster.services() if each.service.id in ids]
    warnings, hints = split_shared_hints(
        [note for each in now for note in (*each.awaited_data, *each.left_data)]
    )
    print_warnings(warnings)
    print_notes(hints)
    awaited = (awaited_data(task) for task in await _tasks_of(cluster, now))
    if node.status.state is NodeState.READY and any(each and each.node_id == node.id for each in awaited):
        command = f"covey node update --availability drain --move-volumes {node_name(node)}"
        print_notes([f"to move all of these volumes to other nodes: {command}"])


async def _tasks_of(cluster: ClusterClient, services: Sequence[ServiceDetail]) -> list[Task]:
    return [task for each in services for task in await cluster.tasks(service_id=each.service.id)]
