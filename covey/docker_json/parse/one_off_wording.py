"""The wording of a new container: what Docker would show for a request, with the defaults of its image."""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any

import msgspec
from msgspec.structs import astuple

from covey.errors import InvalidArgument

from ..common import DockerPart
from ..container_networks import DockerPortBinding
from ..container_wording import CPU_FIELDS, ContainerWording
from ..containers import DockerContainerConfig, DockerHealthCheck, DockerHostConfig
from .decode import decode_part
from .one_offs import DockerContainerCreate, DockerWantedHostConfig, sent_fields, words_of

_OF_CONFIG = ("AttachStdin", "AttachStdout", "AttachStderr", "StdinOnce", "NetworkDisabled")
_OF_HOST_CONFIG = (
    *("Binds", "Tmpfs", "VolumeDriver", "PublishAllPorts", "Dns", "DnsOptions", "DnsSearch", "ExtraHosts"),
    *("CapAdd", "CapDrop", "GroupAdd", "SecurityOpt", "UsernsMode", "PidMode", "Devices", "DeviceRequests"),
    *("ContainerIDFile", "ConsoleSize", "Init", "Isolation", "Runtime", "CpuShares"),
    *CPU_FIELDS,
)
"""Fields that Docker returns as they were sent, and that the spec has in another spelling or not at all."""
_OF_IMAGE = (
    "Cmd",
    "Entrypoint",
    "Env",
    "ExposedPorts",
    "Healthcheck",
    "StopSignal",
    "User",
    "Volumes",
    "WorkingDir",
)


def image_defaults(configuration: bytes) -> DockerContainerConfig:
    """Return what an image's configuration says about its containers."""
    config = msgspec.json.decode(configuration or b"{}").get("config")
    return DockerContainerConfig(**_stated(config or {}, DockerContainerConfig, _OF_IMAGE))


def one_off_wording(body: bytes, wanted: DockerContainerCreate, image: DockerContainerConfig) -> str:
    """Return `Revision.docker_wording` for a request that was checked. `wanted` is the decoded body."""
    sent, host = sent_fields(body)
    return ContainerWording(
        config=_stated(sent, DockerContainerConfig, _OF_CONFIG) | _config(wanted, image),
        host=_host_config(host, wanted.HostConfig),
        image_env=tuple(each.partition("=")[0] for each in image.Env),
    ).text()


def _stated(sent: Mapping[str, Any], kind: type[DockerPart], names: Iterable[str]) -> dict[str, Any]:
    """Return those of the named fields that are there, with the types of `kind`."""
    values = {key.lower(): value for key, value in sent.items() if value is not None}
    found = dict[str, Any]()
    for name in names:
        if name.lower() in values:
            with suppress(InvalidArgument):  # such as `CpuShares: ""`, which asks for nothing
                found[name] = getattr(decode_part({name: values[name.lower()]}, kind), name)
    return found


def _config(wanted: DockerContainerCreate, image: DockerContainerConfig) -> dict[str, Any]:
    """Merge a request with its image, as Docker does."""
    entrypoint = image.Entrypoint if wanted.Entrypoint is None else words_of(wanted.Entrypoint)
    return {
        **{
            name: getattr(wanted, name) or getattr(image, name)
            for name in ("User", "WorkingDir", "StopSignal")
        },
        "Image": wanted.Image,
        "Entrypoint": None if entrypoint == ("",) else entrypoint,
        "Cmd": words_of(wanted.Cmd) or (None if words_of(wanted.Entrypoint) else image.Cmd),
        "ExposedPorts": _as_set(*image.ExposedPorts, *wanted.ExposedPorts),
        "Volumes": _as_set(*(image.Volumes or ()), *wanted.Volumes) or None,
        "Healthcheck": _health(wanted.Healthcheck, image.Healthcheck),
        "StopTimeout": wanted.StopTimeout,
    }


def _as_set(*keys: str) -> dict[str, dict[str, str]]:
    return {key: {} for key in keys}


def _health(own: DockerHealthCheck | None, image: DockerHealthCheck | None) -> DockerHealthCheck | None:
    if own is None or image is None:
        return own or image
    return DockerHealthCheck(*(mine or its for mine, its in zip(astuple(own), astuple(image), strict=True)))


def _host_config(sent: Mapping[str, Any], wanted: DockerWantedHostConfig) -> dict[str, Any]:
    mounts = msgspec.to_builtins(wanted.Mounts)
    for mount in mounts:
        mount.get("VolumeOptions", {}).get("DriverConfig", {}).pop("Options", None)
    others = _stated(sent, DockerHostConfig, ("IpcMode", "MemorySwappiness"))
    return {
        "Init": None,
        "Isolation": "",
        **({} if wanted.Memory and wanted.MemorySwap else {"MemorySwap": wanted.MemorySwap}),
        **_stated(sent, DockerHostConfig, _OF_HOST_CONFIG),
        **{name: value for name, value in others.items() if value not in ("", -1)},
        "NetworkMode": wanted.NetworkMode or "default",
        "RestartPolicy": wanted.RestartPolicy,
        "Mounts": mounts,
        "PortBindings": {
            port: decode_part(each, tuple[DockerPortBinding, ...]) if each else ()
            for port, each in wanted.PortBindings.items()
        },
    }
