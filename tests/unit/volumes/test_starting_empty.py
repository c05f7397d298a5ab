"""`covey service start --empty`: only what waits for its data, or would wait, starts without it."""

import pytest
from msgspec.structs import replace

from covey.derived.waits import why_waiting
from covey.errors import FailedPrecondition
from covey.model.data_reports import left_data
from covey.model.objects import MissingData, Volume
from covey.model.specs import Mount
from covey.model.states import AdviceKind, Availability, DataState, MountKind, NodeState, VolumeState
from manager.control.services.changes import stop_service
from manager.control.volumes.empty_start import start_empty
from tests.support.planners.data_cluster import DataCluster, with_mounts


def stop(cluster: DataCluster, id: str) -> None:
    cluster.write(lambda draft: stop_service(draft, id))
    cluster.run(1)


@pytest.mark.parametrize("stopped", ["never", "before", "after"])
@pytest.mark.parametrize("obstacle", ["down", "drained"])
def test_a_task_whose_node_cannot_take_it_starts_empty(obstacle: str, stopped: str) -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c()
    if stopped == "before":
        stop(cluster, id)
    if obstacle == "down":
        cluster.set_node("c", NodeState.DOWN)
    else:
        cluster.set_node("c", availability=Availability.DRAIN)
    cluster.run(2)
    if stopped == "after":
        stop(cluster, id)
    cluster.write(lambda draft: start_empty(draft, id))
    cluster.new_leader()
    cluster.run(2)
    (task,) = cluster.running(id)
    assert left_data(task) == MissingData("data", "c", "c", DataState.EMPTY)
    left = cluster.location("c")
    assert (left.state, cluster.binding().replaced_id) == (VolumeState.OLD, left.id)


def test_the_data_is_still_missed_if_the_node_of_an_empty_start_fails_before_it_reports() -> None:
    cluster = DataCluster()
    id, first = cluster.deploy_on_c(), cluster.location("c")
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(2)
    cluster.write(lambda draft: start_empty(draft, id))
    cluster.run(2)
    second = cluster.tables.get(Volume, cluster.binding().volume_id)
    cluster.write(lambda draft: draft.put(replace(second, state=VolumeState.NEW, is_written=True)))
    cluster.set_node(second.home, NodeState.DOWN)
    cluster.run(2)
    cluster.write(lambda draft: start_empty(draft, id))
    cluster.run(2)
    assert cluster.binding().volume_id not in (first.id, second.id)
    assert cluster.binding().replaced_id == first.id


def test_one_slot_can_be_chosen() -> None:
    cluster = DataCluster()
    cluster.only("a", "b")
    id = cluster.deploy("db", "replicas=2 sharing=separate data-wait=forever")
    cluster.only("c")
    cluster.crash(id)
    cluster.run(6)
    cluster.write(lambda draft: start_empty(draft, id, 2))
    cluster.run(6)
    assert [(task.slot, task.node_id) for task in cluster.running(id)] == [(2, "c")]
    assert [task.slot for task in cluster.waiting(id)] == [1]


@pytest.mark.parametrize(
    ("stopped", "slot", "message"),
    [
        (False, None, "no task of service db is waiting for its data, so nothing was changed"),
        (False, 1, "db.1 is not waiting for its data"),
        (False, 2, "there is no task db.2"),
        (True, None, "the service stays stopped; start it with `covey service start db`"),
    ],
)
def test_it_is_refused_if_nothing_waits(stopped: bool, slot: int | None, message: str) -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c()
    if stopped:
        stop(cluster, id)
    with pytest.raises(FailedPrecondition, match=message):
        cluster.write(lambda draft: start_empty(draft, id, slot))


@pytest.mark.parametrize("names", [["more"], ["data", "more"], ["data", "more", "most"]], ids="+".join)
@pytest.mark.parametrize("is_changed_first", [True, False])
def test_a_release_covers_the_volumes_that_the_service_has_at_that_time(names, is_changed_first) -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c()
    stop(cluster, id)
    cluster.volume("b", "more", used=True)
    cluster.volume("b", "most", used=True)
    cluster.only()
    mounts = [Mount(MountKind.VOLUME, name, f"/{name}") for name in names]
    steps = [
        lambda: cluster.update(id, lambda spec: with_mounts(spec, *mounts)),
        lambda: cluster.write(lambda draft: start_empty(draft, id)),
    ]
    for step in steps if is_changed_first else reversed(steps):
        step()
        cluster.run(2)
    cluster.only("a")
    cluster.run(3)
    assert cluster.where(id) == (["a"] if is_changed_first else [])


def test_a_replica_that_lacks_room_cannot_take_the_volume_from_those_that_run() -> None:
    cluster = DataCluster()
    id = cluster.deploy("web", "cpus=1.5")
    cluster.change(id, "replicas=2")
    cluster.run(3)
    (running,), (waiting,) = cluster.running(id), cluster.waiting(id)
    assert [each.kind for each in why_waiting(cluster.tables, waiting).advice] == [AdviceKind.MOVE]
    with pytest.raises(FailedPrecondition, match="other tasks run with volume data, and would lose it too"):
        cluster.start_empty(id)
    assert cluster.running(id) == [running]


def test_a_replica_whose_folder_lies_apart_leaves_that_and_not_the_volume_of_those_that_run() -> None:
    cluster, folder = DataCluster(), Mount(MountKind.BIND, "/srv/uploads", "/uploads")
    id = cluster.deploy("web", "replicas=2", folder)
    first, second = (each.node_id for each in sorted(cluster.running(id), key=lambda each: each.slot))
    assert first != second
    cluster.update(id, lambda spec: with_mounts(spec, folder, Mount(MountKind.VOLUME, "data", "/data")))
    cluster.run(5)
    volume_id = cluster.binding().volume_id
    cluster.start_empty(id)
    cluster.run(5)
    assert (cluster.binding().volume_id, len(set(cluster.where(id)))) == (volume_id, 1)
    assert len(cluster.running(id)) == 2
