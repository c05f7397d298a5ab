"""One volume name stays one set of files, and a database's files have one server."""

import pytest
from msgspec.structs import replace

from covey.derived.bindings import is_split
from covey.errors import InvalidArgument
from covey.model.objects import MountInspection, Task
from covey.model.reasons import TaskReason, with_error
from covey.model.specs import Mount, ServiceMode, ServiceSpec, SpreadPreference
from covey.model.states import Availability, NodeState, ServiceModeKind, TaskState, UpdateState
from covey.parse.labelled_options import VOLUME_SHARING, follow_labels
from manager.control.services.volume_notes import volume_warnings
from manager.control.volumes.empty_start import start_empty
from tests.support.planners.data_cluster import DataCluster, mount, with_mounts
from tests.support.planners.scenario import FRESH, spec_with

DATA, READ = mount("data"), mount("data", read_only=True)
NFS = mount("data", volume_options={"type": "nfs", "device": ":/data"})


def spec(
    name: str, words: str = "", volume: Mount = DATA, sharing: str = "auto", database: str = ""
) -> ServiceSpec:
    made = replace(FRESH, name=name, labels={VOLUME_SHARING.label: sharing}, backup_database=database)
    return follow_labels(with_mounts(spec_with(made, words.split()), volume), {})


def site(cluster: DataCluster, app: ServiceSpec) -> tuple[str, str]:
    proxy, made = cluster.create(spec("proxy", "replicas=2", READ)), cluster.create(app)
    cluster.run(3)
    return proxy, made


def test_replicas_join_a_volume_that_another_service_mounts_and_wait_for_its_node() -> None:
    cluster = DataCluster()
    proxy, app = site(cluster, spec("app", "replicas=2 cpus=0.6"))
    cluster.scale(app, 4)
    cluster.wait(200)
    assert (cluster.where(app), cluster.where(proxy)) == (["a"] * 3, ["a"] * 2)
    (waiting,) = cluster.waiting(app)
    assert "--volume-sharing separate" in waiting.status.err
    cluster.set_node("a", NodeState.DOWN)
    cluster.wait(200)
    assert cluster.where(app) == cluster.where(proxy) == []


def test_the_first_replica_serves_before_the_others_start_and_an_update_can_fix_it() -> None:
    cluster = DataCluster()
    cluster.holds = lambda task, state: state is TaskState.RUNNING and task.revision_id == broken
    app = cluster.create(spec("app", "replicas=3", sharing="shared"))
    broken = cluster.revision(app).id
    cluster.run(3)
    assert [each.status.reason for each in cluster.live(app)] == ["", *[TaskReason.AWAITS_FIRST_REPLICA] * 2]
    cluster.update(app, lambda same: same, force=True)
    cluster.run(5)
    assert cluster.where(app) == ["a"] * 3


def test_replicas_start_empty_together_and_none_returns_to_the_old_copy() -> None:
    cluster = DataCluster()
    proxy, app = site(cluster, spec("app", "replicas=3"))
    cluster.scale(app, 2)
    cluster.run(1)
    cluster.set_node("a", NodeState.DOWN)
    cluster.run(1)
    cluster.write(lambda draft: start_empty(draft, app, None))
    cluster.plan()
    cluster.run(0.2)
    cluster.set_node("a", NodeState.READY)
    cluster.run(3)
    cluster.scale(app, 3)
    cluster.run(3)
    assert (cluster.where(app), cluster.where(proxy)) == (["b"] * 3, ["b"] * 2)


def one_per_node(app: ServiceSpec) -> ServiceSpec:
    return replace(
        app, task=replace(app.task, placement=replace(app.task.placement, max_replicas_per_node=1))
    )


@pytest.mark.parametrize(
    ("app", "nodes", "reason"),
    [
        (spec("app", "replicas=3"), "aaa", ""),
        (spec("app", "replicas=3", sharing="separate"), "abc", ""),
        (spec("app", "replicas=3", database="postgres"), "a", TaskReason.AWAITS_SERVER),
        (spec("app", "replicas=3 image=rabbitmq:4"), "a", TaskReason.AWAITS_SERVER),
        (spec("app", "replicas=3", sharing="exclusive"), "a", TaskReason.AWAITS_SERVER),
        (spec("app", "replicas=3", sharing="separate", database="postgres"), "abc", ""),
        (one_per_node(spec("app", "replicas=3")), "a", TaskReason.AWAITS_DATA_FOREVER),
    ],
)
def test_replicas_that_cannot_share_the_home_stay_pending(app: ServiceSpec, nodes: str, reason: str) -> None:
    cluster = DataCluster()
    _, id = site(cluster, app)
    cluster.wait(200)
    assert "".join(sorted(cluster.where(id))) == nodes
    assert cluster.live(id)[-1].status.reason == reason
    assert cluster.nodes_with() == sorted(set(nodes))


