"""After a slot has gone on with other files, or has had an old disk, the copies of its real data still come first."""

import pytest
from msgspec.structs import replace

from covey.derived.known_copies import KnownCopies
from covey.model.specs import ClusterSpec, DataWait
from covey.model.states import NodeState
from manager.backups.sources import was_replaced
from tests.support.planners.data_cluster import mount
from tests.support.planners.old_directories import put_back_old_directory
from tests.support.planners.switching_cluster import RenamingCluster


@pytest.fixture
def cluster() -> RenamingCluster:
    return RenamingCluster()


def go_on_empty(cluster: RenamingCluster) -> str:
    """Have `data` start empty after the loss of c, and save that too. Returns its new node."""
    id = cluster.add("data")
    cluster.save()
    cluster.lose()
    cluster.start_empty(id)
    cluster.run(8)
    cluster.save()
    (node,) = cluster.where(id)
    return node


def test_the_backups_of_an_empty_start_are_not_offered_as_newer_copies_of_the_lost_data(
    cluster: RenamingCluster,
) -> None:
    go_on_empty(cluster)
    lost, _ = cluster.listed
    (step,) = cluster.recovery("data").steps
    assert (step.backups, step.warnings) == ((f"{lost.name}:0123abcd",), ())


def test_they_count_as_replaced_once_the_lost_data_is_restored(cluster: RenamingCluster) -> None:
    go_on_empty(cluster)
    lost, empty = cluster.listed
    cluster.take(*cluster.recovery("data").steps)
    backups = [each for each in KnownCopies(cluster.tables).of_volume("data") if each.kind == "backup"]
    assert [(each.id, each.is_removed) for each in backups] == [(lost.name, False), (empty.name, True)]


@pytest.mark.parametrize("on_its_node", [True, False])
def test_a_slot_that_has_got_another_copy_by_hand_is_not_told_to_restore_its_backup(
    cluster: RenamingCluster, on_its_node: bool
) -> None:
    node = go_on_empty(cluster)
    assert "--replace" in cluster.problem("data-left:data")
    target = node if on_its_node else {"a": "b", "b": "a"}[node]
    cluster.restore_volume(target, "data")
    if not on_its_node:
        cluster.use(target)
    assert "--replace" not in cluster.problem("data-left:data")


def test_a_service_with_a_data_wait_is_told_too_that_it_has_begun_beside_a_backup(
    cluster: RenamingCluster,
) -> None:
    id = cluster.add("data")
    cluster.save()
    cluster.drop(id)
    cluster.lose()
    cluster.remove_c()
    cluster.set_cluster(spec=ClusterSpec(data_wait=DataWait(single_ns=5 * 10**9)))
    cluster.deploy("data", "", mount("data"))
    cluster.run(10)
    assert "(covey node recover --replace data c)" in cluster.problem("data-left:data")


def test_a_first_backup_is_listed_even_if_its_schedule_ends_meanwhile(cluster: RenamingCluster) -> None:
    id = cluster.add("data")
    cluster.begun()
    (attempt,) = cluster.begun(60)
    cluster.update(id, lambda spec: replace(spec, backup=None))
    cluster.run(1)
    cluster.begun()
    cluster.finish(attempt)
    cluster.begun()
    assert cluster.kinds("data") == ["current", "backup"]


def test_a_backup_that_began_before_the_leader_heard_of_an_old_disk_protects_the_one_before(
    cluster: RenamingCluster,
) -> None:
    cluster.covered("data", saved=True)
    cluster.save()
    (attempt,) = cluster.begun(60)
    assert not was_replaced(cluster.tables, attempt.item)
    put_back_old_directory(cluster, "c", "data")
    assert was_replaced(cluster.tables, attempt.item)


def test_the_files_of_an_old_disk_do_not_hide_a_backup(cluster: RenamingCluster) -> None:
    id = cluster.add("data")
    cluster.save()
    cluster.now_ms += 60_000
    put_back_old_directory(cluster, "c", "data")
    cluster.restore_volume("b", "data")
    cluster.use("b")
    cluster.run(8)
    cluster.set_node("b", NodeState.DOWN)
    cluster.run(2)
    assert cluster.kinds("data")[:2] == ["current", "backup"]
    assert "restore the backup of " in cluster.waiting(id)[0].status.err
