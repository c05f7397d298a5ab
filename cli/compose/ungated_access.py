"""Keys that give a service access to its node, and need no grant, as in Docker's stacks. One warning names them all."""

import re
from collections.abc import Iterator, Mapping
from posixpath import normpath

from covey.model.containers.capability import DEFAULT_NAMES
from covey.model.networks import predefined
from covey.model.specs import ContainerSpec, Mount, ServiceSpec
from covey.model.stacks import HOST_NETWORK
from covey.model.states import MountKind
from covey.model.volumes import is_shared, mounted_type

from .problems import Problems

_PRIVATE = re.compile(
    r"(/var)?/run(/.*)?|/proc(/.*)?|/var/lib/(covey[^/]*|docker|containerd|containers)(/.*)?"
    r"|/etc/(covey|ssh|shadow|ssl/private)(/.*)?|.*/\.ssh(/.*)?|.*\.sock"
    r"|/|/dev|/etc|/etc/ssl|/home(/[^/]+)?|/root|/var|/var/lib"
)
"""Sockets, keys and the cluster's state, and the folders that have them. A socket works also if it is read-only."""

_SYSTEM = re.compile(r"/(bin|boot|etc|lib|lib64|opt/covey|sbin|sys|usr|var/lib/dpkg|var/spool)(/.*)?|/opt")
"""What the node runs or obeys, so that writing there controls it."""

_HARMLESS = re.compile(r"/etc/(localtime|timezone)|(/var)?/run/covey-metrics\.sock")


def warn_of_ungated_access(services: Mapping[str, ServiceSpec], problems: Problems) -> None:
    """Warn once if services, which are by their names in the files, have such keys."""
    found = {
        ("services", name, key): ", ".join(values)
        for name, spec in services.items()
        for key, values in _ungated(spec).items()
        if values
    }
    if found:
        keys = "; ".join(f"{'.'.join(path)} ({values})" for path, values in found.items())
        problems.warn(
            problems.place_of(next(iter(found))),
            (),
            f"these keys give tasks access to their nodes, maybe to the whole cluster, and need no --allow: {keys}. "
            "Remove them unless you trust the file and its images",
            is_risk=True,
        )


def _ungated(spec: ServiceSpec) -> dict[str, list[str]]:
    container = spec.task.container
    on_host = predefined.kind_of(spec.task.networks) == predefined.HOST and HOST_NETWORK not in spec.grants
    return {
        "cap_add": [name for name in container.capability_add if name not in DEFAULT_NAMES],
        "security_opt": list(_profiles(container)),
        "networks": [predefined.HOST] if on_host else [],
        "volumes": [source for source in map(_of_the_node, container.mounts) if source],
    }


def _profiles(container: ContainerSpec) -> Iterator[str]:
    """Name the profiles that replace Covey's. Any of them may allow everything."""
    if container.seccomp_unconfined or container.seccomp_profile:
        yield "seccomp=unconfined" if container.seccomp_unconfined else "a seccomp profile"
    if container.apparmor_profile:
        yield f"apparmor={container.apparmor_profile}"


def _of_the_node(mount: Mount) -> str:
    """Return the path or the disk that a mount takes from its node, if that is more than a folder of data."""
    source = mount.source
    if mount.kind is not MountKind.BIND:
        kind, source = mounted_type(mount.volume_options), mount.volume_options.get("device", "")
        if kind != "none":
            return "" if is_shared(kind) else source
    path = normpath("/" + source.lstrip("/"))
    if ".Labels" in source or source.startswith("{{"):  # a template that may give any path
        return source
    is_open = _PRIVATE.fullmatch(path) or (_SYSTEM.fullmatch(path) and not mount.read_only)
    return source if is_open and not _HARMLESS.fullmatch(path) else ""
