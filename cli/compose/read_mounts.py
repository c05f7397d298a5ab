"""Reads what containers see of volumes, files and ports."""

import re

from covey.errors import InvalidArgument
from covey.model.quantity import size_bytes
from covey.model.specs import PortConfig
from covey.model.templates.secret_variables import name_fault
from covey.parse import ports

from .items import Reader, StackItem, fields, mode, needless, part, size, text, texts, truth, word
from .stack import (
    ComposeBindOptions,
    ComposePort,
    ComposeServiceFile,
    ComposeServiceVolume,
    ComposeTmpfsOptions,
    ComposeVolumeOptions,
    FileMode,
)

_PROPAGATIONS = ("private", "rprivate", "shared", "rshared", "slave", "rslave")
_OPTIONS = "ro, rw, nocopy and " + ", ".join(_PROPAGATIONS)
_WINDOWS = re.compile(r"[A-Za-z]:[\\/]|\\\\")
_NEEDLESS = ("", "z", "Z", "cached", "delegated", "consistent")  # for SELinux, and for Docker Desktop
_VALUES_OF_PORT = 5  # in the long form
_OF_EVERY_TMPFS = ("rw", "noexec", "nosuid", "nodev")


def volume(item: StackItem) -> ComposeServiceVolume:
    """Read an entry of a service's `volumes`: `SOURCE:TARGET:OPTIONS`, or a map."""
    found = _long_volume(item) if isinstance(item.node.value, dict) else _short_volume(item)
    if not found.target.startswith("/"):
        raise InvalidArgument(
            f"the target {found.target!r} is not an absolute path; write it like data:/var/lib/data"
        )
    item.problems.places[(*item.path[:-1], found.target)] = item.place
    if not found.source and found.volume and found.volume.subpath:
        item.refuse("a volume without a source has no subpath; name a volume, or leave out subpath")
    if found.type != "bind":
        return found
    if not found.source:
        raise InvalidArgument("a bind mount needs a source: the path on the node")
    source = item.scope.absolute(found.source)
    if source != found.source:
        item.problems.relative_binds.add(source)
    if _is_made(item):
        item.problems.made_binds.add(source)
    return ComposeServiceVolume("bind", source, found.target, found.read_only, found.bind)


def _is_made(item: StackItem) -> bool:
    """Return whether Compose makes the source of a bind mount if it is missing."""
    said = (options := item.node.get("bind")) and options.get("create_host_path")
    return said.value is True if said else not isinstance(item.node.value, dict)


def _short_volume(item: StackItem) -> ComposeServiceVolume:
    said = text(item)
    if _WINDOWS.match(said):
        raise InvalidArgument(
            f"{said!r} begins with a Windows path, and nodes run Linux; write it like /data"
        )
    parts = said.split(":")
    if "" in parts or len(parts) > 3:
        raise InvalidArgument(f"{said!r} is not SOURCE:TARGET:OPTIONS; is a variable in it empty?")
    if len(parts) == 1:
        return ComposeServiceVolume(target=said)
    source, target, *options = parts
    is_path = source[0] in "./~"
    read_only, bind, options_of_volume = False, None, None
    for option in ",".join(options).split(",") if options else ():
        if option in _NEEDLESS or (is_path and option == "nocopy"):
            continue
        if option in _PROPAGATIONS and not is_path:
            item.warn(f"the option {option!r} has no effect on a volume; leave it out")
        elif option in _PROPAGATIONS:
            bind = ComposeBindOptions(propagation=option)
        elif option in ("ro", "rw"):
            read_only = option == "ro"
        elif option == "nocopy":
            options_of_volume = ComposeVolumeOptions(nocopy=True)
        else:
            item.refuse(f"{option!r} is not an option of mounts; use one of {_OPTIONS}")
    if is_path:
        return ComposeServiceVolume("bind", source, target, read_only, bind)
    return ComposeServiceVolume("volume", source, target, read_only, volume=options_of_volume)


def _create_host_path(item: StackItem) -> None:
    if item.node.value is not False:
        item.warn("this has no effect; the path must exist on the node, unless that is of a dev cluster")


_BIND = part(
    ComposeBindOptions,
    {
        "propagation": word(*_PROPAGATIONS),
        "recursive": word("enabled", "disabled"),
        "create_host_path": _create_host_path,
        "selinux": needless,
    },
)
_VOLUME = part(
    ComposeVolumeOptions,
    {"nocopy": truth, "subpath": text},
    {"labels": "write them in the volumes of the stack"},
)
_TMPFS = part(ComposeTmpfsOptions, {"size": lambda item: int(size(item)), "mode": mode})
_LONG_VOLUME = part(
    ComposeServiceVolume,
    {
        "type": word("volume", "bind", "tmpfs"),
        "source": text,
        "target": text,
        "read_only": truth,
        "bind": _BIND,
        "volume": _VOLUME,
        "tmpfs": _TMPFS,
        "consistency": needless,
    },
)


def _long_volume(item: StackItem) -> ComposeServiceVolume:
    found = _LONG_VOLUME(item)
    for kind in ("bind", "volume", "tmpfs"):
        if kind != found.type and getattr(found, kind) is not None:
            raise InvalidArgument(
                f"the options in {kind!r} do not belong to type {found.type}; leave them out"
            )
    if found.type == "tmpfs" and found.source:
        raise InvalidArgument(f"a tmpfs has no source; leave {found.source!r} out")
    return found


