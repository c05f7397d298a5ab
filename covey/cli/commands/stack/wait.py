"""Waits for all services of a stack at once, and says at the end what runs."""

import asyncio
from collections.abc import Mapping, Sequence

import click
from click import echo

from covey import limits
from covey.cli.app import INTERRUPTED, run
from covey.cli.converge import converge
from covey.cli.error_watch import judge_release, open_watches
from covey.cli.show.convergence import DataAwaitedError
from covey.cli.show.service_convergence import ConvergeGoal
from covey.cli.show.stack_progress import ServiceLine, StackDisplay
from covey.cli.show.stacks import summary_text
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.views import ServiceDetail, StackAction, StackStep
from covey.errors import CoveyError
from covey.model.lingering import rollout_lingering_ns
from covey.wire.metadata import stale_reads


def wait_for_stack(
    host: Host, name: str, steps: Sequence[StackStep], *, quiet: bool, judges: bool = False
) -> bool:
    """Wait for the services of a stack, then print a summary. Returns whether all run as they should.

    If it `judges`, it also waits for the watches of errors that the deploy has opened, or has found open.
    Ctrl-C ends only the waiting, and prints that.
    """

    async def work() -> bool:
        async with connect(host) as cluster:
            watched = await open_watches(cluster, {step.id for step in steps}) if judges else {}
            services, missing = await stack_outcome(cluster, steps, quiet=quiet)
            if not missing and not await judge_release(cluster, watched, services, waits=True, quiet=quiet):
                return False
            if missing or not quiet:
                echo(summary_text(name, services, missing), err=quiet)
            if missing:
                await judge_release(cluster, watched, services, waits=False, quiet=True)
            return not missing

    try:
        return run(work)
    except KeyboardInterrupt:
        echo(
            f"\nThe operation continues in the background; `covey stack ps {name}` shows the progress.",
            err=True,
        )
        raise click.exceptions.Exit(INTERRUPTED) from None


async def stack_outcome(
    cluster: ClusterClient, steps: Sequence[StackStep], *, quiet: bool
) -> tuple[list[ServiceDetail], dict[str, str]]:
    """Wait for the services of a deployment. Returns them, and by name why some do not run as they should."""
    waited = [step for step in steps if step.kind == "service" and step.action is not StackAction.REMOVE]
    stuck, ids = set[str](), {step.id for step in waited}
    timeouts_s = timeouts_of([item for item in await cluster.services() if item.service.id in ids])
    with StackDisplay(quiet) as display:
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
