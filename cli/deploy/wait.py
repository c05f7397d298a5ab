"""Waits for all services of a stack at once, and says at the end what runs."""

import asyncio
from collections.abc import Mapping, Sequence
from enum import Enum, auto

import click
from click import echo

from cli.app import INTERRUPTED, print_notes, run
from cli.converge import converge
from cli.error_watch import judge_release, lasting_watches, open_watches
from cli.show.convergence import DataAwaitedError
from cli.show.release_verdict import ReleaseVerdict
from cli.show.service_convergence import ConvergeGoal
from cli.show.stack_progress import ServiceLine, StackDisplay
from cli.show.stacks import summary_text
from covey import limits
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.views import ServiceDetail, StackAction, StackStep
from covey.errors import CoveyError
from covey.io.waiting import cancel_and_wait
from covey.model.objects import ErrorWatch, Release
from covey.model.states import ReleaseOutcome
from covey.model.updates.lingering import rollout_lingering_ns
from covey.model.updates.releases import changed_services
from covey.wire.metadata import stale_reads

from .stored_outcome import StoredOutcome

_LOOK_S = 1.0  # between two looks at whether a release was replaced


class Shows(Enum):
    """What a wait prints. Only `PROGRESS` has its summary on the standard output."""

    PROGRESS = auto()
    SUMMARY = auto()
    FAILURES = auto()


def wait_for_stack(
    host: Host,
    name: str,
    steps: Sequence[StackStep],
    *,
    quiet: bool,
    judges: bool = False,
    release: int = 0,
    rolls_back: bool = False,
    interrupted: str = "",
) -> bool:
    """Run `report_stack`. Ctrl-C ends only the waiting, and prints that with the text `interrupted`."""

    async def work() -> bool:
        async with connect(host) as cluster:
            shows = Shows.FAILURES if quiet else Shows.PROGRESS
            return await report_stack(
                cluster, name, steps, shows, judges=judges, release=release, rolls_back=rolls_back
            )

    try:
        return run(work)
    except KeyboardInterrupt:
        goes_on = f"The operation continues in the background; `covey stack ps {name}` shows the progress."
        echo(f"\n{goes_on} {interrupted}".rstrip(), err=True)
        raise click.exceptions.Exit(INTERRUPTED) from None


async def report_stack(
    cluster: ClusterClient,
    name: str,
    steps: Sequence[StackStep],
    shows: Shows,
    *,
    judges: bool,
    release: int,
    rolls_back: bool = False,
) -> bool:
    """Wait for the services of a stack, then print a summary. Returns whether all run as they should.

    If it `judges`, it also waits for the watches of errors that the deploy has opened, or has found open. If the steps
    have made a `release`, it reports the stored outcome of that, and what the leader does if it `rolls_back` on failure.
    """
    watched = await open_watches(cluster, {step.id for step in steps}) if judges else {}
    if release:
        return await _ReleaseWait(cluster, name, release, steps, shows).report(watched, rolls_back=rolls_back)
    quiet = shows is not Shows.PROGRESS
    services, missing = await stack_outcome(cluster, steps, quiet=quiet)
    if not missing and not await judge_release(cluster, watched, services, waits=True, quiet=quiet):
        return False
    if missing or shows is not Shows.FAILURES:
        echo(summary_text(name, services, missing), err=quiet)
    if missing:
        await judge_release(cluster, watched, services, waits=False, quiet=True)
        print_notes(lasting_watches(watched, services))
    return not missing


