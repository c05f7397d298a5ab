"""Finds what gives a service access to its node. Whoever chooses its image has that access, too.

This is stricter than the warning of stack files: any folder of the node may have a socket, or another stack's data.
"""

from collections.abc import Iterator, Mapping

from covey.model.containers.capability import DEFAULT_NAMES
from covey.model.containers.node_access import flags_text, needs_of
from covey.model.networks import predefined
from covey.model.objects import Binding, Revision, Service, Volume
from covey.model.specs import ServiceSpec
from covey.model.states import MountKind
from covey.model.updates.canaries import revision_ids_in_force
from covey.model.volumes import is_shared, mounted_type
from manager.store.view import BY_NAME, BY_OWNER, BY_SERVICE, BY_VOLUME, View

_TIME_ZONE = ("/etc/localtime", "/etc/timezone")


def specs_in_force(view: View, service: Service) -> list[ServiceSpec]:
    """Return the current spec and, during a trial, the stable one."""
    return [each.spec for id in revision_ids_in_force(service) if (each := view.get(Revision, id))]


def access_to_node(view: View, service: Service) -> str:
    """Name the first such setting of a service; nothing if it has none."""
    for spec in _with_partners(view, service):
        if found := next(_settings(spec), ""):
            return found if spec.name == service.name else f"through {spec.name}, whose network it shares"
    return ""


def network_partners(view: View, service: Service) -> list[Service]:
    """Return a service with its owner, and the sidecars of either. They reach each other's loopback and sockets."""
    owners = sorted({spec.task.network_of or spec.name for spec in specs_in_force(view, service)})
    found = [service, *(each for name in owners for each in view.find(Service, BY_NAME, name))]
    for revision in (each for name in owners for each in view.find(Revision, BY_OWNER, name)):
        sidecar = view.get(Service, revision.service_id)
        if sidecar is not None and revision.id in revision_ids_in_force(sidecar):
            found.append(sidecar)
    return list({each.id: each for each in found}.values())


def _with_partners(view: View, service: Service) -> list[ServiceSpec]:
    return [spec for each in network_partners(view, service) for spec in specs_in_force(view, each)]


def _settings(spec: ServiceSpec) -> Iterator[str]:
    container = spec.task.container
    if needs := needs_of(container):
        yield flags_text(needs)
    for name in container.capability_add:
        if name.strip().upper().removeprefix("CAP_") not in DEFAULT_NAMES:
            yield f"--cap-add {name}"
    if container.seccomp_unconfined or container.seccomp_profile or container.apparmor_profile:
        yield "another profile for seccomp or AppArmor"
    if predefined.kind_of(spec.task.networks) == predefined.HOST:
        yield "--network host"
    for mount in container.mounts:
        if mount.kind is MountKind.BIND and not (mount.read_only and mount.source in _TIME_ZONE):
            yield f"a bind of {mount.source}"
        elif is_of_node(mount.volume_options):
            yield f"volume {mount.source or mount.target} is a folder or disk of the node"


def is_of_node(options: Mapping[str, str]) -> bool:
    """Tell whether the options of a volume mount something of its node."""
    return bool(kind := mounted_type(options)) and not is_shared(kind)


def volume_copies(view: View, service: Service) -> list[Volume]:
    """List the volumes that a service has or may get. Only their nodes know with which options they were made."""
    found = list[Volume]()
    for spec in _with_partners(view, service):
        bindings = view.find(Binding, BY_SERVICE, spec.name)  # also those whose names are templates
        found += filter(None, (view.get(Volume, each.volume_id) for each in bindings))
        for mount in spec.task.container.mounts:
            if mount.kind is MountKind.VOLUME:
                found += view.find(Volume, BY_VOLUME, mount.source)
    return found
