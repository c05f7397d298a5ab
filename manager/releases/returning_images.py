"""Warns of a deploy that gives a service the very image that a rollback has taken from it."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from covey.model.objects import Release, ReleasedService, Revision, Service
from covey.model.states import ReleaseKind, ReleaseOutcome
from covey.wording.releases import image_text
from manager.store.lookup import history_of
from manager.store.view import View

from .last_deploy import released
from .stacks import stored_history


def returning_image_warnings(view: View, stack: str, before: Iterable[Service]) -> Iterator[str]:
    """Yield the warnings for the services that a stack had `before` a deploy. `view` has its specs, but not its release.

    Only a digest tells that an image is the same: a tag may have been moved to a fix.
    """
    history = stored_history(view, stack)
    for old in before:
        new = view.get(Service, old.id)
        if new is None or new.revision_id == old.revision_id:
            continue
        had, has = view.get(Revision, old.revision_id), view.get(Revision, new.revision_id)
        if had is None or has is None or _digest(has) in ("", _digest(had)):
            continue
        wanted = released(has)
        earlier = {number: each for number, each in history_of(view, old.id).items() if number <= had.number}
        given = [each for each in history if _gives(each, wanted)]
        if _revision_was_undone(earlier, wanted) or (given and _was_undone(given[-1], history, wanted)):
            yield (
                f"service {old.name} gets the image {image_text(wanted)} again, which was rolled back"
                f"{_origin(given[-1]) if given else ''}; unless you want it back, deploy a fixed image or the earlier one"
            )


def _digest(revision: Revision) -> str:
    return revision.spec.task.container.image_digest


def _gives(release: Release, wanted: ReleasedService) -> bool:
    return any(
        each.changed and (each.service_id, each.image_digest) == (wanted.service_id, wanted.image_digest)
        for each in release.services
    )


def _revision_was_undone(revisions: Mapping[int, Revision], wanted: ReleasedService) -> bool:
    """Revisions show every kind of rollback, also that of a single service."""
    last = max(
        (each.number for each in revisions.values() if _digest(each) == wanted.image_digest), default=0
    )
    return any(0 < each.restores < last < each.number for each in revisions.values())


def _was_undone(release: Release, history: Sequence[Release], wanted: ReleasedService) -> bool:
    """Releases show only the rollbacks of the stack, but are kept longer than revisions."""
    floor = release.number + (1 if release.kind is ReleaseKind.IMAGE_CHANGE else 0)
    return any(
        later.kind is ReleaseKind.ROLLBACK
        and later.restores < floor
        and any(each.changed and each.service_id == wanted.service_id for each in later.services)
        for later in history[history.index(release) + 1 :]
    )


def _origin(release: Release) -> str:
    is_deploy = release.kind is not ReleaseKind.IMAGE_CHANGE
    what = f"release {release.number}" if is_deploy else "an update outside a deploy"
    return f" after {what}{' had failed' if release.outcome is ReleaseOutcome.FAILED else ''}"
