"""The rows of `service_options` for devices, privileges and limits on disks."""

import click

from covey.parse import devices
from covey.validation.user_namespace import userns_mode

from .option_rows import RepeatedOption, SingleOption
from .options import BoundedInt, ParsedType
from .spec.fields import bounds_of

_NAMESPACE = ParsedType("mode", devices.namespace_mode)


def _disk_limits(verb: str) -> tuple[RepeatedOption, ...]:
    """Return the options that limit how much a task may read, or write."""
    return (
        RepeatedOption(
            f"--device-{verb}-bps",
            ParsedType("path:size", devices.bytes_rate),
            str,
            f"Limit the bytes per second that a task may {verb} on a disk of its node: /dev/sda:10m.",
            "PATH",
            f"Remove the limit on bytes to {verb} on a disk.",
        ),
        RepeatedOption(
            f"--device-{verb}-iops",
            ParsedType("path:number", devices.operations_rate),
            str,
            f"Limit a task's {verb} operations per second on a disk of its node: /dev/sda:1000.",
            "PATH",
            f"Remove the limit on {verb} operations per second on a disk.",
        ),
    )


SINGLE_DEVICE_OPTIONS = (
    SingleOption(
        "--privileged",
        click.BOOL,
        "Give the container all capabilities and devices, without seccomp and AppArmor. Its node must allow it.",
    ),
    SingleOption(
        "--pid",
        ParsedType("mode", devices.pid_mode),
        "With host, share the processes of the node, which must allow it. `covey run` also takes container:NAME, beside "
        "the same --network. [default: private]",
    ),
    SingleOption(
        "--ipc",
        _NAMESPACE,
        "With host, share the IPC and /dev/shm of the node, which must allow it. [default: private]",
    ),
    SingleOption(
        "--userns",
        ParsedType("mode", userns_mode),
        "With private, run in a user namespace, whose users have no rights on the node. Files keep their owners. "
        "[default: host]",
    ),
    SingleOption(
        "--blkio-weight",
        BoundedInt(0, bounds_of("blkio_weight")[1]),
        "Relative weight of a task when a disk is busy, 10 to 1000; 0: the default.",
    ),
)

REPEATED_DEVICE_OPTIONS = (
    RepeatedOption(
        "--device",
        ParsedType("device", devices.device),
        ParsedType("device", devices.device),
        "Pass in a device of the node, which must allow it: PATH[:TARGET][:rwm], or a CDI name such as nvidia.com/gpu=0.",
        "DEVICE",
        "Remove a device, given its path or its CDI name.",
    ),
    *_disk_limits("read"),
    *_disk_limits("write"),
)
