"""Beside a manager of 0.8.0, tasks restart where their data is, and other decisions about volumes wait."""

import pytest
from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.feature_level import FEATURE_LEVEL, OLDEST_LEVEL, storable
from covey.model.objects import Binding, Cluster, Node, Object, Volume
from covey.model.specs import Mount
from covey.model.states import MountKind, NodeState
from manager.store.tables import Tables
from manager.store.transaction import Commit
from manager.volumes import migration
from manager.volumes.upgrade import as_locations
from tests.support.planners.data_cluster import DataCluster, mount

FOLDER = Mount(MountKind.BIND, "/srv/app", "/app")


def as_released(cluster: DataCluster) -> None:
    """Replace the store by what 0.8.0 would have, and begin to lead it."""
    tables, objects = cluster.tables, list[Object]()
    for each in (each for rows in tables.objects().values() for each in rows.values()):
        if isinstance(each, Cluster):
            objects.append(storable(replace(each, feature_level=OLDEST_LEVEL), OLDEST_LEVEL))
        elif not isinstance(each, Volume | Binding):
            objects.append(storable(each, OLDEST_LEVEL))
    named = (each for each in tables.all(Volume) if each.name != FOLDER.source)
    cluster.tables = Tables(tables.index, [*objects, *as_locations(tables, named)])
    cluster.new_leader()
    cluster.run(1)


def migrate(cluster: DataCluster) -> None:
    cluster.set_cluster(feature_level=FEATURE_LEVEL)
    while transaction := migration.next_step(cluster.tables.stored):
        commit = cluster.tables.apply(transaction, cluster.tables.index + 1, cluster.now_ns())
        assert isinstance(commit, Commit)
        cluster.undelivered.append(commit)
    for node in cluster.tables.all(Node):
        cluster.report_volumes(node.id)
    cluster.run(2)


def test_no_task_is_stopped_and_each_restarts_at_its_home() -> None:
    cluster = DataCluster()
    services = [
        cluster.deploy_on_c(),
        cluster.deploy("reader", "", mount("data", read_only=True)),
        cluster.deploy("members", "replicas=3", mount("member-{{.Task.Slot}}")),
        cluster.deploy("app", "", FOLDER),
        cluster.deploy("each", "mode=global", mount("logs")),
    ]
    tasks = [[each.id for each in cluster.running(id)] for id in services]
    places = [{(each.slot, each.node_id) for each in cluster.running(id)} for id in services]
    as_released(cluster)
    assert [[each.id for each in cluster.running(id)] for id in services] == tasks
    for id in services:
        cluster.crash(id)
    cluster.wait(30)
    assert [{(each.slot, each.node_id) for each in cluster.running(id)} for id in services] == places
    tasks = [[each.id for each in cluster.running(id)] for id in services]
    migrate(cluster)
    assert [[each.id for each in cluster.running(id)] for id in services] == tasks


def test_a_service_scales_and_changes_its_mounts() -> None:
    cluster = DataCluster()
    web = cluster.deploy_on_c("web")
    as_released(cluster)
    cluster.scale(web, 2)
    other = cluster.deploy("other", "", replace(mount("data"), target="/elsewhere"))
    assert (cluster.where(web), cluster.where(other)) == (["c", "c"], ["c"])


def test_a_new_volume_waits_for_the_migration() -> None:
    cluster = DataCluster()
    as_released(cluster)
    db, plain = cluster.deploy(), cluster.deploy("plain", "", Mount(MountKind.TMPFS, target="/scratch"))
    assert (len(cluster.running(db)), len(cluster.running(plain))) == (0, 1)
    assert "upgrade" in cluster.live(db)[0].status.err
    migrate(cluster)
    assert len(cluster.running(db)) == 1


def test_a_limited_wait_ends_only_after_the_migration() -> None:
    cluster = DataCluster()
    db = cluster.deploy_on_c("db", "data-wait=10s")
    as_released(cluster)
    cluster.set_node("c", NodeState.DOWN)
    cluster.silent.add("c")
    cluster.wait(60)
    with pytest.raises(FailedPrecondition, match="once all managers run this release"):
        cluster.start_empty(db)
    assert {each.node_id for each in cluster.live(db)} <= {"c", ""}
    migrate(cluster)
    cluster.wait(60)
    assert cluster.where(db) in (["a"], ["b"])


def test_a_task_waits_for_a_node_that_is_removed_meanwhile() -> None:
    cluster = DataCluster()
    db = cluster.deploy_on_c()
    as_released(cluster)
    cluster.set_node("c", NodeState.DOWN)
    cluster.remove_node("c")
    cluster.wait(30)
    migrate(cluster)
    assert (len(cluster.waiting(db)), cluster.running(db)) == (1, [])
