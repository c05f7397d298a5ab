"""Runs the `Leader`: tells it commits and the time, and commits its plans."""

# shell: runs the leader: feeds it the store's commits and the time, commits its plans

import asyncio
import logging
import time
from collections.abc import Callable, Sequence
from random import Random

from covey import errors
from covey.io.clock import now_ms
from covey.io.waiting import give_way
from covey.statemachine import Tick
from manager.autoscaler.samples import Samples
from manager.orchestrator.outage import BootIdOf
from manager.releases.route_counts import RouteCounts
from manager.store.store import Store, Watch
from manager.store.watch_queue import Lagged

from .decisions import describe_decisions
from .leader import Changed, CommitPlan, Leader, PlanCommitted, Planner, PlanRefused
from .planning_stats import PlanningStats

PLANNER_QUICK_MS = 2  # a planner that takes longer lets other work run before the next

_log = logging.getLogger(__name__)
_decisions_log = logging.getLogger(describe_decisions.__module__)


async def lead(
    store: Store,
    rng: Random,
    begun: Callable[[Leader], None] = lambda _: None,
    boot_id_of: BootIdOf | None = None,
    stats: PlanningStats | None = None,
    samples: Samples | None = None,
    route_counts: RouteCounts | None = None,
    follow_ups: Planner | None = None,
) -> None:
    """Plan until cancelled, or until the store is closed. If the store failed, its error is raised."""
    stats = stats or PlanningStats()
    while True:
        watch = store.watch()
        try:
            leader = Leader(
                store,
                rng,
                now_ms(),
                time.time_ns,
                in_turns=True,
                boot_id_of=boot_id_of,
                samples=samples,
                route_counts=route_counts,
                follow_ups=follow_ups,
            )
            _index, objects = store.objects()  # no await since the watch began, so there is no gap
            begun_s = time.monotonic()
            for _turn in leader.load(objects):
                begun_s = await give_way(begun_s)
            begun(leader)
            await _plan(store, watch, leader, stats)
            return
        except Lagged as error:
            _log.warning("planning starts again with all objects: %s", error)
        finally:
            watch.close()


async def _plan(store: Store, watch: Watch, leader: Leader, stats: PlanningStats) -> None:
    next_commits = asyncio.ensure_future(watch.batch())
    committing: asyncio.Task[int] | None = None
    try:
        while True:
            for effect in await _turn(store, leader, stats):
                committing = asyncio.create_task(store.commit(effect.transaction), name="covey-plan")
            waiting = {next_commits} if committing is None else {next_commits, committing}
            await asyncio.wait(waiting, timeout=_timeout_s(leader), return_when=asyncio.FIRST_COMPLETED)
            if next_commits.done():
                commits = next_commits.result()
                if not commits:
                    return
                for commit in commits:
                    for is_problem, line in describe_decisions(store, commit):
                        _decisions_log.log(logging.WARNING if is_problem else logging.INFO, "%s", line)
                    leader.step(Changed(commit))
                    stats.observe(commit)
                next_commits = asyncio.ensure_future(watch.batch())
            if committing is not None and committing.done():
                leader.step(outcome := _outcome(committing))
                if isinstance(outcome, PlanCommitted):
                    stats.committed += 1
                if isinstance(outcome, PlanRefused):
                    stats.refused += 1
                committing = None
    finally:
        next_commits.cancel()
        if committing is not None:
            committing.cancel()


async def _turn(store: Store, leader: Leader, stats: PlanningStats) -> Sequence[CommitPlan]:
    """Run the next planner; in another thread if that may take long. As long as little time has passed, run the next."""
    at_ms, wake_at_ms = now_ms(), leader.wake_at_ms
    if wake_at_ms is None or wake_at_ms > at_ms:
        return leader.step(Tick(at_ms))  # it only learns the time, which needs no other thread

    def plan() -> Sequence[CommitPlan]:
        took_s = 0.0
        while True:
            begun = time.monotonic()
            effects = leader.step(Tick(now_ms()))
            stats.turns.add(turn_s := time.monotonic() - begun)
            took_s += turn_s
            if not leader.in_pass or took_s * 1000 > PLANNER_QUICK_MS:
                return effects

    return await store.read(plan)


def _outcome(committing: asyncio.Task[int]) -> PlanCommitted | PlanRefused:
    try:
        committing.result()
    except errors.Refused as error:
        level = logging.DEBUG if isinstance(error, errors.Conflict) else logging.WARNING
        _log.log(level, "a plan was refused: %s", error)
        return PlanRefused(error)
    return PlanCommitted()


def _timeout_s(leader: Leader) -> float | None:
    wake_at_ms = leader.wake_at_ms
    return None if wake_at_ms is None else max(wake_at_ms - now_ms(), 0) / 1000
