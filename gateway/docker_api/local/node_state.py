"""What can be derived about a node from its containers: how many there are, and which networks it has. Pure."""

from collections.abc import Sequence

from msgspec.structs import replace

from covey import docker_json
from covey.client.node_containers import NodeContainer, node_containers
from covey.docker_json import DockerInfo
from covey.docker_json.container_networks import bridge_endpoint, bridge_of
from covey.docker_json.networks import with_container_ids
from covey.v1.containers_pb2 import ContainerDetails, ContainerPhase

from ...read_model import StateTables


def with_containers(info: DockerInfo, containers: Sequence[ContainerDetails]) -> DockerInfo:
    """Count the containers."""
    phase = ContainerPhase.CONTAINER_PHASE_RUNNING  # protobuf is slow to look it up
    pauses = [each.paused for each in containers if each.phase == phase]
    running, paused = len(pauses), sum(pauses)
    return replace(
        info,
        Containers=len(containers),
        ContainersRunning=running - paused,
        ContainersPaused=paused,
        ContainersStopped=len(containers) - running,
    )


def bridge_network(containers: Sequence[NodeContainer]) -> docker_json.DockerNetwork:
    """Return the network `bridge`, with the containers that run on it."""
    names = {each.id: docker_json.container_name(each) for each in containers}
    shown = docker_json.network(bridge_of(containers), filter(None, map(bridge_endpoint, containers)), names)
    return with_container_ids(shown, {each.id: docker_json.container_id(each) for each in containers})


def tables_of(containers: Sequence[ContainerDetails]) -> StateTables:
    """Return what is known of the cluster's state without a manager. As with Docker, a node has the networks it uses."""
    found = node_containers(containers)
    return StateTables(
        network={network.id: network for each in found for network in each.networks},
        endpoint={endpoint.id: endpoint for each in found for endpoint in each.endpoints},
        task={each.task.id: each.task for each in found},
        revision={each.revision.id: each.revision for each in found},
    )
