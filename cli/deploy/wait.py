"""Waits for all services of a stack at once, and says at the end what runs."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack
from dataclasses import replace
from enum import Enum, auto
from functools import partial

import click
from click import echo

from cli.app import INTERRUPTED, print_notes, print_warnings, run
from cli.converge import closed_route_of, converge, following, with_last_output
from cli.error_watch import judge_release, lasting_watches, open_watches, wait_for_rollbacks
from cli.show.convergence import DataAwaitedError
from cli.show.release_verdict import ReleaseVerdict
from cli.show.service_convergence import ConvergeGoal, assess_service
from cli.show.stack_progress import ServiceLine, StackDisplay
from cli.show.stacks import summary_text
from covey import limits
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.views import Progress, ServiceDetail, StackAction, StackStep
from covey.errors import CoveyError
from covey.model.objects import ErrorWatch
from covey.model.problem import ClusterProblem, ProblemKind
from covey.model.states import ReleaseOutcome
from covey.model.updates.history import AUTOMATIC
from covey.model.updates.lingering import rollout_lingering_ns
from covey.model.updates.releases import changed_services, is_rolled_out
from covey.problems.services import service_key
from covey.wire.metadata import stale_reads

from .stored_outcome import StoredOutcome

_FAILING = (ProblemKind.SERVICE_FAILING, ProblemKind.SERVICE_RESTARTING, ProblemKind.UPDATE_PAUSED)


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
    Without one, it also fails for a service that the status lists as failing.
    """
    watched = await open_watches(cluster, {step.id for step in steps}) if judges else {}
    if release:
        return await _ReleaseWait(cluster, name, release, steps, shows).report(watched, rolls_back=rolls_back)
    quiet = shows is not Shows.PROGRESS
    services, missing = await stack_outcome(cluster, steps, quiet=quiet)
    problems = await _problems(cluster, services)
    missing |= {e.service: e.text for e in problems if e.kind in _FAILING and e.service not in missing}
    if not missing and not await judge_release(cluster, watched, services, waits=True, quiet=quiet):
        return False
    if missing or shows is not Shows.FAILURES:
        echo(summary_text(name, services, missing), err=quiet)
    if missing:
        await judge_release(cluster, watched, services, waits=False, quiet=True)
        print_notes(lasting_watches(watched, services))
    return not missing


class _ReleaseWait:
    """Shows the progress of a release's services, and reports the outcome that the leader stores."""

    def __init__(
        self, cluster: ClusterClient, stack: str, number: int, steps: Sequence[StackStep], shows: Shows
    ) -> None:
        self._cluster, self._stack, self._steps, self._shows = cluster, stack, _service_steps(steps), shows
        self._quiet = shows is not Shows.PROGRESS
        self._stored = StoredOutcome(cluster, stack, number, steps)

    async def report(self, watched: Mapping[str, ErrorWatch], *, rolls_back: bool) -> bool:
        """Returns whether the release is good or awaits a promotion."""
        cluster, quiet = self._cluster, self._quiet
        verdict, awaits_promotion = await self._rollout()
        services = await self._services()
        waits = verdict.is_good or (verdict.is_good is None and is_rolled_out(verdict.release))
        has_passed = await judge_release(cluster, watched, services, waits=waits, quiet=quiet)
        if verdict.is_good is None and waits:
            verdict = await self._stored.until(lambda each: each.is_good is not None)
        is_good = awaits_promotion if verdict.is_good is None else verdict.is_good
        if is_good:
            is_good = await self._report_success(verdict, services)
        elif has_passed:  # else the watch has said why
            await self._report_failure(verdict, services, waits_for_rollbacks=not rolls_back)
            print_notes(lasting_watches(watched, services))
        if rolls_back and verdict.release.outcome is not ReleaseOutcome.IN_PROGRESS:
            return await self._stored.report_follow_up(knows_rollback=not has_passed, quiet=quiet) and is_good
        return is_good

    async def _services(self) -> list[ServiceDetail]:
        ids = {step.id for step in self._steps}
        return [each for each in await self._cluster.services() if each.service.id in ids]

    async def _rollout(self) -> tuple[ReleaseVerdict, bool]:
        """Wait until the leader has judged the rollouts. Also returns whether all that is left awaits a promotion."""
        display, parked = StackDisplay(self._quiet), set[str]()

        def show(step: StackStep, moment: Progress) -> None:
            state, detail = assess_service(moment, _goal(step), step.revision_before), moment.detail
            closed = closed_route_of(moment)
            if not any(each.status.ports and each.status.ports.listening for each in moment.tasks):
                closed = closed.partition(";")[0]  # the server may still be starting, and needs no remedy
            display.update(
                step.name,
                replace(state, converged=False, summary=f"waiting, as {closed}") if closed else state,
            )
            parked.discard(step.id)
            if state.converged and not state.failure and (detail.service.trial or detail.awaited_promotions):
                parked.add(step.id)

        def rests(verdict: ReleaseVerdict) -> bool:
            entries = changed_services(verdict.release)
            left = {each.service_id for each in entries if each.outcome is ReleaseOutcome.IN_PROGRESS}
            is_open = verdict.release.outcome is ReleaseOutcome.IN_PROGRESS
            return verdict.is_good is not None or (is_open and left <= parked)

        timeout_s = release_timeout_s(await self._services())
        async with AsyncExitStack() as stack:
            for step in self._steps:
                before = None if _goal(step) is ConvergeGoal.TASKS else step.revision_before
                await stack.enter_async_context(
                    following(self._cluster, step.id, before, partial(show, step))
                )
            with display:
                verdict = await self._stored.until(rests, timeout_s)
        return verdict, rests(verdict) and bool(parked)

    async def _report_success(self, verdict: ReleaseVerdict, services: Sequence[ServiceDetail]) -> bool:
        """Returns whether the services run that the command has started beside its release, which does not judge them."""
        release, missing = verdict.release, dict[str, str]()
        judged = set[str]() if release.not_judged else {each.service_id for each in changed_services(release)}
        touched = (step for step in self._steps if step.replaces_tasks or step.action is not StackAction.KEEP)
        if not verdict.differing and (started := [step for step in touched if step.id not in judged]):
            _, missing = await stack_outcome(self._cluster, started, quiet=self._quiet)
            services = await self._services()
        problems = [each for each in await _problems(self._cluster, services) if each.service not in missing]
        if missing or not (self._shows is Shows.FAILURES or verdict.differing):
            is_whole = not problems and all(map(_has_its_tasks, services))
            ending = "" if is_whole else verdict.text
            echo(summary_text(self._stack, services, missing, ending=ending), err=self._quiet)
        print_warnings(f"{each.service}: {each.text}" for each in problems)
        if verdict.is_good and (verdict.differing or release.outcome is not ReleaseOutcome.SUCCEEDED):
            print_notes([verdict.text])
        return not missing

    async def _report_failure(
        self, verdict: ReleaseVerdict, services: Sequence[ServiceDetail], *, waits_for_rollbacks: bool
    ) -> None:
        """Print the stored reason, and the last output of the tasks that have failed."""
        release, missing = verdict.release, dict[str, str]()
        first, _, reason = release.reason.partition(": ")
        failed = [each for each in changed_services(release) if each.outcome is ReleaseOutcome.FAILED]
        paused = (each.service for each in services if each.service.update_status.state.paused)
        pauses = {each.name: each.update_status.message for each in paused}
        for entry in sorted(failed, key=lambda each: each.name != first):
            why = reason if entry.name == first else pauses.get(entry.name, "it has failed too")
            missing[entry.name] = await with_last_output(self._cluster, entry.service_id, why)
        print_warnings(note for each in services for note in each.awaited_data if note not in reason)
        if missing:
            echo(summary_text(self._stack, services, missing), err=self._quiet)
        is_said = first in missing and not verdict.differing
        echo(
            f"Release {release.number} of stack {self._stack} has failed." if is_said else verdict.text,
            err=True,
        )
        undone = {
            e.service.id for e in services if e.service.name in missing and e.revision.author == AUTOMATIC
        }
        for line in await wait_for_rollbacks(self._cluster, undone) if waits_for_rollbacks and undone else ():
            echo(line, err=True)


