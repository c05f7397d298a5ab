"""Asks the check for data whether an automatic rollback would be risky."""

from random import Random

from msgspec.structs import replace

from covey.model.objects import Revision, Service
from covey.model.updates.history import AUTOMATIC
from covey.model.updates.stable_revision import current_revision
from manager.data_check.check import find_risks
from manager.store.draft import Draft
from manager.store.view import View

from . import revisions


def data_obstacle(
    view: View, service: Service, target: Revision, rng: Random, *, with_replicas: bool = False
) -> str:
    """Say what the check would report of a rollback to `target`; empty if nothing."""
    current, draft = current_revision(view, service), Draft(view)
    back = revisions.rollback_revision(service, current, target, rng, author=AUTOMATIC)
    if with_replicas:
        back = replace(back, spec=replace(back.spec, mode=target.spec.mode))
    draft.put(back)
    draft.put(revisions.begin_rollback(service, current, back, 0))
    risks = (each for each in find_risks(draft) if each.service == service.name)
    return next((f"that would put its data at {each.path} at risk ({each.kind})" for each in risks), "")
