"""Finds the two revisions of a service: what was last asked for, and what serves. See `covey.model.canaries`."""

from covey.errors import Bug
from covey.model import access, canaries
from covey.model.objects import Revision, Service

from .view import View


def current_revision(view: View, service: Service) -> Revision:
    """Return what was last asked for. Changes start from it."""
    return _kept(view, service, service.revision_id)


def stable_revision(view: View, service: Service) -> Revision:
    """Return what serves: the current revision, unless that is a candidate. Only read it."""
    return canaries.stable_revision(service, lambda id: _kept(view, service, id))


def access_in_force(view: View, service: Service) -> access.Access:
    """Return who is admitted to its ports and routes. Both revisions have a say."""
    return access.access_in_force(service, lambda id: view.get(Revision, id))


def _kept(view: View, service: Service, revision_id: str) -> Revision:
    revision = view.get(Revision, revision_id)
    if revision is None:
        raise Bug(f"service {service.id} has no revision {revision_id}")
    return revision
