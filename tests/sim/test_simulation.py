"""Twenty seeds of the simulation, and tests of the simulation itself. `make sim` runs tens of thousands."""

import logging
from collections.abc import Callable, Iterator

import pytest

from covey.model.data_reports import awaited_data
from covey.model.specs import files_of
from manager.store.tables import Tables
from manager.store.transaction import Commit
from tests.sim.__main__ import profile_of, run_seed, run_seeds
from tests.sim.world import World
from tests.support.runs.campaign import in_campaign

OnCommit = Callable[[Commit, Tables], None]

_RUNS_PER_TEST = 10


@pytest.fixture
def silence() -> Iterator[None]:
    """Disable logging: the injected faults cause many warnings."""
    logging.disable(logging.CRITICAL)
    yield
    logging.disable(logging.NOTSET)


@pytest.mark.usefixtures("silence")
@pytest.mark.parametrize("first", [1, in_campaign(1 + _RUNS_PER_TEST)])
def test_invariants_hold_under_faults(first: int) -> None:
    assert run_seeds(first, _RUNS_PER_TEST) == []


@pytest.mark.usefixtures("silence")
def test_nothing_that_a_silent_node_uses_is_given_again() -> None:
    assert run_seeds(1, 2, "networks") == []


@pytest.mark.parametrize("seed", [2, in_campaign(3), in_campaign(5)])
def test_a_seed_gives_the_same_run_again(seed: int) -> None:
    runs = []
    for _ in range(2):
        world = World(seed, profile_of(seed))
        world.run()
        runs.append((world.clock.now_ms, world.writes, world.reads, dict(world.safety.applied)))
    assert runs[0] == runs[1]


_EVENTS: dict[str, Callable[[World], bool]] = {
    "nodes are marked down": lambda world: bool(world.history.lost_tasks),
    "lost tasks keep running": lambda world: bool(world.history.lost_tasks & world.containers.running.keys()),
    "tasks on drained nodes are replaced": lambda world: bool(world.rollouts.replacements),
    "leaders change": lambda world: len(world.safety.leaders) > 2,
    "jobs complete": lambda world: bool(world.containers.completed),
    "secrets are revoked": lambda world: bool(world.containers.revoked),
    "tasks get a later version of a secret": lambda world: any(
        each.version > 1 for run in world.containers.running.values() for each in files_of(run.revision.spec)
    ),
    "slots leave their data": lambda world: bool(world.volumes.departures),
    "tasks wait on silent nodes": lambda world: any(
        task.node_id and awaited_data(task) for task in world.history.tasks.values()
    ),
    "jobs run again and again": lambda world: any(run.number > 2 for run in world.schedules.last.values()),
    "canaries are promoted": lambda world: bool(world.canaries.promoted),
    "tasks are rebalanced": lambda world: bool(world.rebalancing.moved),
    "services grow": lambda world: world.autoscaling.growths > 0,
    "services shrink": lambda world: world.autoscaling.shrinks > 0,
    "services are rolled back": lambda world: any(r.restores for r in world.history.revisions.values()),
}


@pytest.mark.campaign
@pytest.mark.parametrize(
    ("profile", "events"),
    [
        ("rollout", {"nodes are marked down", "lost tasks keep running", "services are rolled back"}),
        (
            "drain",
            {"nodes are marked down", "lost tasks keep running", "tasks on drained nodes are replaced"},
        ),
        ("jobs", {"nodes are marked down", "leaders change", "jobs complete"}),
        (
            "automatic",
            {
                "services grow",
                "services shrink",
                "tasks are rebalanced",
                "canaries are promoted",
                "jobs run again and again",
                "leaders change",
            },
        ),
        ("data", {"slots leave their data", "tasks wait on silent nodes"}),
        (
            "secrets",
            {
                "leaders change",
                "secrets are revoked",
                "tasks get a later version of a secret",
                "services are rolled back",
            },
        ),
    ],
)
def test_the_events_of_a_profile_happen_in_its_runs(profile: str, events: set[str]) -> None:
    missing = set(events)
    for seed in range(1, 11):
        world = World(seed, profile)

        def listen(
            commit: Commit, tables: Tables, world: World = world, on_commit: OnCommit = world.on_commit
        ) -> None:
            on_commit(commit, tables)
            missing.difference_update([what for what in missing if _EVENTS[what](world)])

        world.on_commit = listen  # type: ignore[method-assign]
        world.run()
        if not missing:
            return
    raise AssertionError(f"in ten runs of {profile}, these never happened: {missing}")


def test_a_failure_says_how_to_reproduce_it(monkeypatch: pytest.MonkeyPatch) -> None:
    def run(world: World) -> None:
        raise AssertionError("two leaders")

    monkeypatch.setattr(World, "run", run)
    assert "two leaders" in run_seed(9)
    assert "python -m tests.sim 9 secrets" in run_seed(9)
