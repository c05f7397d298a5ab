"""Checks the host name, environment and mounts of a container, and fills in their templates for each task.

Managers check as much as possible when a service is created (`check_container`). Agents fill in the templates
and check the result (`expanded`), because it can depend on node labels. The fields that may have templates, and
their order, are the same as in Docker Swarm: the host name, the values of variables, and the source, target and
volume labels and options of mounts. Pure.
"""

import re
from collections.abc import Callable, Iterator
from functools import partial

from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument
from covey.model.names import container_id
from covey.model.objects import Node, NodeDescription, Task
from covey.model.services.jobs import extent
from covey.model.specs import ContainerSpec, Mount, Platform, ServiceSpec
from covey.model.states import MountKind
from covey.model.templates import template
from covey.model.templates.template import Facts, Label
from covey.option import checking

HOSTNAME_CHARS_MAX = 64  # the kernel's limit
_HOSTNAME = re.compile(r"[a-zA-Z0-9](?:[a-zA-Z0-9._-]*[a-zA-Z0-9])?")
_VOLUME = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9_.-]*")
_OPEN = "{{"
_ID = "x" * 25  # the length of an id

Fault = Callable[[str], str]
"""Says what is wrong with a text, as the end of a sentence that begins with it; nothing if it is sound."""


def hostname_fault(text: str) -> str:
    """Return what is wrong with a hostname, if anything."""
    if len(text) <= HOSTNAME_CHARS_MAX and _HOSTNAME.fullmatch(text):
        return ""
    return (
        f"is not a host name; use up to {HOSTNAME_CHARS_MAX} letters, digits, -, _ and ., "
        "starting and ending with a letter or digit"
    )


def variable_fault(text: str) -> str:
    """Return what is wrong with an environment variable, if anything. `NAME` alone removes the image's variable."""
    if not text.partition("=")[0]:
        return "is not NAME=value"
    return _text_fault(text)


def source_fault(kind: MountKind, text: str) -> str:
    """Return what is wrong with the source of a mount, if anything."""
    match kind:
        case MountKind.BIND if not text.startswith("/"):
            return "is not an absolute path; a bind needs one on the node"
        case MountKind.VOLUME if text and not _VOLUME.fullmatch(text):
            return "is not a volume's name; for a host path use type=bind"
        case MountKind.TMPFS if text:
            return "has no meaning for a tmpfs; leave it out"
        case _:
            return _text_fault(text)


def target_fault(text: str) -> str:
    """Return what is wrong with the target of a mount, if anything."""
    if not text.startswith("/") or mounted_at(text) == "/":
        return "is not an absolute path inside the container; write it like /data"
    return _text_fault(text) or _upward(text)


def mounted_at(target: str) -> str:
    """Normalize the target of a mount: `/data//x/` and `/data/./x` are the same path."""
    return "/" + "/".join(part for part in target.split("/") if part not in ("", "."))


def _text_fault(text: str) -> str:
    return "contains a zero byte; remove it" if "\0" in text else ""


def _filled_source_fault(kind: MountKind, text: str) -> str:
    if not text:
        return "is empty; check that the labels it uses exist"  # otherwise it would be an anonymous volume
    return source_fault(kind, text) or _upward(text)


def _upward(text: str) -> str:
    return "contains ..; use a path without it" if ".." in text.split("/") else ""


# --- managers --------------------------------------------------------------------------------------


def check_container(spec: ServiceSpec) -> None:
    """Check the fields that may hold templates. Raises `InvalidArgument` naming field, value and remedy.

    Templates without node labels are expanded with sample values, to check their results.
    """
    container = spec.task.container
    if has_templates(container):
        _check_size(container, _sample(spec))
    if container.hostname:
        with checking("hostname"):
            _check(spec, "hostname", container.hostname, hostname_fault, hostname_fault)
    with checking("env"):
        for variable in container.env:
            name, equals, value = variable.partition("=")
            if fault := variable_fault(variable):
                raise InvalidArgument(f"env: {name + (equals and '=...')!r} {fault}")
            size = len(variable.encode(errors="replace"))
            if size >= limits.variable_bytes_max and _OPEN not in value:
                raise InvalidArgument(
                    f"env: {name[:80]!r} has {size} bytes with its value, and Linux starts no program with more "
                    f"than {limits.variable_bytes_max - 1}; give it to the service as a file, in a config or a secret"
                )
            _check(spec, f"env {name}", value, _text_fault, _text_fault)
    with checking("mount"):
        for mount in container.mounts:
            # comes first, because its error names the mount
            _check(spec, "mount target", mount.target, target_fault, target_fault)
            plain, filled = partial(source_fault, mount.kind), partial(_filled_source_fault, mount.kind)
            _check(spec, "mount source", mount.source, plain, filled)
            for value in mount.labels.values():
                template.check("volume-label", value)
            for value in mount.volume_options.values():
                template.check("volume-opt", value)


