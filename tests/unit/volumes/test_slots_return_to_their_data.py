"""A slot returns to the node of its volume, whatever is done to its service."""

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Task
from covey.model.specs import Mount
from covey.model.states import MountKind, NodeState, TaskState, VolumeState
from manager.volumes.binder import FORMER_USERS_MAX
from tests.support.planners.data_cluster import DataCluster, mount, with_mounts
from tests.support.planners.scenario import FRESH, spec_with

NFS = {"type": "nfs", "device": ":/export"}


def scale_to_zero_and_back(cluster: DataCluster, id: str) -> str:
    replicas = cluster.revision(id).spec.mode.replicas
    cluster.scale(id, 0)
    cluster.run(1)
    assert not cluster.tasks(id)
    cluster.scale(id, replicas)
    return id


def remove_and_create(cluster: DataCluster, id: str) -> str:
    spec = cluster.revision(id).spec
    cluster.remove(id)
    cluster.run(1)
    cluster.new_leader()
    return cluster.create(spec, "again")


def stop_and_start(cluster: DataCluster, id: str) -> str:
    cluster.stop(id)
    cluster.run(1)
    cluster.stop(id, stopped=False)
    return id


def reboot_everything(cluster: DataCluster, id: str) -> str:
    """The nodes come back one by one, that of the data last."""
    for name in "abc":
        cluster.set_node(name, NodeState.DOWN)
    cluster.new_leader()
    cluster.run(1)
    for name in "abc":
        cluster.set_node(name, NodeState.READY)
        for task in cluster.running(id):
            if task.node_id == name:
                cluster.report(task, TaskState.FAILED)
        cluster.run(2)
    return id


EVENTS: dict[str, Callable[[DataCluster, str], str | None]] = {
    "update": lambda cluster, id: cluster.change(id, "image=web:2"),
    "update start-first": lambda cluster, id: cluster.change(id, "image=web:2 order=start-first"),
    "crash": DataCluster.crash,
    "scale": scale_to_zero_and_back,
    "remove": remove_and_create,
    "stop": stop_and_start,
    "reboot": reboot_everything,
}


@pytest.mark.parametrize("agents", [2, FEATURE_LEVEL])
@pytest.mark.parametrize("event", EVENTS)
def test_the_task_gets_the_node_of_its_volume_again(event: str, agents: int) -> None:
    cluster = DataCluster(agents=agents)
    id = cluster.deploy_on_c()
    (before,) = cluster.running(id)
    id = EVENTS[event](cluster, id) or id
    cluster.run(8)
    (after,) = cluster.running(id)
    assert (after.node_id, after.slot, after.missing_data) == ("c", 1, None)
    assert after.id != before.id
    assert cluster.nodes_with("data") == ["c"]


@pytest.mark.parametrize("source", ["data", "data-{{.Task.Slot}}", "data-{{.Node.Hostname}}"])
@pytest.mark.parametrize("event", EVENTS)
def test_each_of_several_slots_keeps_its_node(event: str, source: str) -> None:
    cluster = DataCluster()
    cluster.only("c")
    id = cluster.deploy("db", "parallelism=0 sharing=separate", mount(source))
    for replicas, name in ((2, "a"), (3, "b")):
        cluster.only(name)
        cluster.scale(id, replicas)
        cluster.run(1)
    cluster.only("a", "b", "c")
    id = EVENTS[event](cluster, id) or id
    cluster.run(8)
    assert cluster.where(id) == ["c", "a", "b"]


@pytest.mark.parametrize(
    ("words", "spread"), [("", {"a": 6}), ("sharing=separate", {"a": 2, "b": 2, "c": 2})]
)
def test_new_slots_spread_only_if_they_are_separate(words: str, spread: dict[str, int]) -> None:
    cluster = DataCluster()
    id = cluster.deploy("db", words)
    cluster.scale(id, 6)
    cluster.run(1)
    assert cluster.spread(id) == spread
    assert not any(task.missing_data for task in cluster.tasks(id))


def test_fewer_replicas_are_always_the_lowest_slots() -> None:
    """Else slot 2 could be the last to run, and slot 1 would come back in its place with older data."""
    cluster = DataCluster()
    id = cluster.deploy("db", "replicas=3", mount("data-{{.Task.Slot}}"))
    cluster.report(cluster.running(id)[0], TaskState.FAILED)
    cluster.plan()
    cluster.scale(id, 1)
    cluster.run(6)
    assert [task.slot for task in cluster.running(id)] == [1]


