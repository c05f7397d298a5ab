"""The data check, and its remedies, for a host that has joined again as another node."""

import pytest
from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Node
from covey.model.risks import RiskKind
from covey.model.states import Availability, NodeState
from covey.model.volumes import FOLDERS_LABEL
from manager.control.nodes import remove_node
from manager.control.volumes.other_copy import use_volume
from tests.support.planners.data_changes import (
    NO_FILES,
    folder,
    kinds,
    on,
    removed,
    service,
    started,
    updated,
    volume,
)
from tests.support.planners.data_cluster import with_constraints


def rejoined(cluster, replicas=1):
    cluster.set_node("a", NodeState.DOWN)
    cluster.run(1)
    old = cluster.tables.get(Node, "a")
    cluster.node("a2", cpus=2, memory=1 << 30)
    cluster.describe("a2", hostname="a", feature_level=old.description.feature_level)
    cluster.volume("a2", "data", used=True)
    cluster.run(3)
    waiting = cluster.waiting("svc-db")
    assert len(waiting) == replicas
    return waiting[0].status.err


def test_a_host_that_joins_again_gets_a_remedy_that_works() -> None:
    cluster = started(service())
    assert "covey volume use data --node a2" in rejoined(cluster)
    cluster.write(lambda draft: use_volume(draft, "data", "a2", "", cluster.rng, cluster.now_ns()))
    cluster.wait(20)
    assert cluster.where("svc-db") == ["a2"]
    assert removed(cluster, "a") == []


def test_removing_the_old_node_of_such_a_host_is_no_risk() -> None:
    cluster = started(service())
    rejoined(cluster)
    assert removed(cluster, "a") == []
    assert cluster.where("svc-db") == ["a2"]


def test_a_folder_on_such_a_host_is_reached_by_a_constraint() -> None:
    cluster = started(service("", folder(target="/f"), volume(), labels={FOLDERS_LABEL: "/f"}))
    assert "covey service update --constraint-add node.id==a2 db" in rejoined(cluster)
    assert updated(cluster, on("a2")) == []
    assert cluster.where("svc-db") == ["a2"]


def test_a_host_that_has_joined_again_counts_once() -> None:
    cluster = started(service("image=postgres constraint=node.hostname==a"))
    rejoined(cluster)
    assert RiskKind.SECOND_COPY not in kinds(cluster, lambda: cluster.scale("svc-db", 2))


def test_removing_the_old_node_of_such_a_host_says_how_to_keep_its_folder() -> None:
    cluster = started(service("", folder(), labels={FOLDERS_LABEL: "/data"}))
    rejoined(cluster)
    (risk,) = cluster.risks_of(lambda: cluster.write(lambda draft: remove_node(draft, "a", force=False)))
    assert "covey service update --constraint-add node.id==a2 db" in risk.text


def test_an_old_copy_stays_old_when_its_host_joins_again() -> None:
    cluster = started(service())
    updated(cluster, on("b"))
    cluster.node("a2")
    cluster.describe("a2", hostname="a", feature_level=FEATURE_LEVEL)
    cluster.volume("a2", "data", used=True)
    assert cluster.location("a2").superseded


def test_the_remedy_for_such_a_host_also_works_with_copies_on_other_nodes() -> None:
    cluster = started(service("replicas=2"))
    assert "covey volume use data --node a2" in rejoined(cluster)
    cluster.write(lambda draft: use_volume(draft, "data", "a2", "", cluster.rng, cluster.now_ns()))
    cluster.wait(20)
    assert sorted(cluster.where("svc-db")) == ["a2", "b"]


def test_an_earlier_restore_on_such_a_host_does_not_count_again() -> None:
    cluster = started(service())
    cluster.volume("a", "data", used=True, restored_ns=5)
    updated(cluster, on("b"))
    updated(cluster, with_constraints)
    cluster.set_node("b", NodeState.DOWN)
    cluster.wait(20)
    cluster.node("a2", cpus=2, memory=1 << 30)
    cluster.describe("a2", hostname="a", feature_level=FEATURE_LEVEL)
    cluster.volume("a2", "data", used=True, restored_ns=5)
    cluster.wait(20)
    assert not cluster.location("b").restored_on
    assert len(cluster.waiting("svc-db")) == 1


@pytest.mark.parametrize(("is_gathered", "lacking"), [(True, []), (False, [(NO_FILES, (2,))])])
def test_only_replicas_that_stay_together_all_get_the_copy_on_such_a_host(is_gathered, lacking) -> None:
    cluster = started(service("", volume(read_only=True), name="web"), started(service()))
    kinds(cluster, lambda: cluster.scale("svc-db", 2))
    assert cluster.where("svc-db") == ["a", "a"]
    if not is_gathered:
        kinds(cluster, lambda: cluster.remove("svc-web"))
    rejoined(cluster, replicas=2)
    risks = cluster.risks_of(lambda: cluster.write(lambda draft: remove_node(draft, "a", force=False)))
    cluster.wait(20)
    assert [(each.kind, each.slots) for each in risks] == lacking
    assert [each == "a2" for each in cluster.where("svc-db")] == [True, is_gathered]


def test_a_reader_that_is_sent_from_such_a_host_to_an_empty_volume_is_reported() -> None:
    """Its next task would have left that host in any case, but for the writer's copy."""
    cluster = started(service("", volume(read_only=True), name="web", wait_ns=10**10), started(service()))
    rejoined(cluster)
    cluster.wait(20)
    assert cluster.where("svc-web") == ["a2"]

    def to_b(spec):
        return on("b")(replace(spec, task=service("", volume(read_only=True)).task))

    assert updated(cluster, to_b, "svc-web") == [NO_FILES]
    assert cluster.where("svc-web") == ["b"]


TAKES_NO_TASK = pytest.mark.parametrize(
    ("state", "availability"),
    [
        (NodeState.DOWN, Availability.ACTIVE),
        (NodeState.READY, Availability.DRAIN),
        (NodeState.READY, Availability.PAUSE),
    ],
)


@TAKES_NO_TASK
def test_a_single_replica_waits_for_the_new_node_once_the_old_one_is_removed(state, availability) -> None:
    cluster = started(service())
    rejoined(cluster)
    cluster.set_node("a2", state, availability=availability)
    assert kinds(cluster, lambda: cluster.write(lambda draft: remove_node(draft, "a", force=False))) == []
    assert cluster.where("svc-db") == []
    cluster.set_node("a2", NodeState.READY, availability=Availability.ACTIVE)
    cluster.wait(20)
    assert cluster.where("svc-db") == ["a2"]


@TAKES_NO_TASK
def test_removing_the_old_node_is_a_risk_to_replicas_while_the_new_one_takes_no_task(
    state, availability
) -> None:
    cluster = started(service("replicas=2"))
    rejoined(cluster)
    cluster.set_node("a2", state, availability=availability)
    (risk,) = cluster.risks_of(lambda: cluster.write(lambda draft: remove_node(draft, "a", force=False)))
    cluster.wait(20)
    assert (risk.kind, risk.slots) == (NO_FILES, (1,))
    assert "first make node a2 available" in risk.text
    assert cluster.where("svc-db")[0] in "bc"
