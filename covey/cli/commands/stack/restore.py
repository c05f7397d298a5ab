"""Puts a stack back as it was before a deployment, for `stack deploy --rollback-on-failure` with older managers."""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial

from click import echo

from covey import limits
from covey.cli.app import print_warnings, run
from covey.cli.converge import converge
from covey.cli.show.progress_display import ProgressDisplay
from covey.cli.show.service_convergence import ConvergeGoal
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.retry import retry_on_conflict
from covey.client.views import StackAction, StackStep
from covey.errors import ResourceExhausted
from covey.model.access import access_of
from covey.model.history import last_served
from covey.model.objects import Revision


def restore_stack(host: Host, steps: Sequence[StackStep]) -> None:
    """Roll back the services that a deployment has updated, remove what it has created, and wait for both.

    A secret or config keeps its new version, which no task uses then. No allow list or login is removed or widened.
    """
    created = [step for step in reversed(steps) if step.action is StackAction.CREATE]
    updated = [
        step for step in reversed(steps) if step.kind == "service" and step.action is StackAction.UPDATE
    ]

    async def work() -> None:
        async with connect(host) as cluster:
            # New services go first, as they may have the ports of others. The rest goes when nothing uses it.
            await _remove(cluster, [step for step in created if step.kind == "service"])
            await _roll_back_all(cluster, updated)
            kept = await _kept_logins(cluster, updated)
            rest = [step for step in created if step.kind != "service"]
            await _remove(cluster, [step for step in rest if step.kind != "secret" or step.name not in kept])
            for step in updated:
                goal, display = ConvergeGoal.ROLLBACK, ProgressDisplay(quiet=True)
                await converge(cluster, step.id, goal, display, limits.converge_timeout_s)

    run(work)


async def _kept_logins(cluster: ClusterClient, steps: Sequence[StackStep]) -> set[str]:
    """Say which services keep newer limits than they had before, and return the names of all their logins."""
    logins = set[str]()
    for step in steps:
        revisions = {each.number: access_of(each.spec) for each in await cluster.revisions(step.id)}
        current = (await cluster.get_service(step.id)).revision
        if (access := access_of(current.spec)) != revisions.get(current.restores, access):
            echo(f"Service {step.name} keeps its newer access restrictions")
        logins.add(access.route_login)
    return logins


async def _remove(cluster: ClusterClient, steps: Sequence[StackStep]) -> None:
    for step in steps:
        await _REMOVALS[step.kind](cluster, step.id)
        echo(f"Removed {step.kind} {step.name} again")


async def _roll_back_all(cluster: ClusterClient, steps: Sequence[StackStep]) -> None:
    """Roll back services one by one, and then together those whose ports another one still had."""
    blocked = list[StackStep]()
    for step in steps:
        try:
            await retry_on_conflict(partial(_roll_back, cluster, [step]))
        except ResourceExhausted:
            blocked.append(step)
    await retry_on_conflict(partial(_roll_back, cluster, blocked))


async def _roll_back(cluster: ClusterClient, steps: Sequence[StackStep]) -> None:
    """Restore the revisions from before, unless a service's own failure action has done so."""
    wanted, numbers = list[tuple[str, int, int]](), dict[str, int]()
    for step in steps:
        detail = await cluster.get_service(step.id)
        number = numbers[step.name] = restored_number(step.revision_before, await cluster.revisions(step.id))
        if number not in (0, detail.revision.number, detail.revision.restores):
            wanted.append((step.id, detail.service.meta.version, number))
    if wanted:
        await cluster.roll_back_together(wanted, automatic=True, warn=print_warnings)
    for name, number in numbers.items():
        echo(
            f"Rolled back service {name}"
            if number
            else f"Service {name} was not changed: no earlier revision of it was rolled out"
        )


def restored_number(before: int, revisions: Sequence[Revision]) -> int:
    """Return the revision that last served before a deploy, which found revision `before`; 0 if none did."""
    found = next((each for each in revisions if each.number == before), None)
    if found is None:
        return before
    served = last_served(found, revisions)
    return served.number if served else 0


_REMOVALS: dict[str, Callable[[ClusterClient, str], Awaitable[None]]] = {
    "service": ClusterClient.remove_service,
    "secret": ClusterClient.remove_file,
    "config": ClusterClient.remove_file,
    "network": ClusterClient.remove_network,
}
