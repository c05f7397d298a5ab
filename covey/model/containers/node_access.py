"""Access to a node that its settings must allow: privileges, its namespaces of processes and IPC, and its devices.

A container *needs* words and the sources of its devices. A node *allows* the same words, and devices by patterns.
Scheduler and agent ask the same function, so they agree; but the agent asks it with the node's own settings.

The list is in the host's settings, because whoever may deploy could change a setting of the cluster or a label. That a
node has a device says nothing about consent. The list is no defence against whoever controls a manager: bind mounts and
`--cap-add` are open to all services.
"""

import re
from collections.abc import Iterable, Sequence
from fnmatch import fnmatchcase
from posixpath import normpath
from typing import Final

from covey import limits
from covey.errors import InvalidArgument
from covey.model.specs import ContainerSpec

PRIVILEGED: Final = "privileged"
HOST_PID: Final = "host-pid"
HOST_IPC: Final = "host-ipc"
DEVICES: Final = "devices"
WORDS: Final = (DEVICES, PRIVILEGED, HOST_PID, HOST_IPC)

HOST: Final = "host"
"""The `pid_mode` or `ipc_mode` of a container that shares this namespace with its node."""

_CDI_KIND = r"[A-Za-z][A-Za-z0-9_.-]*/[A-Za-z][A-Za-z0-9_.-]*"
_CDI_NAME = re.compile(_CDI_KIND + r"=[A-Za-z0-9][A-Za-z0-9_.:-]*")
_CDI_PATTERN = re.compile(_CDI_KIND + r"=[][A-Za-z0-9_.:*?!-]+")
_FLAGS = {PRIVILEGED: "--privileged", HOST_PID: "--pid host", HOST_IPC: "--ipc host"}


def is_cdi_name(text: str) -> bool:
    """Tell whether this names a device of the Container Device Interface: `VENDOR/CLASS=NAME`."""
    return _CDI_NAME.fullmatch(text) is not None


def is_plain_path(text: str) -> bool:
    """Tell whether this is an absolute path other than /, written in the shortest way: patterns judge it by its text."""
    return text.startswith("/") and text.isprintable() and normpath(text) == text and text[1:2] not in "/"


def needs_of(spec: ContainerSpec) -> tuple[str, ...]:
    """Return what a node must allow to run this container."""
    asked = ((PRIVILEGED, spec.privileged), (HOST_PID, spec.pid_mode == HOST), (HOST_IPC, spec.ipc_mode))
    sources = dict.fromkeys(device.source for device in spec.devices)
    return (*(word for word, given in asked if given), *sources)


def not_allowed(needs: Iterable[str], allowed: Sequence[str]) -> list[str]:
    """Return those of `needs` that a node does not allow."""
    return [need for need in needs if not _is_allowed(need, allowed)]


def _is_allowed(need: str, allowed: Sequence[str]) -> bool:
    if need in _FLAGS:
        return need in allowed
    if not (is_plain_path(need) or is_cdi_name(need)):
        return False
    return any(
        each == DEVICES or fnmatchcase(need, each) or fnmatchcase(need, f"{each}/*") for each in allowed
    )


def flags_text(needs: Iterable[str]) -> str:
    """Return needs as the flags that ask for them."""
    return " and ".join(_FLAGS.get(need) or f"--device {need}" for need in needs)


def remedy(needs: Iterable[str], node: str) -> str:
    """Say how a node comes to allow these."""
    quoted = ", ".join(f'"{need}"' for need in needs)
    return f"add {quoted} to allow in the coveyd.toml of {node}, and reload coveyd"


def check_allowed(entries: Sequence[str], field: str = "--allow") -> None:
    """Check what a node's settings allow. Raises `InvalidArgument`."""
    for entry in entries:
        if entry not in WORDS and not is_plain_path(entry) and not _CDI_PATTERN.fullmatch(entry):
            raise InvalidArgument(
                f"{field} {entry!r} is not known; use {', '.join(WORDS)}, or devices such as /dev/fuse, /dev/ttyUSB* "
                "or nvidia.com/gpu=*"
            )
    size = sum(len(entry.encode()) for entry in entries)
    if size > limits.allowed_access_bytes_max:
        raise InvalidArgument(
            f"{field}: {size} bytes are more than the maximum of {limits.allowed_access_bytes_max}; use patterns with *"
        )
