"""Formats the history of a stack, and names the target of its rollback. Pure."""

import re
from collections.abc import Iterator, Sequence
from textwrap import wrap

from covey.model.objects import Release, ReleasedService
from covey.model.states import ReleaseKind, ReleaseOutcome
from covey.model.updates.history import AUTOMATIC
from covey.model.updates.releases import changed_services, find_release, is_rolled_out, undone_by_default

from .text import ago, date, enum_text, short, table

_HEADERS = ("RELEASE", "WHEN", "WHO", "OUTCOME", "WHAT")
_WIDTH, _WHO_WIDTH = 120, 28
_BRACKETED_ADVICE = re.compile(r"; [^;()]*`covey [^;()]*(?=\))")
_TASK_ID = re.compile(r"(?<=task )[a-z0-9]{25}\b")


def outcome_text(release: Release) -> str:
    """Say how a release has ended."""
    has_recovered = release.recovered and release.outcome is not ReleaseOutcome.ABANDONED  # see `remarks`
    marks = ("recovered" if has_recovered else "", "not judged" if release.not_judged else "")
    return ", ".join(filter(None, (enum_text(release.outcome).replace("-", " "), *marks)))


def without_advice(text: str) -> str:
    """Return a reason or note on one line, without the clauses that name a command: they are soon out of date."""
    first, *rest = _BRACKETED_ADVICE.sub("", " ".join(text.split())).split("; ")
    return "; ".join([first, *(each for each in rest if "`covey " not in each)])


def image_text(service: ReleasedService) -> str:
    """Return an image with the beginning of its digest, since a tag may stand for another one in each release."""
    digest = service.image_digest.partition(":")[2]
    return f"{service.image} ({short(digest)})" if digest and "@" not in service.image else service.image


def _service_text(service: ReleasedService) -> str:
    """Return the image of a service, and what a release has changed of it if that is known."""
    is_new = service.changed and not service.revision_before
    what = "created" if is_new else ", ".join(service.changes)
    return image_text(service) + (what and f" [{what}]")


def service_lines(release: Release) -> list[tuple[str, str]]:
    """List the services that a release has changed, each with its image and the names of the changed settings."""
    return [(each.name, _service_text(each)) for each in shown_services(release)]


def shown_services(release: Release) -> list[ReleasedService]:
    """List the services that a release has changed; all of them if that is not known."""
    changed = changed_services(release)
    return changed or (list(release.services) if release.outcome is ReleaseOutcome.UNKNOWN else [])


def remarks(release: Release) -> Iterator[str]:
    """Say what there is to know of a release besides its images."""
    if release.kind is ReleaseKind.ROLLBACK:
        yield f"rollback to release {release.restores}" if release.restores else "rollback"
    if release.kind is ReleaseKind.IMAGE_CHANGE:
        yield (
            "automatic rollback of an image"
            if release.author == AUTOMATIC
            else "image changed outside a deploy"
        )
    if release.recovered and release.outcome is ReleaseOutcome.ABANDONED:
        yield "its services ran after a later change"
    if release.pruned:
        yield f"removed {', '.join(release.pruned)}"
    elif not shown_services(release):
        yield "changed no service"
    if release.other_changes and not shown_services(release):
        yield f"changed: {', '.join(release.other_changes)}"
    if release.reason:
        yield _TASK_ID.sub(lambda found: short(found[0]), without_advice(release.reason))
    if release.not_judged:
        yield f"not judged: {release.not_judged}"
    yield from map(without_advice, release.notes)
    if release.unrestorable:
        yield "can no longer be restored"


def number_text(release: Release) -> str:
    """Return the number that `--to` takes. A change of an image has none."""
    return "-" if release.kind is ReleaseKind.IMAGE_CHANGE else str(release.number)


