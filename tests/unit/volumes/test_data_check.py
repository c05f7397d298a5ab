"""The one check of changes: what it reports happens, and what it does not report keeps the files."""

import pytest
from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import MountInspection, Node
from covey.model.risks import RiskKind
from covey.model.specs import ClusterSpec, DataWait, Mount, ServiceMode, UpdateConfig
from covey.model.states import Availability, MountKind, NodeState, ServiceModeKind, TaskState, UpdateOrder
from covey.model.volume_moves import PlannedMove
from covey.model.volumes import ANONYMOUS_LABEL, FOLDERS_LABEL
from manager.control.nodes import remove_node
from manager.control.volumes.move_plan import plan_drain
from manager.control.volumes.moves import begin_move
from manager.control.volumes.other_copy import use_volume
from manager.orchestrator import revisions, trials
from tests.support.planners.data_cluster import DataCluster, with_constraints, with_mounts
from tests.support.planners.moving_cluster import MovingCluster
from tests.support.planners.problems import problems_of
from tests.support.planners.scenario import FRESH, spec_with

NO_FILES, OLDER, OTHER = RiskKind.NO_FILES, RiskKind.OLDER_FILES, RiskKind.OTHER_FILES
REFUSING = ClusterSpec(data_wait=DataWait(), refuse_risky_changes=True)


def volume(name="data", target="/data", **fields):
    return Mount(MountKind.VOLUME, name, target, **fields)


def folder(source="/srv/data", target="/data", **fields):
    return Mount(MountKind.BIND, source, target, **fields)


def nfs(name="data", export=":/export"):
    return volume(name, volume_options={"type": "nfs", "device": export, "o": "addr=192.0.2.9,password=x"})


def service(words="", *mounts, name="db", sharing="", wait_ns=None, **fields):
    spec = with_mounts(spec_with(replace(FRESH, name=name, **fields), words.split()), *mounts or [volume()])
    placement = replace(spec.task.placement, volume_sharing=sharing, data_wait_ns=wait_ns)
    return replace(spec, task=replace(spec.task, placement=placement))


def started(spec, cluster=None):
    cluster = cluster or DataCluster()
    cluster.create(spec)
    cluster.run(3)
    return cluster


def kinds(cluster, change, **options):
    found = [each.kind for each in cluster.risks_of(change, **options)]
    cluster.wait(20)
    return found


def updated(cluster, change, id="svc-db", **options):
    return kinds(cluster, lambda: cluster.update(id, change), **options)


def mounting(*mounts):
    return lambda spec: with_mounts(spec, *mounts)


def on(node):
    return lambda spec: with_constraints(spec, f"node.id=={node}")


def removed(cluster, node):
    cluster.set_node(node, NodeState.DOWN)
    cluster.run(1)
    return kinds(cluster, lambda: cluster.write(lambda draft: remove_node(draft, node, force=False)))


def inspected(cluster, **found):
    for task in cluster.running("svc-db"):
        status = replace(task.status, inspection=MountInspection(**found))
        cluster.write(lambda draft, task=task, status=status: draft.put(replace(task, status=status)))


def problems(cluster):
    return [f"{each.kind}: {each.text}" for each in problems_of(cluster) if each.kind.startswith("data-")]


