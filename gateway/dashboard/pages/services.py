"""The lists of services and stacks, and one stack."""

# shell: asks a manager for the releases of a stack, which the change feed does not have

import asyncio
from collections import Counter
from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from covey import limits
from covey.errors import CoveyError, NotFound
from covey.model.objects import Release
from covey.model.stacks import maker_of, stack_of
from covey.model.states import ReleaseOutcome
from covey.model.updates.releases import is_unfit, numbered, undone_by_default
from covey.wording import releases

from ..page import Html, Visit, url
from .states import TONES, ShownService, Standing, Tone, by_name, shown_services

_OUTCOME_TONES: dict[ReleaseOutcome, Tone] = {
    ReleaseOutcome.IN_PROGRESS: "busy",
    ReleaseOutcome.SUCCEEDED: "ok",
    ReleaseOutcome.FAILED: "bad",
    ReleaseOutcome.ABANDONED: "warn",
}


class ShownRelease(NamedTuple):
    """An entry of a stack's history, with the services that it has changed: their names, images and changes."""

    release: Release
    number: str
    standing: Standing
    images: Sequence[tuple[str, str]]
    remarks: Sequence[str]


class Undo(NamedTuple):
    """A button, and the address of its plan."""

    title: str
    address: str


class ShownStack(NamedTuple):
    """A stack, which stands as its worst service does."""

    name: str
    services: Sequence[ShownService]

    @property
    def standing(self) -> Standing:
        """How it stands."""
        worst = min((each.standing for each in self.services), key=lambda each: TONES.index(each.tone))
        return Standing("ok", "Running") if worst.tone == "ok" else worst

    @property
    def maker(self) -> str:
        """The command that has made it."""
        return f"covey {maker_of(self.services[0].detail.revision.spec.labels).value}"


def services(visit: Visit) -> Html:
    """List the services; with `tone`, those that stand so."""
    found = [each for each in shown_services(visit.tables, visit.now_ns) if _is_wanted(visit, each)]
    tone = visit.query.get("tone", "")
    shown = [each for each in found if not tone or _group(each) == tone]
    return Html(
        "services.html",
        paged=visit.paged(_ordered(visit, shown)),
        tone=tone,
        counts=Counter(map(_group, found)),
    )


def _ordered(visit: Visit, services: Sequence[ShownService]) -> Sequence[ShownService]:
    return visit.ordered(
        services,
        name=lambda each: by_name(each.detail.service.name),
        state=lambda each: TONES.index(each.standing.tone),
        tasks=lambda each: each.detail.running,
        changed=lambda each: each.detail.stable.meta.created_at_ns,
    )


def _group(service: ShownService) -> str:
    return "bad" if service.standing.tone == "warn" else service.standing.tone


def _is_wanted(visit: Visit, service: ShownService) -> bool:
    spec = service.detail.stable.spec
    labels = (f"{key}={value}" for key, value in spec.labels.items())
    return visit.wants(spec.name, spec.task.container.image.partition("@")[0], service.standing.word, *labels)


def _stacks(visit: Visit) -> dict[str, ShownStack]:
    members = dict[str, list[ShownService]]()
    for service in shown_services(visit.tables, visit.now_ns):
        if name := stack_of(service.detail.revision.spec.labels):
            members.setdefault(name, []).append(service)
    return {name: ShownStack(name, members[name]) for name in sorted(members, key=by_name)}


async def stacks(visit: Visit) -> Html:
    """List the stacks, or show the one with the `name` in the query."""
    if "name" in visit.query:
        return await stack(visit)
    found = [each for each in _stacks(visit).values() if visit.wants(each.name)]
    ordered = visit.ordered(
        found,
        name=lambda each: by_name(each.name),
        state=lambda each: TONES.index(each.standing.tone),
        tasks=lambda each: sum(service.detail.running for service in each.services),
        changed=lambda each: max(service.detail.revision.meta.created_at_ns for service in each.services),
    )
    return Html("stacks.html", paged=visit.paged(ordered))


async def stack(visit: Visit) -> Html:
    """Show what belongs to a stack. Of secrets and configs, the dashboard knows only names and versions."""
    name = visit.match.get("name") or visit.query["name"]
    history, history_error = await _history(visit, name)
    found, tables = _stacks(visit).get(name), visit.tables
    if found is None:
        raise NotFound(f"there is no stack {name!r}")
    deploys = numbered(each.release for each in reversed(history))
    networks = [each for each in tables.network.values() if stack_of(each.spec.labels) == name]
    files = [each for each in tables.file.values() if stack_of(each.spec.labels) == name]
    return Html(
        "stack.html",
        stack=found,
        paged=visit.paged(_ordered(visit, found.services)),
        networks=sorted(networks, key=lambda each: each.spec.name),
        files=sorted(files, key=lambda each: (each.spec.kind, each.spec.name)),
        history=history,
        undo=undoing(deploys, deploys[-1]) if deploys else None,
        history_error=history_error,
    )


async def _history(visit: Visit, name: str) -> tuple[list[ShownRelease], str]:
    """Return the history of a stack, newest first, or else why it cannot be read."""
    try:
        async with asyncio.timeout(limits.dashboard_explain_s):
            found = await visit.client().stack_history(name)
    except (CoveyError, TimeoutError) as error:
        return [], str(error) or "no manager has answered in time"
    return [shown_release(each) for each in reversed(found)], ""


def undoing(history: Sequence[Release], release: Release) -> Undo | None:
    """Return the button that takes a stack to the time before a release, if there is one.

    A rollback is undone by a return to the release before it, unless that has failed.
    """
    title, address = f"Undo release {release.number}", partial(url, "stacks", release.stack, "rollback")
    if release in undone_by_default(history):
        is_first = all(each.changed and not each.revision_before for each in release.services)
        return None if is_first else Undo(title, address())
    before = history[-2] if release == history[-1] and history[:-1] else None
    if before is None or before.unrestorable or is_unfit(before):
        return None
    return Undo(title, address(to=before.number))


def shown_release(release: Release) -> ShownRelease:
    """Describe an entry of a history."""
    return ShownRelease(
        release,
        releases.number_text(release),
        Standing(_OUTCOME_TONES.get(release.outcome, "idle"), releases.outcome_text(release).capitalize()),
        releases.service_lines(release),
        list(releases.remarks(release)),
    )
