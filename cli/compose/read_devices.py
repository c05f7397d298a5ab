"""Reads the keys of a service for devices, privileges and disks.

`devices` and `privileged` have no effect without a grant, so their values must not keep a stack from being deployed.
What is wrong with one is a warning here; `grants` refuses a wrong device once devices are granted.
"""

from collections.abc import Callable, Mapping
from typing import Any

from covey.errors import InvalidArgument
from covey.parse.devices import namespace_mode
from covey.validation.user_namespace import userns_mode

from .items import Reader, StackItem, count, each, part, size, text, truth
from .stack import ComposeBlkio, ComposeDeviceRate


def _or_warning(read: Reader, unset: Any) -> Reader:
    def reader(item: StackItem) -> Any:
        try:
            return read(item)
        except InvalidArgument as error:
            item.warn(f"this has no effect: {error}")
            return unset

    return reader


def _mode(parse: Callable[[str], str]) -> Reader:
    """Return the reader of a namespace's mode."""

    def reader(item: StackItem) -> str:
        try:
            return parse(text(item))
        except InvalidArgument as error:
            item.refuse(str(error))
            return ""

    return reader


def _device(item: StackItem) -> str:
    """Read a device in the short form, or in the long one, which is turned into that."""
    if not isinstance(item.node.value, dict):
        return text(item)
    said = {key: text(entry) for key, entry in item.entries() if not key.startswith("x-")}
    parts = [said.pop(key, "") for key in ("source", "target", "permissions")]
    if said or not parts[0]:
        raise InvalidArgument("a device has the key source, and may have target and permissions")
    return ":".join(filter(None, parts))


def _devices(item: StackItem) -> tuple[str, ...]:
    return tuple(filter(None, map(_or_warning(_device, ""), item.items())))


def _rates(rate: Callable[[StackItem], int]) -> Reader:
    return each(part(ComposeDeviceRate, {"path": text, "rate": lambda item: int(rate(item))}))


DEVICE_KEYS: Mapping[str, Reader] = {
    "devices": _or_warning(_devices, ()),
    "privileged": _or_warning(truth, False),
    "pid": _mode(namespace_mode),
    "ipc": _mode(namespace_mode),
    "userns_mode": _mode(userns_mode),
    "blkio_config": part(
        ComposeBlkio,
        {
            "weight": count,
            "device_read_bps": _rates(size),
            "device_write_bps": _rates(size),
            "device_read_iops": _rates(count),
            "device_write_iops": _rates(count),
        },
        {"weight_device": "use weight, which applies to all disks"},
    ),
}
