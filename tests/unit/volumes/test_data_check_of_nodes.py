"""The check reports the services that are kept off their data, and the data that stays behind on a node."""

import pytest
from msgspec.structs import replace

from covey.model.risks import RiskKind
from covey.model.specs import ServiceMode
from covey.model.states import Availability, NodeState, ServiceModeKind
from manager.control.nodes import remove_node
from manager.control.volumes.move_plan import plan_moves
from manager.volumes import records
from tests.support.planners.data_changes import (
    OFF_HOME,
    REMOVED,
    folder,
    kinds,
    mounting,
    never_writing,
    nfs,
    on,
    removed,
    risks,
    service,
    started,
    updated,
    volume,
)
from tests.support.planners.data_cluster import with_constraints
from tests.support.planners.moving_cluster import MovingCluster
from tests.support.planners.scenario import spec_with

GLOBAL = ServiceMode(ServiceModeKind.GLOBAL)


def test_a_service_that_is_kept_off_its_volume_waits_for_the_move() -> None:
    cluster = started(service(), MovingCluster())
    assert updated(cluster, on("a")) == []
    (risk,) = risks(cluster, lambda: cluster.update("svc-db", on("b")))
    assert (risk.kind, "then move the volume (covey volume move data" in risk.text) == (OFF_HOME, True)
    assert updated(cluster, lambda spec: spec_with(spec, ["image=next"])) == []
    assert cluster.homes() == {"": "a"}
    cluster.move("b")
    cluster.wait(20)
    assert cluster.where("svc-db") == ["b"]
    assert updated(cluster, on("a")) == [OFF_HOME], "it does not return to the old copy"


def test_accepting_frees_a_folder() -> None:
    cluster = started(service("", folder()))
    for node in "ba":
        assert updated(cluster, on(node)) == [OFF_HOME]
        assert (cluster.where("svc-db"), cluster.homes("/srv/data")) == ([node], {"db/1": node})


@pytest.mark.parametrize(
    ("spec", "writes"),
    [
        (service(), False),
        (service("", folder()), False),
        (service(wait_ns=10**9), True),
        (service("replicas=3", sharing="separate"), True),
        (service("", nfs()), True),
        (service(mode=GLOBAL), True),
    ],
)
def test_no_home_is_lost(spec, writes: bool) -> None:
    assert updated(started(spec, None if writes else never_writing()), on("b")) == []


@pytest.mark.parametrize("read_only", [False, True])
def test_another_service_is_kept_off_unless_they_are_apart(read_only: bool) -> None:
    for first, expected in ((service(), [OFF_HOME]), (on("a")(service()), [])):
        cluster, other = started(first), on("b")(service("", volume(read_only=read_only), name="web"))
        assert kinds(cluster, lambda cluster=cluster, other=other: cluster.create(other)) == expected
        assert cluster.where("svc-web") == ([] if expected else ["b"])


@pytest.mark.parametrize(("own", "where"), [(volume(), []), (folder(), ["b"])])
def test_a_new_mount_of_a_volume_on_another_node(own, where) -> None:
    cluster = started(service("", own))
    cluster.volume("b", "more", used=True)
    assert updated(cluster, mounting(own, volume("more", "/more"))) == [OFF_HOME]
    assert [
        e.node_id for e in cluster.running("svc-db") if e.revision_id == cluster.revision("svc-db").id
    ] == where


@pytest.mark.parametrize(
    ("spec", "count"),
    [
        (service(), 1),
        (service("replicas=3"), 1),
        (service("", folder()), 1),
        (service("", volume(), folder(target="/f")), 2),
        (service("replicas=3 image=postgres", sharing="separate"), 1),
        (service("replicas=3", volume("d-{{.Task.Slot}}"), sharing="separate"), 1),
        (service("", nfs()), 0),
        (service("", folder("/var/log/app")), 0),
        (service(wait_ns=10**9), 0),
        (service("replicas=3", sharing="separate"), 0),
        (service(mode=GLOBAL), 0),
    ],
)
def test_removing_the_node_with_the_data(spec, count: int) -> None:
    cluster = started(spec)
    assert removed(cluster, "a") == [REMOVED] * count
    assert bool(cluster.waiting("svc-db")) or not count


def test_the_node_of_a_service_without_replicas_has_its_data() -> None:
    cluster = started(service())
    cluster.scale("svc-db", 0)
    cluster.wait(20)
    assert removed(cluster, "a") == [REMOVED]


@pytest.mark.parametrize("mount", [volume(), folder()])
def test_removing_a_node_with_files_that_are_no_longer_mounted_is_no_risk(mount) -> None:
    cluster = started(service("", mount))
    updated(cluster, lambda spec: on("b")(mounting(volume("new"))(spec)))
    updated(cluster, with_constraints)
    assert removed(cluster, "a") == []


@pytest.mark.parametrize("mount", [volume(), folder(), folder("/var/log/app"), nfs()])
def test_a_drain_is_no_risk_since_a_task_with_data_waits(mount) -> None:
    cluster = started(service("", mount))
    assert kinds(cluster, lambda: cluster.set_node("a", availability=Availability.DRAIN)) == []


@pytest.mark.parametrize("is_written", [False, True])
def test_a_move_that_takes_a_task_away_from_its_folder(is_written: bool) -> None:
    cluster = MovingCluster()
    cluster.writes = lambda task, mount: is_written or mount == volume()
    started(service("", volume(), folder(target="/db")), cluster)
    (move,) = plan_moves(cluster.tables, ["data"], "b", "")
    found = cluster.risks_of(lambda: cluster.begin_planned(move), accepted=True)
    assert [each.kind for each in found] == [RiskKind.FOLDER_LEFT] * is_written
    cluster.complete(replace(move, id=cluster.location("a").operation.id))
    cluster.wait(20)
    assert (cluster.where("svc-db"), cluster.homes("/srv/data")) == (["b"], {"db/1": "b"})


def moved() -> MovingCluster:
    cluster = started(service(), MovingCluster())
    cluster.move("b")
    cluster.wait(20)
    cluster.report_trash("a")
    return cluster


def test_the_node_with_the_last_copy_of_a_lost_volume() -> None:
    cluster = moved()
    cluster.set_node("b", NodeState.DOWN)
    (risk,) = risks(cluster, lambda: cluster.write(lambda draft: remove_node(draft, "a", force=True)))
    assert (risk.kind, "may have the newest data of volume data" in risk.text) == (REMOVED, True)
    assert removed(moved(), "a") == []


def test_no_new_task_gets_the_files_from_before_a_move() -> None:
    cluster = moved()
    assert kinds(cluster, lambda: cluster.scale("svc-db", 3)) == []
    assert cluster.where("svc-db") == ["b"] * 3
    assert kinds(cluster, lambda: cluster.create(on("a")(service(name="new")))) == [OFF_HOME]


def test_a_service_that_would_begin_empty_beside_the_only_surviving_copy() -> None:
    cluster = moved()
    cluster.remove("svc-db")
    cluster.wait(20)
    cluster.write(lambda draft: records.unbind(draft, cluster.binding()))
    assert removed(cluster, "b") == []
    (risk,) = risks(cluster, lambda: cluster.create(replace(service(), name="again")))
    assert (risk.kind, "in the trash of node a" in risk.text) == (RiskKind.BEGINS_EMPTY, True)
