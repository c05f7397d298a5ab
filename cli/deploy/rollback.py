"""Rolls a stack back, and gives the advice to do so after a failed deploy."""

import time

from click import echo
from msgspec.structs import replace

from cli.app import SomeFailedError, print_warnings, run
from cli.plan_option import shown_steps
from cli.show.stack_rollbacks import (
    is_left_to_others,
    mixed_releases_text,
    rollback_lines,
    rollback_plan_text,
    without_release_text,
)
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.views import StackAction, StackRollback
from covey.errors import NotFound
from covey.model.objects import Release
from covey.model.updates.releases import numbered
from covey.wording.releases import target_text

from .wait import wait_for_stack


def roll_back_stack(host: Host, name: str, to: int, *, planned: bool, detach: bool, quiet: bool) -> None:
    """Return a stack to release `to`, or with 0 undo its last one. Waits for that, and says what was skipped."""

    async def work() -> tuple[StackRollback, int]:
        async with connect(host) as cluster:
            releases = numbered(await cluster.stack_history(name))
            if releases:
                echo(target_text(releases, to, time.time_ns()), err=quiet)
            last = releases[-1].number if releases else 0  # so that the target is the one that was named
            done = await cluster.roll_back_stack(name, plan=planned, to=to, last_release=last)
            print_warnings(done.warnings)
            if planned:
                services = await cluster.services()
                echo(rollback_plan_text(name, replace(done, steps=shown_steps(done.steps)), services))
            elif lines := done.notes if quiet else rollback_lines(name, done):
                echo("\n".join(lines), err=quiet)
            return done, last

    done, last = run(work)
    changes = any(step.action is StackAction.UPDATE for step in done.steps)
    release, is_good = last + 1 if last and changes else 0, changes or planned or not done.skipped
    if done.steps and is_good and not (planned or detach):
        is_good = wait_for_stack(host, name, done.steps, quiet=quiet, release=release)
    if done.skipped:
        result = f"not as in release {to}" if to else "nothing is rolled back"
        echo(f"Skipped, so {result}: {', '.join(done.skipped)}", err=True)
    if not is_good:
        raise SomeFailedError


def report_without_release(host: Host, name: str, *, restores: bool) -> None:
    """Say whether anything is rolled back after a failed deploy that has made no release."""

    async def work() -> None:
        async with connect(host) as cluster:
            history = await _stored_history(cluster, name)
            if history is not None and (text := without_release_text(numbered(history), restores=restores)):
                echo(text, err=True)

    run(work)


async def _stored_history(cluster: ClusterClient, name: str) -> list[Release] | None:
    """Return None if the stack is gone, which the summary has said."""
    try:
        return await cluster.stack_history(name)
    except NotFound:
        return None


def report_mixed_releases(host: Host, name: str, release: int) -> None:
    """Say so if a failed deploy has left the services of a stack on different releases. Its `release` may be 0."""

    async def work() -> None:
        async with connect(host) as cluster:
            await print_mixed_releases(cluster, name, release)

    run(work)


async def print_mixed_releases(cluster: ClusterClient, name: str, release: int) -> None:
    """Like `report_mixed_releases`, for a caller that is connected."""
    history = await _stored_history(cluster, name) or []
    own = next((each for each in history if release and each.number == release), None)
    text = mixed_releases_text(name, await cluster.services(), own)
    if text and not is_left_to_others(history, release):
        echo(text, err=True)
