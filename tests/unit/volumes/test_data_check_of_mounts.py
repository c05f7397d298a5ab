"""The data check reports the changes of mounts that give a slot other, older or no files."""

import pytest

from covey.errors import FailedPrecondition
from covey.model.objects import Task
from covey.model.specs import ClusterSpec, DataWait, Mount, UpdateConfig
from covey.model.states import MountKind, NodeState, TaskState, UpdateOrder
from covey.model.volumes import ANONYMOUS_LABEL, FOLDERS_LABEL
from tests.support.planners.data_changes import (
    NO_FILES,
    OLDER,
    OTHER,
    folder,
    inspected,
    kinds,
    mounting,
    nfs,
    on,
    problems,
    service,
    started,
    updated,
    volume,
)
from tests.support.planners.data_cluster import DataCluster
from tests.support.planners.problems import problems_of
from tests.support.planners.scenario import spec_with

REFUSING = ClusterSpec(data_wait=DataWait(), refuse_risky_changes=True)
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
            "(covey service stop db) and copy it (covey volume copy-folder --node a data:/up new)",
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
    updated(cluster, mounting(folder("/other")), named=["db"])
    assert problems(cluster)
    kinds(cluster, lambda: cluster.write(lambda _: None), accepted=True, named=["db"])
    assert problems(cluster) == []


@pytest.mark.parametrize("named", [[], ["db"]])
@pytest.mark.parametrize("mounts", [[volume("new")], [volume(), volume("new", "/data/up")], [folder()]])
def test_one_acceptance_is_enough(mounts, named) -> None:
    cluster = started(service())
    assert updated(cluster, mounting(*mounts), accepted=True, named=named)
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


def test_a_refusal_changes_nothing_and_names_the_way_out() -> None:
    cluster = started(service(), DataCluster(REFUSING))
    index = cluster.tables.index
    with pytest.raises(
        FailedPrecondition, match=r"(?s)task db\.1 will have .*\nThis cluster refuses.*--accept-risk"
    ):
        updated(cluster, mounting(volume("new")))
    assert cluster.tables.index == index
    assert updated(cluster, mounting(volume("new")), accepted=True) == [NO_FILES]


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


def test_an_old_task_on_a_lost_node_does_not_stand_for_a_slot_that_was_scaled_away() -> None:
    cluster = started(service())
    cluster.set_node("a", NodeState.DOWN)
    cluster.wait(20)
    updated(cluster, on("b"))
    updated(cluster, mounting(volume("new")))
    kinds(cluster, lambda: cluster.scale("svc-db", 0))
    assert [each.node_id for each in cluster.tables.all(Task)] == ["a"]
    assert updated(cluster, mounting(volume())) == [OLDER]


@pytest.mark.parametrize("mount", [nfs(), folder()], ids=["file server", "folder"])
def test_a_slot_remembers_its_files_through_more_rejected_tasks_than_its_history_holds(mount) -> None:
    cluster = started(service("", mount))
    (ran,) = cluster.running("svc-db")
    cluster.fails = lambda task: TaskState.FAILED if task.id == ran.id else TaskState.REJECTED
    cluster.wait(600)
    assert [each.status.state for each in cluster.tasks("svc-db")].count(TaskState.FAILED) == 1
    assert len(cluster.tasks("svc-db")) == 6
    cluster.fails = lambda task: None
    assert updated(cluster, mounting(volume("new"))) == [NO_FILES]
    assert len(cluster.tasks("svc-db")) == 5


def test_a_slot_that_has_run_without_its_earlier_volume_is_not_reported_again() -> None:
    cluster = started(service("replicas=2"))
    cluster.remove("svc-db")
    cluster.wait(20)
    bare = mounting()(service("replicas=2"))
    assert kinds(cluster, lambda: cluster.create(bare, "again")) == [NO_FILES]
    assert kinds(cluster, lambda: cluster.scale("again", 1)) == []
    assert kinds(cluster, lambda: cluster.scale("again", 2)) == []
