"""The containers of a node in Docker's JSON: `GET /containers/json` and `GET /containers/ID/json`."""

from msgspec.structs import replace

from covey.client.node_containers import ContainerHealth, ContainerStage, NodeContainer
from covey.model import names
from covey.model.containers.container_limits import memory_and_swap
from covey.model.containers.swarm_labels import swarm_labels
from covey.model.networks import predefined
from covey.model.one_offs import follows_docker
from covey.model.placement.sidecars import CONTAINER
from covey.model.specs import ContainerSpec, ServiceSpec
from covey.model.states import HealthState, RestartCondition
from covey.parse.exposed_ports import single_ports

from .as_sent import config_as_sent, host_config_as_sent
from .common import NEVER, DockerPart, always, date
from .container_networks import (
    DockerContainerEndpoint,
    DockerContainerNetworks,
    DockerMountPoint,
    DockerPortBinding,
    DockerPublishedPort,
    PortBindings,
    bindings,
    endpoints,
    mount_points,
    node_ports,
    port_name,
    published_ports,
)
from .container_wording import wording_in
from .containers import (
    DockerContainerConfig,
    DockerContainerRestarts,
    DockerHealthCheck,
    DockerHostConfig,
    DockerLogConfig,
    container_spec,
    image,
)
from .devices import device_requests, devices, rates
from .plain_fields import to_docker

UNKNOWN_EXIT_CODE = 255
"""What Docker says if nobody saw how a container ended."""
_RESTARTS = {
    RestartCondition.NONE: "no",
    RestartCondition.ON_FAILURE: "on-failure",
    RestartCondition.ANY: "always",
}

_HOURS = ((48, 1, "hours"), (14 * 24, 24, "days"), (60 * 24, 7 * 24, "weeks"), (730 * 24, 30 * 24, "months"))
"""Below how many hours a unit is used, how many hours it has, and its name."""


class DockerNetworkMode(DockerPart, frozen=True):
    """What lists show of `HostConfig`."""

    NetworkMode: str = always("default")


class DockerListedContainer(DockerPart, frozen=True):
    """A container in a list."""

    Id: str = always("")
    Names: tuple[str, ...] = always(())
    Image: str = always("")
    ImageID: str = always("")
    Command: str = always("")
    Created: int = always(0)
    Ports: tuple[DockerPublishedPort, ...] = always(())
    SizeRw: int = 0
    SizeRootFs: int = 0
    Labels: dict[str, str] = always({})
    State: str = always("")
    Status: str = always("")
    HostConfig: DockerNetworkMode = always(DockerNetworkMode())
    NetworkSettings: DockerContainerNetworks = always(DockerContainerNetworks())
    Mounts: tuple[DockerMountPoint, ...] = always(())


class DockerHealthResult(DockerPart, frozen=True):
    """A health check that has run."""

    Start: str = always(NEVER)
    End: str = always(NEVER)
    ExitCode: int = always(0)
    Output: str = always("")


class DockerHealth(DockerPart, frozen=True):
    """The health of a container."""

    Status: str = always("")
    FailingStreak: int = always(0)
    Log: tuple[DockerHealthResult, ...] = always(())


class DockerContainerState(DockerPart, frozen=True):
    """What a container does, or how it ended."""

    Status: str = always("")
    Running: bool = always(False)
    Paused: bool = always(False)
    Restarting: bool = always(False)
    OOMKilled: bool = always(False)
    Dead: bool = always(False)
    Pid: int = always(0)
    ExitCode: int = always(0)
    Error: str = always("")
    StartedAt: str = always(NEVER)
    FinishedAt: str = always(NEVER)
    Health: DockerHealth | None = None


class DockerNetworkSettings(DockerPart, frozen=True):
    """The networks and published ports of a container. The addresses are those on `bridge`."""

    Bridge: str = always("")
    SandboxID: str = always("")
    SandboxKey: str = always("")
    Ports: PortBindings = always({})
    HairpinMode: bool = always(False)
    LinkLocalIPv6Address: str = always("")
    LinkLocalIPv6PrefixLen: int = always(0)
    SecondaryIPAddresses: None = always(None)
    SecondaryIPv6Addresses: None = always(None)
    EndpointID: str = always("")
    Gateway: str = always("")
    GlobalIPv6Address: str = always("")
    GlobalIPv6PrefixLen: int = always(0)
    IPAddress: str = always("")
    IPPrefixLen: int = always(0)
    IPv6Gateway: str = always("")
    MacAddress: str = always("")
    Networks: dict[str, DockerContainerEndpoint] = always({})


