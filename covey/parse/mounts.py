"""Mounts: `type=bind,source=/host,target=/inside,readonly`."""

from collections.abc import Callable

from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model.quantity import size_bytes
from covey.model.specs import Mount, TmpfsOptions
from covey.model.states import MountKind

from .pairs import flag, key_value, pairs

_KINDS = {kind.name.lower(): kind for kind in MountKind}
_PROPAGATIONS = ("private", "rprivate", "shared", "rshared", "slave", "rslave")
_KEYS = (
    "type, source, target, readonly, bind-propagation, bind-recursive, volume-nocopy, volume-label, volume-driver, "
    "volume-opt, volume-subpath, tmpfs-size and tmpfs-mode"
)
_WITHOUT_EFFECT = {
    "consistency": ("default", "consistent", "cached", "delegated"),
    "bind-recursive": ("enabled", "readonly"),
    "volume-driver": ("local",),
}
"""What Docker has for other systems, and what holds anyway."""
_EXAMPLE = "write it like type=volume,source=data,target=/data"


def mount(text: str, absolute: Callable[[str], str] = str) -> Mount:
    """Parse the value of `--mount`. The default type is a volume.

    `absolute` completes the source of a bind mount that begins with `.`, from the user's working directory.
    """
    found = Mount(kind=MountKind.VOLUME)
    only_for: dict[str, MountKind] = {}
    for key, value in pairs(text):
        found = _with(found, key, value, text, only_for)
    if not found.target.startswith("/"):
        raise InvalidArgument(f"{text!r}: target {found.target!r} is not an absolute path; {_EXAMPLE}")
    for key, kind in only_for.items():
        if found.kind is not kind:
            name = kind.name.lower()
            raise InvalidArgument(f"{text!r}: {key} is for type={name} only; leave it out or set the type")
    if found.kind is MountKind.BIND and found.source.partition("/")[0] in (".", ".."):
        found = replace(found, source=absolute(found.source))
    return _checked_source(found, text)


def volume(text: str, absolute: Callable[[str], str] = str) -> Mount:
    """Parse `-v` of `docker run`: `TARGET`, or `SOURCE:TARGET[:OPTIONS]` with a volume's name or a path as the source."""
    parts = text.split(":")
    source, target, options = ("", text, "") if len(parts) == 1 else (*parts, "")[:3]
    if "" in parts or len(parts) > 3 or not target.startswith("/"):
        raise InvalidArgument(
            f"{text!r} is not SOURCE:TARGET[:OPTIONS] with an absolute target; write it like data:/data:ro"
        )
    is_path = source.partition("/")[0] in (".", "..") or source.startswith("/")
    source = absolute(source) if source.startswith(".") and is_path else source
    found = Mount(kind=MountKind.BIND if is_path else MountKind.VOLUME, source=source, target=target)
    for option in options.split(",") if options else ():
        if option in ("ro", "rw"):
            found = replace(found, read_only=option == "ro")
        elif option in _PROPAGATIONS and is_path:
            found = replace(found, propagation=option)
        elif option == "nocopy" and not is_path:
            found = replace(found, no_copy=True)
        elif option not in ("z", "Z", *_WITHOUT_EFFECT["consistency"]):  # containers have no SELinux labels
            others = ", ".join(_PROPAGATIONS) if is_path else "nocopy"
            raise InvalidArgument(f"{text!r}: there is no option {option!r}; use ro, rw, {others}")
    if "/" in source and not is_path:
        raise InvalidArgument(f"{text!r}: {source!r} is not a volume name; for a path, write ./{source}")
    return _checked_source(found, text)


