"""The body of `POST /containers/create`, which `docker run` sends, as the spec of a one-off task.

Clients send every field, most of them without a value. A field that Covey does not know is refused if it has one.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from msgspec import field
from msgspec.structs import fields, replace

from covey.errors import InvalidArgument
from covey.model import predefined
from covey.model.one_offs import as_one_off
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
    ServiceSpec,
    TaskSpec,
)
from covey.parse import addresses, mounts, ports
from covey.parse.container import restart_policy
from covey.parse.devices import device_of, namespace_mode
from covey.parse.security import security_option

from ..common import DockerDriver, DockerPart
from ..container_networks import DockerPortBinding
from ..containers import (
    DockerContainerConfig,
    DockerContainerRestarts,
    DockerContainerSpec,
    DockerDns,
    DockerHealthCheck,
    DockerHostConfig,
    DockerLogConfig,
    DockerMount,
    DockerUlimit,
)
from ..devices import CDI_DRIVER, DockerDevice, DockerDeviceRate, DockerDeviceRequest
from ..plain_fields import from_docker, with_plain_fields
from .containers import container_spec
from .decode import decode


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
    Mounts: tuple[DockerMount, ...] = ()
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


@with_plain_fields(DockerContainerConfig)
class DockerContainerCreate(DockerPart, frozen=True):
    """A container that a client wants. `Cmd` and `Entrypoint` can be one word instead of a list."""

    Image: str = ""
    Cmd: tuple[str, ...] | str = ()
    Entrypoint: tuple[str, ...] | str = ()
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


_FOR_CLIENTS = {"attachstdin", "attachstdout", "attachstderr", "containeridfile", "argsescaped"}
_AS_IT_IS: Mapping[str, tuple[object, ...]] = {
    "memoryswappiness": (-1,),
    "cgroupnsmode": ("private",),
    "usernsmode": ("host",),
    "volumedriver": ("local",),
    "runtime": ("runc",),
}
"""Values that ask for what every container has."""

_OUT, _CPUS = "leave it out", "limit the processor with --cpus"
_DYNAMIC = "the managers assign addresses, so find it by its name"
_REFUSED = {
    "blkioweightdevice": ("--blkio-weight-device", "use --blkio-weight, which counts for all disks"),
    "devicecgrouprules": ("--device-cgroup-rule", "name the devices themselves, with --device"),
    "links": ("--link", "containers on one network (--network) reach each other by name"),
    "volumesfrom": ("--volumes-from", "name the volumes with -v"),
    "utsmode": ("--uts", "set the name with --hostname"),
    "cgroupnsmode": ("--cgroupns", _OUT),
    "domainname": ("--domainname", "write the whole name with --hostname"),
    "cpushares": ("--cpu-shares", _CPUS),
    "cpuquota": ("--cpu-quota", _CPUS),
    "cpuperiod": ("--cpu-period", _CPUS),
    "cpusetcpus": ("--cpuset-cpus", _CPUS),
    "ipamconfig": ("--ip, --ip6", _DYNAMIC),
    "macaddress": ("--mac-address", _DYNAMIC),
    "maskedpaths": ("--security-opt systempaths=unconfined", _OUT),
}
"""The flag of `docker run` for some fields, and what to use instead."""


def check_honoured(body: bytes, wanted: DockerContainerCreate) -> None:
    """Raise `InvalidArgument` with the names of all fields that Covey cannot honour. `wanted` is the decoded body."""
    sent = decode(body, dict[str, Any])
    host: dict[str, Any] = next(
        (
            each
            for key, each in sent.items()
            if key.lower() == "hostconfig" and each and isinstance(each, dict)
        ),
        {},
    )
    refused = [*_refused(sent, DockerContainerCreate), *_refused(host, DockerWantedHostConfig)]
    for settings in wanted.NetworkingConfig.EndpointsConfig.values():
        refused += _refused(_part(settings, dict[str, Any]), DockerWantedEndpoint)
    config = wanted.HostConfig
    if config.MemorySwap not in (0, config.Memory):
        refused.append(
            "MemorySwap (--memory-swap) is not supported: --memory limits memory and swap together"
        )
    if config.NetworkMode.startswith("container:"):
        refused.append("NetworkMode container:NAME is not supported: put both on one network, with --network")
    if refused:
        raise InvalidArgument("; ".join(dict.fromkeys(refused)))


def _part(value: object, kind: type[Any]) -> Any:
    """Decode a value of a map, whose keys `decode` leaves as they are."""
    return decode(json.dumps(value or {}).encode(), kind)


def _refused(sent: Mapping[str, Any], honoured: type[DockerPart]) -> Iterator[str]:
    known = {each.name.lower() for each in fields(honoured)} | _FOR_CLIENTS
    for name, value in sent.items():
        key = name.lower()
        asks = _has_value(value) or (key, value) == ("maskedpaths", [])  # which means: mask none
        if asks and key not in known and value not in _AS_IT_IS.get(key, ()):
            flag, advice = _REFUSED.get(key, ("", _OUT))
            yield f"{name}{f' ({flag})' if flag else ''} is not supported: {advice}"


def _has_value(value: Any) -> bool:
    return any(map(_has_value, value.values())) if isinstance(value, dict) else bool(value)  # pyright: ignore


def one_off_spec(wanted: DockerContainerCreate, name: str, exposed: Sequence[str] = ()) -> ServiceSpec:
    """Translate a container. Networks keep the names that the client has for them. `exposed` are the image's ports."""
    config = wanted.HostConfig
    policy, attempts = config.RestartPolicy.Name or "no", config.RestartPolicy.MaximumRetryCount
    restart = restart_policy(f"{policy}:{attempts}" if attempts else policy)
    resources = ResourceRequirements(
        Resources(config.NanoCpus, config.Memory, max(config.PidsLimit, 0)),
        Resources(memory_bytes=config.MemoryReservation, generic=_gpus(config.DeviceRequests)),
    )
    spec = ServiceSpec(
        name=name,
        task=TaskSpec(container=_container(wanted), resources=resources, networks=_networks(wanted)),
        endpoint=EndpointSpec(ports=_ports(wanted, exposed)),
    )
    return as_one_off(spec, auto_remove=config.AutoRemove, restart=restart)


