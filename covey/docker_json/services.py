"""Services in Docker's JSON, with the specs of their tasks."""

from collections.abc import Mapping

import msgspec
from msgspec import field
from msgspec.structs import replace

from covey.client.views import ServiceDetail
from covey.model.objects import Network, Revision, Service
from covey.model.services.jobs import extent
from covey.model.specs import (
    PortConfig,
    ResourceRequirements,
    RestartPolicy,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
    UpdateConfig,
)
from covey.model.states import ServiceModeKind, UpdateState

from .common import (
    NEVER,
    DockerDriver,
    DockerGenericResource,
    DockerObject,
    DockerPart,
    DockerPlatform,
    DockerVersion,
    always,
    date,
    generic,
    remembered,
    stored,
)
from .containers import DockerContainerSpec, container_spec
from .networks import with_prefix
from .wording import Wording, differences, reworded


class DockerLimits(DockerPart, frozen=True):
    """The most that a task may use."""

    NanoCPUs: int = 0
    MemoryBytes: int = 0
    Pids: int = 0


class DockerResources(DockerPart, frozen=True):
    """Resources that a task reserves, or that a node has."""

    NanoCPUs: int = 0
    MemoryBytes: int = 0
    GenericResources: tuple[DockerGenericResource, ...] = ()


class DockerRequirements(DockerPart, frozen=True):
    """The limits and reservations of a task."""

    Limits: DockerLimits | None = None
    Reservations: DockerResources | None = None


class DockerRestartPolicy(DockerPart, frozen=True):
    """When a task is restarted."""

    Condition: str = ""
    Delay: int | None = None
    MaxAttempts: int | None = None
    Window: int | None = None


class DockerSpread(DockerPart, frozen=True):
    """The label over whose values tasks are spread."""

    SpreadDescriptor: str = always("")


class DockerPreference(DockerPart, frozen=True):
    """A placement preference."""

    Spread: DockerSpread | None = always(None)


class DockerPlacement(DockerPart, frozen=True):
    """Where tasks may run."""

    Constraints: tuple[str, ...] = ()
    Preferences: tuple[DockerPreference, ...] = ()
    MaxReplicas: int = 0
    Platforms: tuple[DockerPlatform, ...] = ()


class DockerAttachmentSpec(DockerPart, frozen=True):
    """A network of a service; `Target` is its id."""

    Target: str = ""
    Aliases: tuple[str, ...] = ()
    DriverOpts: dict[str, str] = field(default_factory=dict)


class DockerTaskSpec(DockerPart, frozen=True):
    """The tasks of a service: `TaskTemplate` there, and `Spec` in each task."""

    ContainerSpec: DockerContainerSpec | None = None
    Resources: DockerRequirements | None = None
    RestartPolicy: DockerRestartPolicy | None = None
    Placement: DockerPlacement | None = None
    Networks: tuple[DockerAttachmentSpec, ...] = ()
    LogDriver: DockerDriver | None = None
    ForceUpdate: int = always(0)
    Runtime: str = ""


class DockerReplicated(DockerPart, frozen=True):
    """A fixed number of tasks."""

    Replicas: int | None = None


class DockerReplicatedJob(DockerPart, frozen=True):
    """A number of tasks that complete."""

    MaxConcurrent: int | None = None
    TotalCompletions: int | None = None


class DockerGlobal(DockerPart, frozen=True):
    """One task on every node. It has no settings."""


class DockerMode(DockerPart, frozen=True):
    """The mode of a service. One field is set."""

    Replicated: DockerReplicated | None = None
    Global: DockerGlobal | None = None
    ReplicatedJob: DockerReplicatedJob | None = None
    GlobalJob: DockerGlobal | None = None


class DockerUpdateConfig(DockerPart, frozen=True):
    """How tasks are replaced."""

    Parallelism: int = always(0)
    Delay: int = 0
    FailureAction: str = ""
    Monitor: int = 0
    MaxFailureRatio: float = always(0)
    Order: str = always("")


class DockerPort(DockerPart, frozen=True):
    """A published port."""

    Name: str = ""
    Protocol: str = ""
    TargetPort: int = 0
    PublishedPort: int = 0
    PublishMode: str = ""


class DockerEndpointSpec(DockerPart, frozen=True):
    """How a service can be reached."""

    Mode: str = ""
    Ports: tuple[DockerPort, ...] = ()


class DockerServiceSpec(DockerPart, frozen=True):
    """What a user sets for a service."""

    Name: str = ""
    Labels: dict[str, str] = always({})
    TaskTemplate: DockerTaskSpec = always(DockerTaskSpec())
    Mode: DockerMode = always(DockerMode())
    UpdateConfig: DockerUpdateConfig | None = None
    RollbackConfig: DockerUpdateConfig | None = None
    Networks: tuple[DockerAttachmentSpec, ...] = ()
    EndpointSpec: DockerEndpointSpec | None = None


