"""The containers of a node, as its agent describes them (`proto/covey/v1/containers.proto`)."""

from collections.abc import Iterable
from enum import IntEnum
from typing import Any

from google.protobuf.message import Message
from msgspec import field
from msgspec.structs import replace

from covey.model.objects import Endpoint, Network, Part, Revision, Task
from covey.model.specs import HealthCheck
from covey.model.states import HealthState
from covey.v1 import dispatcher_pb2
from covey.v1.containers_pb2 import ContainerDetails, ReadContainerLog
from covey.v1.logs_pb2 import LogStream
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.wire.codec import from_message

from .views import LogLine, LogOptions


class ContainerStage(IntEnum):
    """How far a container has come."""

    CREATED = 0
    RUNNING = 1
    EXITED = 2


class MountInContainer(Part, frozen=True):
    """A mount. `kind` is bind, volume or tmpfs; `source` is a path on the node, `name` that of a volume."""

    kind: str = ""
    name: str = ""
    source: str = ""
    target: str = ""
    read_only: bool = False
    propagation: str = ""
    anonymous: bool = False


class HealthResult(Part, frozen=True):
    """A health check that has run. `exit_code` None: it took too long, or could not run."""

    started_ns: int = 0
    ended_ns: int = 0
    exit_code: int | None = None
    output: str = ""


class ContainerHealth(Part, frozen=True):
    """The health of a container, and the last results of its check, oldest first."""

    state: HealthState = HealthState.NONE
    failures: int = 0
    results: tuple[HealthResult, ...] = ()
    check: HealthCheck | None = None


class NodeContainer(Part, frozen=True):
    """The container of a task on its node. The fields are explained in `ContainerDetails`."""

    id: str = ""
    task: Task = Task()
    revision: Revision = Revision()
    phase: ContainerStage = ContainerStage.CREATED
    pid: int = 0
    created_ns: int = 0
    started_ns: int = 0
    finished_ns: int = 0
    exit_code: int | None = None
    oom_killed: bool = False
    error: str = ""
    image_id: str = ""
    argv: tuple[str, ...] = ()
    env: tuple[str, ...] = ()
    workdir: str = ""
    user: str = ""
    written_bytes: int = 0
    total_bytes: int = 0
    endpoints: tuple[Endpoint, ...] = ()
    networks: tuple[Network, ...] = ()
    labels: dict[str, str] = field(default_factory=dict)
    mounts: tuple[MountInContainer, ...] = ()
    health: ContainerHealth | None = None
    exposed_ports: tuple[str, ...] = ()
    entrypoint: tuple[str, ...] = ()
    hostname: str = ""
    log_path: str = ""
    netns: str = ""
    gateway_addresses: tuple[str, ...] = ()
    paused: bool = False
    restarting: bool = False
    prepared: bool = False
    updating: bool = False
    update_error: str = ""


def node_containers(details: Iterable[ContainerDetails]) -> list[NodeContainer]:
    """Translate what the agent has sent. Revisions and networks are most of it, so equal ones are translated once."""
    known = dict[tuple[type[Part], bytes], Any]()

    def shared(message: Message, kind: type[Part]) -> Any:
        if (key := (kind, message.SerializeToString())) not in known:
            known[key] = from_message(message, kind)
        return known[key]

    def translate(container: ContainerDetails) -> NodeContainer:
        rest = ContainerDetails()
        rest.CopyFrom(container)
        rest.ClearField("revision")
        rest.ClearField("networks")
        return replace(
            from_message(rest, NodeContainer),
            revision=shared(container.revision, Revision),
            networks=tuple(shared(each, Network) for each in container.networks),
        )

    return [translate(each) for each in details]


def log_request(task_id: str, options: LogOptions, until_ns: int = 0) -> NodeCallRequest:
    """Return the request that reads a container's log on its node."""
    selection = dispatcher_pb2.LogOptions(
        follow=options.follow,
        tail=options.tail,
        since_ns=options.since_ns,
        no_stdout=options.no_stdout,
        no_stderr=options.no_stderr,
    )
    return NodeCallRequest(
        task_id=task_id, read_container_log=ReadContainerLog(options=selection, until_ns=until_ns)
    )


def log_lines(response: NodeCallResponse) -> list[LogLine]:
    """Translate a response to `log_request`."""
    return [
        LogLine(
            each.task_id,
            each.node_id,
            each.at_ns,
            each.stream == LogStream.LOG_STREAM_STDERR,
            each.data,
            each.partial,
        )
        for each in response.log_lines.records
    ]
