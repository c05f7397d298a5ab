"""When most workers are silent at once, their tasks are replaced late and a few at a time, but in the end."""

from collections.abc import Iterable

import pytest
from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Cluster, ClusterVersion, Node, NodeDescription
from covey.model.states import NodeRole, NodeState
from covey.problems.nodes import mass_silence
from covey.statemachine import Tick
from manager.dispatcher.events import Effect, HeartbeatReceived, Registered, WriteNode
from manager.dispatcher.node_writes import write_node
from manager.dispatcher.sessions import Sessions
from manager.group.bootstrap.content import sole_manager
from manager.orchestrator.plan_context import loses_tasks
from manager.store.draft import Draft
from manager.store.tables import Tables
from tests.support.planners.cluster_objects import change
from tests.support.planners.problems import texts_of

STEP_MS = 100


class Workers:
    """A manager and workers w0, w1, ..., whose heartbeats are spread over a second."""

    def __init__(self, number: int) -> None:
        self.tables, self.now_ms = Tables(), 0
        self.names = [f"w{each}" for each in range(number)]
        nodes = [Node(id="m", role=NodeRole.MANAGER), *(Node(id=name) for name in self.names)]
        change(self.tables, Cluster(id="c", feature_level=FEATURE_LEVEL), *nodes)
        self.silent: set[str] = set()
        self.evicted_s: dict[str, float] = {}  # since the last cut
        self.cut_ms = 0
        self.new_leader()
        self.run(2)

    def new_leader(self) -> None:
        self.sessions = Sessions(self.tables)

    def cut(self, names: Iterable[str]) -> None:
        self.silent |= set(names)
        self.cut_ms = self.now_ms

    def run(self, seconds: float) -> None:
        for _ in range(int(seconds * 1000) // STEP_MS):
            self.now_ms += STEP_MS
            self._write(self.sessions.step(Tick(self.now_ms)))
            for number, name in enumerate(["m", *self.names]):
                if name not in self.silent and (self.now_ms // STEP_MS - 3 * number) % 10 == 0:
                    self._beat(name)

    def _beat(self, name: str) -> None:
        if name in self.sessions.by_node:
            self.sessions.step(HeartbeatReceived(name))
        else:
            self._write(self.sessions.step(Registered(name, name, "", NodeDescription(), ClusterVersion())))

    def _write(self, effects: Iterable[Effect]) -> None:
        for write in (each for each in effects if isinstance(each, WriteNode)):
            draft = Draft(self.tables)
            write_node(draft, write)
            if transaction := draft.transaction():
                self.tables.commit(transaction, 0)
            if loses_tasks(self.tables.get(Node, write.node_id)):
                self.evicted_s.setdefault(write.node_id, (self.now_ms - self.cut_ms) / 1000)

    def down(self) -> list[str]:
        return [node.id for node in self.tables.all(Node) if node.status.state is NodeState.DOWN]


@pytest.mark.parametrize(("workers", "silent"), [(1, 1), (2, 1), (4, 2), (9, 4)])
def test_up_to_half_of_the_workers_lose_their_tasks_at_once(workers: int, silent: int) -> None:
    cluster = Workers(workers)
    cluster.cut(cluster.names[:silent])
    cluster.run(4.6)
    assert len(cluster.evicted_s) == silent


@pytest.mark.parametrize("workers", [2, 3, 10])
@pytest.mark.parametrize("cut_s", [3.7, 4, 4.5, 10, 50])
def test_workers_that_come_back_one_by_one_lose_nothing(workers: int, cut_s: float) -> None:
    cluster = Workers(workers)
    cluster.cut(cluster.names)
    cluster.run(cut_s)
    for name in reversed(cluster.names):
        cluster.silent.remove(name)
        cluster.run(8 / workers if cut_s > 4.5 else 0)
    cluster.run(90)
    assert (cluster.evicted_s, cluster.down()) == ({}, [])


def test_after_a_minute_evictions_are_rationed_and_cluster_status_says_so() -> None:
    cluster = Workers(4)
    cluster.cut(["w0", "w1", "w2"])
    cluster.run(10)
    assert cluster.down() == ["w0", "w1", "w2"]
    assert "not replaced for now: w0, w1, w2" in texts_of(mass_silence, cluster.tables)[0]
    cluster.run(90)
    first, second, third = sorted(cluster.evicted_s.values())
    assert (63.5 <= first <= 64.5, second - first, third - second) == (
        True,
        pytest.approx(10),
        pytest.approx(10),
    )
    assert texts_of(mass_silence, cluster.tables) == []


@pytest.mark.parametrize(("back_s", "evicted_s"), [(10, 64), (55, 71)])
def test_nodes_that_stay_away_lose_their_tasks_together_after_the_hold(back_s: int, evicted_s: int) -> None:
    cluster = Workers(5)
    cluster.cut(cluster.names)
    cluster.run(back_s)
    cluster.silent = {"w0", "w1"}
    cluster.run(80)
    assert cluster.evicted_s["w0"] == cluster.evicted_s["w1"] == pytest.approx(evicted_s, abs=1)


def test_a_second_cut_has_a_minute_of_its_own() -> None:
    cluster = Workers(3)
    for cut_s, healed_s in ((10, 45), (50, 60)):
        cluster.cut(cluster.names)
        cluster.run(cut_s)
        cluster.silent.clear()
        cluster.run(healed_s)
    assert cluster.evicted_s == {}


def test_a_link_that_flaps_does_not_keep_a_dead_node_for_ever() -> None:
    cluster = Workers(3)
    for _ in range(20):
        cluster.silent = set(cluster.names)
        cluster.run(10)
        cluster.silent = {"w0"}
        cluster.run(10)
    assert list(cluster.evicted_s) == ["w0"]


def test_workers_that_died_long_ago_do_not_count() -> None:
    cluster = Workers(5)
    for name in cluster.names[:4]:
        cluster.cut([name])
        cluster.run(70)
        assert cluster.evicted_s[name] <= 4.5


def test_a_new_leader_goes_on_with_the_hold_and_ends_it() -> None:
    cluster = Workers(2)
    cluster.cut(cluster.names)
    cluster.run(30)
    cluster.new_leader()
    cluster.run(75)
    assert sorted(cluster.evicted_s.values()) == pytest.approx([90, 100], abs=1)


def recovered_without_w0_and_w1() -> Workers:
    cluster = Workers(3)
    lost = (replace(cluster.tables.get(Node, name), role=NodeRole.MANAGER) for name in ("w0", "w1"))
    change(cluster.tables, *(sole_manager(node, "m") for node in lost))
    cluster.cut(["w0", "w1"])
    cluster.new_leader()
    return cluster


def test_the_managers_without_which_a_cluster_was_recovered_are_not_waited_for() -> None:
    cluster = recovered_without_w0_and_w1()
    cluster.run(20)
    assert list(cluster.evicted_s) == ["w0", "w1"]


def test_workers_that_a_new_leader_has_never_heard_count_as_silent() -> None:
    cluster = Workers(3)
    cluster.cut(["w0", "w1"])
    cluster.new_leader()
    cluster.run(2)
    cluster.cut(["w2"])
    cluster.run(40)
    assert (cluster.evicted_s, cluster.down()) == ({}, cluster.names)


def test_former_managers_do_not_hold_back_the_eviction_of_a_worker() -> None:
    cluster = recovered_without_w0_and_w1()
    cluster.run(2)
    cluster.cut(["w2"])
    cluster.run(5.5)
    assert list(cluster.evicted_s) == ["w2"]