def tmpfs(item: StackItem) -> tuple[ComposeServiceVolume, ...]:
    """Read a service's `tmpfs`: paths such as `/run` or `/run:size=64m,mode=1777`."""
    found = list[ComposeServiceVolume]()
    for said in texts(item):
        target, _, options = said.partition(":")
        size_of, mode_of = 0, None
        for option in filter(None, options.split(",")):
            key, _, value = option.partition("=")
            if key == "size":
                size_of = size_bytes(value)
            elif key == "mode" and re.fullmatch("[0-7]{1,5}", value):
                mode_of = FileMode(int(value, 8))
            elif key == "mode":
                item.refuse(f"{value!r} is not a file mode; write it like mode=0700")
            elif option not in ("ro", *_OF_EVERY_TMPFS):
                item.warn(f"the option {option!r} of a tmpfs has no effect; use size, mode and ro")
        limits = ComposeTmpfsOptions(size_of, mode_of) if options else None
        found.append(ComposeServiceVolume("tmpfs", "", target, "ro" in options.split(","), tmpfs=limits))
    return tuple(found)


def published(item: StackItem) -> tuple[ComposePort, ...]:
    """Read a service's `ports`. An entry can publish several."""
    found = dict[ComposePort, None]()
    for entry in item.items():
        with item.problems.collect(entry.place, entry.path):
            new = _long_port(entry) if isinstance(entry.node.value, dict) else _short_port(text(entry))
            item.problems.size_of_stack.add(_VALUES_OF_PORT * len(new))
            ports.check_count(len(found) + sum(port not in found for port in new))
            found |= dict.fromkeys(new)
            for port in new:
                if port.mode == "ingress":
                    item.problems.places[(*item.path, f"{port.published}/{port.protocol}")] = entry.place
    return tuple(found)


def _short_port(said: str) -> tuple[ComposePort, ...]:
    """Unlike `--publish`, files can have an empty address, as `${BIND:-}:80:80` gives, or IPv6 without brackets."""
    address, *numbers = said.rsplit(":", 2)
    if len(numbers) == 2 and "=" not in said:
        if not address:
            said = ":".join(numbers)
        elif ":" in address and "[" not in address:
            said = ":".join((f"[{address}]", *numbers))
    return tuple(_port(each) for each in ports.publish(said))


_PORT_KEYS = {
    "host_ip": "published-address",
    **{key: key for key in ("target", "published", "protocol", "mode", "name")},
}


def _long_port(item: StackItem) -> tuple[ComposePort, ...]:
    fields = list[tuple[str, str | None]]()
    for key, entry in item.entries():
        if key in _PORT_KEYS:
            fields.append((_PORT_KEYS[key], text(entry)))
        elif key != "app_protocol" and not key.startswith("x-"):
            raise InvalidArgument(f"unknown key {key!r}; valid keys: {', '.join(_PORT_KEYS)}")
    said = ",".join(f"{key}={value}" for key, value in fields)
    return tuple(_port(each) for each in ports.publish_fields([each for each in fields if each[1]], said))


def _port(port: PortConfig) -> ComposePort:
    return ComposePort(
        port.target_port,
        port.published_port,
        port.protocol.name.lower(),
        port.publish_mode.name.lower(),
        port.published_address,
        port.name,
    )


_OF_FILES: dict[str, Reader] = {"target": text, "uid": text, "gid": text, "mode": mode}
_ENV = "x-env"
_FILE = part(
    ComposeServiceFile,
    {"source": text, **_OF_FILES},
    {_ENV: "it takes the name of a variable, and only in the secrets of a service"},
)


def secret_of_service(item: StackItem) -> ComposeServiceFile:
    """Read an entry of a service's `secrets`. With `x-env` it is a variable."""
    said = dict(item.entries()) if isinstance(item.node.value, dict) else {}
    if _ENV not in said or said[_ENV].node.value is None:
        return file_of_service(item)
    known = {"source": text, _ENV: _variable}
    found = fields(
        item, known, dict.fromkeys(_OF_FILES, f"with {_ENV} there is no file; for both, list it twice")
    )
    return _checked(item, ComposeServiceFile(found.get("source", ""), env=found.get(_ENV, "")))


def _variable(item: StackItem) -> str:
    if fault := name_fault(text(item)):
        raise InvalidArgument(f"this {fault}")
    return text(item)


def file_of_service(item: StackItem) -> ComposeServiceFile:
    """Read a secret or config that is a file: a name, or a map."""
    return _checked(
        item, _FILE(item) if isinstance(item.node.value, dict) else ComposeServiceFile(text(item))
    )


def _checked(item: StackItem, found: ComposeServiceFile) -> ComposeServiceFile:
    if not found.source:
        raise InvalidArgument("this has no source: write the name of one defined in the stack")
    item.problems.places[(*item.path[:-1], found.source)] = item.place
    for key in ("uid", "gid"):
        if (said := getattr(found, key)) and not said.isdecimal():
            raise InvalidArgument(f"{key} {said!r} is not a number; write the id of a user or group")
    return found