BOUND = {"type": "none", "o": "bind", "device": "/srv/data"}
TMPFS = Mount(MountKind.TMPFS, "", "/data")


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        ([volume()], [volume("renamed")], [NO_FILES]),
        ([volume()], [], [NO_FILES]),
        ([volume()], [volume("")], [NO_FILES]),
        ([volume()], [TMPFS], [NO_FILES]),
        ([volume()], [volume("data-{{.Task.ID}}")], [NO_FILES]),
        ([volume()], [volume("data-{{.Task.Slot}}")], [NO_FILES]),
        ([volume()], [volume(target="/srv")], [NO_FILES]),
        ([volume(target="/pg/data")], [volume(target="/pg")], [OTHER]),
        ([volume()], [volume(subpath="part")], [OTHER]),
        ([volume()], [volume(), volume("new", "/data/uploads")], [NO_FILES]),
        ([volume()], [folder()], [OTHER]),
        ([volume()], [nfs()], [OTHER]),
        ([volume(), volume("b", "/b")], [volume("b"), volume(target="/b")], [OLDER, OLDER]),
        ([folder()], [folder("/home/other/data")], [OTHER]),
        ([folder()], [volume()], [NO_FILES]),
        ([nfs()], [nfs(export=":/other")], [OTHER]),
        ([volume()], [volume(target="/data/")], []),
        ([volume()], [volume(read_only=True)], []),
        ([volume()], [volume(), volume("logs", "/logs"), folder("/etc/app.ini", "/data/app.ini")], []),
        ([volume(subpath="part", target="/data/part")], [volume()], []),
        ([folder()], [folder("/srv/./data/")], []),
        ([folder()], [folder("/srv", "/")], []),
        ([folder()], [volume("alias", volume_options=BOUND)], []),
        ([nfs()], [nfs("renamed")], []),
        ([folder(read_only=True)], [folder("/other", read_only=True)], []),
        ([folder("/var/run/docker.sock")], [], []),
        ([volume("")], [volume()], []),
        ([TMPFS], [volume()], []),
    ],
)
def test_changes_of_mounts(before, after, expected) -> None:
    cluster = started(service("", *before))
    assert updated(cluster, mounting(*after)) == expected
    assert bool(problems(cluster)) == bool(expected)
    assert updated(cluster, lambda spec: spec_with(spec, ["image=next"])) == []


PG = "/var/lib/postgresql/data"


def with_settings(spec, env=(), args=()):
    return replace(spec, task=replace(spec.task, container=replace(spec.task.container, env=env, args=args)))


@pytest.mark.parametrize(
    ("image", "mount", "before", "after", "expected"),
    [
        ("postgres", volume(target=PG), {}, {"env": (f"PGDATA={PG}/pgdata",)}, [OTHER]),
        ("postgres", folder(target=PG), {"env": (f"PGDATA={PG}/pgdata",)}, {}, [OTHER]),
        ("postgres", volume(target=PG), {}, {"env": ("PGDATA=/unmounted",)}, [OTHER]),
        ("mariadb", volume(), {"args": ("--datadir=/data/a",)}, {"args": ("--datadir", "/data/b")}, [OTHER]),
        ("postgres", volume(target=PG), {}, {"env": (f"PGDATA={PG}/",)}, []),
        (
            "postgres",
            volume(target="/var/lib/postgresql"),
            {},
            {"env": ("PGDATA=/var/lib/postgresql/18/docker",)},
            [],
        ),
        (
            "postgres",
            volume(target=PG),
            {"args": ("sleep", "9")},
            {"env": ("PGDATA=/b",), "args": ("sleep", "9")},
            [],
        ),
        ("web", volume(), {"args": ("--dir", "/data/a")}, {"args": ("--dir", "/data/b")}, []),
    ],
)
def test_another_data_directory(image, mount, before, after, expected) -> None:
    cluster = started(with_settings(service(f"image={image}", mount), **before))
    assert updated(cluster, lambda spec: with_settings(spec, **after)) == expected
    assert updated(cluster, lambda spec: spec_with(spec, [f"image={image}:next"])) == []


def test_a_bind_mount_of_a_file_is_no_data() -> None:
    cluster = started(service("", folder("/home/a/Caddyfile")))
    inspected(cluster, file_targets=("/data",))
    assert updated(cluster, mounting(folder("/home/b/Caddyfile"))) == []


def test_a_return_gives_the_older_files_and_ends_the_problem() -> None:
    cluster = started(service())
    (risk,) = cluster.risks_of(lambda: cluster.update("svc-db", mounting(volume("new"))))
    assert risk.text.startswith(
        "task db.1 will have the empty volume new at /data, instead of its data in volume data"
    )
    cluster.wait(20)
    (problem,) = problems(cluster)
    assert "db has left its earlier data in volume data, which was at /data" in problem
    assert updated(cluster, mounting(volume())) == [OLDER]
    assert problems(cluster) == []


@pytest.mark.parametrize(("first", "second"), [(volume(), volume("new")), (folder(), folder("/other"))])
def test_the_way_back_is_named_and_nothing_is_to_be_copied_over_the_data(first, second) -> None:
    cluster = started(service("", first))
    updated(cluster, mounting(second))
    assert "`) and --accept-risk" in "".join(each.remedy for each in problems_of(cluster))
    (risk,) = cluster.risks_of(lambda: cluster.update("svc-db", mounting(first)))
    assert "a return to earlier files" in risk.text
    assert "copy" not in risk.text