class _ReleaseWait:
    """Shows the progress of a release's services, but takes its outcome from the history."""

    def __init__(
        self, cluster: ClusterClient, stack: str, number: int, steps: Sequence[StackStep], shows: Shows
    ) -> None:
        self._cluster, self._stack, self._steps, self._shows = cluster, stack, steps, shows
        self._number, self._quiet = number, shows is not Shows.PROGRESS
        self._stored = StoredOutcome(cluster, stack, number, steps)

    async def report(self, watched: Mapping[str, ErrorWatch], *, rolls_back: bool) -> bool:
        """Returns whether the release is good or awaits a promotion, and the stack runs as it describes."""
        cluster, quiet = self._cluster, self._quiet
        services, missing = await self._progress()
        has_passed = bool(missing) or await judge_release(cluster, watched, services, waits=True, quiet=quiet)
        awaits_promotion = not missing and any(e.service.trial or e.awaited_promotions for e in services)
        verdict = await self._stored.read()
        if verdict.is_good is None and not awaits_promotion and (rolls_back or not missing):
            if missing:
                echo(f"{verdict.text} Waiting for its outcome, which decides on the rollback.", err=True)
            verdict = await self._stored.until(lambda each: each.is_good is not None)
            if missing and verdict.is_good:
                services, missing = await self._progress()
        excused = {*verdict.differing, *(_undone_for_others(verdict.release) if rolls_back else ())}
        missing = {name: why for name, why in missing.items() if name not in excused}
        is_good = (
            not missing and has_passed and (awaits_promotion if verdict.is_good is None else verdict.is_good)
        )
        if missing or (is_good and not (self._shows is Shows.FAILURES or verdict.differing)):
            echo(summary_text(self._stack, services, missing), err=quiet)
        if missing:
            has_passed = await judge_release(cluster, watched, services, waits=False, quiet=True)
        if has_passed:
            self._print(verdict, is_good=is_good, has_summary=bool(missing))
        if rolls_back and verdict.release.outcome is not ReleaseOutcome.IN_PROGRESS:
            return await self._stored.report_follow_up(knows_rollback=not has_passed, quiet=quiet) and is_good
        if missing:
            print_notes(lasting_watches(watched, services))
        return is_good

    async def _progress(self) -> tuple[list[ServiceDetail], dict[str, str]]:
        """Wait for the services like `stack_outcome`, but not for those of another release that has replaced this one."""
        display = StackDisplay(self._quiet)
        progress = asyncio.ensure_future(_outcome_on(display, self._cluster, self._steps))
        try:
            while not (await asyncio.wait([progress], timeout=_LOOK_S))[0]:
                verdict = await self._stored.read()
                if verdict.is_good is False and verdict.differing:
                    return [], {}
                if verdict.is_good and not progress.done():
                    display.explain_wait(verdict.text)
            return progress.result()
        finally:
            await cancel_and_wait(progress)

    def _print(self, verdict: ReleaseVerdict, *, is_good: bool, has_summary: bool) -> None:
        """Say what the summary does not. If there is one, it has the cause of a failure."""
        release = verdict.release
        if has_summary and release.outcome is ReleaseOutcome.FAILED:
            echo(f"Release {release.number} of stack {self._stack} has failed.", err=True)
        elif has_summary and not release.id:
            echo(
                f"Release {self._number} of stack {self._stack} did not complete, and the stack is gone.",
                err=True,
            )
        elif has_summary and verdict.is_good:
            echo(f"{verdict.text} But the stack does not run as its files describe.", err=True)
        elif not is_good:
            echo(verdict.text, err=True)
        elif verdict.is_good and (verdict.differing or release.outcome is not ReleaseOutcome.SUCCEEDED):
            print_notes([verdict.text])


def _undone_for_others(release: Release) -> list[str]:
    """Name the services of a failed release that have not failed themselves."""
    entries = changed_services(release) if release.outcome is ReleaseOutcome.FAILED else []
    return [each.name for each in entries if each.outcome is not ReleaseOutcome.FAILED]


async def stack_outcome(
    cluster: ClusterClient, steps: Sequence[StackStep], *, quiet: bool
) -> tuple[list[ServiceDetail], dict[str, str]]:
    """Wait for the services of a deployment. Returns them, and by name why some do not run as they should."""
    return await _outcome_on(StackDisplay(quiet), cluster, steps)


async def _outcome_on(
    display: StackDisplay, cluster: ClusterClient, steps: Sequence[StackStep]
) -> tuple[list[ServiceDetail], dict[str, str]]:
    waited = [step for step in steps if step.kind == "service" and step.action is not StackAction.REMOVE]
    stuck, ids = set[str](), {step.id for step in waited}
    timeouts_s = timeouts_of([item for item in await cluster.services() if item.service.id in ids])
    with display:
        errors = await asyncio.gather(
            *(_error_of(cluster, step, display, stuck, timeouts_s) for step in waited)
        )
    missing = {step.name: why for step, why in zip(waited, errors, strict=True) if why}
    # This manager has just reported the outcome, so it need not ask the others whether it is up to date.
    reporter = cluster if missing else ClusterClient(cluster.channel.with_metadata(stale_reads()))
    return [item for item in await reporter.services() if item.service.id in ids], missing


def timeouts_of(services: Sequence[ServiceDetail]) -> dict[str, float]:
    """Return longer timeouts, by id, for the services that may wait for the lingering and canaries of others."""
    lingering_s = sum(rollout_lingering_ns(each.revision.spec, each.desired) for each in services) / 1e9
    trials_s = (
        sum(each.revision.spec.canary.promote_ns for each in services if each.revision.spec.canary) / 1e9
    )
    dependents = (each.service.id for each in services if each.revision.spec.depends_on)
    return dict.fromkeys(dependents, limits.converge_timeout_s + lingering_s + trials_s)


async def _error_of(
    cluster: ClusterClient,
    step: StackStep,
    display: StackDisplay,
    stuck: set[str],
    timeouts_s: Mapping[str, float],
) -> str:
    """Wait for a service. Returns why it does not run as it should; empty if it does.

    It joins `stuck` if it waits for its data, so that those which depend on it are not waited for either.
    """
    goal = ConvergeGoal.UPDATE if step.replaces_tasks else ConvergeGoal.TASKS
    if step.restores:
        goal = ConvergeGoal.ROLLBACK
    try:
        line = ServiceLine(display, step.name)
        timeout_s = timeouts_s.get(step.id, limits.converge_timeout_s)
        await converge(cluster, step.id, goal, line, timeout_s, step.revision_before, stuck)
    except CoveyError as error:
        if isinstance(error, DataAwaitedError):
            stuck.add(step.name)
        return str(error)
    return ""
