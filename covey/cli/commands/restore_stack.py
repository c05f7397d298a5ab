"""Puts a stack back as it was before a deployment, for `stack deploy --rollback-on-failure`."""

from collections.abc import Sequence
from functools import partial

from click import echo

from covey import limits
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.retry import retry_on_conflict
from covey.client.views import StackAction, StackStep

from ..app import run
from ..converge import converge
from ..show.progress_display import choose_display
from ..show.service_convergence import ConvergeGoal


def restore_stack(host: Host, steps: Sequence[StackStep]) -> None:
    """Roll back the services that a deployment has updated, remove what it has created, and wait for both.

    A secret or config keeps its new version, which nothing uses then.
    """

    async def work() -> None:
        async with connect(host) as cluster:
            for step in reversed(steps):  # services first, because they use the rest
                if step.action is StackAction.CREATE:
                    await _REMOVALS[step.kind](cluster, step.id)
                    echo(f"Removed {step.kind} {step.name} again")
                elif step.kind == "service" and step.action is StackAction.UPDATE:
                    await retry_on_conflict(partial(_roll_back, cluster, step))
                    echo(f"Rolled back service {step.name} to revision {step.revision_before}")
            for step in steps:
                if step.kind == "service" and step.action is StackAction.UPDATE:
                    goal, display = ConvergeGoal.ROLLBACK, choose_display(quiet=True)
                    await converge(cluster, step.id, goal, display, limits.converge_timeout_s)

    run(work)


async def _roll_back(cluster: ClusterClient, step: StackStep) -> None:
    """Restore the revision from before, unless the service's own failure action has done so."""
    detail = await cluster.get_service(step.id)
    if step.revision_before not in (detail.revision.number, detail.revision.restores):
        await cluster.roll_back_service(step.id, detail.service.meta.version, step.revision_before)


_REMOVALS = {
    "service": ClusterClient.remove_service,
    "secret": ClusterClient.remove_file,
    "config": ClusterClient.remove_file,
    "network": ClusterClient.remove_network,
}
