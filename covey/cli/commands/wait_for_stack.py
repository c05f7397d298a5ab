"""Waits for all services of a stack at once, and says at the end what runs."""

import asyncio
from collections.abc import Sequence

import click
from click import echo

from covey import limits
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.views import ServiceDetail, StackAction, StackStep
from covey.errors import CoveyError

from ..app import INTERRUPTED, run
from ..converge import converge
from ..show.data_wait_watch import DataAwaitedError
from ..show.service_convergence import ConvergeGoal
from ..show.stack_progress import ServiceLine, StackDisplay, choose_stack_display
from ..show.stacks import summary_text


def wait_for_stack(host: Host, name: str, steps: Sequence[StackStep], *, quiet: bool) -> bool:
    """Wait for the services of a stack, then print a summary. Returns whether all run as they should.

    Ctrl-C ends only the waiting, and prints that.
    """
    waited = [step for step in steps if step.kind == "service" and step.action is not StackAction.REMOVE]

    async def work() -> tuple[list[ServiceDetail], dict[str, str]]:
        async with connect(host) as cluster:
            stuck = set[str]()
            with choose_stack_display(quiet) as display:
                errors = await asyncio.gather(*(_error_of(cluster, step, display, stuck) for step in waited))
            missing = {step.name: why for step, why in zip(waited, errors, strict=True) if why}
            ids = {step.id for step in waited}
            return [item for item in await cluster.services() if item.service.id in ids], missing

    try:
        services, missing = run(work)
    except KeyboardInterrupt:
        echo(
            f"\nThe operation continues in the background; `covey stack ps {name}` shows the progress.",
            err=True,
        )
        raise click.exceptions.Exit(INTERRUPTED) from None
    if missing or not quiet:
        echo(summary_text(name, services, missing), err=quiet)
    return not missing


async def _error_of(cluster: ClusterClient, step: StackStep, display: StackDisplay, stuck: set[str]) -> str:
    """Wait for a service. Returns why it does not run as it should; empty if it does.

    It joins `stuck` if it waits for its data, so that those which depend on it are not waited for either.
    """
    goal = ConvergeGoal.UPDATE if step.replaces_tasks else ConvergeGoal.TASKS
    try:
        line = ServiceLine(display, step.name)
        await converge(cluster, step.id, goal, line, limits.converge_timeout_s, step.revision_before, stuck)
    except CoveyError as error:
        if isinstance(error, DataAwaitedError):
            stuck.add(step.name)
        return str(error)
    return ""
