"""A slot stays on the node with its files, or the data check reports that it leaves."""

import pytest
from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.model.specs import DataWait, ServiceMode
from covey.model.states import Availability, NodeState, ServiceModeKind
from covey.model.volume_moves import PlannedMove
from covey.model.volumes import FOLDERS_LABEL
from manager.control.nodes import remove_node
from manager.control.volumes.move_plan import plan_drain
from manager.control.volumes.moves import begin_move
from manager.orchestrator import revisions, trials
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
    removed,
    service,
    started,
    updated,
    volume,
)
from tests.support.planners.data_cluster import DataCluster, with_constraints, with_mounts
from tests.support.planners.problems import problems_of
from tests.support.planners.scenario import FRESH, spec_with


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


def test_removing_the_node_of_an_earlier_volume_does_not_end_the_wait_for_the_present_one() -> None:
    cluster = started(service())
    updated(cluster, lambda spec: on("b")(with_mounts(spec, volume("new"))))
    updated(cluster, with_constraints)
    cluster.set_node("b", availability=Availability.DRAIN)
    cluster.wait(20)
    assert removed(cluster, "a") == []
    assert cluster.where("svc-db") == []
    assert len(cluster.waiting("svc-db")) == 1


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


@pytest.mark.parametrize("has_canary", [False, True])
def test_a_slot_stays_with_a_folder_that_no_longer_ties_it(has_canary: bool) -> None:
    """Its claim is left over, and binds nothing."""
    cluster = DataCluster()
    cluster.only("c")
    started(service("", folder(), labels={FOLDERS_LABEL: "/data"}), cluster)
    cluster.create(spec_with(replace(FRESH, name="load"), ["replicas=3"]))
    cluster.run(1)
    cluster.only("a", "b", "c")
    current, before = cluster.revision("svc-db"), cluster.service("svc-db")
    spec = spec_with(current.spec, ["canary=1"]) if has_canary else replace(current.spec, labels={})
    after = revisions.next_revision(before, current, spec_with(spec, ["image=web:2"]), cluster.rng)

    def update() -> None:
        cluster.write(lambda draft: draft.put(trials.adopt_update(draft, before, current, after)))

    assert kinds(cluster, update) == []
    assert [each.node_id for each in cluster.live("svc-db") if each.revision_id == after.id] == ["c"]
    assert kinds(cluster, lambda: cluster.set_node("c", availability=Availability.DRAIN)) == [OTHER]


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


@pytest.mark.parametrize(("first", "second"), ["ab", "ba"])
def test_a_slot_with_volumes_on_two_nodes_stays_with_the_one_in_use(first, second) -> None:
    old = volume("old", "/old")
    cluster = started(on(first)(service("replicas=2", old)))
    updated(cluster, lambda spec: on(second)(with_mounts(spec, volume())))
    assert updated(cluster, lambda _: service("replicas=2", old, volume())) == []
    cluster.wait(3 * DataWait().others_ns / 1e9)
    assert not cluster.waiting("svc-db")
    assert cluster.where("svc-db") == [second, second]


def test_a_slot_with_volumes_on_two_nodes_is_told_of_the_folder_that_it_leaves_after_its_wait() -> None:
    one, two = volume("one", "/one"), volume("two", "/two")
    cluster = started(on("a")(service("replicas=2", one)))
    updated(cluster, lambda spec: on("b")(with_mounts(spec, two)))
    updated(cluster, lambda spec: on("c")(with_mounts(spec, folder())))
    assert updated(cluster, lambda _: service("replicas=2", one, two, folder())) == [OTHER]
    cluster.wait(3 * DataWait().others_ns / 1e9)
    assert set(cluster.where("svc-db")) in ({"a"}, {"b"}, {"a", "b"})


