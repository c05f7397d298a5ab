"""Prints what `inspect`, `info` and `version` found by a Go template, over the JSON that Docker has for it."""

import platform
import time
from collections.abc import Iterable, Sequence
from typing import Any

from click import echo

from covey import docker_json
from covey.client.cluster import ClusterClient, connect
from covey.client.daemon import DaemonInfo
from covey.client.host import Host
from covey.client.views import NetworkDetail, ServiceDetail
from covey.errors import FailedPrecondition, Unavailable
from covey.gotemplate import Fields, Template
from covey.io.architecture import architecture
from covey.model.names import task_name
from covey.model.objects import Node, NodeDescription
from covey.model.specs import Platform
from covey.model.states import NodeRole
from covey.model.updates.history import previous_revision


def print_inspected(template: Template, found: Iterable[Any]) -> None:
    """Print each item on a line of its own. Unlike in lists, `\\n` in the template stays as it is, as in Docker."""
    for item in found:
        echo(template.render(item))


async def print_services(cluster: ClusterClient, template: Template, found: Sequence[ServiceDetail]) -> None:
    """Print services."""
    networks = {each.id: each for each in await cluster.networks()}
    items = list[Any]()
    for item in found:
        revisions = {each.id: each for each in await cluster.revisions(item.service.id)}
        previous = previous_revision(item.service, item.revision, revisions)
        items.append(docker_json.service(item, networks, previous, defaults=True))
    print_inspected(template, items)


async def print_networks(cluster: ClusterClient, template: Template, found: Sequence[NetworkDetail]) -> None:
    """Print networks, with the containers on them."""
    specs = {each.service.id: each.revision.spec for each in await cluster.services()}
    names = {
        each.id: task_name(specs[each.service_id], each)
        for each in await cluster.tasks()
        if each.service_id in specs
    }
    print_inspected(template, [docker_json.network(item.network, item.endpoints, names) for item in found])


async def print_nodes(cluster: ClusterClient, template: Template, found: Sequence[Node]) -> None:
    """Print nodes. Without a quorum, the status of managers is unknown."""
    try:
        managers = {each.node_id: each for each in (await cluster.status()).managers}
    except Unavailable:
        managers = {}
    print_inspected(template, [docker_json.node(item, managers.get(item.id)) for item in found])


async def docker_info(host: Host, daemon: DaemonInfo) -> docker_json.DockerInfo:
    """Return what `docker info` has. Workers, and hosts without a cluster, know little more than that."""
    known = docker_json.DockerInfo(
        ID=daemon.node_id,
        Name=daemon.node_name or platform.node(),
        ServerVersion=daemon.version,
        OSType="linux",
        Architecture=platform.machine(),
        KernelVersion=platform.release(),
        SystemTime=docker_json.date(time.time_ns()),
        Swarm=docker_json.swarm_info_of_host(daemon),
    )
    if daemon.role is not NodeRole.MANAGER or not daemon.cluster_id:
        return known
    try:
        async with connect(host) as manager:
            nodes, cluster, status = await manager.nodes(), await manager.cluster(), await manager.status()
            tasks = await manager.tasks(node_id=daemon.node_id)
    except (FailedPrecondition, Unavailable):
        return known
    own = next((node for node in nodes if node.id == daemon.node_id), None)
    if own is None:
        return known
    return docker_json.info(
        own, cluster, len(nodes), status, tasks, now_ns=time.time_ns(), kernel=platform.release()
    )


def docker_versions(client: str, server: str) -> Fields:
    """Return what `docker version` has. `server` is empty if coveyd does not answer."""

    def version(release: str) -> docker_json.DockerEngineVersion:
        about = NodeDescription(engine_version=release, platform=Platform("linux", architecture()))
        return docker_json.version(Node(description=about), platform.release())

    return Fields(Client=version(client), Server=version(server) if server else None)