class DockerGraphDriver(DockerPart, frozen=True):
    """How the container's files are stored."""

    Data: dict[str, str] | None = always(None)
    Name: str = always("overlay")


class DockerInspectedContainer(DockerPart, frozen=True):
    """The response of `GET /containers/ID/json`."""

    Id: str = always("")
    Created: str = always(NEVER)
    Path: str = always("")
    Args: tuple[str, ...] = always(())
    State: DockerContainerState = always(DockerContainerState())
    Image: str = always("")
    ResolvConfPath: str = always("")
    HostnamePath: str = always("")
    HostsPath: str = always("")
    LogPath: str = always("")
    Name: str = always("")
    RestartCount: int = always(0)
    Driver: str = always("overlay")
    Platform: str = always("linux")
    MountLabel: str = always("")
    ProcessLabel: str = always("")
    AppArmorProfile: str = always("")
    ExecIDs: tuple[str, ...] | None = always(None)
    HostConfig: DockerHostConfig = always(DockerHostConfig())
    GraphDriver: DockerGraphDriver = always(DockerGraphDriver())
    SizeRw: int | None = None
    SizeRootFs: int | None = None
    Mounts: tuple[DockerMountPoint, ...] = always(())
    Config: DockerContainerConfig = always(DockerContainerConfig())
    NetworkSettings: DockerNetworkSettings = always(DockerNetworkSettings())


# --- what lists and single containers have in common -------------------------------------------------


def container_name(container: NodeContainer) -> str:
    """Return the name of a container."""
    return names.container_name(container.revision.spec, container.task)


def container_id(container: NodeContainer) -> str:
    """Return the id by which clients know a container."""
    return names.container_id(container.revision.spec, container.task)


def container_labels(container: NodeContainer) -> dict[str, str]:
    """Return the labels, with those by which programs find out the service."""
    if follows_docker(container.revision.spec):
        return container.labels
    return {**container.labels, **swarm_labels(container.revision.spec, container.task)}


def container_state(container: NodeContainer) -> str:
    """Return `created`, `running`, `paused`, `restarting` or `exited`."""
    if container.restarting:
        return "restarting"
    is_paused = container.paused and container.phase is ContainerStage.RUNNING
    return "paused" if is_paused else container.phase.name.lower()


def container_status(container: NodeContainer, now_ns: int) -> str:
    """Return what `docker ps` says: `Up 3 minutes (healthy)`."""
    if container.phase is ContainerStage.CREATED:
        return "Created"
    if container.phase is ContainerStage.EXITED:
        word = container_state(container).capitalize()
        return f"{word} ({_exit_code(container)}) {human_duration(now_ns - container.finished_ns)} ago"
    health = container.health
    words = ""
    if container.paused:
        words = " (Paused)"
    elif health is not None:
        starting = health.state is HealthState.STARTING
        words = f" ({'health: ' if starting else ''}{health.state.name.lower()})"
    return f"Up {human_duration(now_ns - container.started_ns)}{words}"


def _exit_code(container: NodeContainer) -> int:
    if container.phase is ContainerStage.RUNNING:
        return 0
    if container.phase is ContainerStage.CREATED:
        return container.exit_code or 0  # of a start that has failed
    return UNKNOWN_EXIT_CODE if container.exit_code is None else container.exit_code


def _image_id(container: NodeContainer) -> str:
    return f"sha256:{container.image_id}" if container.image_id else ""


def _network_mode(container: NodeContainer) -> str:
    if container.task.owner_id:
        spec = container.revision.spec
        return CONTAINER + (spec.task.network_of if spec.one_off else container.task.owner_id)
    kind = predefined.kind_of(container.revision.spec.task.networks)
    return kind if kind in (predefined.HOST, predefined.NONE) else "default"


# --- lists -----------------------------------------------------------------------------------------


