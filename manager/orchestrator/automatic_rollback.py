"""Writes a rollback of a service that no person has asked for."""

from collections.abc import Container, Mapping
from random import Random

from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.model.objects import Revision, Service
from covey.model.placement.sidecars import left_network_text
from covey.model.services.autoscaling import with_kept_replicas
from covey.model.updates.history import AUTOMATIC
from covey.model.updates.stable_revision import current_revision
from covey.protections import differing, nouns, with_protections_kept
from manager.allocator.address_claims import claim_addresses
from manager.allocator.routes import claim_routes
from manager.store.draft import Draft
from manager.store.route_logins import require_login

from . import revisions, trials
from .abandoned import mark_abandoned
from .kept_networking import kept_networking, with_networking_kept
from .revision_files import with_present_files


def restore(
    draft: Draft,
    service: Service,
    target: Revision,
    rng: Random,
    now_ns: int,
    message: str,
    *,
    failed: Revision | None = None,
    with_replicas: bool = False,
    versions: Mapping[str, int] | None = None,
    together: Container[str] = (),
) -> Service:
    """Make `target` current again in place of the revision that has `failed`, by default the current one.

    Returns the service as it is written, with `message` in its update status. `versions`: see `with_present_files`.
    The routes and addresses of the services that are rolled back `together` are no obstacle.

    Raises `FailedPrecondition` if `target` needs a secret or config that was removed or revoked, or cannot keep the
    service's protections, and what `claim_routes` raises if others have taken its routes, ports or fixed addresses.
    """
    failed = failed or current_revision(draft, service)
    current = trials.with_stable_number(draft, service)
    back = revisions.rollback_revision(service, current, target, rng, author=AUTOMATIC)
    if with_replicas:
        back = replace(back, spec=with_kept_replicas(replace(back.spec, mode=target.spec.mode), current.spec))
    back = with_networking_kept(draft, with_protections_kept(back, failed), failed)
    if kept := differing(back.spec, target.spec):
        message += f"; it keeps {nouns(kept)}"
    message += "".join(f"; it {text}" for text in kept_networking(back.spec, target.spec))
    require_login(draft, back.spec, failed.spec)
    asked, back = back, with_present_files(draft, failed, back, versions)
    if asked.spec != back.spec == failed.spec:
        raise FailedPrecondition("the earlier version of its secret or config was revoked")
    claim_routes(draft, back.spec, failed.spec, together)
    claim_addresses(draft, back.spec, failed.spec, together)
    trials.mark_candidates(draft, service)
    mark_abandoned(draft, service, back, failed=True)
    draft.put(back)
    if left := left_network_text(back.spec, failed.spec):
        message += f"; {left}"
    service = revisions.begin_rollback(service, failed, back, now_ns, message)
    draft.put(service)
    return service