def history_table(history: Sequence[Release], now_ns: int) -> str:
    """Format a history as a table, newest first. An entry has a line for each service that it has changed."""
    heads = [
        (number_text(each), ago(each.started_at_ns, now_ns) or "unknown", _who(each), outcome_text(each))
        for each in reversed(history)
    ]
    room = _WIDTH - table(_HEADERS, [(*head, "") for head in heads]).index(_HEADERS[-1])
    rows = list[tuple[str, ...]]()
    for head, each in zip(heads, reversed(history), strict=True):
        texts = [*(f"{name} {text}" for name, text in service_lines(each)), *remarks(each)]
        first, *more = (
            line
            for text in texts
            for line in wrap(text, room, subsequent_indent="  ", break_on_hyphens=False)
        )
        rows += [(*head, first), *(("", "", "", "", line) for line in more)]
    return table(_HEADERS, rows)


def _who(release: Release) -> str:
    author = release.author or "unknown"
    return author if len(author) <= _WHO_WIDTH else f"{author[: _WHO_WIDTH - 1]}…"


def history_json(history: Sequence[Release]) -> list[dict[str, object]]:
    """Return a history for JSON, newest first."""
    return [
        {
            "release": None if each.kind is ReleaseKind.IMAGE_CHANGE else each.number,
            "kind": enum_text(each.kind),
            "author": each.author,
            "started_at": date(each.started_at_ns),
            "ended_at": date(each.ended_at_ns),
            "outcome": enum_text(each.outcome),
            "reason": each.reason,
            "recovered": each.recovered,
            "not_judged": each.not_judged,
            "restorable": each.kind is not ReleaseKind.IMAGE_CHANGE and not each.unrestorable,
            "restores": each.restores,
            "pruned": list(each.pruned),
            "other_changes": list(each.other_changes),
            "notes": list(each.notes),
            "services": [_service_json(each, one) for one in each.services],
        }
        for each in reversed(history)
    ]


def _service_json(release: Release, service: ReleasedService) -> dict[str, object]:
    """If a release has failed after all its rollouts, by its errors, that is the outcome of what it has changed."""
    failed_later = release.outcome is ReleaseOutcome.FAILED and is_rolled_out(release)
    return {
        "name": service.name,
        "revision": service.revision,
        "image": service.image,
        "image_digest": service.image_digest,
        "changed": service.changed,
        "changes": list(service.changes),
        "outcome": enum_text(release.outcome if failed_later else service.outcome)
        if service.changed
        else None,
    }


def target_text(releases: Sequence[Release], to: int, now_ns: int) -> str:
    """Name the release to which a rollback returns: `to`, or with 0 the default. Raises `NotFound`."""
    last, stack = releases[-1], releases[-1].stack
    if to:
        return f"Target: {_described(find_release(releases, to, stack), now_ns)}"
    if not (undone := undone_by_default(releases)):
        return (
            f"Release {last.number} of stack {stack} is a rollback. To go further, choose a release from `covey stack "
            f"history {stack}`, and name it with --to."
        )
    first = undone[0].number
    if first == 1 and all(each.changed and not each.revision_before for each in undone[0].services):
        what = "none" if len(undone) == 1 else "the first version of each service that has worked, if any"
        return f"Target: {what}. Stack {stack} has no complete release before release {last.number}."
    target = next((each for each in releases if each.number == first - 1), None)
    what = _described(target, now_ns) if target else f"stack {stack} as it was before release {first}"
    which = f"release {first}" if len(undone) == 1 else f"releases {first} to {last.number}"
    return f"Target: {what}. This undoes {which}."


def _described(release: Release, now_ns: int) -> str:
    facts = (ago(release.started_at_ns, now_ns), release.author and f"by {release.author}")
    outcome = "" if release.outcome is ReleaseOutcome.UNKNOWN else outcome_text(release)
    known = ", ".join(filter(None, (*facts, outcome)))
    return f"release {release.number} of stack {release.stack}" + (f" ({known})" if known else "")
