"""Sidecars: tasks that run in the network of another task, their *owner*. A sidecar names its owner, never the reverse.

A service names another service (`TaskSpec.network_of`), and both have one replica. A one-off task may join any task; the
managers note its slot (`OneOff.joined`). `Task.owner_id` is the task that a sidecar's task has been given.

* `network_mode: container:NAME` works if a service of the same stack has that `container_name`.
* A new task of the owner starts all its sidecars again, whatever their restart policy, and even if they had completed.
  Without its owner, a sidecar waits until a service of that name exists again.
* If a new or changed sidecar does not fit on the owner's node, both restart on one that suits them; if there is none,
  the sidecar waits. Each has its own data wait.
* A rollback keeps an owner that was set by hand, is privileged or has `NET_ADMIN`, and is refused if the earlier
  revision cannot be a sidecar. A deploy is refused if its files lack an owner that was set by hand, or that a rollback
  has kept.
* An owner that is privileged or has `NET_ADMIN` may be a VPN, so it needs `dns`, unless it has the network of its node.
* `docker run` can join only containers on its own node. With `--restart`, a one-off task starts again with the
  container or replica that it joined. `covey run --like SIDECAR` runs in the owner's network.
"""

import shlex
from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model.networks import predefined
from covey.model.objects import Revision
from covey.model.specs import ContainerSpec, DnsConfig, NetworkAttachmentSpec, ServiceSpec
from covey.model.states import ServiceModeKind, UpdateOrder
from covey.model.updates.history import based_on

CONTAINER: Final = "container:"
"""What stands before the owner in `--network` and `--pid`."""

OWNERS_PROCESSES: Final = "container"
"""The `pid_mode` of a one-off task that also shares the processes of its owner."""


def with_named_owner(spec: ServiceSpec) -> ServiceSpec:
    """Return the spec of a one-off task with `container:X` as its `network_of`, and no longer as a network."""
    task, pid_mode = spec.task, spec.task.container.pid_mode
    named = [each for each in task.networks if each.target.startswith(CONTAINER)]
    if pid_mode.startswith(CONTAINER):
        if not named or named[0].target != pid_mode:
            raise InvalidArgument(f"--pid {pid_mode} works only together with --network {pid_mode}; add that")
        task = replace(task, container=replace(task.container, pid_mode=OWNERS_PROCESSES))
    if not named:
        return spec
    if not (owner := named[0].target.removeprefix(CONTAINER)):
        raise InvalidArgument(f"--network {CONTAINER} names no container; write {CONTAINER}NAME")
    if len(task.networks) > 1 or named[0] != NetworkAttachmentSpec(named[0].target):
        raise InvalidArgument(
            f"--network {named[0].target} cannot be combined with other networks, aliases or addresses; "
            f"give those to {owner}"
        )
    return with_owner(replace(spec, task=replace(task, networks=())), owner)


def with_owner(spec: ServiceSpec, owner: str) -> ServiceSpec:
    """Return a spec with another `network_of`."""
    return replace(spec, task=replace(spec.task, network_of=owner))


def has_owner_by_hand(revision: Revision, history: Mapping[int, Revision]) -> bool:
    """Tell whether a service is a sidecar of an owner that no deploy has given it."""
    deployed = history.get(based_on(revision, history))
    return revision.spec.task.network_of not in ("", deployed and deployed.spec.task.network_of)


def owner_command(spec: ServiceSpec) -> str:
    """Return the command that gives a service the owner of a spec, or none."""
    return f"covey service update --network-of {shlex.quote(spec.task.network_of)} {spec.name}"


def manages_network(container: ContainerSpec) -> bool:
    """Tell whether a container can change the addresses, routes and firewall of its network namespace."""
    added, dropped = (
        {name.strip().upper().removeprefix("CAP_") for name in names}
        for names in (container.capability_add, container.capability_drop)
    )
    return container.privileged or bool(added & {"NET_ADMIN", "ALL"} and "NET_ADMIN" not in dropped)


def own_networking(spec: ServiceSpec) -> str:
    """Name a setting that only the owner of a network can have; empty if a spec has none."""
    container, endpoint = spec.task.container, spec.endpoint
    settings = {
        "networks": spec.task.networks,
        "published ports": endpoint.ports,
        "routes": endpoint.routes,
        "an allow list": endpoint.allow_from,
        "a login for routes": endpoint.route_login,
        "a deny list or a rate limit": endpoint.route_deny or endpoint.route_rate_limit,
        "DNS settings": container.dns not in (None, DnsConfig()),
        "a host name": container.hostname,
        "extra hosts": container.hosts,
    }
    return next((name for name, value in settings.items() if value), "")


def why_not_single(spec: ServiceSpec) -> str:
    """Say why a service is not one task that keeps running, as what follows its name; empty if it is."""
    reasons = {
        "is a single container": spec.one_off is not None,
        "is a job": spec.mode.kind.job,
        "is a global service": spec.mode.kind is ServiceModeKind.GLOBAL,
        "autoscales": spec.autoscale is not None,
        f"has {spec.mode.replicas} replicas": spec.mode.replicas > 1,
        "has canaries": spec.canary is not None,
        "has the update order start-first": UpdateOrder.START_FIRST
        in (spec.update.order, spec.rollback.order),
    }
    return next((text for text, holds in reasons.items() if holds), "")


def sidecar_fault(spec: ServiceSpec, name: str, owner: str) -> str:
    """Say why a spec cannot be that of a sidecar, and the remedy; empty if it can. The names are for the text."""
    if setting := own_networking(spec):
        return f"{name} has {setting}, which only the owner of a network can have; move that to {owner}"
    why = "" if spec.one_off is not None else why_not_single(spec)
    return why and f"{name} {why}; a sidecar needs one replica, with stop-first and without canaries"


def owner_fault(spec: ServiceSpec, name: str) -> str:
    """Say why a service cannot have sidecars, and the remedy; empty if it can."""
    if spec.task.network_of:
        return f"{name} is a sidecar itself; let all sidecars name the service that owns the network"
    if spec.task.container.userns_mode:
        return f"{name} has a user namespace, which sidecars cannot share; leave out userns"
    why = why_not_single(spec)
    return (
        why
        and f"{name} {why}; the owner of a sidecar needs one replica, with stop-first and without canaries"
    )


def dns_fault(owner: ServiceSpec, name: str, setting: str) -> str:
    """Say that an owner may be a VPN, and that its sidecars' lookups would not go through that; empty if they would."""
    container = owner.task.container
    if not manages_network(container) or (container.dns and container.dns.nameservers):
        return ""
    if predefined.kind_of(owner.task.networks) == predefined.HOST:  # its tunnel is the node's
        return ""
    return (
        f"{name} has no DNS servers of its own, so the node looks up names for its sidecars, outside any tunnel; "
        f"give {name} a server with {setting}: one behind the tunnel, if it is a VPN"
    )


def left_network_text(spec: ServiceSpec, before: ServiceSpec | None) -> str:
    """Say that a change takes a sidecar out of its owner's network; empty if it does not."""
    if before is None or before.task.network_of in ("", spec.task.network_of):
        return ""
    return f"{spec.name} leaves the network of {before.task.network_of}, and with it any tunnel and firewall there"
