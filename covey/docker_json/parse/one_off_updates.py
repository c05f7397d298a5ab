"""The bodies of requests that change a single container: `update`, and `connect` and `disconnect` of a network."""

from collections.abc import Iterator
from typing import Any

from msgspec import field
from msgspec.structs import replace

from covey.client.node_containers import NodeContainer
from covey.errors import InvalidArgument
from covey.model.containers.container_limits import with_limits
from covey.model.objects import Revision
from covey.model.one_offs import with_restart
from covey.model.specs import NetworkAttachmentSpec, ServiceSpec

from ..common import DockerPart
from ..container_wording import CPU_FIELDS, nano_cpus_of, wording_in
from ..containers import DockerContainerRestarts, DockerHostConfig
from ..node_containers import host_config
from .decode import decode
from .one_offs import DockerWantedHostConfig, attachment_of, policy_of
from .unsupported import OF_ENDPOINT, OF_RESOURCES, cpu_refusals, refusals, refuse

_FIXED = (
    *("MemoryReservation", "Ulimits", "Devices", "DeviceRequests", "BlkioWeight"),
    *("BlkioDeviceReadBps", "BlkioDeviceWriteBps", "BlkioDeviceReadIOps", "BlkioDeviceWriteIOps"),
)
"""Fields of Docker's update that only a new container can set."""


class DockerContainerUpdate(DockerPart, frozen=True):
    """What an update can change. 0 keeps a value; only as `PidsLimit` it removes the limit, as with Docker."""

    RestartPolicy: DockerContainerRestarts = DockerContainerRestarts()
    Memory: int = 0
    MemorySwap: int = 0
    NanoCpus: int = 0
    CpuQuota: int = 0
    CpuPeriod: int = 0
    CpuShares: int = 0
    CpusetCpus: str = ""
    PidsLimit: int | None = None


class DockerNetworkConnect(DockerPart, frozen=True):
    """A container that joins or leaves a network."""

    Container: str = ""
    EndpointConfig: dict[str, Any] = field(default_factory=dict)


def updated(revision: Revision, body: bytes) -> tuple[ServiceSpec, str]:
    """Return the spec and the wording after `POST /containers/ID/update`.

    Raises `InvalidArgument` with the names of all fields that cannot be changed.
    """
    wanted, now = decode(body, DockerContainerUpdate), host_config(NodeContainer(revision=revision))
    memory, cpu = wanted.Memory or now.Memory, _cpu(wanted, now)
    refused = [
        *refusals(decode(body, dict[str, Any]), OF_RESOURCES),
        *_changed(body, now),
        *cpu_refusals(*cpu),
    ]
    refuse(refused)
    limits, wording = revision.spec.task.resources.limits, wording_in(revision)
    # Clients repeat the values that they have read, also when they raise the memory limit above this one.
    is_outgrown = 0 < wanted.MemorySwap == now.MemorySwap < memory
    spec = with_limits(
        revision.spec,
        0 if is_outgrown else wanted.MemorySwap,
        nano_cpus=nano_cpus_of(*cpu),
        memory_bytes=memory,
        pids=limits.pids if wanted.PidsLimit is None else max(wanted.PidsLimit, 0),
        cpu_shares=wanted.CpuShares or limits.cpu_shares,
        cpuset_cpus=wanted.CpusetCpus or limits.cpuset_cpus,
    )
    host: dict[str, Any] = {
        **wording.host,
        **dict(zip(CPU_FIELDS, cpu, strict=True)),
        "MemorySwap": wanted.MemorySwap or now.MemorySwap,
        "CpuShares": wanted.CpuShares or now.CpuShares,
    }
    if spec.task.resources.limits.swap_bytes:
        del host["MemorySwap"]  # the spec has it
    if wanted.RestartPolicy.Name:
        spec = with_restart(spec, policy_of(wanted.RestartPolicy))
        host["RestartPolicy"] = wanted.RestartPolicy
    return spec, replace(wording, host=host).text()


def _cpu(wanted: DockerContainerUpdate, now: DockerHostConfig) -> tuple[int, int, int]:
    """Return the new values of `CPU_FIELDS`. A limit in one form replaces one in the other."""
    if wanted.NanoCpus:
        return wanted.NanoCpus, wanted.CpuQuota, wanted.CpuPeriod
    nano_cpus = 0 if wanted.CpuQuota else now.NanoCpus
    return nano_cpus, wanted.CpuQuota or now.CpuQuota, wanted.CpuPeriod or now.CpuPeriod


def _changed(body: bytes, now: DockerHostConfig) -> Iterator[str]:
    wanted = decode(body, DockerWantedHostConfig)
    for name in _FIXED:
        if (value := getattr(wanted, name)) and value != getattr(now, name):
            yield f"{name} cannot be changed: remove the container, and run it again with the new value"


def connection(network: str, body: bytes) -> tuple[str, NetworkAttachmentSpec]:
    """Return the container that joins or leaves a network, and its settings there. Raises `InvalidArgument`."""
    wanted = decode(body, DockerNetworkConnect)
    if not wanted.Container:
        raise InvalidArgument("no container specified; name one in the field Container")
    refuse(refusals(wanted.EndpointConfig, OF_ENDPOINT))
    return wanted.Container, attachment_of(network, wanted.EndpointConfig)
