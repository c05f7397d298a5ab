"""Warns of a drain that may take the quorum of a clustered service (`covey.model.services.members`)."""

from collections.abc import AsyncIterator

from cli.app import print_warnings
from covey.client.cluster import ClusterClient
from covey.io.waiting import poll_until
from covey.model.names import node_name
from covey.model.objects import Node, Service, Task
from covey.model.objects_by_id import ObjectsById
from covey.model.quantity import duration_text
from covey.model.services.members import drain_warning, lacks_other_member, running_on, serving_slots
from covey.model.specs import ServiceSpec
from covey.model.volumes import has_members

MEMBERS_POLL_S = 1.0


async def drain_warnings(cluster: ClusterClient, node: Node) -> list[str]:
    """List the warnings for a drain that is about to begin. `node` has its new spec."""
    return [text async for each in _services(cluster) if (text := drain_warning(*each, node))]


async def wait_for_members(cluster: ClusterClient, node: Node) -> None:
    """Before volumes are moved off a node, wait for missing members as its drain would: a move stops their tasks."""
    deadline_ns = node.spec.drain_deadline_ns

    async def warnings() -> list[str]:
        return [
            f"moving its volumes off {node_name(node)} leaves {spec.name} with "
            f"{len(serving_slots(view, (task for task in tasks if task.node_id != node.id)))} of {spec.mode.replicas} "
            f"replicas for a while, so it may lose its quorum; waiting up to {duration_text(deadline_ns)} for the "
            "missing replicas; press Ctrl-C to cancel"
            async for view, spec, tasks in _services(cluster)
            if any(lacks_other_member(view, spec, tasks, task.slot) for task in running_on(node, tasks))
        ]

    async def are_complete() -> bool:
        return not await warnings()

    if found := await warnings():
        print_warnings(found)
        await poll_until(are_complete, MEMBERS_POLL_S, deadline_ns / 1e9)


async def _services(cluster: ClusterClient) -> AsyncIterator[tuple[ObjectsById, ServiceSpec, list[Task]]]:
    found = [each for each in await cluster.services() if has_members(each.stable.spec)]
    nodes = {each.id: each for each in await cluster.nodes()} if found else {}
    view = ObjectsById({Node: nodes, Service: {each.service.id: each.service for each in found}})
    for each in found:
        yield view, each.stable.spec, await cluster.tasks(service_id=each.service.id)
