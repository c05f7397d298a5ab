"""Keeps the limits of a service when an older client changes it. Pure.

Such a client reads a spec, drops the fields that it does not know, and sends the rest back. Even a scale would admit
everybody.
"""

from covey.feature_level import ACCESS_LIMITS
from covey.model.access import access_of
from covey.model.objects import Service
from covey.model.specs import ServiceSpec
from covey.parse.labelled_options import ALLOW_FROM, ROUTE_LOGIN
from manager.store.revisions import current_revision
from manager.store.view import BY_NAME, View


def with_unknown_limits(view: View, sent: ServiceSpec, client_level: int) -> ServiceSpec:
    """Return a spec with the limits that its client cannot have sent: those of changed labels, or else the service's."""
    if client_level >= ACCESS_LIMITS.level:
        return sent
    services = view.find(Service, BY_NAME, sent.name)
    present = next((current_revision(view, each).spec for each in services), ServiceSpec())
    for option, asked, kept in zip(
        (ALLOW_FROM, ROUTE_LOGIN), access_of(sent), access_of(present), strict=True
    ):
        is_new = option.label in sent.labels and sent.labels[option.label] != present.labels.get(option.label)
        sent = option.put(sent, asked or (option.labelled(sent.labels) if is_new else kept))
    return sent
