"""One volume name stays one set of files, and a database's files have one server."""

import pytest
from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Task
from covey.model.reasons import TaskReason, with_error
from covey.model.specs import Mount, ServiceMode, ServiceSpec, SpreadPreference
from covey.model.states import Availability, NodeState, ServiceModeKind, TaskState, UpdateState
from covey.parse.labelled_options import VOLUME_SHARING, follow_labels
from covey.validation.backups import backup_risks
from manager.control.services.volume_notes import sharing_notes, volume_warnings
from manager.control.volumes.empty_start import start_empty
from manager.volumes.claims import forget_node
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
    ("app", "found", "is_noted"),
    [
        (spec("app", "replicas=3", sharing="separate"), "", False),
        (spec("app", "replicas=3", database="postgres"), "", True),
        (spec("app", "replicas=3"), "etcd", True),
        (spec("app", "replicas=3", sharing="shared"), "etcd", True),
        (one_per_node(spec("app", "replicas=3")), "", True),
    ],
)
def test_which_replicas_are_not_gathered(app: ServiceSpec, found: str, is_noted: bool) -> None:
    cluster = DataCluster()
    cluster.databases["svc-app"] = found
    _, id = site(cluster, app)
    assert sorted(cluster.where(id)) == ["a", "b", "c"]
    assert (
        "separate copies on nodes a, b" in "".join(sharing_notes(cluster.tables, cluster.service(id)))
    ) is is_noted


def test_an_uploaded_database_file_does_not_split_a_shared_volume() -> None:
    cluster = DataCluster()
    _, app = site(cluster, spec("app", "replicas=2"))
    cluster.databases[app] = "PostgreSQL"
    cluster.crash(app)
    cluster.run(8)
    cluster.scale(app, 3)
    cluster.run(2)
    assert cluster.where(app) == ["a"] * 3


def test_an_upgrade_moves_no_task_and_replicas_keep_their_copies() -> None:
    cluster = DataCluster(agents=5)
    proxy = cluster.create(spec("proxy", "constraint=node.hostname==b", READ))
    app = cluster.deploy("app", "replicas=3")
    before = cluster.live(app) + cluster.live(proxy)
    for name in "abc":
        cluster.describe(name, feature_level=FEATURE_LEVEL)
    cluster.new_leader()
    cluster.run(2)
    assert cluster.live(app) + cluster.live(proxy) == before
    cluster.crash(app)
    cluster.scale(app, 5)
    cluster.run(10)
    assert cluster.where(app) == ["a", "b", "c", "b", "b"]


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
    assert [each.status.reason for each in cluster.live(db)] == ["", TaskReason.AWAITS_DATABASE]


FIRST = "order=start-first"


@pytest.mark.parametrize(
    ("before", "after", "has_proxy", "expected"),
    [
        (spec("app"), spec("app", FIRST), False, "write to volume data at the same time"),
        (spec("app", FIRST), spec("app", f"{FIRST} image=next"), False, ""),
        (spec("app"), spec("app", FIRST, READ), False, ""),
        (spec("app"), spec("app", FIRST, sharing="shared"), False, ""),
        (spec("app", FIRST), spec("app", f"{FIRST} image=next", database="redis"), False, "using stop-first"),
        (spec("app"), spec("app", "replicas=2"), False, "get separate copies of volume data"),
        (spec("app", "replicas=3"), spec("app", "replicas=2"), False, "scaling down leaves"),
        (spec("app"), spec("app", "replicas=2", sharing="separate"), True, ""),
        (spec("app", "", NFS), spec("app", "replicas=2", NFS), True, ""),
        (spec("app", "", NFS), spec("app", "replicas=2", NFS, database="redis"), False, "on all nodes share"),
        (
            spec("app"),
            spec("app", "replicas=2", mount("data-{{.Task.Slot}}")),
            False,
            "the empty volume data-1",
        ),
        (spec("app"), spec("app", "replicas=2"), True, "depend on that one node"),
        (spec("app"), spec("app", "replicas=2", sharing="shared"), True, ""),
        (spec("app"), one_per_node(spec("app", "replicas=2")), True, "--replicas-max-per-node"),
        (
            spec("app"),
            spec("app", "constraint=node.hostname==c"),
            False,
            "leave its data in volume data on node a",
        ),
        (spec("app"), spec("app", "replicas=2", database="redis"), True, "replicas of a database"),
        (spec("app"), spec("app", "replicas=4", DATA, "separate", "redis"), True, "only one of them can run"),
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
        (spec("app", "replicas=3 image=rabbitmq:4"), []),
        (replace(APP, task=replace(APP.task, placement=BY_ZONE)), []),
        (APP, [one_per_node(READERS)]),
        (APP, [with_mounts(READERS, OWN, READ)]),
        (APP, [replace(READERS, mode=ServiceMode(ServiceModeKind.GLOBAL))]),
        (APP, [spec(f"on-{node}", f"constraint=node.hostname=={node}", READ) for node in "ab"]),
        (APP, [with_mounts(READERS, READ, PRIVATE), one_per_node(spec("far", "replicas=3", PRIVATE))]),
    ],
)
def test_replicas_that_belong_apart_start_together_on_different_nodes(
    app: ServiceSpec, others: list[ServiceSpec]
) -> None:
    cluster = DataCluster()
    cluster.holds = lambda task, state: state is TaskState.RUNNING  # each needs its peers to become healthy
    specs, ids = (app, spec("uploader", "", READ), *others), list[str]()
    risks = cluster.risks_of(lambda: ids.extend(map(cluster.create, specs)))
    warnings = [*volume_warnings(cluster.tables, app, None), *(each.text for each in risks)]
    assert "separate copies of volume data" in "".join(warnings)
    cluster.run(3)
    assert sorted(task.node_id for task in cluster.live(ids[0])) == ["a", "b", "c"]
    assert not any(map(cluster.waiting, ids))