@pytest.mark.parametrize("words", ["cpus=2", "host-port=5432:5432", "max-per-node=1"])
@pytest.mark.parametrize("order", ["stop-first", "start-first"])
def test_an_update_takes_the_room_of_the_old_task_and_never_counts_as_waiting(words: str, order: str) -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", f"{words} order={order} data-wait=0s")
    cluster.change(id, "image=web:2")
    cluster.run(3)
    assert cluster.where(id) == ["c"]
    assert cluster.generation(cluster.running(id)[0]) == 2
    assert not any(task.missing_data for task in cluster.tasks(id))


def test_no_other_task_takes_the_room_that_a_crash_has_freed() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", "cpus=2")
    cluster.only("c")
    other = cluster.create(spec_with(replace(FRESH, name="batch"), ["cpus=2"]))
    cluster.run(1)
    cluster.crash(id)
    cluster.run(6)
    assert (cluster.where(id), cluster.where(other)) == (["c"], [])


@pytest.mark.parametrize(
    ("words", "read_only", "nodes"),
    [("", False, ["c"]), ("replicas=2", True, ["c", "c"]), ("mode=replicated-job", False, ["c"])],
)
def test_a_service_that_shares_the_volume_follows_it(words: str, read_only: bool, nodes: list[str]) -> None:
    cluster = DataCluster()
    cluster.finishes = lambda _task: False
    cluster.deploy_on_c()
    assert cluster.where(cluster.deploy("backup", words, mount("data", read_only=read_only))) == nodes


@pytest.mark.parametrize("first", ["writer", "reader", "job"])
def test_services_that_are_created_together_share_one_copy(first: str) -> None:
    cluster = DataCluster()
    specs = {
        "writer": with_mounts(replace(FRESH, name="writer"), mount("data")),
        "reader": with_mounts(replace(FRESH, name="reader"), mount("data", read_only=True)),
        "job": with_mounts(spec_with(replace(FRESH, name="job"), ["mode=replicated-job"]), mount("data")),
    }
    for name in sorted(specs, key=lambda name: name != first):
        cluster.create(specs[name])
    cluster.run(1)
    assert len({task.node_id for task in cluster.tables.all(Task)}) == 1


def test_a_renamed_service_finds_the_data_and_former_users_do_not_pile_up() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c()
    for name in (f"db{each}" for each in range(FORMER_USERS_MAX + 3)):
        cluster.remove(id)
        id = cluster.deploy(name)
        assert cluster.where(id) == ["c"]
    assert len(cluster.binding().users) == FORMER_USERS_MAX + 1


def test_services_that_are_pinned_apart_have_a_copy_each() -> None:
    cluster = DataCluster()
    cluster.deploy("one", "constraint=node.hostname==a")
    two = cluster.deploy("two", "constraint=node.hostname==b")
    assert cluster.where(two) == ["b"]
    assert cluster.homes() == {"": "a", "two": "b"}


@pytest.mark.parametrize("fields", [{"used": True, "restored_ns": 1}, {}], ids=["restored", "created"])
def test_a_volume_that_people_have_made_attracts_the_first_task(fields: dict[str, object]) -> None:
    cluster = DataCluster()
    cluster.volume("c", "data", **fields)
    assert cluster.where(cluster.deploy()) == ["c"]


def test_data_counts_before_empty_volumes_on_all_nodes() -> None:
    cluster = DataCluster()
    for name in "abc":
        cluster.volume(name, "data", used=name == "b")
    assert cluster.where(cluster.deploy()) == ["b"]


@pytest.mark.parametrize(
    "unbound",
    [
        mount("data", volume_options=NFS),
        mount("data", volume_options={"type": "tmpfs", "device": "tmpfs"}),
        mount("made-as-nfs"),
        mount("data-{{.Task.ID}}"),
        mount("data", read_only=True),
        mount(""),
        Mount(MountKind.BIND, "/srv", "/srv", read_only=True),
        Mount(MountKind.TMPFS, "", "/tmp"),
    ],
)
def test_mounts_without_data_of_their_own_bind_nobody(unbound: Mount) -> None:
    cluster = DataCluster()
    for name in "abc":
        cluster.volume(name, "made-as-nfs", used=True, shared=True)
    id = cluster.deploy_on_c("db", "", unbound)
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(1)
    (task,) = cluster.running(id)
    assert (task.node_id, task.missing_data) == ("a", None)