def listed_container(container: NodeContainer, now_ns: int) -> DockerListedContainer:
    """Translate a container into the form that lists have."""
    wording = wording_in(container.revision)
    return DockerListedContainer(
        Id=container_id(container),
        Names=(f"/{container_name(container)}",),
        Image=wording.config.get("Image") or image(container.revision.spec.task.container),
        ImageID=_image_id(container),
        Command=" ".join(f"'{each}'" if " " in each else each for each in container.argv),
        Created=container.created_ns // 1_000_000_000,
        Ports=published_ports(container),
        SizeRw=container.written_bytes,
        SizeRootFs=container.total_bytes,
        Labels=container_labels(container),
        State=container_state(container),
        Status=container_status(container, now_ns),
        HostConfig=DockerNetworkMode(wording.host.get("NetworkMode") or _network_mode(container)),
        NetworkSettings=DockerContainerNetworks(endpoints(container)),
        Mounts=mount_points(container),
    )


# --- single containers -----------------------------------------------------------------------------


def inspected_container(container: NodeContainer) -> DockerInspectedContainer:
    """Translate a container into the form of `docker inspect`."""
    path, *args = container.argv or ("",)
    return DockerInspectedContainer(
        Id=container_id(container),
        Created=date(container.created_ns),
        Path=path,
        Args=tuple(args),
        State=_state(container),
        Image=_image_id(container),
        LogPath=container.log_path,
        Name=f"/{container_name(container)}",
        RestartCount=container.task.restarts,
        HostConfig=host_config(container),
        SizeRw=container.written_bytes if container.total_bytes else None,
        SizeRootFs=container.total_bytes or None,
        Mounts=mount_points(container),
        Config=config_as_sent(_config(container), container.revision),
        NetworkSettings=_network_settings(container),
    )


def _network_settings(container: NodeContainer) -> DockerNetworkSettings:
    networks = endpoints(container)
    bridge = networks.get(predefined.BRIDGE, DockerContainerEndpoint())
    return DockerNetworkSettings(
        SandboxKey=container.netns,
        Ports=bindings(container),
        EndpointID=bridge.EndpointID,
        Gateway=bridge.Gateway,
        GlobalIPv6Address=bridge.GlobalIPv6Address,
        GlobalIPv6PrefixLen=bridge.GlobalIPv6PrefixLen,
        IPAddress=bridge.IPAddress,
        IPPrefixLen=bridge.IPPrefixLen,
        IPv6Gateway=bridge.IPv6Gateway,
        MacAddress=bridge.MacAddress,
        Networks=networks,
    )


def _state(container: NodeContainer) -> DockerContainerState:
    state = container_state(container)
    return DockerContainerState(
        Status=state,
        Running=container.phase is ContainerStage.RUNNING or container.restarting,
        Paused=state == "paused",
        Restarting=container.restarting,
        OOMKilled=container.oom_killed,
        Pid=container.pid,
        ExitCode=_exit_code(container),
        Error=container.error,
        StartedAt=date(container.started_ns),
        FinishedAt=date(container.finished_ns),
        Health=_health(container.health) if container.health is not None else None,
    )


def _health(health: ContainerHealth) -> DockerHealth:
    return DockerHealth(
        Status=health.state.name.lower(),
        FailingStreak=health.failures,
        Log=tuple(
            DockerHealthResult(
                date(each.started_ns),
                date(each.ended_ns),
                -1 if each.exit_code is None else each.exit_code,
                each.output,
            )
            for each in health.results
        ),
    )


def host_config(container: NodeContainer) -> DockerHostConfig:
    """Return `HostConfig`, which depends only on the container's revision."""
    return host_config_as_sent(_host_config(container), container.revision)


