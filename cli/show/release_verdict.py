"""What the command that has made a release reports, by the stored history of its stack. Pure."""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from covey.model.objects import Release, ReleasedService
from covey.model.services.autoscaling import scales_itself
from covey.model.specs import ServiceSpec
from covey.model.states import ReleaseKind, ReleaseOutcome
from covey.model.updates.history import AUTOMATIC, same_settings
from covey.model.updates.releases import changed_services, find_release
from covey.wording.releases import without_advice

_OPEN, _SUCCEEDED, _FAILED = ReleaseOutcome.IN_PROGRESS, ReleaseOutcome.SUCCEEDED, ReleaseOutcome.FAILED


class ReleaseVerdict(NamedTuple):
    """`is_good` is None while that is not known. `differing` names the services that were changed after the `release`."""

    release: Release
    is_good: bool | None
    text: str
    differing: Collection[str] = ()


def differs(entry: ReleasedService, left: ServiceSpec | None, present: ServiceSpec | None) -> bool:
    """Tell whether a service is no longer as a release has `left` it. None stands for what is gone."""
    if left is None or present is None or not same_settings(left, present):
        return True
    return entry.changed and left.mode != present.mode and not scales_itself(present)


def verdict_of(history: Sequence[Release], number: int, differing: Collection[str]) -> ReleaseVerdict:
    """Judge a release by its outcome. If it was replaced, but no service differs, those that followed decide.

    Raises `NotFound` if the history no longer has it.
    """
    deploys = [each for each in history if each.kind is not ReleaseKind.IMAGE_CHANGE]
    own = find_release(deploys, number, history[-1].stack if history else "")
    at, name = history.index(own) + 1, f"Release {number} of stack {own.stack}"
    later = history[at:]
    replaced = {each.name for each in changed_services(own) if each.outcome is ReleaseOutcome.REPLACED}
    if own.outcome is _OPEN and replaced.isdisjoint(differing):
        return ReleaseVerdict(own, None, f"{name} is still in progress.")
    if own.outcome is _FAILED:  # then only what people have changed counts, and not its rollback
        later = [each for each in later if each.author != AUTOMATIC]
        differing = _changed_names([own]) & _changed_names(later)
    names = ", ".join(sorted(differing))
    by = next((each for each in later if not _changed_names([each]).isdisjoint(differing)), None)
    other = _name_of(by or next(iter(later), None))
    if own.outcome is _FAILED:
        since = f" It was replaced by {other}." if differing else ""
        return ReleaseVerdict(
            own, False, f"{name} has failed: {without_advice(own.reason)}.{since}", differing
        )
    if own.outcome is ReleaseOutcome.ABANDONED and own.reason and not (differing or own.recovered):
        return ReleaseVerdict(own, False, f"{name} was abandoned: {without_advice(own.reason)}.")
    if own.outcome is _SUCCEEDED and all(_has_served(history[:at], each) for each in differing):
        since = f"; {other} has changed {names} since" if differing else ""
        return ReleaseVerdict(own, True, f"{name} has succeeded{since}.", differing)
    if differing:
        text = f"{name} was replaced by {other}, so {names} did not stay as it describes."
        return ReleaseVerdict(own, False, text, differing)
    if failed := next((each for each in later if each.outcome is _FAILED), None):
        return ReleaseVerdict(own, False, f"{name} was replaced by {_name_of(failed)}, which has failed.")
    is_good = None if any(each.outcome is _OPEN for each in later) else True
    return ReleaseVerdict(
        own, is_good, f"{name} was replaced by {other}, which leaves its services as they are."
    )


def _changed_names(releases: Sequence[Release]) -> set[str]:
    return {entry.name for each in releases for entry in changed_services(each)}


def _has_served(history: Sequence[Release], name: str) -> bool:
    """Tell whether the last change of a service has been rolled out."""
    for release in reversed(history):
        for entry in (each for each in changed_services(release) if each.name == name):
            return release.recovered or entry.outcome in (_SUCCEEDED, ReleaseOutcome.UNKNOWN)
    return True


def _name_of(release: Release | None) -> str:
    if release is None:
        return "a change outside a deploy"
    by = f" ({release.author})" if release.author else ""
    if release.kind is ReleaseKind.IMAGE_CHANGE:
        return f"a new image for {release.services[0].name}{by}"
    if release.kind is ReleaseKind.ROLLBACK and release.author == AUTOMATIC:
        return f"release {release.number} (an automatic rollback)"
    return f"release {release.number}{by}"