@pytest.mark.parametrize(
    ("before", "after", "ending"),
    [
        (volume(), [volume("new")], "covey volume restore --node NODE new FILE)"),
        (volume(), [volume("taken")], "leave the mounts as they were"),
        (
            volume(),
            [volume(), volume("new", "/data/up")],
            "as they were, or first stop the service and copy the files",
        ),
        (folder(), [folder("/b")], "same folder as before), or first stop the service and copy the files"),
    ],
)
def test_the_remedy_fits_the_change_of_mounts(before, after, ending) -> None:
    cluster = started(service("", before))
    cluster.volume("a", "taken", used=True)
    (risk,) = cluster.risks_of(lambda: cluster.update("svc-db", mounting(*after)))
    assert risk.text.endswith(ending)


def test_the_flag_accepts_what_was_left_before() -> None:
    cluster = started(service("", folder()))
    updated(cluster, mounting(folder("/other")), accepted=True, named=["db"])
    assert problems(cluster)
    kinds(cluster, lambda: cluster.write(lambda _: None), accepted=True, named=["db"])
    assert problems(cluster) == []


def test_undoing_an_update_that_never_started_is_no_risk() -> None:
    cluster = started(service())
    cluster.holds = lambda task, state: state is TaskState.READY
    assert updated(cluster, mounting(volume("new"))) == [NO_FILES]
    assert updated(cluster, lambda spec: spec_with(spec, ["image=next"])) == [], "it was reported before"
    assert updated(cluster, mounting(volume())) == []


def test_a_volume_that_a_restore_has_filled_is_no_surprise() -> None:
    cluster = started(service())
    cluster.volume("b", "new", used=True, restored_ns=1)
    assert updated(cluster, mounting(volume("new"))) == []
    assert cluster.where("svc-db") == ["b"]


@pytest.mark.parametrize("gone", ["removed", "scaled to 0", "stopped"])
@pytest.mark.parametrize(
    ("old", "new", "kind"), [(volume(), volume("new"), NO_FILES), (folder(), folder("/b"), OTHER)]
)
def test_a_service_without_tasks_still_has_its_data(gone, old, new, kind) -> None:
    labels = {FOLDERS_LABEL: "/data"}
    cluster = started(service("", old, labels=labels))
    {"removed": cluster.remove, "stopped": cluster.stop}.get(gone, lambda id: cluster.scale(id, 0))("svc-db")
    cluster.wait(20)
    if gone == "removed":
        assert kinds(cluster, lambda: cluster.create(service("", new, labels=labels), "again")) == [kind]
    else:
        assert updated(cluster, mounting(new)) == [kind]
        assert kinds(cluster, lambda: cluster.scale("svc-db", 1)) == []


def test_a_service_is_created_again_without_a_risk_also_after_an_earlier_renaming() -> None:
    cluster = started(service())
    updated(cluster, mounting(volume("new")))
    cluster.remove("svc-db")
    cluster.wait(20)
    again = service("", volume("new"), volume("cache", "/cache"))
    assert kinds(cluster, lambda: cluster.create(again, "again")) == []


def test_new_anonymous_volumes_of_a_project_were_asked_for() -> None:
    labels = {ANONYMOUS_LABEL: "", "covey.stack.made-by": "compose"}
    cluster = started(service("", volume("one", labels=labels)))
    assert updated(cluster, mounting(volume("two", labels=labels))) == []
    assert updated(cluster, mounting(volume("named"))) == [NO_FILES]


