"""Devices and limits on disks, as the `HostConfig` of a container has them."""

from covey.model.containers.node_access import is_cdi_name
from covey.model.specs import ContainerSpec, DeviceRate

from .common import DockerPart, always

CDI_DRIVER = "cdi"


class DockerDevice(DockerPart, frozen=True):
    """A device by its path."""

    PathOnHost: str = always("")
    PathInContainer: str = always("")
    CgroupPermissions: str = always("")


class DockerDeviceRequest(DockerPart, frozen=True):
    """Devices by their CDI names, or what `--gpus` asks for. A `Count` of -1 means all."""

    Driver: str = always("")
    Count: int = always(0)
    DeviceIDs: tuple[str, ...] = always(())
    Capabilities: tuple[tuple[str, ...], ...] | None = None
    Options: dict[str, str] | None = None


class DockerDeviceRate(DockerPart, frozen=True):
    """A limit for a disk."""

    Path: str = always("")
    Rate: int = always(0)


def devices(spec: ContainerSpec) -> tuple[DockerDevice, ...] | None:
    """Return the devices that have paths."""
    by_path = [each for each in spec.devices if not is_cdi_name(each.source)]
    return tuple(DockerDevice(each.source, each.key, each.permissions or "rwm") for each in by_path) or None


def device_requests(spec: ContainerSpec) -> tuple[DockerDeviceRequest, ...] | None:
    """Return the devices that have CDI names."""
    names = tuple(each.source for each in spec.devices if is_cdi_name(each.source))
    return (DockerDeviceRequest(CDI_DRIVER, 0, names),) if names else None


def rates(limits: tuple[DeviceRate, ...]) -> tuple[DockerDeviceRate, ...]:
    """Convert the I/O rate limits of block devices to Docker's form, as in `BlkioDeviceReadBps`."""
    return tuple(DockerDeviceRate(each.path, each.rate) for each in limits)
