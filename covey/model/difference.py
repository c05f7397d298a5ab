"""Compares two specs of a service, and names the fields like the flags of the command.

A spec is first flattened to one text per field. Entries of lists and maps get their own (`env LEVEL`, `publish
80/tcp`). A difference consists of two such texts. The names are the labels of the fields (`covey.option`).
"""

import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from enum import IntEnum
from functools import cache
from typing import Any, Final

import msgspec

from covey.option import DeclaredField, fields_of

from .objects import Part
from .quantity import cpus_text, size_text, wait_text
from .routing.routes import option_texts, route_key
from .services.autoscaling import autoscale_text, scales_itself
from .specs import (
    Autoscale,
    BackupPolicy,
    Canary,
    Dependency,
    Device,
    DeviceRate,
    ErrorLimit,
    FileReference,
    GenericResource,
    HttpRoute,
    Mount,
    NetworkAttachmentSpec,
    PlacementRules,
    Platform,
    PortConfig,
    RegistryAuth,
    Schedule,
    ServiceSpec,
    SpreadPreference,
    Ulimit,
)
from .states import MeshMode, PublishMode, ServiceModeKind

HIDDEN: Final = "(hidden)"
NO_CHECK: Final = "(no check)"
_IMAGE, _DIGEST = "image", "image-digest"


class FieldChange(Part, frozen=True):
    """One field that differs. An empty text means that it was not set, or is no more."""

    path: str = ""
    before: str = ""
    after: str = ""


def changes(
    before: ServiceSpec, after: ServiceSpec, networks: Mapping[str, str] | None = None
) -> list[FieldChange]:
    """List the differences in the order of the fields. Values that are no longer set come last.

    `networks` maps ids to names. Without a name, the id is shown. For credentials, only the fact of a change is shown.
    """
    old, new = flat(before, networks), flat(after, networks)
    if scales_itself(after) and before.mode.replicas:  # nobody has asked for that number
        old["replicas"] = new["replicas"]
    found = [
        FieldChange(path, old.get(path, ""), new.get(path, ""))
        for path in {**new, **old}
        if old.get(path) != new.get(path)
    ]
    changed = {change.path for change in found}
    hidden = _hidden(after)
    for path, value in _hidden(before).items():
        if path not in changed and path in hidden and value != hidden[path]:
            found.append(FieldChange(path, HIDDEN, f"{HIDDEN}, others"))
    # A new image has a new digest, which matters only if the tag is the same.
    return [change for change in found if change.path != _DIGEST or _IMAGE not in changed]


def flat(spec: ServiceSpec, networks: Mapping[str, str] | None = None) -> dict[str, str]:
    """Flatten a spec to texts by path. Fields that are not set are left out, and credentials have no value."""
    names = networks or {}
    found: dict[str, str] = {}
    for field, value in _leaves(spec, fields_of(ServiceSpec)):
        if _applies(field.path, spec.mode.kind):
            for key, text in _texts(field, value, names):
                label = f"{field.label} {key}" if key else field.label
                found[label] = f"{found[label]}, {text}" if label in found else text
    return found


def _hidden(spec: ServiceSpec) -> dict[str, object]:
    """Return what has credentials, by path: those of the registry, and the options and labels of volumes."""
    container = spec.task.container
    mounts = {f"mount {mount.target}": mount for mount in container.mounts}
    return {"with-registry-auth": container.registry_auth, **mounts}


def _leaves(value: msgspec.Struct, fields: Sequence[DeclaredField]) -> Iterator[tuple[DeclaredField, Any]]:
    for field in fields:
        item = getattr(value, field.name)
        if isinstance(item, msgspec.Struct) and type(item) not in _whole():
            yield from _leaves(item, field.fields)
        else:
            yield field, item


def _applies(path: str, kind: ServiceModeKind) -> bool:
    """Return whether a field applies to the mode: completions of a job and replicas of a service have the same name."""
    if path == "mode.replicas":
        return kind is ServiceModeKind.REPLICATED
    return path != "mode.total_completions" or kind is ServiceModeKind.REPLICATED_JOB


