"""The data check reports the slots that wait for their data without a limit, and get one by a change."""

import pytest

from covey.model.risks import RiskKind
from covey.model.specs import FOREVER_NS, DataWait
from covey.model.states import NodeState
from tests.support.planners.data_changes import NO_FILES, OLDER, removed, service, started, updated, volume
from tests.support.planners.moving_cluster import MovingCluster
from tests.support.planners.scenario import spec_with

WAIT_S = DataWait().others_ns / 1e9


def without_node(cluster, node):
    cluster.set_node(node, NodeState.DOWN)
    cluster.wait(20)
    assert len(cluster.waiting("svc-db")) == 1
    return cluster


def scaled(cluster, replicas):
    """Return the risks other than that of several copies, once a limited wait would have ended."""
    risks = cluster.risks_of(lambda: cluster.scale("svc-db", replicas))
    cluster.wait(2 * WAIT_S)
    return [each for each in risks if each.kind not in (RiskKind.SPLIT_VOLUME, RiskKind.SECOND_COPY)]


@pytest.mark.parametrize("image", ["web", "postgres"])
def test_a_second_replica_ends_the_wait_of_the_first(image: str) -> None:
    cluster = without_node(started(service(f"image={image}")), "a")
    assert updated(cluster, lambda spec: spec_with(spec, [f"image={image}:2"])) == []
    (risk,) = scaled(cluster, 2)
    assert (risk.kind, risk.slots) == (NO_FILES, (1,))
    assert "--data-wait forever" in risk.text
    assert sorted(cluster.where("svc-db")) == ["b", "c"]


@pytest.mark.parametrize("spec", [service(wait_ns=FOREVER_NS), service("", volume("d-{{.Task.Slot}}"))])
def test_a_slot_that_goes_on_waiting_is_no_risk(spec) -> None:
    cluster = without_node(started(spec), "a")
    assert scaled(cluster, 2) == []
    assert [each.slot for each in cluster.waiting("svc-db")] == [1]


def test_a_wait_that_has_a_limit_already_is_not_the_risk_of_a_change() -> None:
    cluster = without_node(started(service("replicas=2")), "a")
    assert updated(cluster, lambda spec: spec_with(spec, ["image=next"])) == []
    assert removed(cluster, "a") == [NO_FILES]


def test_a_slot_without_data_is_told_of_the_old_copy_that_it_gets_after_its_wait() -> None:
    cluster = started(service(name="old"), MovingCluster())
    cluster.move("b")
    cluster.remove("svc-old")
    cluster.wait(20)
    cluster.only("a", "c")
    started(service("image=postgres"), cluster)
    assert len(cluster.waiting("svc-db")) == 1
    assert [each.kind for each in scaled(cluster, 2)] == [OLDER]
    assert sorted(cluster.where("svc-db")) == ["a", "c"]


def test_the_report_of_a_slot_that_stops_waiting_does_not_hide_the_old_copy_of_a_new_one() -> None:
    cluster = started(service("image=postgres"), MovingCluster())
    cluster.move("b")
    cluster.only("a", "b")
    risks = scaled(without_node(cluster, "b"), 2)
    assert [(each.kind, each.slots) for each in risks] == [(OLDER, (1,)), (OLDER, ())]
    assert [each.node_id for each in cluster.running("svc-db") if each.slot == 2] == ["a"]