def tmpfs(text: str) -> Mount:
    """Parse `--tmpfs` of `docker run`: `TARGET[:OPTIONS]`, such as `/run:size=64m,mode=1777`."""
    target, _, options = text.partition(":")
    if not target.startswith("/"):
        raise InvalidArgument(
            f"{text!r}: target {target!r} is not an absolute path; write it like /run:size=64m"
        )
    found, read_only = TmpfsOptions(), False
    for option in filter(None, options.split(",")):
        key, _, value = option.partition("=")
        if key in ("size", "mode"):
            found = _tmpfs(found, f"tmpfs-{key}", value, text)
        elif option in ("exec", "noexec"):
            found = replace(found, executable=option == "exec")
        elif option in ("ro", "rw"):
            read_only = option == "ro"
        elif option not in ("nosuid", "nodev"):  # which hold anyway
            raise InvalidArgument(
                f"{text!r}: the option {option!r} is not supported; use size, mode, exec and ro"
            )
    return Mount(kind=MountKind.TMPFS, target=target, read_only=read_only, tmpfs=found)


def _with(found: Mount, key: str, value: str | None, text: str, only_for: dict[str, MountKind]) -> Mount:
    match key:
        case "readonly" | "ro":
            return replace(found, read_only=flag(key, value, text))
        case "volume-nocopy":
            only_for[key] = MountKind.VOLUME
            return replace(found, no_copy=flag(key, value, text))
    if not value:
        raise InvalidArgument(f"{text!r}: {key} has no value; {_EXAMPLE}")
    if value in _WITHOUT_EFFECT.get(key, ()):
        return found
    match key:
        case "type":
            kind = _KINDS.get(value.lower())
            if kind is None:
                raise InvalidArgument(f"{text!r}: type {value!r} is not one of {', '.join(_KINDS)}")
            return replace(found, kind=kind)
        case "source" | "src":
            return replace(found, source=value)
        case "target" | "destination" | "dst":
            return replace(found, target=value)
        case "bind-propagation":
            only_for[key] = MountKind.BIND
            if value not in _PROPAGATIONS:
                raise InvalidArgument(f"{text!r}: {key} {value!r} is not one of {', '.join(_PROPAGATIONS)}")
            return replace(found, propagation=value)
        case "bind-recursive":
            only_for[key] = MountKind.BIND
            if value != "disabled":
                raise InvalidArgument(f"{text!r}: {key} {value!r} is not supported; use enabled or disabled")
            return replace(found, not_recursive=True)
        case "volume-driver":
            raise InvalidArgument(f"{text!r}: volume-driver {value!r} is not supported; use local")
        case "volume-opt":
            only_for[key] = MountKind.VOLUME
            option, content = key_value(value)
            return replace(found, volume_options={**found.volume_options, option: content})
        case "volume-subpath":
            only_for[key] = MountKind.VOLUME
            return replace(found, subpath=value)
        case "volume-label":
            only_for[key] = MountKind.VOLUME
            label, content = key_value(value)
            return replace(found, labels={**found.labels, label: content})
        case "tmpfs-size" | "tmpfs-mode":
            only_for[key] = MountKind.TMPFS
            return replace(found, tmpfs=_tmpfs(found.tmpfs or TmpfsOptions(), key, value, text))
        case _:
            raise InvalidArgument(f"{text!r}: unknown key {key!r}; valid keys: {_KEYS}")


def _tmpfs(options: TmpfsOptions, key: str, value: str, text: str) -> TmpfsOptions:
    if key == "tmpfs-size":
        return replace(options, size_bytes=size_bytes(value))
    try:
        mode = int(value, 8)
    except ValueError:
        mode = -1
    if not 0 <= mode <= 0o7777:
        raise InvalidArgument(f"{text!r}: tmpfs-mode {value!r} is not a permission mode; write it like 1770")
    return replace(options, mode=mode)


def _checked_source(found: Mount, text: str) -> Mount:
    match found.kind:
        case MountKind.BIND if not found.source.startswith("/"):
            raise InvalidArgument(
                f"{text!r}: source {found.source!r} is not an absolute path, which a bind needs on every node"
            )
        case MountKind.VOLUME if "/" in found.source:
            raise InvalidArgument(
                f"{text!r}: source {found.source!r} is not a volume name; for a host path say type=bind"
            )
        case MountKind.TMPFS if found.source:
            raise InvalidArgument(f"{text!r}: a tmpfs has no source; leave {found.source!r} out")
        case _:
            return found