def test_constraints_that_leave_the_data_and_return_to_an_older_copy() -> None:
    cluster = started(service())
    assert updated(cluster, on("a")) == []
    assert updated(cluster, on("b")) == [NO_FILES]
    cluster.wait(2 * 86_400 / 1000)
    assert "covey volume use data --node a" in "".join(problems(cluster))
    assert updated(cluster, on("a")) == [OLDER]
    assert cluster.where("svc-db") == ["a"]


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        (service(), [NO_FILES]),
        (service("replicas=3"), [NO_FILES]),
        (service("constraint=node.id==a", folder()), [OTHER]),
        (service("", folder(), labels={FOLDERS_LABEL: "/data"}), [OTHER]),
        (service("", nfs()), []),
        (service(wait_ns=10**9), []),
        (service("replicas=3", sharing="separate"), []),
        (service("replicas=3 image=postgres", sharing="separate"), [NO_FILES]),
        (service("replicas=3", volume("d-{{.Task.Slot}}"), sharing="separate"), [NO_FILES]),
        (replace(service(), mode=ServiceMode(ServiceModeKind.GLOBAL)), []),
    ],
)
def test_removing_the_node_with_the_data(spec, expected) -> None:
    cluster = started(spec)
    found = removed(cluster, "a")
    assert [NO_FILES if spec.mode.replicas > 1 else each for each in found] == expected


def test_removing_a_node_with_files_that_are_no_longer_mounted_is_no_risk() -> None:
    cluster = started(service("", folder(), labels={FOLDERS_LABEL: "/data"}))
    updated(cluster, lambda spec: on("b")(with_mounts(spec, volume())))
    assert removed(cluster, "a") == []


def test_a_slot_stays_with_its_folder_through_updates_and_crashes() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", "cpus=1.5", folder())
    assert updated(cluster, lambda spec: spec_with(spec, ["image=next"])) == []
    assert cluster.where(id) == ["c"]
    cluster.crash(id)
    cluster.wait(20)
    assert updated(cluster, mounting(folder(), volume("new", "/new"))) == []
    assert cluster.where(id) == ["c"]


def test_a_task_that_fails_over_without_its_folder_is_a_problem() -> None:
    cluster = started(service("", folder()))
    cluster.set_node("a", NodeState.DOWN)
    cluster.wait(60)
    assert cluster.where("svc-db") == ["b"]
    (problem,) = problems(cluster)
    assert "db.1 started with this node's folder /srv/data: its earlier data is on node a" in problem


@pytest.mark.parametrize(
    ("spec", "shared", "expected"),
    [
        (service("", folder()), (), [OTHER]),
        (service("", folder()), ("/data",), []),
        (service("constraint=node.id==a", folder()), (), []),
        (service("replicas=3", folder()), (), []),
        (service("", folder(), volume("v", "/v")), (), []),
        (service(), (), []),
    ],
)
def test_a_drain_is_a_risk_only_for_a_task_that_would_not_wait(spec, shared, expected) -> None:
    cluster = started(spec)
    inspected(cluster, shared_targets=shared)
    assert kinds(cluster, lambda: cluster.set_node("a", availability=Availability.DRAIN)) == expected


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        (service("image=postgres"), [RiskKind.SECOND_COPY]),
        (service("image=postgres", folder()), [RiskKind.SECOND_COPY]),
        (service(sharing="exclusive"), [RiskKind.SECOND_COPY]),
        (service("image=postgres", nfs()), [RiskKind.SHARED_FILES]),
        (service("image=postgres", nfs(), sharing="separate"), [RiskKind.SHARED_FILES]),
        (service("image=postgres", sharing="separate"), []),
        (service("image=postgres", volume("d-{{.Task.Slot}}")), []),
        (service("image=postgres constraint=node.id==a"), []),
        (service(), []),
    ],
)
def test_a_second_replica_of_a_database(spec, expected) -> None:
    cluster = started(spec)
    assert kinds(cluster, lambda: cluster.scale("svc-db", 2)) == expected
    is_split = RiskKind.SECOND_COPY in expected
    assert ["the database in" in each for each in problems(cluster)] == [is_split] * (
        is_split or spec == service()
    )
    assert (
        updated(
            cluster,
            lambda spec: spec_with(
                spec, ["image=postgres:18" if "postgres" in spec.task.container.image else "image=next"]
            ),
        )
        == []
    )
    assert kinds(cluster, lambda: cluster.scale("svc-db", 1)) == []
    assert problems(cluster) == []


def test_another_service_on_the_files_of_a_database() -> None:
    cluster = started(service("image=postgres"))
    assert kinds(cluster, lambda: cluster.create(service("image=postgres", name="here"))) == []
    away = service("image=postgres constraint=node.id==b", name="away")
    assert kinds(cluster, lambda: cluster.create(away)) == [RiskKind.SECOND_COPY]
    assert "separate copies on nodes a, b" in "".join(problems(cluster))