def _texts(field: DeclaredField, value: Any, networks: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yield the texts of a field: a single one without a key, or one for each entry."""
    path = field.path
    if value is None or value == "" or value == ():
        return
    if type(value) in _whole():
        yield "", _whole()[type(value)](value)
    elif path == "task.container.seccomp_profile":
        import hashlib  # here, because it loads all of OpenSSL, which most commands never need

        yield "", f"sha256:{hashlib.sha256(value.encode()).hexdigest()[:12]}"
    elif isinstance(value, dict):
        yield from ((key, text or '""') for key, text in value.items())
    elif path == "task.container.env":
        for variable in value:
            name, _, text = variable.partition("=")
            yield name, text or '""'
    elif isinstance(value, tuple):
        yield from _of_entries(path, value, networks)
    elif value != 0 or not field.option.unset_at_zero:
        yield "", _plain(path, value)


def _of_entries(
    path: str, entries: tuple[Any, ...], networks: Mapping[str, str]
) -> Iterator[tuple[str, str]]:
    name = path.rpartition(".")[2]
    if name in ("command", "args"):
        yield "", shlex.join(entries)
    elif name == "test":
        yield "", _test_text(entries)
    elif isinstance(entries[0], NetworkAttachmentSpec):
        for attachment in entries:
            yield networks.get(attachment.target, attachment.target), _attachment_text(attachment)
    elif type(entries[0]) in _ENTRIES:
        for entry in entries:
            yield _ENTRIES[type(entry)](entry)
    else:
        yield "", ", ".join(map(str, entries))


def _attachment_text(attachment: NetworkAttachmentSpec) -> str:
    parts = {
        "as": ", ".join(attachment.aliases),
        "at": " and ".join(filter(None, (attachment.ipv4_address, attachment.ipv6_address))),
        "with gw-priority": attachment.gw_priority,
    }
    return " ".join(f"{word} {value}" for word, value in parts.items() if value) or "joined"


def _test_text(test: tuple[str, ...]) -> str:
    kind, *words = test
    if kind == "NONE":
        return NO_CHECK
    return words[0] if kind == "CMD-SHELL" and len(words) == 1 else shlex.join(words)


def _port(port: PortConfig) -> tuple[str, str]:
    key = f"{port.target_port}/{port.protocol.name.lower()}"
    where = "every node" if port.publish_mode is PublishMode.INGRESS else "nodes with a task"
    if port.published_address:
        where = f"{port.published_address} of {where}"
    parts = [port.name] if port.name else []
    parts += [f"mesh {port.mesh.name.lower()}"] if port.mesh is not MeshMode.PRESERVE else []
    parts += [f"health port {port.health_port}"] if port.health_port else []
    return key, f"{port.published_port or 'any port'} on {where}" + (
        f" ({', '.join(parts)})" if parts else ""
    )


def _route(route: HttpRoute) -> tuple[str, str]:
    target = "" if route.redirect_host else f" to port {route.target_port}"
    return route_key(route), ", ".join(
        (("HTTP" if route.plain_http else "HTTPS") + target, *option_texts(route))
    )


def _mount(mount: Mount) -> tuple[str, str]:
    from .volumes import shown_options  # see `_whole`

    parts = [mount.kind.name.lower(), *([mount.source] if mount.source else [])]
    parts += [word for word, given in (("read-only", mount.read_only), ("no-copy", mount.no_copy)) if given]
    parts += [mount.propagation] if mount.propagation else []
    parts += [
        f"{key}={text if key.startswith('com.docker.') else HIDDEN}"
        for key, text in sorted(mount.labels.items())
    ]
    options = shown_options(mount.volume_options)
    parts += [f"{key}={options[key]}" for key in sorted(options, key=lambda key: (key != "type", key))]
    parts += [f"subpath {mount.subpath}"] if mount.subpath else []
    parts += ["not recursive"] if mount.not_recursive else []
    if mount.tmpfs is not None:
        parts += [f"size {size_text(mount.tmpfs.size_bytes)}"] if mount.tmpfs.size_bytes else []
        parts.append(f"mode {mount.tmpfs.mode:o}")
        parts += ["exec"] if mount.tmpfs.executable else []
    return mount.target, " ".join(parts)


def _ulimit(ulimit: Ulimit) -> tuple[str, str]:
    return ulimit.name, f"{ulimit.soft}:{ulimit.hard}"


def _device(device: Device) -> tuple[str, str]:
    access = device.permissions or "rwm"
    return device.key, f"{device.source} {access}" if device.target else access


def _rate(limit: DeviceRate) -> tuple[str, str]:
    return limit.path, str(limit.rate)


def _generic(resource: GenericResource) -> tuple[str, str]:
    return resource.kind, resource.value or str(resource.count)


def _spread(preference: SpreadPreference) -> tuple[str, str]:
    return "", f"spread={preference.spread}"


def _platform(platform: Platform) -> tuple[str, str]:
    return "", f"{platform.os}/{platform.architecture}"


def _dependency(dependency: Dependency) -> tuple[str, str]:
    return dependency.service, dependency.condition.name.lower()


def describe_file(reference: FileReference) -> tuple[str, str]:
    """Return the name of a service's secret or config, and its version and options as text."""
    if reference.env:
        return reference.name or reference.file, f"version {reference.version} as variable {reference.env}"
    parts = [f"version {reference.version}", *([f"at {reference.target}"] if reference.target else [])]
    parts += [f"owner {reference.uid}:{reference.gid}"] if reference.uid or reference.gid else []
    parts += [f"mode {reference.mode:04o}"] if reference.mode != FileReference().mode else []
    return reference.name or reference.file, " ".join(parts)


_ENTRIES: Final[dict[type, Callable[[Any], tuple[str, str]]]] = {
    PortConfig: _port,
    HttpRoute: _route,
    Mount: _mount,
    Ulimit: _ulimit,
    Device: _device,
    DeviceRate: _rate,
    GenericResource: _generic,
    SpreadPreference: _spread,
    Platform: _platform,
    FileReference: describe_file,
    Dependency: _dependency,
}


@cache
def _whole() -> dict[type, Callable[[Any], str]]:
    """Return the structs that have one text, not one for each field."""
    # Here, because every command imports this module for `FieldChange`, and few compare specs.
    from .backups import policy_text
    from .placement.placement_rules import rules_text
    from .services.schedules import schedule_text
    from .updates.canaries import canary_text
    from .updates.error_limits import limit_text

    return {
        RegistryAuth: lambda _: HIDDEN,
        Autoscale: autoscale_text,
        Schedule: schedule_text,
        BackupPolicy: policy_text,
        Canary: canary_text,
        ErrorLimit: limit_text,
        PlacementRules: rules_text,
    }


def _plain(path: str, value: Any) -> str:
    if isinstance(value, IntEnum):
        return value.name.lower().replace("_", "-")
    if isinstance(value, bool):
        return "true" if value else "false"
    if path.endswith("_ns"):
        return wait_text(value)
    if path.endswith("_bytes"):
        return size_text(value)
    if path.endswith("nano_cpus"):
        return cpus_text(value)
    return f"{value:g}" if isinstance(value, float) else str(value)
