"""Devices, limits on disks, and namespaces that are shared with the node."""

import re
from posixpath import normpath

from covey.errors import InvalidArgument
from covey.model.containers.node_access import HOST, is_cdi_name
from covey.model.placement.sidecars import CONTAINER
from covey.model.quantity import size_bytes
from covey.model.specs import Device, DeviceRate

# Paths below /dev/disk/by-path have colons, so a colon only separates before a slash, or before the permissions.
_DEVICE = re.compile(r"(/.+?)(?::(/.*?))?(?::([rwm]{1,3}))?")
_WORD_AT_END = re.compile(r":[A-Za-z]*$")


def device(text: str) -> Device:
    """Parse `PATH[:TARGET][:PERMISSIONS]`, or a CDI name."""
    if is_cdi_name(text):
        return Device(text)
    form = None if "\n" in text else _DEVICE.fullmatch(text)  # failing at a late one takes quadratic time
    if form is None or any(_WORD_AT_END.search(path or "") for path in form.group(1, 2)):
        raise InvalidArgument(
            f"{text!r} is not a device: write PATH[:TARGET][:rwm], such as /dev/fuse or /dev/sdb:/dev/data:r, "
            "or a CDI name, such as nvidia.com/gpu=0"
        )
    return device_of(form[1], form[2] or "", form[3] or "")


def device_of(source: str, target: str, permissions: str) -> Device:
    """Return a device without what is the default anyway, so that the same one is always equal."""
    source, target = (normpath(path) if path.startswith("/") else path for path in (source, target))
    return Device(
        source, "" if target == source else target, "" if set(permissions) == set("rwm") else permissions
    )


def bytes_rate(text: str) -> DeviceRate:
    """Parse `PATH:SIZE`, for bytes per second."""
    path, _, rate = text.rpartition(":")
    if not path.startswith("/"):
        raise InvalidArgument(f"{text!r} is not PATH:SIZE; write it like /dev/sda:10m")
    return DeviceRate(normpath(path), size_bytes(rate))


def operations_rate(text: str) -> DeviceRate:
    """Parse `PATH:NUMBER`, for operations per second."""
    path, _, rate = text.rpartition(":")
    if not path.startswith("/") or not re.fullmatch("[0-9]{1,18}", rate):
        raise InvalidArgument(f"{text!r} is not PATH:NUMBER; write it like /dev/sda:1000")
    return DeviceRate(normpath(path), int(rate))


def pid_mode(text: str) -> str:
    """Parse the value of `--pid`: as `namespace_mode`, or `container:NAME`."""
    return text if text.startswith(CONTAINER) else namespace_mode(text)


def namespace_mode(text: str) -> str:
    """Parse the value of `--pid` or `--ipc`. Returns `host`, or nothing for a namespace of the container's own."""
    if text not in (HOST, "", "private", "shareable"):
        why = "it cannot be shared with another task" if ":" in text else "there is no such mode"
        raise InvalidArgument(f"{text!r} cannot be used, as {why}; use host or private")
    return HOST if text == HOST else ""