class DockerVirtualIp(DockerPart, frozen=True):
    """The address of a service in a network, with its prefix length."""

    NetworkID: str = ""
    Addr: str = ""


class DockerEndpoint(DockerPart, frozen=True):
    """Where a service can be reached now."""

    Spec: DockerEndpointSpec = always(DockerEndpointSpec())
    Ports: tuple[DockerPort, ...] = ()
    VirtualIPs: tuple[DockerVirtualIp, ...] = ()


class DockerUpdateStatus(DockerPart, frozen=True):
    """The last rollout."""

    State: str = ""
    StartedAt: str | None = None
    CompletedAt: str | None = None
    Message: str = ""


class DockerServiceStatus(DockerPart, frozen=True):
    """How many tasks a service has."""

    RunningTasks: int = always(0)
    DesiredTasks: int = always(0)
    CompletedTasks: int = always(0)


class DockerJobStatus(DockerPart, frozen=True):
    """Which run of a job is the current one."""

    JobIteration: DockerVersion = always(DockerVersion())
    LastExecution: str = always(NEVER)


class DockerService(DockerObject, frozen=True):
    """A service."""

    Spec: DockerServiceSpec = always(DockerServiceSpec())
    PreviousSpec: DockerServiceSpec | None = None
    Endpoint: DockerEndpoint = always(DockerEndpoint())
    UpdateStatus: DockerUpdateStatus | None = None
    ServiceStatus: DockerServiceStatus | None = None
    JobStatus: DockerJobStatus | None = None


def service(
    detail: ServiceDetail,
    networks: Mapping[str, Network],
    previous: Revision | None = None,
    *,
    status: bool = False,
    defaults: bool = False,
) -> DockerService:
    """Translate a service. `networks` are by id, and `previous` is the revision named by `previous_revision_id`.

    `status` adds the number of tasks (`?status=true`), and `defaults` the settings that nobody chose
    (`?insertDefaults=true`).
    """
    mine, revision = detail.service, detail.revision
    spec = revision_spec(revision, defaults)
    # A job always wants this many, as `docker service ls` shows: 0/2 (2/2 completed).
    job = spec.Mode.ReplicatedJob
    desired = job.MaxConcurrent if job else detail.desired
    return DockerService(
        *stored(mine.id, mine.meta),
        Spec=spec,
        PreviousSpec=revision_spec(previous) if previous else None,
        Endpoint=DockerEndpoint(
            Spec=spec.EndpointSpec or DockerEndpointSpec(),
            Ports=tuple(port(each) for each in mine.ports),
            VirtualIPs=tuple(
                DockerVirtualIp(ip.network_id, with_prefix(ip.address, networks.get(ip.network_id)))
                for ip in mine.virtual_ips
            ),
        ),
        UpdateStatus=_update_status(mine, revision),
        ServiceStatus=DockerServiceStatus(detail.running, desired or 0, detail.completed) if status else None,
        JobStatus=_job_status(revision),
    )


@remembered
def revision_spec(revision: Revision, defaults: bool = False) -> DockerServiceSpec:
    """Translate the spec of a revision, in the words of the Docker client that sent it, if one did."""
    if not revision.docker_wording or revision.spec.one_off is not None:  # that has a container's wording
        return service_spec(revision.spec, defaults)
    wording = msgspec.json.decode(revision.docker_wording, type=Wording)
    found = wording.differences
    if defaults:
        found = {path: each for path, each in found.items() if each.sent not in (None, 0)}
    return reworded(_with_all_defaults(revision.spec, wording.unpinned_image), found)


def wording_of(sent: DockerServiceSpec, spec: ServiceSpec) -> str:
    """Return what `revision_spec` needs to give `sent` back, which a client sent for `spec`."""
    image = (sent.TaskTemplate.ContainerSpec or DockerContainerSpec()).Image
    unpinned = "" if "@" in image else image
    found = differences(_with_all_defaults(spec, unpinned), sent)
    return msgspec.json.encode(Wording(unpinned, dict(found))).decode()


def _with_all_defaults(spec: ServiceSpec, unpinned_image: str) -> DockerServiceSpec:
    container = spec.task.container
    if container.image == unpinned_image:
        spec = replace(spec, task=replace(spec.task, container=replace(container, image_digest="")))
    return service_spec(spec, True)