def test_two_services_on_a_file_server_unless_one_is_stopped() -> None:
    cluster = started(service("image=postgres", nfs()))
    assert kinds(cluster, lambda: cluster.create(service("", nfs(), name="backup"))) == []
    cluster.stop("svc-db")
    cluster.wait(20)
    assert kinds(cluster, lambda: cluster.create(service("image=postgres", nfs("alias"), name="new"))) == []
    assert kinds(cluster, lambda: cluster.stop("svc-db", stopped=False)) == [RiskKind.SHARED_FILES]


def test_split_uploads_are_a_problem_until_they_are_declared() -> None:
    cluster = started(service("replicas=3", volume(), volume("logs", "/logs")))
    started(service("", volume(read_only=True), name="nginx"), cluster)
    problem, of_logs = problems(cluster)
    assert "volume logs of db has separate copies" in of_logs
    assert "volume data of db, nginx has separate copies" in problem
    assert "covey service update --volume-sharing separate db" in problem
    updated(cluster, lambda _: service("replicas=3", volume(), volume("logs", "/logs"), sharing="separate"))
    assert problems(cluster) == []


def test_a_refusal_changes_nothing_and_names_the_way_out() -> None:
    cluster = started(service(), DataCluster(REFUSING))
    index = cluster.tables.index
    with pytest.raises(
        FailedPrecondition, match=r"(?s)task db\.1 will have .*\nThis cluster refuses.*--accept-risk"
    ):
        updated(cluster, mounting(volume("new")))
    assert cluster.tables.index == index
    assert updated(cluster, mounting(volume("new")), accepted=True) == [NO_FILES]


@pytest.mark.parametrize(
    ("spec", "stays"),
    [
        (service("replicas=2", sharing="separate"), [2]),
        (service("replicas=2"), [1]),
        (service("replicas=2 image=postgres", sharing="separate"), [1]),
        (service("replicas=2", volume("d-{{.Task.Slot}}"), sharing="separate"), [1]),
    ],
)
def test_scaling_down_keeps_the_slot_that_serves_only_if_copies_are_dispensable(spec, stays) -> None:
    cluster = started(spec)
    cluster.set_node("a", NodeState.DOWN)
    cluster.run(1)
    cluster.scale("svc-db", 1)
    cluster.run(3)
    assert [each.slot for each in cluster.live("svc-db")] == stays


def rejoined(cluster):
    cluster.set_node("a", NodeState.DOWN)
    cluster.run(1)
    old = cluster.tables.get(Node, "a")
    cluster.node("a2", cpus=2, memory=1 << 30)
    cluster.describe("a2", hostname="a", feature_level=old.description.feature_level)
    cluster.volume("a2", "data", used=True)
    cluster.run(3)
    (waiting,) = cluster.waiting("svc-db")
    return waiting.status.err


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


# --- old copies, and slots whose tasks do not show what they have ---


def moved(spec=None):
    cluster = started(spec or service(), MovingCluster())
    cluster.move("b")
    return cluster


def test_a_new_replica_gets_an_old_copy_last_and_only_after_a_report() -> None:
    cluster = moved()
    assert kinds(cluster, lambda: cluster.scale("svc-db", 2)) == []
    assert cluster.where("svc-db") == ["b", "c"]
    (risk,) = cluster.risks_of(lambda: cluster.scale("svc-db", 3))
    assert "a task of db will have older files at /data" in risk.text
    assert "covey volume rm --node a data" in risk.text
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


def test_a_renamed_service_gets_the_copy_of_the_first_replica() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", "", volume())
    cluster.scale(id, 2)
    cluster.wait(20)
    cluster.remove(id)
    cluster.wait(20)
    assert started(service(name="new"), cluster).where("svc-new") == ["c"]


def test_the_node_of_a_service_without_replicas_has_its_data() -> None:
    cluster = started(service())
    cluster.scale("svc-db", 0)
    cluster.wait(20)
    assert removed(cluster, "a") == [NO_FILES]


