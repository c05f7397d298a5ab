"""The body of `POST /containers/create`, which `docker run` sends, as the spec of a one-off task.

These fields are honoured:

* the body: `Image`, `Cmd`, `Entrypoint`, `Env`, `Labels`, `Hostname`, `User`, `WorkingDir`, `Tty`, `OpenStdin`,
  `StdinOnce`, `StopSignal`, `StopTimeout`, `Healthcheck`, `ExposedPorts`, `Volumes`, `NetworkDisabled`.
* `HostConfig`: `AutoRemove`, `RestartPolicy`, `Binds`, `Mounts`, `Tmpfs`, `ShmSize`, `ReadonlyRootfs`, `NetworkMode`
  (also `container:`), `PortBindings`, `PublishAllPorts`, `Dns`, `DnsOptions`, `DnsSearch`, `ExtraHosts`, `Memory`,
  `MemoryReservation`, `MemorySwap`, `CpuShares`, `CpusetCpus`, `NanoCpus`, `CpuQuota`, `CpuPeriod`, `PidsLimit`,
  `Ulimits`, `OomScoreAdj`, `CapAdd`, `CapDrop`, `GroupAdd`, `SecurityOpt`, `Sysctls`, `Init`, `LogConfig`,
  `ConsoleSize`, `Privileged`, `PidMode` (`host`, or the container of `NetworkMode`), `IpcMode` (`host`), `Devices`,
  `DeviceRequests` (CDI names, or a `Count`), `BlkioWeight`, `BlkioDeviceReadBps`, `BlkioDeviceWriteBps`,
  `BlkioDeviceReadIOps`, `BlkioDeviceWriteIOps`.
* `NetworkingConfig.EndpointsConfig`: `Aliases`, `GwPriority`, `IPAMConfig` (`IPv4Address`, `IPv6Address`).

Any other field of API 1.50 that has a value is refused. Fields that Docker does not know, or ignores on Linux, are
ignored. Values that ask for the default are accepted, such as `MemorySwappiness: -1` and a `CpuPeriod` without a quota.
A few that have no effect share one warning, such as `MemorySwappiness: 0` and `ReadOnlyNonRecursive`. A missing source
is created for `Binds`, and for `Mounts` with `CreateMountpoint`. `StopTimeout: -1` waits for a year.

A container uses the cluster's or the node's image of that name; if there is none, `docker` pulls it with your login.
Its health is only reported: an unhealthy container keeps running, and keeps its ports and DNS names.

A single container's `Config` and `HostConfig` are as the client sent them, with the defaults of the image. They have
neither Covey's variables nor the labels `com.docker.swarm.*`. `NetworkMode` stays when networks are connected later.
Values changed by `covey update` replace those that were sent. In Docker's `update`, 0 leaves a value unchanged, except
that a `PidsLimit` of 0 removes the limit.
"""

from collections.abc import Callable, Sequence
from typing import Any, Literal