def test_a_server_that_its_node_finds_in_the_first_replica_gets_no_second_one() -> None:
    cluster = DataCluster()
    cluster.databases["svc-app"] = "etcd"
    cluster.inspections["svc-app"] = MountInspection((DATA.target,), runs_server=True)
    _, id = site(cluster, spec("app", "replicas=3"))
    assert [each.status.reason for each in cluster.live(id)] == ["", *[TaskReason.AWAITS_SERVER] * 2]


def test_an_uploaded_database_file_does_not_split_a_shared_volume() -> None:
    cluster = DataCluster()
    _, app = site(cluster, spec("app", "replicas=2"))
    cluster.databases[app] = "PostgreSQL"
    cluster.crash(app)
    cluster.run(8)
    cluster.scale(app, 3)
    cluster.run(2)
    assert cluster.where(app) == ["a"] * 3


def test_a_split_service_stays_bound_to_a_volume_that_only_one_slot_has() -> None:
    cluster, logs = DataCluster(), replace(DATA, source="logs", target="/logs")
    app = cluster.create(spec("app", "replicas=2", sharing="separate"))
    cluster.run(1)
    cluster.scale(app, 1)
    cluster.update(app, lambda now: with_mounts(now, *now.task.container.mounts, logs))
    cluster.run(5)
    cluster.change(app, "sharing=")
    cluster.run(2)
    (risk,) = cluster.risks_of(lambda: cluster.update(app, lambda now: with_mounts(now, DATA)), accepted=True)
    assert risk.path == "/logs"


def test_a_split_service_keeps_its_volumes_and_its_new_slots_get_their_own() -> None:
    cluster = DataCluster()
    app = cluster.create(spec("app", "replicas=2", sharing="separate"))
    cluster.run(1)
    before = cluster.live(app)
    cluster.change(app, "sharing=")
    cluster.new_leader()
    cluster.run(2)
    assert cluster.live(app) == before
    assert is_split(cluster.tables, cluster.revision(app).spec)
    cluster.crash(app)
    cluster.scale(app, 3)
    cluster.run(10)
    assert cluster.where(app) == ["a", "b", "c"]
    cluster.set_node("b", NodeState.DOWN)
    cluster.wait(400)
    assert [each.slot for each in cluster.waiting(app)] == [2]


@pytest.mark.parametrize("volume", [DATA, NFS])
@pytest.mark.parametrize(
    ("declared", "found", "most"),
    [("postgres", "", 1), ("", "MySQL", 1), ("sqlite:/mnt/da/a", "", 2), ("", "", 2)],
)
def test_a_database_stops_first(volume: Mount, declared: str, found: str, most: int) -> None:
    cluster = DataCluster()
    cluster.databases["svc-db"] = found
    first = spec("db", "order=start-first", volume, database=declared)
    db = cluster.create(replace(first, rollback=first.update))
    cluster.run(1)
    for change in (lambda: cluster.change(db, "image=next"), lambda: cluster.roll_back(db)):
        change()
        counts = []
        for _ in range(40):
            cluster.run(0)
            counts.append(
                sum(TaskState.STARTING <= t.status.state <= TaskState.RUNNING for t in cluster.tasks(db))
            )
        cluster.wait(10)
        assert max(counts) == most
        assert not cluster.service(db).update_status.state.unfinished


def test_the_old_task_stops_when_the_node_finds_a_database_at_the_last_moment() -> None:
    cluster = DataCluster()
    db = cluster.deploy("db", "order=start-first")
    (old,) = cluster.live(db)
    cluster.holds = lambda task, state: state is TaskState.STARTING and bool(cluster.running(db))
    cluster.change(db, "image=next")
    cluster.run(1)
    (new,) = (each for each in cluster.live(db) if each.id != old.id)
    cluster.write(lambda draft: draft.put(with_error(new, "waits", TaskReason.AWAITS_DATABASE)))
    cluster.wait(15)
    assert cluster.tables.get(Task, old.id).status.state is TaskState.SHUTDOWN
    assert cluster.service(db).update_status.state is UpdateState.COMPLETED