def _host_config(container: NodeContainer) -> DockerHostConfig:
    own = container.revision.spec.task.container
    spec = container_spec(own, defaults=False)
    limits = container.revision.spec.task.resources.limits
    reserved = container.revision.spec.task.resources.reservations
    dns, one_off = spec.DNSConfig, container.revision.spec.one_off
    published: PortBindings = {}
    for each in node_ports(container):
        binding = DockerPortBinding(each.published_address, str(each.published_port))
        published[port_name(each)] = (*(published.get(port_name(each)) or ()), binding)
    log = container.revision.spec.task.container.log
    return DockerHostConfig(
        **to_docker(own, DockerHostConfig),
        LogConfig=DockerLogConfig(log.driver or "json-file", log.options) if log else DockerLogConfig(),
        NetworkMode=_network_mode(container),
        PortBindings=published,
        RestartPolicy=_restarts(container.revision.spec),
        AutoRemove=one_off is not None and one_off.auto_remove,
        CapAdd=spec.CapabilityAdd or None,
        CapDrop=spec.CapabilityDrop or None,
        Dns=(dns.Nameservers or None) if dns else None,
        DnsOptions=(dns.Options or None) if dns else None,
        DnsSearch=(dns.Search or None) if dns else None,
        ExtraHosts=own.hosts or None,
        SecurityOpt=_security(own) or None,
        Memory=limits.memory_bytes,
        MemorySwap=memory_and_swap(limits),
        CpuShares=limits.cpu_shares,
        CpusetCpus=limits.cpuset_cpus,
        MemoryReservation=reserved.memory_bytes,
        NanoCpus=limits.nano_cpus,
        PidsLimit=limits.pids or None,
        Ulimits=spec.Ulimits,
        Mounts=spec.Mounts,
        Init=spec.Init,
        Devices=devices(own),
        DeviceRequests=device_requests(own),
        BlkioDeviceReadBps=rates(own.device_read_bps),
        BlkioDeviceWriteBps=rates(own.device_write_bps),
        BlkioDeviceReadIOps=rates(own.device_read_iops),
        BlkioDeviceWriteIOps=rates(own.device_write_iops),
    )


def _restarts(spec: ServiceSpec) -> DockerContainerRestarts:
    if spec.one_off is None:
        return DockerContainerRestarts()
    policy = spec.task.restart
    return DockerContainerRestarts(_RESTARTS[policy.condition], policy.max_attempts)


def _security(spec: ContainerSpec) -> tuple[str, ...]:
    """Return the security options in the words of `docker run`."""
    seccomp = "unconfined" if spec.seccomp_unconfined else spec.seccomp_profile
    return (
        *(("no-new-privileges",) if spec.no_new_privileges else ()),
        *((f"seccomp={seccomp}",) if seccomp else ()),
        *((f"apparmor={spec.apparmor_profile}",) if spec.apparmor_profile else ()),
    )


def _config(container: NodeContainer) -> DockerContainerConfig:
    spec = container.revision.spec.task.container
    entrypoint, health = container.entrypoint, container.health
    begins = container.argv[: len(entrypoint)] == entrypoint
    command = container.argv[len(entrypoint) :] if begins else container.argv
    ports = (*single_ports(container.exposed_ports), *(port_name(each) for each in node_ports(container)))
    check = health.check if health is not None else None
    return replace(  # with what the image and the node have made of the spec
        DockerContainerConfig(**to_docker(spec, DockerContainerConfig)),
        Hostname=container.hostname,
        User=container.user,
        ExposedPorts={each: {} for each in ports},
        OpenStdin=spec.open_stdin,
        StdinOnce=spec.stdin_once,
        Env=container.env,
        Cmd=command or None,
        Healthcheck=None
        if check is None
        else DockerHealthCheck(
            check.test,
            check.interval_ns,
            check.timeout_ns,
            check.start_period_ns,
            check.start_interval_ns,
            check.retries,
        ),
        Image=image(spec),
        WorkingDir=container.workdir,
        Entrypoint=(entrypoint if begins else ()) or None,
        Labels=container_labels(container),
        StopTimeout=spec.stop_grace_ns // 1_000_000_000,
    )


def human_duration(ns: int) -> str:
    """Return a duration as Docker does: `About a minute`, `3 hours`."""
    seconds = max(0, ns) // 1_000_000_000
    if seconds < 60:
        return {0: "Less than a second", 1: "1 second"}.get(seconds, f"{seconds} seconds")
    if seconds < 3_600:
        minutes = seconds // 60
        return "About a minute" if minutes == 1 else f"{minutes} minutes"
    hours = (seconds + 1_800) // 3_600
    if hours == 1:
        return "About an hour"
    for below, length, name in _HOURS:
        if hours < below:
            return f"{hours // length} {name}"
    return f"{seconds // (365 * 86_400)} years"