def _check(spec: ServiceSpec, field: str, text: str, plain: Fault, filled: Fault) -> None:
    if _OPEN not in text:
        if fault := plain(text):
            raise InvalidArgument(f"{field}: {text!r} {fault}")
    elif not any(
        isinstance(part, Label) and part.of == ".Node.Labels" for part in template.parts(field, text)
    ):
        _filled(field, text, _sample(spec), filled)


def _check_size(container: ContainerSpec, facts: Facts) -> None:
    """Refuse templates that repeat long labels too often, before they are filled in."""
    chars = sum(template.filled_chars(text, facts) for text in _templates(container))
    if chars > (most := limits.filled_spec_chars_max):
        raise InvalidArgument(
            f"templates fill {chars} characters into the variables and mounts, and the maximum is {most}; "
            "use fewer templates, or shorter labels"
        )


def _sample(spec: ServiceSpec) -> Facts:
    """Return sample values for a task of the service, with the longest possible name."""
    most = extent(spec.mode)[0] if spec.mode.kind.job else spec.mode.replicas
    slot = 0 if spec.mode.kind.everywhere else max(most, 1)
    node = Node(id=_ID, description=NodeDescription(hostname="node", platform=Platform("linux", "amd64")))
    return template.facts_of(spec, Task(id=_ID, service_id=_ID, node_id=_ID, slot=slot), node)


# --- agents ----------------------------------------------------------------------------------------


def has_templates(container: ContainerSpec) -> bool:
    """Return whether the container has templates. Most have none."""
    return any(_templates(container))


def _templates(container: ContainerSpec) -> Iterator[str]:
    mounts = (
        text
        for m in container.mounts
        for text in (m.source, m.target, *m.labels.values(), *m.volume_options.values())
    )
    values = (variable.partition("=")[2] for variable in container.env)
    return (text for text in (container.hostname, *values, *mounts) if _OPEN in text)


def expanded(container: ContainerSpec, facts: Facts) -> ContainerSpec:
    """Expand all templates of the container.

    Raises:
        InvalidArgument: the result of a template is invalid. The message has the field, the template and the result.
    """
    _check_size(container, facts)
    mounts = tuple(_mounted(mount, facts) for mount in container.mounts)
    seen = set[str]()
    for mount, requested in zip(mounts, container.mounts, strict=True):
        target = mounted_at(mount.target)
        if target in seen:
            raise InvalidArgument(
                f"mount target: {requested.target!r} becomes {target!r}, which another mount already uses"
            )
        seen.add(target)
    return replace(
        container,
        hostname=_filled("hostname", container.hostname, facts, hostname_fault),
        env=tuple(_variable(variable, facts) for variable in container.env),
        mounts=mounts,
    )


def hostname_of(spec: ServiceSpec, task: Task, node: Node) -> str:
    """Return the hostname of a task's container: the one in the spec, or the first 12 characters of its id.

    Raises `InvalidArgument`, like `expanded`.
    """
    hostname = spec.task.container.hostname
    if _OPEN in hostname:
        return _filled("hostname", hostname, template.facts_of(spec, task, node), hostname_fault)
    return hostname or container_id(spec, task)[:12]


def _variable(variable: str, facts: Facts) -> str:
    """Expand the value of a variable. Its name cannot have templates, as in Swarm."""
    name, equals, value = variable.partition("=")
    return f"{name}{equals}{_filled(f'env {name}', value, facts, _text_fault)}"


def _mounted(mount: Mount, facts: Facts) -> Mount:
    fault = partial(_filled_source_fault, mount.kind)
    return replace(
        mount,
        source=_filled("mount source", mount.source, facts, fault),
        target=_filled("mount target", mount.target, facts, target_fault),
        labels={
            key: _filled("volume-label", value, facts, _text_fault) for key, value in mount.labels.items()
        },
        volume_options={
            key: _filled("volume-opt", value, facts, _text_fault)
            for key, value in mount.volume_options.items()
        },
    )


def _filled(field: str, text: str, facts: Facts, fault: Fault) -> str:
    if _OPEN not in text:
        return text
    result = template.expand(field, text, facts)
    if found := fault(result):
        raise InvalidArgument(f"{field}: {text!r} becomes {result!r}, which {found}")
    return result
