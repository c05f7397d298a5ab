"""Finds devices in the files of the Container Device Interface (CDI, `SPEC.md` 1.1.0).

Vendors' tools write these files, in JSON or YAML. They are read for each container, as they change with the driver. A
file that cannot be read hides only its own devices.
"""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import msgspec
from msgspec import Struct, field

from covey.errors import InvalidArgument
from covey.model.names import listed

WRITE_AGAIN = "write the file again with the vendor's tool, such as `nvidia-ctk cdi generate`"


class _Part(Struct, frozen=True, rename="camel", forbid_unknown_fields=True, omit_defaults=True):
    """Unknown fields are errors: a device that gets only some of its edits may not work."""


class CdiNode(_Part, frozen=True):
    """A device file. What is left out is that of the host's file."""

    path: str
    host_path: str = ""
    type: str = ""
    major: int = 0
    minor: int = 0
    file_mode: int | None = None
    permissions: str = ""
    uid: int | None = None
    gid: int | None = None


class CdiMount(_Part, frozen=True):
    """A mount, mostly of a library of the driver."""

    host_path: str
    container_path: str
    type: str = ""
    options: tuple[str, ...] = ()


class CdiHook(_Part, frozen=True):
    """A program of the host that the OCI runtime runs at some step of the container's life."""

    hook_name: str
    path: str
    args: tuple[str, ...] = ()
    env: tuple[str, ...] = ()
    timeout: int | None = None


class CdiEdits(_Part, frozen=True):
    """What a container gets. Programs write the key of the groups in one way, and the specification in another."""

    env: tuple[str, ...] = ()
    device_nodes: tuple[CdiNode, ...] = ()
    mounts: tuple[CdiMount, ...] = ()
    hooks: tuple[CdiHook, ...] = ()
    additional_gids: tuple[int, ...] = ()
    specified_gids: tuple[int, ...] = field(default=(), name="additionalGIDs")
    intel_rdt: Any = None
    net_devices: Any = None


class _Device(_Part, frozen=True):
    name: str | int
    container_edits: CdiEdits | None = None


class _File(_Part, frozen=True):
    cdi_version: str
    kind: str
    devices: tuple[_Device, ...]
    container_edits: CdiEdits = CdiEdits()


class _Definition(NamedTuple):
    path: Path
    common: CdiEdits
    own: CdiEdits | None


def find_edits(names: Sequence[str], directories: Sequence[str]) -> Iterator[tuple[Path, CdiEdits]]:
    """Yield the edits for these devices with their files: those that a file has for all its devices once, and first.

    Later directories win. Raises `InvalidArgument` for a device that no file has, or two files of one directory.
    """
    known, unreadable = dict[str, list[_Definition]](), list[str]()
    for directory in directories if names else ():
        known |= _definitions(Path(directory), unreadable)
    begun = set[Path]()
    for name in dict.fromkeys(names):
        if name not in known:
            raise InvalidArgument(_unknown(name, sorted(known), directories, unreadable))
        found, *others = known[name]
        if others:
            raise InvalidArgument(
                f"CDI device {name} is in both {found.path} and {others[0].path} on this node; remove the outdated one"
            )
        if found.own is None:
            raise InvalidArgument(
                f"CDI device {name} has no containerEdits in {found.path}, which may be truncated; {WRITE_AGAIN}"
            )
        if found.path not in begun:
            begun.add(found.path)
            yield found.path, found.common
        yield found.path, found.own


def _definitions(directory: Path, unreadable: list[str]) -> dict[str, list[_Definition]]:
    found = dict[str, list[_Definition]]()
    for path in sorted((*directory.glob("*.json"), *directory.glob("*.yaml"))):
        try:
            file = _read(path)
        except (OSError, ValueError, RecursionError, msgspec.MsgspecError) as error:
            unreadable.append(f"{path} cannot be read ({' '.join(str(error).split())})")
            continue
        for device in file.devices:
            definition = _Definition(path, file.container_edits, device.container_edits)
            found.setdefault(f"{file.kind}={device.name}", []).append(definition)
    return found


def _read(path: Path) -> _File:
    data = path.read_bytes()
    if path.suffix == ".json":
        tree = msgspec.json.decode(data)
    else:
        from .cdi_yaml import from_yaml  # most hosts have no such file, and are spared pyyaml

        tree = from_yaml(data)
    return msgspec.convert(_without_nulls(tree), _File)


def _without_nulls(value: Any) -> Any:
    """Leave out keys without a value, which are as good as none for Go, and annotations, which nobody reads."""
    if isinstance(value, dict):
        kept = ((key, each) for key, each in value.items() if each is not None and key != "annotations")
        return {key: _without_nulls(each) for key, each in kept}
    return list(map(_without_nulls, value)) if isinstance(value, list) else value


def _unknown(name: str, known: Sequence[str], directories: Sequence[str], unreadable: Sequence[str]) -> str:
    if unreadable:
        return f"CDI device {name} is not known on this node, where {unreadable[0]}; {WRITE_AGAIN}"
    if misnamed := [path for directory in directories for path in sorted(Path(directory).glob("*.yml"))]:
        return f"CDI device {name} is not known on this node, where {misnamed[0]} is not read; rename it to end in .yaml"
    if known:
        return f"CDI device {name} is not known on this node, which has {listed(known)}; use one, or {WRITE_AGAIN}"
    return (
        f"CDI device {name} is not known on this node, which has no CDI file in {', '.join(directories)}; write one "
        "with the vendor's tool, such as `nvidia-ctk cdi generate`"
    )
