"""Tasks in Docker's JSON. Traefik and Prometheus find the addresses of tasks in `NetworksAttachments`."""

from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from covey.model.data_waits import counted_state
from covey.model.objects import Endpoint, Network, Revision, Service, Task, TaskStatus
from covey.model.services.dependencies import with_wait
from covey.model.specs import PortConfig
from covey.model.states import PublishMode, TaskState

from .common import (
    NEVER,
    DockerGenericResource,
    DockerObject,
    DockerPart,
    DockerVersion,
    always,
    date,
    generic,
    remembered,
    stored,
)
from .networks import DockerSwarmNetwork, swarm_network, with_prefix
from .services import DockerPort, DockerTaskSpec, iteration, port, revision_spec


class DockerContainerStatus(DockerPart, frozen=True):
    """The container of a task."""

    ContainerID: str = always("")
    PID: int = always(0)
    ExitCode: int = always(0)


class DockerPortStatus(DockerPart, frozen=True):
    """The ports that a task has published on its node."""

    Ports: tuple[DockerPort, ...] = ()


class DockerTaskStatus(DockerPart, frozen=True):
    """The state of a task."""

    Timestamp: str = always(NEVER)
    State: str = ""
    Message: str = ""
    Err: str = ""
    ContainerStatus: DockerContainerStatus | None = None
    PortStatus: DockerPortStatus = always(DockerPortStatus())


class DockerAttachment(DockerPart, frozen=True):
    """The addresses of a task in one network, with their prefix length."""

    Network: DockerSwarmNetwork = always(DockerSwarmNetwork())
    Addresses: tuple[str, ...] = ()


class DockerTask(DockerObject, frozen=True):
    """A task."""

    Name: str = ""
    Labels: dict[str, str] = always({})
    Spec: DockerTaskSpec = always(DockerTaskSpec())
    ServiceID: str = ""
    Slot: int = 0
    NodeID: str = ""
    Status: DockerTaskStatus = always(DockerTaskStatus())
    DesiredState: str = ""
    NetworksAttachments: tuple[DockerAttachment, ...] = ()
    GenericResources: tuple[DockerGenericResource, ...] = ()
    JobIteration: DockerVersion | None = None
    Volumes: None = always(None)


def task(
    task: Task,
    revision: Revision,
    service: Service,
    networks: Mapping[str, Network],
    endpoints: Iterable[Endpoint] = (),
) -> DockerTask:
    """Translate a task. `revision` is its own, `networks` are by id, and `endpoints` are those of the task."""
    task = with_wait(task, service, revision.spec)
    return DockerTask(
        *stored(task.id, task.meta),
        Spec=_spec(revision),
        ServiceID=task.service_id,
        Slot=task.slot,
        NodeID=task.node_id,
        Status=_status(task, _host_ports(revision, service)),
        DesiredState=task.desired_state.name.lower(),
        NetworksAttachments=tuple(_attachment(each, networks) for each in endpoints),
        GenericResources=generic(task.generic),
        JobIteration=iteration(revision),
    )


@remembered
def _spec(revision: Revision) -> DockerTaskSpec:
    return replace(revision_spec(revision).TaskTemplate, Runtime="")


def _status(task: Task, ports: tuple[PortConfig, ...]) -> DockerTaskStatus:
    status = task.status
    if (
        state := counted_state(task)
    ) is not status.state:  # else proxies such as Traefik would send it traffic
        status = TaskStatus(
            state, "waits for its node" if task.silence else "unhealthy", status.err, status.at_ns
        )
    up = TaskState.READY <= status.state <= TaskState.RUNNING
    container = None
    if up or status.pid or status.exit_code is not None:
        container = DockerContainerStatus(task.id, status.pid, status.exit_code or 0)
    published = ports if status.state is TaskState.RUNNING else ()
    return DockerTaskStatus(
        Timestamp=date(status.at_ns),
        State=status.state.name.lower(),
        Message=status.message,
        Err=status.err,
        ContainerStatus=container,
        PortStatus=DockerPortStatus(tuple(port(each) for each in published)),
    )


def _host_ports(revision: Revision, service: Service) -> tuple[PortConfig, ...]:
    """Return the ports published on the task's node, with the numbers that were allocated."""
    if revision.id == service.revision_id:
        return tuple(each for each in service.ports if each.publish_mode is PublishMode.HOST)
    asked = revision.spec.endpoint.ports
    return tuple(each for each in asked if each.publish_mode is PublishMode.HOST and each.published_port)


def _attachment(endpoint: Endpoint, networks: Mapping[str, Network]) -> DockerAttachment:
    network = networks.get(endpoint.network_id) or Network(id=endpoint.network_id)
    return DockerAttachment(
        swarm_network(network), tuple(with_prefix(address, network) for address in endpoint.addresses)
    )