@remembered
def service_spec(spec: ServiceSpec, defaults: bool = False) -> DockerServiceSpec:
    """Translate what a user set for a service. With `defaults`, values are also there if nobody chose them."""
    endpoint = spec.endpoint
    return DockerServiceSpec(
        Name=spec.name,
        Labels=spec.labels,
        TaskTemplate=replace(task_spec(spec.task, defaults), Runtime="container"),
        Mode=_mode(spec.mode),
        UpdateConfig=_update(spec.update, defaults),
        RollbackConfig=_update(spec.rollback, defaults),
        EndpointSpec=DockerEndpointSpec(
            endpoint.mode.name.lower(), tuple(port(each) for each in endpoint.ports)
        ),
    )


@remembered
def task_spec(spec: TaskSpec, defaults: bool = False) -> DockerTaskSpec:
    """Translate the specs of tasks."""
    placement, log = spec.placement, spec.container.log
    return DockerTaskSpec(
        ContainerSpec=container_spec(spec.container, defaults),
        Resources=_requirements(spec.resources),
        RestartPolicy=_restart(spec.restart, defaults),
        Placement=DockerPlacement(
            Constraints=placement.constraints,
            Preferences=tuple(
                DockerPreference(DockerSpread(preference.spread)) for preference in placement.preferences
            ),
            MaxReplicas=placement.max_replicas_per_node,
            Platforms=tuple(DockerPlatform(each.architecture, each.os) for each in placement.platforms),
        ),
        Networks=tuple(DockerAttachmentSpec(each.target, each.aliases) for each in spec.networks),
        LogDriver=DockerDriver(log.driver, log.options) if log else None,
        ForceUpdate=spec.force_update,
    )


def port(config: PortConfig) -> DockerPort:
    """Translate a published port."""
    return DockerPort(
        Name=config.name,
        Protocol=config.protocol.name.lower(),
        TargetPort=config.target_port,
        PublishedPort=config.published_port,
        PublishMode=config.publish_mode.name.lower(),
    )


def iteration(revision: Revision) -> DockerVersion | None:
    """Return which run of a job the revision belongs to, None if it is no job."""
    return DockerVersion(revision.restart_generation) if revision.spec.mode.kind.job else None


def _requirements(needs: ResourceRequirements) -> DockerRequirements:
    most, least = needs.limits, needs.reservations
    return DockerRequirements(
        Limits=DockerLimits(most.nano_cpus, most.memory_bytes, most.pids),
        Reservations=DockerResources(least.nano_cpus, least.memory_bytes, generic(least.generic)),
    )


def _restart(policy: RestartPolicy, defaults: bool) -> DockerRestartPolicy | None:
    if policy == RestartPolicy() and not defaults:
        return None
    return DockerRestartPolicy(
        Condition=policy.condition.name.lower().replace("_", "-"),
        Delay=policy.delay_ns,
        MaxAttempts=policy.max_attempts,
        Window=policy.window_ns,
    )


def _mode(mode: ServiceMode) -> DockerMode:
    match mode.kind:
        case ServiceModeKind.REPLICATED:
            return DockerMode(Replicated=DockerReplicated(mode.replicas))
        case ServiceModeKind.GLOBAL:
            return DockerMode(Global=DockerGlobal())
        case ServiceModeKind.REPLICATED_JOB:
            total, at_once = extent(mode)
            return DockerMode(ReplicatedJob=DockerReplicatedJob(at_once, total))
        case ServiceModeKind.GLOBAL_JOB:
            return DockerMode(GlobalJob=DockerGlobal())


def _update(config: UpdateConfig, defaults: bool) -> DockerUpdateConfig | None:
    if config == UpdateConfig() and not defaults:
        return None
    ratio = config.max_failure_ratio
    return DockerUpdateConfig(
        Parallelism=config.parallelism,
        Delay=config.delay_ns,
        FailureAction=config.failure_action.name.lower(),
        Monitor=config.monitor_ns,
        MaxFailureRatio=int(ratio) if ratio.is_integer() else ratio,  # Go writes 0, not 0.0
        Order=config.order.name.lower().replace("_", "-"),
    )


def _update_status(mine: Service, revision: Revision) -> DockerUpdateStatus | None:
    """Translate the last rollout, unless it was complete before the last change: clients stop waiting at `completed`."""
    status = mine.update_status
    outdated = status.state is UpdateState.COMPLETED and status.completed_at_ns < revision.meta.created_at_ns
    if status.state is UpdateState.NONE or outdated:
        return None
    return DockerUpdateStatus(
        State=status.state.name.lower(),
        StartedAt=date(status.started_at_ns) if status.started_at_ns else None,
        CompletedAt=date(status.completed_at_ns) if status.completed_at_ns else None,
        Message=status.message,
    )


def _job_status(revision: Revision) -> DockerJobStatus | None:
    run = iteration(revision)
    return DockerJobStatus(run, date(revision.meta.created_at_ns)) if run else None
