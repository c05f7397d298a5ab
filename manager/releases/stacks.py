"""Finds what belongs to a stack."""

from collections.abc import Mapping

from covey.model.objects import Release, Service
from covey.model.stacks import stack_of
from covey.model.states import ReleaseKind
from covey.model.updates.releases import numbered
from covey.model.updates.stable_revision import current_revision
from manager.store.view import BY_STACK, View

from .last_deploy import as_releases


def services_of(view: View, stack: str) -> dict[str, Service]:
    """Return the services of a stack by name, without those that are being removed, and without one-off tasks."""
    specs = (
        (each, current_revision(view, each).spec) for each in view.all(Service) if not each.pending_delete
    )
    return {
        each.name: each for each, spec in specs if stack_of(spec.labels) == stack and spec.one_off is None
    }


def stored_history(view: View, stack: str) -> list[Release]:
    """Return the stored releases and image changes of a stack, oldest first."""
    return sorted(view.find(Release, BY_STACK, stack), key=_position)


def stack_history(view: View, stack: str, services: Mapping[str, Service]) -> list[Release]:
    """Return the history of a stack with these services. Until a release is stored, it has the record of 0.6.0."""
    stored = stored_history(view, stack)
    if numbered(stored):
        return stored
    return sorted([*as_releases(view, stack, services.values()), *stored], key=_position)


def _position(release: Release) -> tuple[int, bool, int]:
    return release.number, release.kind is ReleaseKind.IMAGE_CHANGE, release.started_at_ns
