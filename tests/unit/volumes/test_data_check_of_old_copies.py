"""The data check reports the slots that come to an old copy of their volume."""

import pytest
from msgspec.structs import replace

from covey.model.risks import RiskKind
from covey.model.specs import ServiceMode
from covey.model.states import ServiceModeKind
from tests.support.planners.data_changes import (
    NO_FILES,
    OLDER,
    kinds,
    on,
    removed,
    service,
    started,
    updated,
    volume,
)
from tests.support.planners.data_cluster import with_constraints
from tests.support.planners.moving_cluster import MovingCluster
from tests.support.planners.scenario import spec_with


def moved(spec=None):
    cluster = started(spec or service(), MovingCluster())
    cluster.move("b")
    return cluster


def test_a_new_replica_gets_an_old_copy_last_and_only_after_a_report() -> None:
    cluster = moved()
    assert kinds(cluster, lambda: cluster.scale("svc-db", 2)) == [RiskKind.SPLIT_VOLUME]
    assert cluster.where("svc-db") == ["b", "c"]
    (risk,) = cluster.risks_of(lambda: cluster.scale("svc-db", 3))
    assert "a task of db will have older files at /data" in risk.text
    assert "covey volume rm --force --node a data" in risk.text
    cluster.wait(20)
    assert cluster.where("svc-db") == ["b", "c", "a"]
    assert kinds(cluster, lambda: cluster.scale("svc-db", 4)) == []


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        (service("", name="new"), []),
        (service("replicas=3", name="new"), []),
        (service("replicas=3", name="new", sharing="separate"), []),
        (service("constraint=node.id!=b", name="new"), []),
        (service("constraint=node.id==a", name="new"), [OLDER]),
        (service("constraint=node.id==a", volume(read_only=True), name="new"), [OLDER]),
        (replace(service(name="new"), mode=ServiceMode(ServiceModeKind.GLOBAL)), [OLDER]),
    ],
)
def test_a_new_service_is_told_of_the_old_copy_that_it_gets(spec, expected) -> None:
    cluster = moved()
    assert kinds(cluster, lambda: cluster.create(spec)) == expected
    is_declared = spec.task.placement.volume_sharing == "separate"
    assert is_declared or ("a" in cluster.where("svc-new")) == bool(expected)
    assert updated(cluster, lambda spec: spec_with(spec, ["image=next"]), "svc-new") == []


def test_a_reader_that_has_an_old_copy_already_is_not_told_again() -> None:
    cluster = started(service("", volume(read_only=True), name="web"), moved())
    assert updated(cluster, on("a"), "svc-web") == [OLDER]
    assert updated(cluster, with_constraints, "svc-web") == []
    assert cluster.where("svc-web") == ["a"]
    assert updated(cluster, on("a"), "svc-web") == []


def test_the_remedy_never_removes_the_last_copy_with_data() -> None:
    cluster = started(service())
    updated(cluster, lambda _: on("b")(service("", volume(read_only=True))))
    reader = on("a")(service("", volume(read_only=True), name="web"))
    (risk,) = cluster.risks_of(lambda: cluster.create(reader))
    assert "volume rm" not in risk.text
    assert "no current copy has data" in risk.text


@pytest.mark.parametrize("follows_advice", [False, True])
def test_a_service_that_begins_its_volume_beside_the_only_surviving_copy_is_reported(follows_advice) -> None:
    cluster = moved()
    cluster.remove("svc-db")
    cluster.wait(20)
    removed(cluster, "b")
    if follows_advice:
        cluster.use("a")
    risks = cluster.risks_of(lambda: cluster.create(service(), "again"))
    assert [(each.kind, "(covey volume use data --node a)" in each.text) for each in risks] == (
        [] if follows_advice else [(NO_FILES, True)]
    )
    cluster.wait(20)
    assert cluster.where("again") == (["a"] if follows_advice else ["c"])