def test_a_report_names_no_readers_that_are_being_removed() -> None:
    cluster = started(service("", volume(read_only=True), name="nginx"), started(service()))
    cluster.remove("svc-nginx")
    (risk,) = cluster.risks_of(lambda: cluster.update("svc-db", on("b")))
    assert "nginx" not in risk.text


def test_a_former_writer_that_leaves_a_copy_takes_no_other_service_off_it() -> None:
    cluster = started(service("", volume(read_only=True), name="web"), started(service()))
    updated(cluster, mounting(volume(read_only=True)))
    assert updated(cluster, on("b")) == [NO_FILES]
    assert cluster.where("svc-db") == ["b"]
    assert not cluster.location("a").superseded
    cluster.crash("svc-web")
    cluster.wait(20)
    assert cluster.where("svc-web") == ["a"]


def untied_and_sent_to_b() -> DataCluster:
    """The slot still claims the folder on node a."""
    cluster = started(service("", folder(), labels={FOLDERS_LABEL: "/data"}))
    assert updated(cluster, lambda _: on("b")(service("", folder()))) == [OTHER]
    return cluster


@pytest.mark.parametrize("node", ["a", "c"])
def test_a_claim_that_is_left_over_does_not_hide_the_folder_in_use(node: str) -> None:
    cluster = untied_and_sent_to_b()
    (risk,) = cluster.risks_of(lambda: cluster.update("svc-db", on(node)))
    assert "leave its data in folder /srv/data on node b" in risk.text


@pytest.mark.parametrize("labels", [{}, {FOLDERS_LABEL: "/data"}])
def test_nor_does_it_draw_the_slot_back(labels) -> None:
    cluster = untied_and_sent_to_b()
    assert updated(cluster, lambda _: service("image=next", folder(), labels=labels)) == []
    assert cluster.where("svc-db") == ["b"]


def test_a_reader_that_is_free_to_follow_the_writer_to_its_copy_is_no_risk() -> None:
    cluster = started(service("", volume(read_only=True), name="web"), started(service()))
    assert updated(cluster, on("b"), "svc-web") == [NO_FILES]
    started(replace(service(name="all"), mode=ServiceMode(ServiceModeKind.GLOBAL)), cluster)
    assert updated(cluster, with_constraints, "svc-web") == []
    assert cluster.where("svc-web") == ["b"]
    assert updated(cluster, on("a"), "svc-web") == [OTHER]


def test_a_restored_backup_on_a_node_that_is_down_does_not_make_a_removal_safe() -> None:
    cluster = started(service())
    cluster.only("a", "c")
    cluster.set_node("a", NodeState.DOWN)
    cluster.wait(20)
    cluster.volume("b", "data", used=True, restored_ns=cluster.now_ns())
    cluster.set_node("b", NodeState.DOWN, availability=Availability.ACTIVE)
    cluster.wait(20)
    assert cluster.location("a").restored_on == "b"
    assert removed(cluster, "a") == [OTHER]
    assert cluster.where("svc-db") == []
    cluster.set_node("b", NodeState.READY)
    cluster.wait(20)
    assert cluster.where("svc-db") == ["b"]


def released_from_data(*others) -> DataCluster:
    """The slot has left the volume `first` on c. Its node a, with `data`, is removed, and the others are paused."""
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", "", volume("first"))
    cluster.only("a")
    updated(cluster, mounting(volume(), *others))
    assert cluster.where(id) == ["a"]
    cluster.only()
    removed(cluster, "a")
    return cluster


@pytest.mark.parametrize(
    "mounts", [[volume("first")], [volume(), volume("first", "/first")]], ids=["instead", "too"]
)
def test_a_slot_that_has_given_up_one_volume_still_waits_for_another(mounts) -> None:
    cluster = released_from_data()
    updated(cluster, mounting(*mounts))
    cluster.only("b")
    cluster.run(3)
    assert cluster.where("svc-db") == []
    cluster.only("b", "c")
    cluster.run(3)
    assert cluster.where("svc-db") == ["c"]