def test_a_reader_with_a_cache_does_not_split_the_uploads() -> None:
    cluster = DataCluster()
    ids = [cluster.create(each) for each in (APP, with_mounts(READERS, READ, PRIVATE))]
    cluster.run(5)
    assert [cluster.where(id) for id in ids] == [["a"] * 3] * 2


@pytest.mark.parametrize("archive", [READ, DATA])
@pytest.mark.parametrize("replicas", [1, 3])
@pytest.mark.parametrize("image", ["postgres", "custom"])
def test_an_archive_does_not_draw_standbys_onto_one_data_directory(
    archive: Mount, replicas: int, image: str
) -> None:
    cluster = DataCluster()
    cluster.deploy("primary")
    cluster.databases["svc-standby"] = "PostgreSQL"
    id = cluster.create(with_mounts(spec("standby", f"replicas={replicas} image={image}"), PRIVATE, archive))
    cluster.run(3)
    cluster.scale(id, 3)
    cluster.run(3)
    assert cluster.where(id) == ["a", "b", "c"]
    cluster.update(id, lambda same: same, force=True)
    cluster.wait(40)
    assert cluster.where(id) == ["a", "b", "c"]


def test_members_wait_forever_only_for_their_own_data() -> None:
    cluster = DataCluster()
    cluster.deploy("certificates")
    members = with_mounts(APP, OWN, READ)
    assert "all may run on one node" in "".join(volume_warnings(cluster.tables, members, None))
    id = cluster.create(one_per_node(members))
    cluster.wait(200)
    assert cluster.where(id) == ["a", "b", "c"]
    assert "merge" not in "".join(sharing_notes(cluster.tables, cluster.service(id)))
    cluster.update(id, lambda _: members, force=True)
    cluster.wait(40)
    assert cluster.where(id) == ["a", "b", "c"]
    cluster.set_node("b", NodeState.DOWN)
    cluster.wait(200)
    assert cluster.where(id) == ["a", "c"]


def test_declaring_a_database_is_not_called_useless_without_backups() -> None:
    (doubt,) = backup_risks(spec("db", database="postgres"))
    assert "makes no backups" in doubt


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


@pytest.mark.parametrize(
    ("app", "other"), [(with_mounts(APP, OWN, DATA), READERS), (APP, one_per_node(READERS))]
)
def test_sharing_is_not_advised_where_it_would_break_the_stack(app: ServiceSpec, other: ServiceSpec) -> None:
    cluster = DataCluster()
    cluster.create(other)
    (warning,) = volume_warnings(cluster.tables, app, None)
    assert "--volume-sharing shared" not in warning


@pytest.mark.parametrize("loss", ["down", "drained", "removed"])
def test_a_database_that_loses_its_node_does_not_start_on_the_files_of_another_replica(loss: str) -> None:
    cluster = DataCluster()
    id = cluster.deploy("db", "replicas=3 image=postgres")
    if loss == "drained":
        cluster.set_node("a", availability=Availability.DRAIN)
    else:
        cluster.set_node("a", NodeState.DOWN)
    cluster.wait(200)
    if loss == "removed":
        cluster.write(lambda draft: forget_node(draft, "a", "a"))
        cluster.wait(10)
    assert cluster.where(id) == ["b", "c"]
    (pending,) = (each for each in cluster.live(id) if not each.node_id)
    assert "another replica's database" in pending.status.err
    cluster.update(id, lambda same: same, force=True)
    cluster.wait(200)
    assert cluster.where(id) == ["b", "c"]
    cluster.set_node("a", NodeState.READY, availability=Availability.ACTIVE)
    cluster.wait(60)
    assert cluster.where(id) == ["a", "b", "c"]


def test_old_tasks_stay_gathered_while_an_update_takes_their_volume_away() -> None:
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


def test_constraints_that_no_node_meets_yet_exclude_the_node_of_a_volume_too() -> None:
    cluster = DataCluster()
    cluster.volume("b", "data", used=True)
    (warning,) = volume_warnings(cluster.tables, spec("app", "constraint=node.labels.disk==ssd"), None)
    assert "its constraints exclude node b, which has volume data" in warning