def test_a_declared_database_on_a_file_server_gets_one_server() -> None:
    cluster = DataCluster()
    db = cluster.create(spec("db", "replicas=2", NFS, database="mariadb"))
    cluster.run(2)
    assert [each.status.reason for each in cluster.live(db)] == ["", TaskReason.AWAITS_SERVER]


FIRST = "order=start-first"


@pytest.mark.parametrize(
    ("before", "after", "has_proxy", "expected"),
    [
        (spec("app"), spec("app", FIRST), False, "write to volume data at the same time"),
        (spec("app", FIRST), spec("app", f"{FIRST} image=next"), False, ""),
        (spec("app"), spec("app", FIRST, READ), False, ""),
        (spec("app"), spec("app", FIRST, sharing="shared"), False, ""),
        (spec("app", FIRST), spec("app", f"{FIRST} image=next", database="redis"), False, "using stop-first"),
        (spec("app"), spec("app", "replicas=2"), False, ""),
        (spec("app"), spec("app", "replicas=2", sharing="separate"), True, ""),
        (spec("app", "", NFS), spec("app", "replicas=2", NFS), True, ""),
    ],
)
def test_warnings(before: ServiceSpec, after: ServiceSpec, has_proxy: bool, expected: str) -> None:
    cluster = DataCluster()
    if has_proxy:
        cluster.create(spec("proxy", "", READ))
    cluster.create(before)
    cluster.run(1)
    for had, is_change in ((before, True), (after, False)):
        warnings = volume_warnings(cluster.tables, after, had)
        warnings += [
            each.text for each in cluster.risks_of(lambda: cluster.update("svc-app", lambda _: after))
        ]
        assert [expected in each for each in warnings] == [True] * bool(expected and is_change)


def test_an_unknown_mode_is_refused() -> None:
    with pytest.raises(InvalidArgument, match=r"'yes' is not a volume sharing mode: use shared"):
        spec("app", sharing="yes")


def test_a_global_service_is_warned_that_it_gets_copies() -> None:
    cluster = DataCluster()
    cluster.deploy("app")
    proxy = replace(spec("proxy", "", READ), mode=ServiceMode(ServiceModeKind.GLOBAL))
    (warning,) = volume_warnings(cluster.tables, proxy, None)
    assert "separate copy of volume data on each node" in warning


OWN, PRIVATE = mount("own-{{.Task.Slot}}"), mount("private")
APP, READERS = spec("app", "replicas=3"), spec("proxy", "replicas=3", READ)
BY_ZONE = replace(APP.task.placement, preferences=(SpreadPreference("node.labels.zone"),))


@pytest.mark.parametrize(
    ("app", "others"),
    [
        (with_mounts(APP, OWN, DATA), []),
        (with_mounts(APP, PRIVATE, DATA), []),
        (replace(APP, task=replace(APP.task, placement=BY_ZONE)), []),
        (APP, [one_per_node(READERS)]),
        (APP, [with_mounts(READERS, OWN, READ)]),
        (APP, [replace(READERS, mode=ServiceMode(ServiceModeKind.GLOBAL))]),
        (APP, [spec(f"on-{node}", f"constraint=node.hostname=={node}", READ) for node in "ab"]),
        (APP, [with_mounts(READERS, READ, PRIVATE), one_per_node(spec("far", "replicas=3", PRIVATE))]),
    ],
)
def test_nothing_but_a_declaration_splits_a_volume(app: ServiceSpec, others: list[ServiceSpec]) -> None:
    cluster = DataCluster()
    ids = [cluster.create(each) for each in (app, spec("uploader", "", READ), *others)]
    cluster.run(5)
    home = cluster.homes()[""]
    assert (cluster.where(ids[0]), cluster.where(ids[1])) == ([home] * 3, [home])


def test_members_that_share_a_volume_start_together_since_each_needs_its_peers() -> None:
    cluster = DataCluster()
    cluster.holds = lambda task, state: state is TaskState.RUNNING
    id = cluster.create(with_mounts(APP, OWN, DATA))
    cluster.run(3)
    assert [task.node_id for task in cluster.live(id)] == ["a"] * 3