@pytest.mark.parametrize(
    ("mounts", "expected"),
    [
        ([volume()], "data"),
        ([volume(), folder("/etc/new", "/etc/app", read_only=True)], "data"),
        ([volume(), volume("new", "/new")], "data"),
        ([volume("new")], None),
    ],
)
def test_a_task_says_that_it_starts_empty_as_long_as_it_mounts_the_lost_volume(mounts, expected) -> None:
    cluster = released_from_data(folder("/etc/old", "/etc/app", read_only=True))
    updated(cluster, mounting(*mounts))
    cluster.only("b")
    cluster.run(3)
    (task,) = cluster.running("svc-db")
    assert (task.missing_data and task.missing_data.volume) == expected


def test_a_stopped_slot_still_says_what_it_lacks_on_the_node_of_another_volume() -> None:
    cluster = started(service())
    cluster.stop("svc-db")
    cluster.run(1)
    removed(cluster, "a")
    cluster.volume("c", "more", used=True)
    updated(cluster, mounting(volume(), volume("more", "/more")))
    cluster.stop("svc-db", stopped=False)
    cluster.run(3)
    (task,) = cluster.running("svc-db")
    assert (task.node_id, task.missing_data.volume, task.missing_data.node_id) == ("c", "data", "a")


def test_a_removal_does_not_give_up_a_backup_that_is_restored_afterwards() -> None:
    cluster = started(service())
    cluster.stop("svc-db")
    cluster.run(1)
    assert removed(cluster, "a") == [NO_FILES]
    cluster.volume("b", "data", used=True, restored_ns=cluster.now_ns())
    cluster.only("c")
    cluster.stop("svc-db", stopped=False)
    cluster.wait(20)
    assert cluster.where("svc-db") == []
    cluster.only("b", "c")
    cluster.run(3)
    assert cluster.where("svc-db") == ["b"]


@pytest.mark.parametrize("is_paused", [False, True])
def test_a_removal_does_not_give_up_a_volume_on_another_node(is_paused) -> None:
    cluster = started(service())
    cluster.volume("b", "more", used=True)
    cluster.set_node("a", NodeState.DOWN)
    updated(cluster, mounting(volume(), volume("more", "/more")))
    cluster.only(*("c" if is_paused else "bc"))
    assert removed(cluster, "a") == [NO_FILES]
    assert cluster.where("svc-db") == ([] if is_paused else ["b"])


@pytest.mark.parametrize("is_stopped", [False, True])
@pytest.mark.parametrize("is_restored_first", [False, True])
def test_the_removal_of_a_second_node_with_the_awaited_copy_is_reported(
    is_stopped, is_restored_first
) -> None:
    cluster = started(service())
    cluster.only()
    cluster.stop("svc-db", is_stopped)
    cluster.set_node("a", NodeState.DOWN)
    cluster.wait(20)

    def restore() -> None:
        cluster.volume("b", "data", used=True, restored_ns=cluster.now_ns())
        cluster.set_node("b", NodeState.DOWN)

    steps = [restore, lambda: removed(cluster, "a")]
    for step in steps if is_restored_first else reversed(steps):
        step()
        cluster.wait(20)
    cluster.only("c")
    (risk,) = cluster.risks_of(lambda: cluster.write(lambda draft: remove_node(draft, "b", force=False)))
    assert (risk.kind, risk.service, risk.path) == (NO_FILES, "db", "/data")
    assert "start b again instead of removing it" in risk.text
    cluster.stop("svc-db", stopped=False)
    cluster.wait(20)
    assert cluster.where("svc-db") == ["c"]


def test_a_separate_replica_does_not_wait_for_another_copy_once_its_node_is_removed() -> None:
    cluster = started(service("replicas=2", sharing="separate"))
    kinds(cluster, lambda: cluster.scale("svc-db", 1))
    cluster.only("c")
    assert removed(cluster, "a") == []
    assert cluster.where("svc-db") == ["c"]