@pytest.mark.parametrize("old", [folder(), nfs()])
def test_a_service_without_replicas_has_data_that_no_slot_claims(old) -> None:
    cluster = started(service("", old))
    cluster.scale("svc-db", 0)
    cluster.wait(20)
    assert updated(cluster, lambda spec: spec_with(spec, ["image=next"])) == []
    assert updated(cluster, mounting(folder("/other"))) == [OTHER]
    never_ran = started(service("replicas=0", old))
    assert updated(never_ran, mounting(folder("/other"))) == []


def test_a_reader_has_data_in_the_copy_that_the_writer_has_left() -> None:
    cluster = started(service("", volume(read_only=True), name="web"), started(service()))
    updated(cluster, on("b"))
    assert updated(cluster, mounting(volume("new")), "svc-web") == [NO_FILES]


def test_a_slot_has_the_files_of_the_task_that_still_runs() -> None:
    cluster = started(service(update=UpdateConfig(order=UpdateOrder.START_FIRST)))
    cluster.holds = lambda task, state: state is TaskState.RUNNING
    assert updated(cluster, mounting(volume("new"))) == [NO_FILES]
    assert [each.status.state for each in cluster.live("svc-db")].count(TaskState.STARTING) == 1
    assert kinds(cluster, lambda: cluster.roll_back("svc-db")) == []
    (risk,) = cluster.risks_of(lambda: cluster.update("svc-db", mounting()))
    assert "its data in volume data" in risk.text


def test_a_volume_that_was_given_up_for_a_folder_is_not_missed_again() -> None:
    cluster = started(service())
    assert updated(cluster, mounting(folder())) == [OTHER]
    cluster.remove("svc-db")
    cluster.wait(20)
    assert kinds(cluster, lambda: cluster.create(service("", folder()), "again")) == []


def test_what_a_node_has_seen_of_one_mount_says_nothing_of_the_next() -> None:
    cluster = started(service("image=postgres", folder()))
    inspected(cluster, shared_targets=("/data",), unreadable_targets=("/data",))
    changed = updated(cluster, lambda spec: spec_with(with_mounts(spec, volume()), ["replicas=2"]))
    assert changed == [NO_FILES, RiskKind.SECOND_COPY]


@pytest.mark.parametrize(
    ("args", "expected"),
    [
        (("sh", "-c", "pg_basebackup; sleep 1d"), []),
        (("sh", "-c", "exec /usr/bin/postgres"), [RiskKind.SHARED_FILES]),
        (("-c", "max_connections=9"), [RiskKind.SHARED_FILES]),
    ],
)
def test_a_tool_with_the_image_of_a_server_may_share_its_file_server(args, expected) -> None:
    cluster, other = started(service("image=postgres", nfs())), service("image=postgres", nfs(), name="other")
    other = replace(other, task=replace(other.task, container=replace(other.task.container, args=args)))
    assert kinds(cluster, lambda: cluster.create(other)) == expected


def test_a_host_that_has_joined_again_counts_once() -> None:
    cluster = started(service("image=postgres constraint=node.hostname==a"))
    rejoined(cluster)
    assert RiskKind.SECOND_COPY not in kinds(cluster, lambda: cluster.scale("svc-db", 2))


def test_removing_the_old_node_of_such_a_host_says_how_to_keep_its_folder() -> None:
    cluster = started(service("", folder(), labels={FOLDERS_LABEL: "/data"}))
    rejoined(cluster)
    (risk,) = cluster.risks_of(lambda: cluster.write(lambda draft: remove_node(draft, "a", force=False)))
    assert "covey service update --constraint-add node.id==a2 db" in risk.text


@pytest.mark.parametrize("prunes", [False, True])
def test_a_renamed_database_goes_to_its_folder(prunes: bool) -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", "image=postgres", folder())
    if prunes:
        cluster.remove(id)
    assert kinds(cluster, lambda: cluster.create(service("image=postgres", folder(), name="new"))) == []
    assert cluster.where("svc-new") == ["c"]


def test_a_database_that_cannot_go_to_its_folder_is_a_second_copy() -> None:
    cluster = started(service("image=postgres", folder()))
    other = service("image=postgres constraint=node.id==b", folder(), name="new")
    assert kinds(cluster, lambda: cluster.create(other)) == [RiskKind.SECOND_COPY]
    assert updated(cluster, lambda spec: spec_with(spec, ["image=postgres:2"])) == []
    assert updated(cluster, lambda spec: spec_with(spec, ["image=postgres:2"]), "svc-new") == []