def test_a_reader_with_a_cache_does_not_split_the_uploads() -> None:
    cluster = DataCluster()
    ids = [cluster.create(each) for each in (APP, with_mounts(READERS, READ, PRIVATE))]
    cluster.run(5)
    assert [cluster.where(id) for id in ids] == [["a"] * 3] * 2


@pytest.mark.parametrize("archive", [READ, DATA])
@pytest.mark.parametrize("sharing", ["auto", "separate"])
def test_an_archive_does_not_draw_standbys_onto_one_data_directory(archive: Mount, sharing: str) -> None:
    cluster = DataCluster()
    cluster.deploy("primary")
    id = cluster.create(
        with_mounts(spec("standby", "replicas=3 image=postgres", sharing=sharing), PRIVATE, archive)
    )
    cluster.run(3)
    nodes = ["a", "b", "c"] if (archive, sharing) == (DATA, "separate") else ["a"]
    assert sorted(cluster.where(id)) == nodes
    cluster.update(id, lambda same: same, force=True)
    cluster.wait(40)
    assert sorted(cluster.where(id)) == nodes


def test_members_that_read_a_volume_of_another_service_run_on_its_node() -> None:
    cluster = DataCluster()
    cluster.deploy("certificates")
    members = with_mounts(APP, OWN, READ)
    assert "all run on one node" in "".join(volume_warnings(cluster.tables, members, None))
    id = cluster.create(one_per_node(members))
    cluster.wait(200)
    assert (cluster.where(id), len(cluster.waiting(id))) == (["a"], 2)


@pytest.mark.parametrize(("sharing", "started"), [("auto", 3), ("shared", 1)])
def test_peers_start_when_the_first_replica_cannot_become_healthy_alone(sharing: str, started: int) -> None:
    cluster = DataCluster()
    cluster.holds = lambda task, state: state is TaskState.RUNNING
    _, app = site(cluster, spec("app", "replicas=3", sharing=sharing))
    (first,) = (each for each in cluster.live(app) if each.node_id)
    status = replace(first.status, state=TaskState.FAILED, reason=TaskReason.UNHEALTHY)
    cluster.write(lambda draft: draft.put(replace(first, status=status)))
    cluster.wait(20)
    assert [each.node_id for each in cluster.live(app)].count("a") == started


@pytest.mark.parametrize("loss", ["down", "drained", "removed"])
def test_a_database_that_loses_its_node_does_not_start_on_the_files_of_another_replica(loss: str) -> None:
    cluster = DataCluster()
    id = cluster.deploy("db", "replicas=3 image=postgres sharing=separate data-wait=120s")
    if loss == "drained":
        cluster.set_node("a", availability=Availability.DRAIN)
    else:
        cluster.set_node("a", NodeState.DOWN)
    cluster.wait(200)
    if loss == "removed":
        cluster.remove_node("a")
        cluster.wait(10)
    assert cluster.where(id) == ["b", "c"]
    (pending,) = (each for each in cluster.live(id) if not each.node_id)
    assert "data has other files there" in pending.status.err
    cluster.update(id, lambda same: same, force=True)
    cluster.wait(200)
    assert cluster.where(id) == ["b", "c"]
    if loss == "removed":
        cluster.node("d")
    else:
        cluster.set_node("a", NodeState.READY, availability=Availability.ACTIVE)
    cluster.wait(60)
    assert cluster.where(id) == ["d" if loss == "removed" else "a", "b", "c"]


def test_old_tasks_stay_at_their_home_while_an_update_takes_their_volume_away() -> None:
    cluster = DataCluster()
    proxy, app = site(cluster, spec("app"))
    cluster.set_node("a", NodeState.DOWN)
    cluster.scale(app, 2)
    cluster.run(3)
    assert not any(
        "separate" in each.status.err for each in cluster.waiting(app)
    )  # that would start one empty
    cluster.holds = lambda task, state: task.service_id == app and state is TaskState.RUNNING
    cluster.update(app, lambda spec: with_mounts(spec, mount("other")))
    cluster.wait(200)
    assert [each for each in "abc" if cluster.location(each)] == ["a"]
    assert cluster.where(proxy) == []