def _has_its_tasks(detail: ServiceDetail) -> bool:
    return detail.revision.spec.mode.kind.job or detail.running + detail.completed >= detail.desired


async def _problems(cluster: ClusterClient, services: Sequence[ServiceDetail]) -> list[ClusterProblem]:
    """Return what `covey cluster status` says of the tasks of these services."""
    keys = {service_key(each.service.name) for each in services}
    return [each for each in (await cluster.status(local=True, problems=True)).problems if each.key in keys]


def _service_steps(steps: Sequence[StackStep]) -> list[StackStep]:
    return [step for step in steps if step.kind == "service" and step.action is not StackAction.REMOVE]


def _goal(step: StackStep) -> ConvergeGoal:
    if step.restores:
        return ConvergeGoal.ROLLBACK
    return ConvergeGoal.UPDATE if step.replaces_tasks else ConvergeGoal.TASKS


async def stack_outcome(
    cluster: ClusterClient, steps: Sequence[StackStep], *, quiet: bool
) -> tuple[list[ServiceDetail], dict[str, str]]:
    """Wait for the services of a deployment. Returns them, and by name why some do not run as they should."""
    waited, display = _service_steps(steps), StackDisplay(quiet)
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


def release_timeout_s(services: Sequence[ServiceDetail]) -> float:
    """Return how long to wait for services that may each wait for the lingering and canaries of the others."""
    specs = [(each.revision.spec, each.desired) for each in services]
    lingering_ns = sum(rollout_lingering_ns(spec, desired) for spec, desired in specs)
    trials_ns = sum(spec.canary.promote_ns for spec, _ in specs if spec.canary)
    return limits.converge_timeout_s + (lingering_ns + trials_ns) / 1e9


def timeouts_of(services: Sequence[ServiceDetail]) -> dict[str, float]:
    """Return longer timeouts, by id, for the services that may wait for others."""
    dependents = (each.service.id for each in services if each.revision.spec.depends_on)
    return dict.fromkeys(dependents, release_timeout_s(services))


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
    try:
        line = ServiceLine(display, step.name)
        timeout_s = timeouts_s.get(step.id, limits.converge_timeout_s)
        moment = await converge(cluster, step.id, _goal(step), line, timeout_s, step.revision_before, stuck)
    except CoveyError as error:
        if isinstance(error, DataAwaitedError):
            stuck.add(step.name)
        return str(error)
    return closed_route_of(moment)