def test_removing_the_node_of_an_earlier_volume_does_not_end_the_wait_for_the_present_one() -> None:
    cluster = started(service())
    updated(cluster, lambda spec: on("b")(with_mounts(spec, volume("new"))))
    updated(cluster, with_constraints)
    cluster.set_node("b", availability=Availability.DRAIN)
    cluster.wait(20)
    assert removed(cluster, "a") == []
    assert cluster.where("svc-db") == []
    assert len(cluster.waiting("svc-db")) == 1


def test_mounts_that_change_and_change_back_at_no_replicas_are_reported_once() -> None:
    cluster = started(service("", folder()))
    kinds(cluster, lambda: cluster.scale("svc-db", 0))
    assert updated(cluster, mounting(nfs())) == [OTHER]
    assert updated(cluster, lambda _: service("", folder())) == []


def test_a_folder_is_still_data_between_a_scale_from_zero_and_the_first_start() -> None:
    cluster = started(service("", folder()))
    kinds(cluster, lambda: cluster.scale("svc-db", 0))
    cluster.scale("svc-db", 1)
    assert updated(cluster, mounting(nfs())) == [OTHER]


@pytest.mark.parametrize("image", ["web", "postgres"])
def test_a_canary_goes_to_the_folder_of_its_slot(image: str) -> None:
    """After its promotion it is the slot's task."""
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", f"image={image}", folder())
    current, before = cluster.revision(id), cluster.service(id)
    spec = spec_with(current.spec, ["canary=1", f"image={image}:2"])
    after = revisions.next_revision(before, current, spec, cluster.rng)
    cluster.write(lambda draft: draft.put(trials.adopt_update(draft, before, current, after)))
    cluster.wait(20)
    assert sorted((each.canary, each.node_id) for each in cluster.live(id)) == [(False, "c"), (True, "c")]


def test_a_report_names_the_readers_that_follow_a_slot_to_its_new_copy() -> None:
    cluster = started(service("", volume(read_only=True), name="nginx"), started(service()))
    (risk,) = cluster.risks_of(lambda: cluster.update("svc-db", on("b")))
    assert risk.text.endswith("This also concerns nginx, whose next tasks read the new copy")


@pytest.mark.parametrize(
    ("mounts", "expected"), [([volume(), folder(target="/db")], [OTHER]), ([volume()], [])]
)
def test_a_move_that_takes_a_slot_away_from_its_folder(mounts, expected) -> None:
    cluster, move = started(service("", *mounts)), PlannedMove("move", "a", "b", ("data",))
    assert kinds(cluster, lambda: cluster.write(lambda draft: begin_move(draft, move))) == expected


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


def test_a_return_by_a_constraint_advises_no_move_over_the_earlier_data() -> None:
    cluster = started(service("constraint=node.id==a"))
    (risk,) = cluster.risks_of(lambda: cluster.update("svc-db", on("b")))
    assert "first remove its present constraint and move it (covey volume move" in risk.text
    cluster.wait(20)
    (risk,) = cluster.risks_of(lambda: cluster.update("svc-db", on("a")))
    assert "that is a return to earlier files" in risk.text
    assert "volume move" not in risk.text


def test_a_drain_leaves_a_separate_copy_that_no_node_can_take() -> None:
    assert plan_drain(started(service("replicas=3", sharing="separate")).tables, "a", {}) == []
    assert len(plan_drain(started(service("replicas=2", sharing="separate")).tables, "a", {})) == 1
    for spec in (service("replicas=3"), service("replicas=3 image=postgres", sharing="separate")):
        with pytest.raises(FailedPrecondition, match="no other node can take volume data"):
            plan_drain(started(spec).tables, "a", {})


def test_the_command_that_gives_a_copy_up_ends_the_problem() -> None:
    cluster = started(service())
    updated(cluster, on("b"))
    (problem,) = problems_of(cluster)
    assert "covey volume rm --force --node a data" in str(problem)
    cluster.remove_volume("a", "data")
    assert not problems_of(cluster)
