"""The option that runs a container in a user namespace, and what it cannot be combined with.

A service with it can have no host namespaces, privileges, devices, sidecars or Docker's socket. Neither can it set the
sysctls `kernel.domainname` and `kernel.hostname`, or a bind propagation other than `private` and `rprivate`. A bind of a
folder with Covey's sockets only gets a warning, and only at the default paths.
"""

import posixpath
import re
from typing import Final

from covey.errors import InvalidArgument
from covey.model.containers.node_access import HOST, flags_text, needs_of
from covey.model.networks import predefined
from covey.model.specs import ServiceSpec
from covey.model.states import MountKind

_PRIVATE: Final = "private"
_NAME_SYSCTLS = ("kernel.domainname", "kernel.hostname")  # only the host's root can write them
_DOCKER_SOCKET = re.compile(r"(/+var)?/+run/+docker\.sock/*")
# The default paths. Only a node knows its own `run-dir` and `docker-socket`.
_CONTROLLING_SOCKETS = (
    "/run/covey/covey.sock",
    "/run/covey/manager.sock",
    "/run/covey/agent.sock",
    "/run/covey/docker/docker.sock",
    "/run/covey-docker/docker.sock",
)


def userns_mode(text: str) -> str:
    """Parse the value of `--userns`. Returns `private`, or nothing for the users of the node."""
    if text.lower() not in (_PRIVATE, HOST, ""):
        raise InvalidArgument(f"{text!r} is not a mode of user namespaces; use {_PRIVATE} or {HOST}")
    return _PRIVATE if text.lower() == _PRIVATE else ""


def check_user_namespace(spec: ServiceSpec) -> None:
    """Refuse settings that would not work in a user namespace, or would undo it."""
    mode = spec.task.container.userns_mode
    if mode not in ("", _PRIVATE):
        raise InvalidArgument(
            f"userns {mode!r} is not a mode; use {_PRIVATE}, or leave it out", field="userns"
        )
    if mode and (conflict := _conflict(spec)):
        raise InvalidArgument(
            f"userns {mode} cannot be combined with {conflict}; leave one out", field="userns"
        )


def user_namespace_doubts(spec: ServiceSpec) -> list[str]:
    """Name the binds that undo a user namespace: root in it is still root for the files of a bind."""
    container, doubts = spec.task.container, list[str]()
    for mount in container.mounts if container.userns_mode else ():
        path = posixpath.normpath(f"/{mount.source.lstrip('/')}/").rstrip("/") + "/"
        path = re.sub("^/var/run/", "/run/", path)
        is_left_out = mount.not_recursive and path == "/"  # /run is a mount of its own
        if (
            mount.kind is MountKind.BIND
            and not is_left_out
            and any(f"{each}/".startswith(path) for each in _CONTROLLING_SOCKETS)
        ):
            doubts.append(
                f"the bind of {mount.source} gives the tasks Covey's sockets, also if it is read-only, so they control "
                "the node despite the user namespace; bind only what they need, such as /var/run/docker-read-only.sock"
            )
    return doubts


def _conflict(spec: ServiceSpec) -> str:
    container = spec.task.container
    if needs := needs_of(container):
        return flags_text(needs)
    if predefined.kind_of(spec.task.networks) == predefined.HOST:
        return "--network host"
    if spec.task.network_of:
        return f"the network of {spec.task.network_of}, as a sidecar"
    for name in container.sysctls:
        if name.replace("/", ".") in _NAME_SYSCTLS:
            return f"--sysctl {name} (--hostname takes a whole name)"
    for mount in container.mounts:
        if mount.kind is MountKind.BIND and _DOCKER_SOCKET.fullmatch(mount.source):
            return f"{mount.source}, which controls the cluster (unlike /var/run/docker-read-only.sock)"
        if mount.propagation not in ("", "private", "rprivate"):
            return f"bind-propagation={mount.propagation} at {mount.target}"
    return ""
