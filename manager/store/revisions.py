"""Finds who is admitted to a service while it has two revisions."""

from covey.model.objects import Revision, Service
from covey.model.routing import access

from .view import View


def access_in_force(view: View, service: Service) -> access.Access:
    """Return who is admitted to its ports and routes. Both revisions have a say."""
    return access.access_in_force(service, lambda id: view.get(Revision, id))