from msgspec import field
from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument
from covey.model.containers.container_limits import with_limits
from covey.model.networks import predefined
from covey.model.networks.fixed_addresses import fixed_address
from covey.model.one_offs import as_one_off
from covey.model.placement.sidecars import CONTAINER, with_named_owner
from covey.model.specs import (
    ContainerSpec,
    Device,
    DeviceRate,
    EndpointSpec,
    GenericResource,
    Mount,
    NetworkAttachmentSpec,
    PortConfig,
    ResourceRequirements,
    Resources,
    RestartPolicy,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import MountKind
from covey.model.templates.expansion import variable_fault
from covey.model.templates.template import escaped
from covey.parse import addresses, mounts, ports
from covey.parse.container import restart_policy
from covey.parse.devices import device_of, namespace_mode
from covey.parse.exposed_ports import single_ports
from covey.parse.security import security_option
from covey.validation.user_namespace import userns_mode

from ..common import DockerDriver, DockerPart
from ..container_networks import DockerEndpointIpam, DockerPortBinding
from ..container_wording import nano_cpus_of
from ..containers import (
    DockerContainerConfig,
    DockerContainerMount,
    DockerContainerRestarts,
    DockerContainerSpec,
    DockerDns,
    DockerHealthCheck,
    DockerHostConfig,
    DockerLogConfig,
    DockerUlimit,
)
from ..devices import CDI_DRIVER, DockerDevice, DockerDeviceRate, DockerDeviceRequest
from ..plain_fields import from_docker, with_plain_fields
from .containers import container_spec
from .decode import decode, decode_part
from .unsupported import OF_CONFIG, OF_ENDPOINT, OF_HOST_CONFIG, cpu_refusals, refusals, refuse

DEFAULT_NETWORKS = ("", "default", predefined.BRIDGE)


@with_plain_fields(DockerHostConfig)
class DockerWantedHostConfig(DockerPart, frozen=True):
    """The fields of `HostConfig` that Covey honours, besides the plain ones."""

    AutoRemove: bool = False
    Binds: tuple[str, ...] = ()
    BlkioDeviceReadBps: tuple[DockerDeviceRate, ...] = ()
    BlkioDeviceReadIOps: tuple[DockerDeviceRate, ...] = ()
    BlkioDeviceWriteBps: tuple[DockerDeviceRate, ...] = ()
    BlkioDeviceWriteIOps: tuple[DockerDeviceRate, ...] = ()
    CapAdd: tuple[str, ...] = ()
    CapDrop: tuple[str, ...] = ()
    ConsoleSize: tuple[int, ...] = ()
    CpuPeriod: int = 0
    CpuQuota: int = 0
    CpuShares: int | Literal[""] = 0
    CpusetCpus: str = ""
    DeviceRequests: tuple[DockerDeviceRequest, ...] = ()
    Devices: tuple[DockerDevice, ...] = ()
    Dns: tuple[str, ...] = ()
    DnsOptions: tuple[str, ...] = ()
    DnsSearch: tuple[str, ...] = ()
    ExtraHosts: tuple[str, ...] = ()
    Init: bool = False
    Isolation: str = ""
    LogConfig: DockerLogConfig = DockerLogConfig(Type="")
    Memory: int = 0
    MemoryReservation: int = 0
    MemorySwap: int = 0
    Mounts: tuple[DockerContainerMount, ...] = ()
    NanoCpus: int = 0
    NetworkMode: str = ""
    PidsLimit: int = 0
    PortBindings: dict[str, Any] = field(default_factory=dict)
    PublishAllPorts: bool = False
    RestartPolicy: DockerContainerRestarts = DockerContainerRestarts()
    SecurityOpt: tuple[str, ...] = ()
    Tmpfs: dict[str, str] = field(default_factory=dict)
    Ulimits: tuple[DockerUlimit, ...] = ()


class DockerWantedNetworks(DockerPart, frozen=True):
    """The settings of a container on each network, by its name."""

    EndpointsConfig: dict[str, Any] = field(default_factory=dict)


class DockerWantedEndpoint(DockerPart, frozen=True):
    """The settings on a network that Covey honours."""

    Aliases: tuple[str, ...] = ()
    IPAMConfig: dict[str, Any] = field(default_factory=dict)
    GwPriority: int = 0


@with_plain_fields(DockerContainerConfig)
class DockerContainerCreate(DockerPart, frozen=True):
    """A container that a client wants. `Cmd` and `Entrypoint` can be one word instead of a list."""

    Image: str = ""
    Cmd: tuple[str, ...] | str = ()
    Entrypoint: tuple[str, ...] | str | None = None
    Labels: dict[str, str] = field(default_factory=dict)
    OpenStdin: bool = False
    StdinOnce: bool = False
    StopTimeout: int | None = None
    Healthcheck: DockerHealthCheck | None = None
    ExposedPorts: dict[str, Any] = field(default_factory=dict)
    Volumes: dict[str, Any] = field(default_factory=dict)
    NetworkDisabled: bool = False
    HostConfig: DockerWantedHostConfig = DockerWantedHostConfig()
    NetworkingConfig: DockerWantedNetworks = DockerWantedNetworks()


def sent_fields(body: bytes) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the fields of a body and those of its `HostConfig`, as the client spells them."""
    sent = decode(body, dict[str, Any])
    host: dict[str, Any] = next(
        (
            each
            for key, each in sent.items()
            if key.lower() == "hostconfig" and each and isinstance(each, dict)
        ),
        {},
    )
    return sent, host


def check_honoured(body: bytes, wanted: DockerContainerCreate) -> None:
    """Raise `InvalidArgument` with the names of all fields that Covey cannot honour. `wanted` is the decoded body."""
    sent, host = sent_fields(body)
    refused = [*refusals(sent, OF_CONFIG), *refusals(host, OF_HOST_CONFIG)]
    for settings in wanted.NetworkingConfig.EndpointsConfig.values():
        refused += refusals(decode_part(settings, dict[str, Any]), OF_ENDPOINT)
    config = wanted.HostConfig
    refused += cpu_refusals(config.NanoCpus, config.CpuQuota, config.CpuPeriod)
    refuse(refused)


def one_off_spec(wanted: DockerContainerCreate, name: str, exposed: Sequence[str] = ()) -> ServiceSpec:
    """Translate a container. Networks keep the names that the client has for them. `exposed` are the image's ports."""
    config = wanted.HostConfig
    nano_cpus = nano_cpus_of(config.NanoCpus, config.CpuQuota, config.CpuPeriod)
    resources = ResourceRequirements(
        Resources(nano_cpus, config.Memory, max(config.PidsLimit, 0)),
        Resources(memory_bytes=config.MemoryReservation, generic=_gpus(config.DeviceRequests)),
    )
    networks = _networks(wanted)
    spec = ServiceSpec(
        name=name,
        task=TaskSpec(
            container=_without_templates(_container(wanted)), resources=resources, networks=networks
        ),
        endpoint=EndpointSpec(ports=_ports(wanted, exposed)),
    )
    spec = with_limits(
        spec, config.MemorySwap, cpu_shares=config.CpuShares or 0, cpuset_cpus=config.CpusetCpus
    )
    restart = policy_of(config.RestartPolicy)
    spec = as_one_off(with_named_owner(spec), auto_remove=config.AutoRemove, restart=restart, as_docker=True)
    assert spec.one_off is not None
    return replace(
        spec, one_off=replace(spec.one_off, made_sources=tuple(map(escaped, _made_sources(config))))
    )


def policy_of(wanted: DockerContainerRestarts) -> RestartPolicy | None:
    """Translate a restart policy. None: the container is never restarted."""
    name, attempts = wanted.Name or "no", wanted.MaximumRetryCount
    return restart_policy(f"{name}:{attempts}" if attempts else name)


def words_of(value: tuple[str, ...] | str | None) -> tuple[str, ...]:
    """Return `Cmd` or `Entrypoint` as a list."""
    return (value,) if isinstance(value, str) else value or ()


def _command(wanted: DockerContainerCreate) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the entrypoint and its arguments. `[]` removes the image's entrypoint, and `[""]` its command, too."""
    entrypoint, command = words_of(wanted.Entrypoint), words_of(wanted.Cmd)
    if wanted.Entrypoint is None or entrypoint not in ((), ("",)):
        return entrypoint, command
    if entrypoint and not command:
        raise InvalidArgument("no command specified; with an empty entrypoint, name one after the image")
    return command or ("",), ()


def _grace_ns(timeout_s: int | None) -> int | None:
    if timeout_s is None:
        return None
    return (limits.endless_stop_grace_s if timeout_s < 0 else timeout_s) * 1_000_000_000


def _container(wanted: DockerContainerCreate) -> ContainerSpec:
    config = wanted.HostConfig
    entrypoint, command = _command(wanted)
    like_of_service = DockerContainerSpec(
        Image=wanted.Image,
        Command=entrypoint,
        Args=command,
        Init=config.Init,
        Mounts=config.Mounts,
        StopGracePeriod=_grace_ns(wanted.StopTimeout),
        Healthcheck=wanted.Healthcheck,
        DNSConfig=DockerDns(config.Dns, config.DnsSearch, config.DnsOptions),
        Isolation=config.Isolation,
        CapabilityAdd=config.CapAdd,
        CapabilityDrop=config.CapDrop,
        Ulimits=config.Ulimits,
    )
    found = container_spec(like_of_service, DockerDriver(config.LogConfig.Type, config.LogConfig.Config))
    found = replace(found, **from_docker(wanted), **from_docker(config))
    for option in config.SecurityOpt:
        # Clients send a profile's text, not its path.
        found = replace(found, **security_option(option, read=str))
    return replace(
        _with_devices(found, config),
        # A name alone unsets the image's variable.
        env=tuple(each for each in found.env if "=" in each or not variable_fault(each)),
        mounts=_mounts(wanted, found.mounts),
        hosts=tuple(addresses.host_entry(each) for each in config.ExtraHosts),
        open_stdin=wanted.OpenStdin,
        stdin_once=wanted.StdinOnce and wanted.OpenStdin,
    )


def _without_templates(spec: ContainerSpec) -> ContainerSpec:
    """Escape `{{` wherever agents expand templates. In Docker only services have them."""
    variables = (each.partition("=") for each in spec.env)
    mounts = (
        replace(
            each,
            source=escaped(each.source),
            target=escaped(each.target),
            labels={key: escaped(value) for key, value in each.labels.items()},
            volume_options={key: escaped(value) for key, value in each.volume_options.items()},
        )
        for each in spec.mounts
    )
    env = tuple(name + equals + escaped(value) for name, equals, value in variables)
    return replace(spec, hostname=escaped(spec.hostname), env=env, mounts=tuple(mounts))


def _with_devices(spec: ContainerSpec, config: DockerWantedHostConfig) -> ContainerSpec:
    def rates(given: Sequence[DockerDeviceRate]) -> tuple[DeviceRate, ...]:
        return tuple(DeviceRate(each.Path, each.Rate) for each in given)

    named = [name for each in config.DeviceRequests if each.Driver == CDI_DRIVER for name in each.DeviceIDs]
    return replace(
        spec,
        devices=(
            *(_device(each) for each in config.Devices),
            *(Device(name) for name in named),
        ),
        pid_mode=spec.pid_mode
        if spec.pid_mode.startswith(CONTAINER)
        else _namespace("PidMode (--pid)", spec.pid_mode),
        ipc_mode=_namespace("IpcMode (--ipc)", spec.ipc_mode),
        userns_mode=_namespace("UsernsMode (--userns)", spec.userns_mode, userns_mode),
        device_read_bps=rates(config.BlkioDeviceReadBps),
        device_write_bps=rates(config.BlkioDeviceWriteBps),
        device_read_iops=rates(config.BlkioDeviceReadIOps),
        device_write_iops=rates(config.BlkioDeviceWriteIOps),
    )


def _device(wanted: DockerDevice) -> Device:
    return device_of(wanted.PathOnHost, wanted.PathInContainer, wanted.CgroupPermissions)


def _namespace(name: str, mode: str, parse: Callable[[str], str] = namespace_mode) -> str:
    try:
        return parse(mode)
    except InvalidArgument as error:
        raise InvalidArgument(f"{name} {error}") from None


def _gpus(requests: Sequence[DockerDeviceRequest]) -> tuple[GenericResource, ...]:
    """Return `--gpus NUMBER` as a reservation."""
    asked = [each for each in requests if each.Driver != CDI_DRIVER]
    if any(each.Count <= 0 or each.DeviceIDs for each in asked):
        raise InvalidArgument(
            "DeviceRequests (--gpus) can only be a number, which is reserved: use --gpus 1, or name devices, as in "
            "--device nvidia.com/gpu=all"
        )
    return (GenericResource("gpu", count=sum(each.Count for each in asked)),) if asked else ()


def _mounts(wanted: DockerContainerCreate, long_form: Sequence[Mount]) -> tuple[Mount, ...]:
    """Return all mounts. `Volumes` are anonymous ones, but some clients also list the targets of the others there."""
    named = (
        *long_form,
        *(mounts.volume(each) for each in wanted.HostConfig.Binds),
        *(mounts.tmpfs(f"{target}:{options}") for target, options in wanted.HostConfig.Tmpfs.items()),
    )
    taken = {each.target for each in named}
    return (*named, *(mounts.volume(each) for each in wanted.Volumes if each not in taken))


def _made_sources(config: DockerWantedHostConfig) -> tuple[str, ...]:
    """Return the paths that Docker creates if they are missing."""
    short = (each.source for each in map(mounts.volume, config.Binds) if each.kind is MountKind.BIND)
    long = (each.Source for each in config.Mounts if each.BindOptions and each.BindOptions.CreateMountpoint)
    return tuple(dict.fromkeys((*short, *long)))


def _networks(wanted: DockerContainerCreate) -> tuple[NetworkAttachmentSpec, ...]:
    """Return the networks. As with Docker, `bridge` stands beside others only if it is among the endpoints."""
    if wanted.NetworkDisabled:
        return (NetworkAttachmentSpec(predefined.NONE),)
    endpoints = wanted.NetworkingConfig.EndpointsConfig
    found = tuple(
        attachment_of(name, each)
        for name, each in {wanted.HostConfig.NetworkMode: None, **endpoints}.items()
        if name not in DEFAULT_NETWORKS
    )
    for name in (each for each in DEFAULT_NETWORKS if each in endpoints):
        bridge = replace(attachment_of(predefined.BRIDGE, endpoints[name]), aliases=())
        # Managers say why it can have no fixed address.
        if fixed_address(bridge) or (found and not predefined.kind_of(found)):
            return (*found, bridge)
    return found


def attachment_of(network: str, settings: Any) -> NetworkAttachmentSpec:
    """Translate the settings of a container on a network. Raises `InvalidArgument`."""
    wanted = decode_part(settings, DockerWantedEndpoint)
    refuse(refusals(wanted.IPAMConfig, ("linklocalips",)))
    fixed = decode_part(wanted.IPAMConfig, DockerEndpointIpam)
    priority = addresses.gateway_priority(str(wanted.GwPriority))
    return NetworkAttachmentSpec(network, wanted.Aliases, fixed.IPv4Address, fixed.IPv6Address, priority)


def _in_brackets(address: str) -> str:
    """Return an address as flags have it. Docker's API has those of IPv6 without brackets."""
    return f"[{address}]" if ":" in address and not address.startswith("[") else address


def _ports(wanted: DockerContainerCreate, exposed: Sequence[str]) -> tuple[PortConfig, ...]:
    config = wanted.HostConfig
    bound = dict[str, Any](config.PortBindings)
    for port in (*single_ports(exposed), *wanted.ExposedPorts) if config.PublishAllPorts else ():
        bound.setdefault(port if "/" in port else f"{port}/tcp", None)
    found = list[PortConfig]()
    for port, bindings in bound.items():
        target, _, protocol = port.partition("/")
        for each in decode_part(bindings or [{}], tuple[DockerPortBinding, ...]):
            given = {
                "target": target,
                "protocol": protocol,
                "mode": "host",
                "published": "" if each.HostPort == "0" else each.HostPort,
                "published-address": _in_brackets(each.HostIp),
            }
            found += ports.publish_fields(
                [pair for pair in given.items() if pair[1]], f"{each.HostPort}:{port}"
            )
            ports.check_count(len(found))
    return tuple(found)
