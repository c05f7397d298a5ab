"""Checks a container's devices, its limits on disks, and the namespaces that it shares with its node."""

from covey.model.node_access import HOST, is_cdi_name, is_plain_path
from covey.model.specs import ContainerSpec, Device

from .errors import check_unique, invalid

_RATE_MIN = 2  # cgroup v2 refuses 1
_OPERATIONS_MAX, _BYTES_MAX = 2**32 - 1, 2**63 - 1
_IPC_SYSCTLS = ("kernel.msg", "kernel.sem", "kernel.shm", "fs.mqueue.")


def check_devices(container: ContainerSpec) -> None:
    """Check the form of all of them. Whether a node has a device, only its agent knows."""
    for device in container.devices:
        _check_device(device)
    targets = [device.key for device in container.devices]
    check_unique("device", targets, "is given twice; use another target for one of them")
    _check_rates(container)
    for field, mode in (("pid", container.pid_mode), ("ipc", container.ipc_mode)):
        if mode not in ("", HOST):
            raise invalid(field, mode, "is not a mode; use host, or leave it out")
    for name in container.sysctls if container.ipc_mode else ():
        if name.replace("/", ".").startswith(_IPC_SYSCTLS):
            raise invalid(
                "sysctl", name, "is a setting of the node with ipc host; set it on the node, or remove it"
            )


def _check_device(device: Device) -> None:
    if is_cdi_name(device.source):
        if device.target or device.permissions:
            raise invalid(
                "device", device.source, "is a CDI name, which takes no target or permissions; remove them"
            )
        return
    for path in (device.source, device.key):
        if not is_plain_path(path):
            raise invalid("device", path, "is not the absolute path of a device; write it like /dev/fuse")
    letters = device.permissions
    if not set(letters) <= set("rwm") or len(set(letters)) < len(letters):
        raise invalid(
            f"device {device.source}", letters, "are not permissions; use r, w and m, each at most once"
        )


def _check_rates(container: ContainerSpec) -> None:
    for field, rates, most in (
        ("device-read-bps", container.device_read_bps, _BYTES_MAX),
        ("device-write-bps", container.device_write_bps, _BYTES_MAX),
        ("device-read-iops", container.device_read_iops, _OPERATIONS_MAX),
        ("device-write-iops", container.device_write_iops, _OPERATIONS_MAX),
    ):
        for each in rates:
            if not is_plain_path(each.path):
                raise invalid(field, each.path, "is not the absolute path of a disk; write it like /dev/sda")
            if not _RATE_MIN <= each.rate <= most:
                problem = f"is out of range; use {_RATE_MIN} to {most}, or leave it out for no limit"
                raise invalid(f"{field} {each.path}", each.rate, problem)
        check_unique(field, [each.path for each in rates], "is given twice; give it once")
