"""Requests to rebalance the cluster, and their dry run."""

from collections.abc import Callable
from random import Random

from msgspec.structs import replace

from covey import limits
from covey.model.objects import Cluster, RebalanceRun, Task
from covey.model.placement.rebalancing import ended_move, move_text
from manager.store.draft import Draft
from manager.store.lookup import get_cluster, name_of_service
from manager.store.tables import Tables
from manager.store.transaction import Change
from manager.store.view import View

from .dryrun.simulation import Simulation


def request_rebalance(draft: Draft) -> RebalanceRun:
    """Ask the leader for a run. If one is in progress already, that one is returned."""
    cluster = get_cluster(draft)
    if cluster.rebalance.in_progress:
        return cluster.rebalance
    run = RebalanceRun(number=cluster.rebalance.number + 1, in_progress=True)
    draft.put(replace(cluster, rebalance=run))
    return run


def plan_rebalance(
    tables: Tables, rng: Random, now_ns: int, is_cancelled: Callable[[], bool]
) -> RebalanceRun:
    """Rebalance private tables. The result has the first moves, and is in progress if there were too many."""
    simulation, lines = Simulation(tables, rng, now_ns, rebalances=True), list[str]()

    def request(draft: Draft) -> list[str]:
        draft.put(replace(get_cluster(draft), rebalance=RebalanceRun(in_progress=True)))
        return []

    def note(change: Change) -> None:
        if isinstance(task := change.after, Task) and (move := ended_move(change.before, task)):
            lines.append(move_text(name_of_service(tables, task.service_id), task.slot, move))

    def has_ended() -> bool:
        return not _run_of(tables).in_progress or len(lines) >= limits.rebalance_plan_moves_max

    simulation.apply_change(request)
    simulation.on_change = note
    simulation.run((), lambda: is_cancelled() or has_ended(), rests=False)
    return replace(_run_of(tables), latest=tuple(lines))


def _run_of(view: View) -> RebalanceRun:
    return next(cluster.rebalance for cluster in view.all(Cluster))
