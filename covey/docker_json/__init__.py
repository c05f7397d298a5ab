"""Covey's objects in Docker's JSON (Engine API 1.24 to 1.50), for Docker's clients and for Go templates.

Each function takes structs of `covey.model` and `covey.client.views`, and returns a struct whose fields are named as
in Docker. `encode` turns it into JSON, in which empty fields are left out where Docker leaves them out. Nothing here
does I/O. What Docker's JSON has no field for is left out.

Each module has one kind of object; `node_containers` is what `docker ps` and `docker inspect` show. `parse` reads the
bodies of requests, and `wording` lets clients read back what they sent; for single containers, `container_wording`
and `as_sent` do.

Compared field by field with Docker Swarm 20.10, keys and types are equal, except for those below. Containers have their
own list in docs/reference/single-containers.md.

Services and tasks:

* `Endpoint.VirtualIPs`: not on the network `ingress`.
* `Spec.EndpointSpec`: also there if the client sent none.
* `Endpoint.Spec`: also there with mode `dnsrr`. It repeats `Spec.EndpointSpec`.
* `Placement.Platforms`: also there for services that `covey` made.
* `RestartPolicy.Window`: 0 in services that `covey` made, not missing.
* `ContainerStatus.ContainerID`: the task's id, 25 characters.
* `Status.State`: `pending` for a task that waits for its node, which is down; `Status.Err` says so. It is `running`
  again when the node returns.
* tasks of a removed service: not listed while their node is down, although they may still run.
* `JobIteration.Index`: 1 for the first run of a job, not 0. It is the number of a revision.
* `CapabilityAdd`, `CapabilityDrop`: with `CAP_` in services that `covey` made.

Volumes and images:

* `Mountpoint` of a volume with options: where it is mounted while a container uses it.
* `Status`, `ClusterVolume`: missing. There are no volume drivers but `local`.
* anonymous volumes of services' tasks: not listed.
* `RepoTags` of images that services pulled: empty: they have a digest, as on the workers of a swarm.
* `GET /images/json` on a manager: the node's images and the cluster's; only the former if the managers do not answer
  within 3 s.
* `Size` of a cluster's image that the node has not unpacked: that of its layers as they were loaded, maybe compressed.

Networks:

* `Options`: `vxlanid_list`: one id, also with two subnets.
* `Containers`, `Labels`: `{}` if there are none, not `null`.
* `Containers`: those on all nodes, without load balancers.
* `IPAM` of `bridge`: only in `GET /networks/bridge`, while the node has a container.
* `Peers` (`--verbose`): named by their host names, not by random ones.
* `Services` (`--verbose`): `LocalLBIndex`: 0.

Configs:

* `Data` in `GET /configs`: missing; `GET /configs/ID` has it.

The cluster:

* `Raft`: what a client set, which has no effect; else Covey's values, such as 16 and 2 ticks. A tick takes 50 ms.
* `EncryptionConfig.AutoLockManagers`: an update without it keeps autolock as it is.
* `RemoteManagers.NodeID` on a worker: empty.

The engine:

* `Runtimes`, `DriverStatus`, `RegistryConfig`: empty.
* `Version`, `ServerVersion`: Covey's version. Tools that compare it with a release of Docker may warn.
* `GoVersion`, `GitCommit`, `BuildTime`: empty.

A service's `Spec` returns the settings exactly as the client wrote them, even those that equal the default. As with
Docker, settings that the client left out are missing, unless it asks for defaults with `?insertDefaults=true`, as
`docker service inspect` does. Most fields that are `0` or `false` are missing too. If `covey` made the service,
settings that have their default are missing.

The managers also store the labels and `Raft` settings that a client gives the cluster.

Docker has no fields for these settings:

* Ports: the address, how the routing mesh handles them, the health port.
* Services: the drain time, client affinity, start deadlines, fixed addresses, gateway priorities, and whether the
  service is stopped.
* Containers: the size of `/dev/shm`, a named AppArmor profile, devices, `--privileged`, `--pid`, `--ipc`, `--userns`,
  and limits on disk I/O.
* Secrets and configs: their versions, and that a secret is a variable. Such a secret looks like a file, whose target is
  the variable's name, or the secret's key in the stack file.
* Nodes: the drain deadline, network features, and the result of the last audit.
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
