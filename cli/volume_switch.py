"""Switches volumes to their standbys, and finds the services to wait for after a move."""

from collections.abc import Sequence

from covey import limits
from covey.client.cluster import ClusterClient
from covey.client.volume_moves import StandbyNotUpdated, VolumeMover
from covey.errors import CoveyError, FailedPrecondition, NotFound
from covey.model.volume_moves import PlannedMove

from .app import print_warnings
from .show.transfer_progress import MoveDisplay
from .wait_for import WaitTarget, stop_target


async def switch_to_standby(cluster: ClusterClient, move: PlannedMove, *, quiet: bool) -> None:
    """Carry out a move of which all volumes come from their standbys. An error says which copy counts."""
    nodes = await cluster.get_node(move.from_node_id), await cluster.get_node(move.to_node_id)
    with MoveDisplay(quiet) as display:
        mover = VolumeMover(cluster.channel, move, nodes, {}, (), display.show)
        try:
            await mover.run((await moved_services(cluster, move.service_ids))[1], warn=print_warnings)
        except StandbyNotUpdated:
            raise
        except CoveyError as error:
            raise FailedPrecondition(f"{error}\n{mover.outcome}".strip()) from error


async def moved_services(
    cluster: ClusterClient, ids: Sequence[str], volumes: Sequence[str] = ()
) -> tuple[list[WaitTarget], float]:
    """Return those of these services that can be waited for, and how long the slowest may take to stop."""
    waited, stop_s = list[WaitTarget](), limits.converge_stop_margin_s
    for id in ids:
        try:
            detail = await cluster.get_service(id)
        except NotFound:  # it has just been removed
            continue
        stop_s = max(stop_s, stop_target(detail).timeout_s)
        if not detail.revision.spec.mode.kind.job:
            waited.append(WaitTarget(id, detail.service.name, volumes=tuple(volumes)))
    return waited, stop_s
