"""Covey's objects in Docker's JSON (Engine API 1.24 to 1.50), for Docker's clients and for Go templates.

Each function takes structs of `covey.model` and `covey.client.views`, and returns a struct whose fields are named as
in Docker. `encode` turns it into JSON, in which empty fields are left out where Docker leaves them out. Nothing here
does I/O. What Docker's JSON has no field for is left out.

Each module has one kind of object; `node_containers` is what `docker ps` and `docker inspect` show. `parse` reads the
bodies of requests, and `wording` lets clients read back what they sent; for single containers, `container_wording`
and `as_sent` do.
"""

import msgspec

from .common import date
from .engine import DockerEngineVersion, DockerInfo, info, version
from .files import DockerConfig, DockerSecret, config, secret
from .network_details import DockerNetworkDetails, with_details
from .networks import DockerNetwork, DockerSwarmNetwork, network, swarm_network
from .node_containers import (
    UNKNOWN_EXIT_CODE,
    DockerInspectedContainer,
    DockerListedContainer,
    container_id,
    container_labels,
    container_name,
    container_state,
    container_status,
    inspected_container,
    listed_container,
)
from .nodes import DockerNode, node
from .services import (
    DockerService,
    DockerServiceSpec,
    DockerTaskSpec,
    revision_spec,
    service,
    service_spec,
    task_spec,
    wording_of,
)
from .swarm import (
    DockerJoinTokens,
    DockerSwarm,
    DockerSwarmInfo,
    DockerSwarmSpec,
    swarm,
    swarm_info,
    swarm_info_of_host,
)
from .tasks import DockerTask, task
from .volumes import DockerNodeVolume, volume, volumes

encode = msgspec.json.encode

__all__ = [
    "encode",
    "date",
    "service",
    "service_spec",
    "revision_spec",
    "wording_of",
    "task_spec",
    "task",
    "node",
    "network",
    "with_details",
    "swarm_network",
    "secret",
    "config",
    "volume",
    "volumes",
    "swarm",
    "swarm_info",
    "swarm_info_of_host",
    "info",
    "version",
    "UNKNOWN_EXIT_CODE",
    "listed_container",
    "inspected_container",
    "container_name",
    "container_id",
    "container_labels",
    "container_state",
    "container_status",
    "DockerService",
    "DockerServiceSpec",
    "DockerTaskSpec",
    "DockerTask",
    "DockerNode",
    "DockerNodeVolume",
    "DockerNetwork",
    "DockerNetworkDetails",
    "DockerSwarmNetwork",
    "DockerSecret",
    "DockerConfig",
    "DockerSwarm",
    "DockerJoinTokens",
    "DockerSwarmInfo",
    "DockerSwarmSpec",
    "DockerInfo",
    "DockerEngineVersion",
    "DockerListedContainer",
    "DockerInspectedContainer",
]