def _container(wanted: DockerContainerCreate) -> ContainerSpec:
    config = wanted.HostConfig
    entrypoint, command = (
        (each,) if isinstance(each, str) else each for each in (wanted.Entrypoint, wanted.Cmd)
    )
    if entrypoint == ("",):  # --entrypoint "": the command takes the place of the image's entrypoint
        if not command:
            raise InvalidArgument("no command specified; with an empty entrypoint, name one after the image")
        entrypoint, command = command, ()
    like_of_service = DockerContainerSpec(
        Image=wanted.Image,
        Command=entrypoint,
        Args=command,
        Init=config.Init,
        Mounts=config.Mounts,
        StopGracePeriod=None if wanted.StopTimeout is None else wanted.StopTimeout * 1_000_000_000,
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
        env=tuple(each for each in found.env if "=" in each),  # not `-e NAME`, if the client's shell lacks it
        mounts=_mounts(wanted, found.mounts),
        hosts=tuple(addresses.host_entry(each) for each in config.ExtraHosts),
        open_stdin=wanted.OpenStdin,
        stdin_once=wanted.StdinOnce and wanted.OpenStdin,
    )


def _with_devices(spec: ContainerSpec, config: DockerWantedHostConfig) -> ContainerSpec:
    def rates(limits: Sequence[DockerDeviceRate]) -> tuple[DeviceRate, ...]:
        return tuple(DeviceRate(each.Path, each.Rate) for each in limits)

    named = [name for each in config.DeviceRequests if each.Driver == CDI_DRIVER for name in each.DeviceIDs]
    return replace(
        spec,
        devices=(
            *(_device(each) for each in config.Devices),
            *(Device(name) for name in named),
        ),
        pid_mode=_namespace("PidMode (--pid)", spec.pid_mode),
        ipc_mode=_namespace("IpcMode (--ipc)", spec.ipc_mode),
        device_read_bps=rates(config.BlkioDeviceReadBps),
        device_write_bps=rates(config.BlkioDeviceWriteBps),
        device_read_iops=rates(config.BlkioDeviceReadIOps),
        device_write_iops=rates(config.BlkioDeviceWriteIOps),
    )


def _device(wanted: DockerDevice) -> Device:
    return device_of(wanted.PathOnHost, wanted.PathInContainer, wanted.CgroupPermissions)


def _namespace(name: str, mode: str) -> str:
    try:
        return namespace_mode(mode)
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


def _networks(wanted: DockerContainerCreate) -> tuple[NetworkAttachmentSpec, ...]:
    if wanted.NetworkDisabled:
        return (NetworkAttachmentSpec(predefined.NONE),)
    settings = {wanted.HostConfig.NetworkMode: None, **wanted.NetworkingConfig.EndpointsConfig}
    return tuple(
        NetworkAttachmentSpec(name, _part(each, DockerWantedEndpoint).Aliases)
        for name, each in settings.items()
        if name not in ("", "default", predefined.BRIDGE)
    )


def _in_brackets(address: str) -> str:
    """Return an address as flags have it. Docker's API has those of IPv6 without brackets."""
    return f"[{address}]" if ":" in address and not address.startswith("[") else address


def _ports(wanted: DockerContainerCreate, exposed: Sequence[str]) -> tuple[PortConfig, ...]:
    config = wanted.HostConfig
    bound = dict[str, Any](config.PortBindings)
    for port in (*exposed, *wanted.ExposedPorts) if config.PublishAllPorts else ():
        bound.setdefault(port if "/" in port else f"{port}/tcp", None)
    found = list[PortConfig]()
    for port, bindings in bound.items():
        target, _, protocol = port.partition("/")
        for each in _part(bindings or [{}], tuple[DockerPortBinding, ...]):
            given = {
                "target": target,
                "protocol": protocol,
                "published": "" if each.HostPort == "0" else each.HostPort,
                "published-address": _in_brackets(each.HostIp),
            }
            found += ports.publish_fields(
                [pair for pair in given.items() if pair[1]], f"{each.HostPort}:{port}"
            )
    return tuple(found)
