"""Reads the history of a stack: which releases a rollback undoes, and what they have changed."""

from collections.abc import Iterable, Mapping, Sequence

from covey.errors import NotFound
from covey.model.objects import Release, ReleasedService, Revision
from covey.model.states import ReleaseKind, ReleaseOutcome
from covey.model.updates.history import AUTOMATIC, based_on

UNSUCCESSFUL = (ReleaseOutcome.FAILED, ReleaseOutcome.ABANDONED)


def numbered(history: Iterable[Release]) -> list[Release]:
    """Return the deploys and rollbacks of a history, without the changes of images."""
    return [each for each in history if each.kind is not ReleaseKind.IMAGE_CHANGE]


def changed_services(release: Release) -> list[ReleasedService]:
    """List the services that a release has changed."""
    return [each for each in release.services if each.changed]


def is_rolled_out(release: Release) -> bool:
    """Tell whether the rollouts of all services that a release has changed have succeeded."""
    return all(each.outcome is ReleaseOutcome.SUCCEEDED for each in changed_services(release))


def is_unfit(release: Release) -> bool:
    """Tell whether a release has failed or never served, so that a rollback returns to it only if it is named."""
    return release.outcome in UNSUCCESSFUL and not release.recovered


def undone_by_default(releases: Sequence[Release]) -> list[Release]:
    """Return the last release and the failed deploys directly before it, oldest first; nothing after a rollback.

    An automatic rollback that has only returned to another failed deploy does not count.
    """
    undone = list[Release]()
    unfit = {each.number for each in releases if is_unfit(each) and each.kind is ReleaseKind.DEPLOY}
    for each in reversed(releases):
        if each.kind is ReleaseKind.ROLLBACK and each.author == AUTOMATIC and each.restores in unfit:
            continue
        if each.kind is not ReleaseKind.DEPLOY or (undone and not is_unfit(each)):
            break
        undone.insert(0, each)
    return undone


def revision_before(undone: Iterable[Release], history: Mapping[int, Revision]) -> int | None:
    """Return what the service with this history had before these releases; 0 if one created it, None if none changed it.

    If it was rolled back between two of them, that is the revision that the later one found. So it is if one created
    it, it worked, and a later one changed it: a rollback removes nothing, and that is the nearest to the time before.
    """
    service_id, number, has_worked = next(iter(history.values())).service_id, None, False
    for each in (each for release in undone for each in changed_services(release)):
        if each.service_id == service_id:
            found = history.get(each.revision_before)
            if number is None or (found and (based_on(found, history) <= number if number else has_worked)):
                number = each.revision_before
            has_worked = each.outcome is ReleaseOutcome.SUCCEEDED
    return number


def find_release(releases: Sequence[Release], number: int, stack: str) -> Release:
    """Return the release with a number. Raises `NotFound`."""
    found = next((each for each in releases if each.number == number), None)
    if found is None:
        raise NotFound(f"stack {stack} has no release {number}; `covey stack history {stack}` lists them")
    return found
