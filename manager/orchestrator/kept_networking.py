"""Ports that lead past a login, and the owners of sidecars: what a rollback keeps of both. Pure."""

from collections.abc import Iterator

from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.model.address import is_loopback
from covey.model.names import listed
from covey.model.objects import Revision
from covey.model.placement.sidecars import has_owner_by_hand, manages_network, owner_command, sidecar_fault
from covey.model.specs import PortConfig, ServiceSpec
from covey.model.states import Protocol
from covey.model.updates.stable_revision import current_revision
from covey.model.updates.task_changes import needs_new_tasks
from covey.protections import ALLOW_LIST
from manager.scheduler.sidecars import owner_service
from manager.store.lookup import history_of
from manager.store.view import View


def ports_past_login(spec: ServiceSpec) -> set[int]:
    """Return the container ports that are behind a login, and that everybody reaches without it."""
    return _behind_login(spec) & _public(spec)


def _behind_login(spec: ServiceSpec) -> set[int]:
    routes = spec.endpoint.routes if spec.endpoint.route_login else ()
    return {each.target_port for each in routes if not each.redirect_host}


def _public(spec: ServiceSpec) -> set[int]:
    """Return the container ports at which everybody can speak HTTP, by a published port."""
    ports = () if spec.endpoint.allow_from else spec.endpoint.ports
    return {each.target_port for each in ports if _is_public(each)}


def _is_public(port: PortConfig) -> bool:
    return port.protocol is Protocol.TCP and not is_loopback(port.published_address)


def with_networking_kept(view: View, back: Revision, current: Revision) -> Revision:
    """Return `back`, a rollback's revision, so that it opens no port past a login, and leaves no tunnel.

    Raises `FailedPrecondition` if it cannot be a sidecar.
    """
    spec, owner = _with_closed_ports(back.spec, current.spec), current.spec.task.network_of
    if owner != spec.task.network_of and _keeps_owner(view, current):
        spec = replace(spec, task=replace(spec.task, network_of=owner, networks=()))
        if why := sidecar_fault(spec, "it", owner):
            raise FailedPrecondition(
                f"a rollback keeps {spec.name} in the network of {owner}, where revision {back.restores} cannot run "
                f"({why}); to go back all the same, run `{owner_command(back.spec)}`, and roll back with --to "
                f"{back.restores}"
            )
    if not needs_new_tasks(back.spec, spec):
        return replace(back, spec=spec)
    are_new = spec.mode.kind.job or needs_new_tasks(current.spec, spec)
    return replace(back, spec=spec, restart_generation=back.number if are_new else current.restart_generation)


def _keeps_owner(view: View, current: Revision) -> bool:
    """An owner stays if it may be a VPN, or was set by hand."""
    owner = owner_service(view, current.spec)
    if owner is not None and manages_network(current_revision(view, owner).spec.task.container):
        return True
    return has_owner_by_hand(current, history_of(view, current.service_id))


def _with_closed_ports(spec: ServiceSpec, present: ServiceSpec) -> ServiceSpec:
    """Leave closed the ports to what is behind a login now. If no route would lead there, the present ones stay."""
    guarded = _behind_login(present)
    if not guarded or ALLOW_LIST.statement(spec):
        return spec
    guarded |= _behind_login(spec)
    if not (_behind_login(spec) or guarded & {each.target_port for each in spec.endpoint.ports}):
        guarded = _public(spec)  # the earlier program serves its site at one of these
    if not (closed := (guarded & _public(spec)) - _public(present)):
        return spec
    ports = tuple(
        each for each in spec.endpoint.ports if not (each.target_port in closed and _is_public(each))
    )
    routes = spec.endpoint.routes if _behind_login(spec) else present.endpoint.routes
    return replace(spec, endpoint=replace(spec.endpoint, ports=ports, routes=routes))


def kept_networking(restored: ServiceSpec, target: ServiceSpec) -> Iterator[str]:
    """Say what `with_networking_kept` has changed. Each text follows the name of the service."""
    if closed := sorted(
        {each.target_port for each in set(target.endpoint.ports).difference(restored.endpoint.ports)}
    ):
        yield f"does not publish container port {listed(list(map(str, closed)))} again, which would bypass its login"
    if restored.task.network_of != target.task.network_of:
        yield f"stays in the network of {restored.task.network_of}, which `{owner_command(target)}` would end"
