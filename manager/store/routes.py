"""Finds the routes that are in force: those of the stable revisions of services that are not being removed."""

from collections.abc import Iterator

from covey.model.objects import Revision, Service
from covey.model.specs import HttpRoute
from covey.model.updates.canaries import revision_ids_in_force, settings_revision_id

from .view import BY_ROUTE, BY_ROUTED, View


def current_routes(view: View, host: str = "") -> Iterator[tuple[Service, HttpRoute]]:
    """Yield all routes with their services, or those of one host."""
    for revision in view.find(Revision, BY_ROUTE, host) if host else view.find(Revision, BY_ROUTED, True):
        service = view.get(Service, revision.service_id)
        if (
            service is not None
            and settings_revision_id(service) == revision.id
            and not service.pending_delete
        ):
            yield from ((service, each) for each in revision.spec.endpoint.routes if host in ("", each.host))


def claimed_routes(view: View) -> Iterator[tuple[Service, HttpRoute]]:
    """Yield the routes in force, and those that a promotion or the rollback of a trial would bring."""
    for revision in view.find(Revision, BY_ROUTED, True):
        service = view.get(Service, revision.service_id)
        if (
            service is not None
            and revision.id in revision_ids_in_force(service)
            and not service.pending_delete
        ):
            yield from ((service, each) for each in revision.spec.endpoint.routes)
