"""The limit on server errors after an update (`--update-max-errors`), and the stored watch that applies it. Pure.

An update of the service, or a release of its stack, opens the watch. The leader ends it.
"""

from enum import StrEnum

from msgspec.structs import replace

from covey.model.objects import AnswerCounts, ErrorWatch, Part, Revision, Service
from covey.model.quantity import counted, duration_text
from covey.model.specs import ErrorLimit

from .history import AUTOMATIC, carries_on


class WatchOutcome(StrEnum):
    """How a watch has ended. While it is open, it has none."""

    PASSED = "passed"
    FAILED = "failed"
    NOT_JUDGED = "not-judged"
    """There were too few requests, or a dependency was down."""
    CANCELLED = "cancelled"
    """A rollback, another failure or another change came first."""


class RouteAnswers(Part, frozen=True):
    """What a node's proxy has answered for the routes of a service, since it last said so."""

    service_name: str = ""
    requests: int = 0
    errors: int = 0


def open_watch(service: Service) -> ErrorWatch | None:
    """Return the watch of a service, unless it has ended."""
    watch = service.error_watch
    return watch if watch is not None and not watch.outcome else None


def judged_revisions(watch: ErrorWatch) -> tuple[str, ...]:
    """Return the ids of all revisions that a watch judges, apart from those of earlier releases."""
    return (*watch.other_revision_ids, *watch.revision_ids)


def watch_after(service: Service, current: Revision | None, revision: Revision) -> ErrorWatch | None:
    """Return the watch of a service once `revision` follows `current`.

    New tasks or other routes open one, unless it is a mere restart. An open one outlasts new versions of files.
    A rollback cancels it, unless it is automatic and the rest of a release may stay.
    """
    watch = open_watch(service)
    if current is None or revision.spec == current.spec:
        return service.error_watch
    if watch and (carries_on(current, revision) or (watch.release and revision.author == AUTOMATIC)):
        return watch
    if revision.restores or revision.spec.error_limit is None:
        why = "the service was rolled back" if revision.restores else "the limit was removed"
        return replace(watch, outcome=WatchOutcome.CANCELLED, reason=why) if watch else service.error_watch
    has_new_tasks = revision.restart_generation != current.restart_generation
    if has_new_tasks or revision.spec.endpoint.routes != current.spec.endpoint.routes:
        return ErrorWatch(revision_ids=(revision.id,), revision_before=current.number)
    return service.error_watch


def limit_text(limit: ErrorLimit) -> str:
    """Return the settings as `--update-max-errors` takes them."""
    return f"{limit.percent:g}%,watch={duration_text(limit.watch_ns)}"


def counts_text(counts: AnswerCounts) -> str:
    """Say how many requests have failed."""
    return f"{counts.errors} of {counted(counts.requests, 'request')}"


def watch_text(name: str, watch: ErrorWatch) -> str:
    """Say in a sentence how the watch of a service stands."""
    what = f"release {watch.release}" if watch.release else "the update"
    match watch.outcome:
        case "":
            return f"{what} is rolled back if the routes of {name} answer with too many errors"
        case WatchOutcome.PASSED:
            return f"{what} has passed: {watch.reason}"
        case WatchOutcome.FAILED:
            return f"{what} has failed: {watch.reason}"
        case _:
            return f"nothing was judged of {what}: {watch.reason}"