def test_a_slot_whose_first_task_never_started_is_free() -> None:
    cluster = DataCluster()
    cluster.fails = lambda task: TaskState.REJECTED if task.node_id == "a" else None
    id = cluster.deploy()
    cluster.run(6)
    (task,) = cluster.running(id)
    assert (task.node_id, task.missing_data, cluster.location("a")) == ("b", None, None)


@pytest.mark.parametrize("agents", [2, FEATURE_LEVEL])
def test_a_task_that_is_rejected_later_does_not_free_the_slot(agents: int) -> None:
    cluster = DataCluster(agents=agents)
    id = cluster.deploy_on_c()
    cluster.fails = lambda task: TaskState.REJECTED if task.service_id == "again" else None
    id = remove_and_create(cluster, id)
    cluster.run(12)
    assert {task.node_id for task in cluster.tasks(id)} == {"c"}


def test_a_removed_volume_binds_no_more() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c()
    cluster.stop(id)
    cluster.run(1)
    cluster.remove_volume("c", "data")
    cluster.run(1)
    cluster.stop(id, stopped=False)
    cluster.run(1)
    assert (cluster.where(id), cluster.location("c")) == (["a"], None)


def test_a_report_from_before_the_first_task_keeps_its_volume() -> None:
    cluster = DataCluster()
    cluster.holds = lambda _task, state: state >= TaskState.READY
    cluster.deploy()
    cluster.report_volumes("a")
    assert (cluster.homes(), cluster.location("a").state) == ({"": "a"}, VolumeState.NEW)


@pytest.mark.parametrize(
    "data", [mount("data"), Mount(MountKind.BIND, "/srv", "/srv")], ids=["volume", "folder"]
)
def test_the_slot_keeps_its_files_when_an_update_to_another_node_is_rolled_back(data: Mount) -> None:
    """The folder is not written yet, so the new task gets that of its node. The old task writes afterwards."""
    cluster = DataCluster()
    cluster.writes = lambda _task, each: each.kind is MountKind.VOLUME
    id = cluster.deploy_on_c("db", "order=start-first action=rollback start-deadline=5s", data)
    cluster.fails = lambda task: (
        TaskState.FAILED if task.node_id == "a" and task.status.state is TaskState.STARTING else None
    )
    cluster.change(id, "image=web:2 constraint=node.hostname==a")
    cluster.run(10)
    assert cluster.where(id) == list(cluster.homes(data.source).values()) == ["c"]
    cluster.fails = lambda _task: None
    cluster.crash(id)
    cluster.run(6)
    assert cluster.where(id) == ["c"]


@pytest.mark.parametrize(
    "shared", [mount("data"), mount("data", volume_options=NFS), Mount(MountKind.BIND, "/srv", "/srv")]
)
@pytest.mark.parametrize("how", ["scale", "remove"])
def test_a_new_task_waits_for_the_removed_one_of_its_slot(how: str, shared: Mount) -> None:
    cluster = DataCluster()
    id = cluster.deploy("db", "", shared)
    spec = cluster.revision(id).spec
    cluster.holds = lambda _task, state: state is TaskState.SHUTDOWN
    if how == "scale":
        cluster.scale(id, 0)
        cluster.plan()
        cluster.scale(id, 1)
    else:
        cluster.remove(id)
        id = cluster.create(spec, "again")
    cluster.run(4)
    cluster.new_leader()
    cluster.run(4)
    assert [(task.slot, task.status.state) for task in cluster.live(id)] == [(1, TaskState.READY)]
    cluster.holds = lambda _task, _state: False
    cluster.run(1)
    assert [task.slot for task in cluster.running(id)] == [1]


def test_a_report_that_lacks_a_written_volume_does_not_free_its_slot() -> None:
    cluster = DataCluster(agents=5)
    id = cluster.deploy_on_c()
    cluster.remove(id)
    cluster.run(1)
    cluster.lose_volume("c", "data")
    assert len(cluster.waiting(cluster.deploy())) == 1
