"""The leader keeps a standby on a node that could run the tasks, says how far behind it is, and never costs data."""

from contextlib import nullcontext
from copy import deepcopy

import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import Corrupt, FailedPrecondition, InvalidArgument, Unavailable
from covey.model.data_reports import left_data
from covey.model.nodes.conditions import EFFECT_EXCLUDE
from covey.model.objects import NodeCondition
from covey.model.reasons import TaskReason
from covey.model.specs import Mount
from covey.model.standbys import is_restarting
from covey.model.states import Availability, MountKind, NodeState, VolumeFault
from covey.parse.labelled_options import STANDBY
from covey.validation.validate import check_service, doubts_about
from manager.control.nodes import remove_node
from manager.control.services.standby_notes import standby_warnings
from manager.metrics.manager_metrics import ManagerFacts, manager_families
from tests.fakes.fake_standbys import Committed, Snapshot
from tests.support.planners.backup_clusters import backup_of, restore
from tests.support.planners.data_cluster import mount, with_constraints, with_mounts
from tests.support.planners.problems import problems_of
from tests.support.planners.scenario import FRESH, spec_with
from tests.support.planners.standby_cluster import INTERVAL_NS, StandbyCluster

OBSTACLE_S = limits.standby_obstacle_ms // 1000
COVERED = replace(with_mounts(FRESH, mount("data")), name="db", standby_ns=INTERVAL_NS)


def troubles(cluster: StandbyCluster) -> list[str]:
    return [f"{e.kind}: {e.cause}: {e.detail}" for e in problems_of(cluster) if e.kind.startswith("standby")]


# --- the option ---


@pytest.mark.parametrize(
    ("text", "seconds"), [("on", 10), (" True", 10), ("1s", 1), ("1h", 3600), ("off", 0)]
)
def test_the_option_takes_a_word_or_an_interval(text: str, seconds: int) -> None:
    assert STANDBY.parse(text) == seconds * 10**9


@pytest.mark.parametrize("text", ["", "db", "10", "0s", "500ms", "61m", "-5s"])
def test_other_values_are_refused(text: str) -> None:
    with pytest.raises(InvalidArgument, match="write on, a duration from 1s to 1h, or off"):
        STANDBY.parse(text)


def test_a_service_that_could_never_have_a_standby_is_refused() -> None:
    for mounts in ((), (mount("data", read_only=True),), (mount("{{.Node.ID}}"),)):
        with pytest.raises(InvalidArgument, match="needs a writable named local volume"):
            check_service(with_mounts(COVERED, *mounts))
    with pytest.raises(InvalidArgument, match="only for replicated services"):
        check_service(spec_with(COVERED, ["mode=global"]))


def test_what_is_not_covered_and_members_get_warnings() -> None:
    assert doubts_about(COVERED) == []
    ((_, text),) = doubts_about(with_mounts(COVERED, mount("data"), Mount(MountKind.BIND, "/srv", "/files")))
    assert "does not cover the bind mount at /files" in text
    ((_, text),) = doubts_about(with_mounts(COVERED, mount("data-{{.Task.Slot}}")))
    assert "member of clustered software" in text


@pytest.mark.parametrize(
    ("btrfs", "text"),
    [("ab", "until node c, which has its data"), ("c", "until two nodes"), ("bc", "number of files")],
)
def test_a_new_option_says_what_will_happen(btrfs: str, text: str) -> None:
    cluster = StandbyCluster(btrfs)
    before = cluster.revision(cluster.add(standby=False)).spec
    (warning,) = standby_warnings(cluster.tables, replace(before, standby_ns=INTERVAL_NS), before)
    assert text in warning


def test_a_service_that_is_pinned_to_its_node_is_told_that_it_gets_no_standby() -> None:
    view = StandbyCluster().tables
    (warning,) = standby_warnings(view, with_constraints(COVERED, "node.hostname==c"), None)
    assert "runs without one until its constraints" in warning
    assert standby_warnings(view, with_constraints(COVERED, "node.hostname!=c"), None) == []


# --- passes ---


def test_passes_send_differences_and_commit_nothing_and_an_idle_volume_is_not_late() -> None:
    cluster = StandbyCluster()
    cluster.add()
    index, node = cluster.tables.index, cluster.nodes[cluster.status().node_id]
    cluster.add_row("new")
    cluster.keep(200)
    assert (node.standby_rows("data"), len(node.images)) == ({"new"}, 1)
    assert (cluster.calls["whole"], cluster.calls["difference"]) == (1, 1)
    assert (cluster.calls["take_snapshot"], cluster.calls["compare_snapshots"]) == (3, 18)
    assert cluster.status().lag_ns <= INTERVAL_NS
    assert (cluster.tables.index, troubles(cluster)) == (index, [])


def test_services_that_share_volumes_have_one_node_and_one_snapshot() -> None:
    cluster = StandbyCluster()
    cluster.add("db", "", mount("rows"), mount("uploads"))
    cluster.add("web", "", mount("uploads"), mount("cache"))
    cluster.add("proxy", "", mount("cache", read_only=True), mount("logs"), standby=False)
    cluster.keep(10)
    assert [each.volume for each in cluster.statuses()] == ["cache", "rows", "uploads"]
    assert len({(each.node_id, each.snapshot_id) for each in cluster.statuses()}) == 1
    assert cluster.statuses()[0].services == ("db", "proxy", "web")


def test_a_difference_that_fails_is_followed_by_a_whole_copy() -> None:
    cluster = StandbyCluster()
    cluster.add()
    cluster.add_row("new")
    cluster.errors["difference"] = Corrupt("no parent")
    cluster.keep(10)
    assert (cluster.nodes[cluster.status().node_id].standby_rows("data"), cluster.calls["whole"]) == (
        {"new"},
        2,
    )


def test_a_move_learns_why_not_even_a_whole_copy_can_be_received() -> None:
    cluster = StandbyCluster()
    cluster.add()
    cluster.add_row("new")
    cluster.errors |= {"difference": Corrupt("no parent"), "whole": Corrupt("cannot chroot")}
    with pytest.raises(FailedPrecondition, match="volume data: cannot chroot"):
        cluster.pass_now()


def test_a_late_standby_is_a_problem_also_under_a_new_leader_until_it_has_caught_up() -> None:
    cluster = StandbyCluster()
    cluster.add()
    cluster.errors["take_snapshot"] = Unavailable("the disk is broken")
    cluster.keep(50)
    assert troubles(cluster) == []
    cluster.keep(20)
    cluster.new_leader()
    cluster.keep(2)
    (text,) = troubles(cluster)
    assert text.startswith("standby-late")
    assert text.endswith("the disk is broken")
    families = {each.name: each for each in manager_families(ManagerFacts(standbys=cluster.statuses()))}
    assert list(families["covey_standby_lag_seconds"].values.values()) == [pytest.approx(75, abs=5)]
    assert list(families["covey_standby_up_to_date"].values.values()) == [0]
    cluster.errors.clear()
    cluster.keep(10)
    assert troubles(cluster) == []


def test_a_new_leader_raises_no_alarm_and_knows_the_lag_while_the_source_is_down() -> None:
    cluster = StandbyCluster()
    cluster.add()
    cluster.keep(300, step_s=10)
    before = cluster.status()
    cluster.set_node("c", NodeState.DOWN)
    cluster.new_leader()
    cluster.keep(2)
    assert (cluster.status().equal_at_ns, troubles(cluster)) == (before.equal_at_ns, [])


@pytest.mark.parametrize("new_leader", [False, True])
def test_a_disk_that_is_older_than_its_standby_is_noticed_and_never_sent(new_leader: bool) -> None:
    cluster = StandbyCluster()
    id = cluster.add()
    cluster.keep(10)
    old, node = cluster.nodes["c"].image(), cluster.nodes[cluster.status().node_id]
    cluster.add_row("newer")
    cluster.keep(10)
    cluster.nodes["c"].put_back(old)
    assert cluster.location("c").stamp <= cluster.nodes["c"].volumes["data"].mark.stamp, (
        "only the standby knows"
    )
    if new_leader:
        cluster.new_leader()
    cluster.keep(15)
    assert (cluster.location("c").fault, cluster.where(id)) == (VolumeFault.GONE_BACK, [])
    assert node.standby_rows("data") == {"newer"}


def test_a_standby_whose_node_has_become_the_home_goes_to_the_trash_and_gets_another_node() -> None:
    cluster = StandbyCluster()
    cluster.add()
    cluster.add_row("row")
    cluster.keep(10)
    keeper = cluster.status().node_id
    cluster.set_node("c", NodeState.DOWN)
    cluster.nodes[keeper].volumes["data"] = deepcopy(cluster.nodes["c"].volumes["data"])
    cluster.use(keeper)
    cluster.keep(20)
    assert (cluster.status().source_node_id, cluster.nodes[keeper].standbys) == (keeper, {})
    assert cluster.nodes[cluster.status().node_id].standby_rows("data") == {"row"}


# --- the choice of the node ---


def test_the_node_can_run_the_tasks_and_has_no_volume_of_that_name() -> None:
    cluster = StandbyCluster()
    cluster.add(standby=False, words="constraint=node.hostname!=a")
    cluster.nodes["c"].volumes["data"].is_subvolume = True
    cluster.volume("b", "data", used=True)
    cluster.set_standby("svc-db", INTERVAL_NS)
    cluster.keep(2)
    (text,) = troubles(cluster)
    assert "node a cannot run db.1" in text
    assert "covey volume rm --force --node b data" in text
    cluster.remove_volume("b", "data")
    cluster.keep(12)
    assert (cluster.status().node_id, troubles(cluster)) == ("b", [])


@pytest.mark.parametrize("btrfs", ["ab", "c"])
def test_without_btrfs_the_service_runs_on_and_has_a_problem(btrfs: str) -> None:
    cluster = StandbyCluster(btrfs)
    id = cluster.add()
    (text,) = troubles(cluster)
    assert text.startswith("standby-missing")
    assert "needs Btrfs" in text
    assert (len(cluster.tasks(id)), cluster.where(id)) == (1, ["c"])


@pytest.mark.parametrize("plain", "abc")
@pytest.mark.parametrize("first", ["db", "partner"])
def test_new_volumes_begin_on_a_node_with_btrfs(plain: str, first: str) -> None:
    cluster = StandbyCluster("abc".replace(plain, ""))
    cluster.create(spec_with(FRESH, ["replicas=4", f"constraint=node.hostname!={plain}"]))
    cluster.run(1)
    spec = replace(COVERED, labels={"com.docker.stack.namespace": "shop"})
    ids = [cluster.create(replace(spec, name="app", standby_ns=0))] if first == "partner" else []
    ids.append(cluster.create(spec))
    cluster.run(2)
    (node,) = {cluster.where(id)[0] for id in ids}
    assert node != plain


@pytest.mark.parametrize(
    ("lost", "remedy"), [("c", "no other copy is known"), ("b", "gets the standby as soon as one fits")]
)
def test_a_loss_before_the_first_copy_is_complete_has_a_remedy(lost: str, remedy: str) -> None:
    cluster = StandbyCluster("bc")
    cluster.errors["whole"] = Unavailable("cut off")
    cluster.add()
    cluster.set_node(lost, NodeState.DOWN)
    cluster.keep(2)
    assert [remedy in e.remedy for e in problems_of(cluster) if e.kind.startswith("standby")] == [True]


def test_data_on_several_nodes_has_no_standby() -> None:
    cluster = StandbyCluster()
    cluster.set_standby(cluster.deploy("db", "replicas=2", mount("data-{{.Task.Slot}}")), INTERVAL_NS)
    cluster.keep(2)
    (text,) = troubles(cluster)
    assert "has its data on several nodes" in text


def test_lack_of_room_and_of_images_is_a_problem_but_the_node_stays() -> None:
    cluster = StandbyCluster("bc")
    id = cluster.add()
    cluster.describe("a", takes_snapshots=True)
    cluster.set_node("b", availability=Availability.DRAIN)
    cluster.keep(6)
    assert [text.partition(":")[0] for text in troubles(cluster)] == ["standby-no-room"]
    cluster.set_node("b", availability=Availability.ACTIVE)
    cluster.errors["pull_image"] = Unavailable("the registry is down")
    cluster.change(id, "image=db:2")
    cluster.keep(20)
    assert troubles(cluster)[0].endswith("node b cannot pull db:2: the registry is down")
    cluster.errors.clear()
    cluster.keep(60)
    assert (cluster.status().node_id, troubles(cluster), "db:2" in cluster.nodes["b"].images) == (
        "b",
        [],
        True,
    )


@pytest.mark.parametrize(("second_source", "crowded"), [("c", 1), ("a", 0)])
def test_only_the_sets_of_one_source_need_room_together(second_source: str, crowded: int) -> None:
    cluster = StandbyCluster()
    for name, source in (("db", "c"), ("mail", second_source)):
        cluster.add(
            name, f"cpus=1 constraint=node.hostname!={'a' if source == 'c' else 'c'}", mount(name), on=source
        )
    cluster.describe("b", nano_cpus=10**9)
    cluster.keep(6)
    assert ([each.node_id for each in cluster.statuses()], len(troubles(cluster))) == (["b", "b"], crowded)


def test_another_node_is_chosen_when_the_first_is_removed() -> None:
    cluster = StandbyCluster()
    cluster.add()
    first, second = cluster.status().node_id, cluster.spare_node()
    cluster.write(lambda draft: remove_node(draft, first, force=True))
    cluster.keep(3)
    assert (cluster.status().node_id, cluster.status().equal_at_ns > 0) == (second, True)


def test_the_standby_follows_a_move_to_a_third_node() -> None:
    cluster = StandbyCluster()
    cluster.add()
    cluster.add_row("old")
    cluster.keep(10)
    node_id, third = cluster.status().node_id, cluster.spare_node()
    cluster.move(third)
    cluster.add_row("new", third)
    cluster.errors["whole"] = Unavailable("cut off")
    cluster.keep(5)
    assert (cluster.status().source_node_id, cluster.nodes[node_id].standby_rows("data")) == (third, {"old"})
    cluster.errors.clear()
    cluster.keep(10)
    assert (cluster.nodes[node_id].standby_rows("data"), cluster.nodes["c"].snapshots) == ({"old", "new"}, {})


# --- the one restart ---


def test_all_tasks_of_an_existing_volume_restart_once() -> None:
    cluster = StandbyCluster()
    ids = [
        cluster.add(name, words, standby=False)
        for name, words in (("db", "restart=none"), ("web", "replicas=2"))
    ]
    cluster.set_standby(ids[0], INTERVAL_NS)
    cluster.keep(2)
    assert [cluster.where(id) for id in ids] == [[], []]
    cluster.keep(60)
    assert [(cluster.where(id), len(cluster.tasks(id))) for id in ids] == [(["c"], 2), (["c", "c"], 4)]
    assert (cluster.status().equal_at_ns > 0, troubles(cluster)) == (True, [])


def test_a_restart_is_repeated_if_the_node_was_cut_off_before_its_tasks_had_stopped() -> None:
    cluster = StandbyCluster()
    id = cluster.add(standby=False)
    cluster.silent.add("c")
    cluster.set_standby(id, INTERVAL_NS)
    cluster.keep(3)
    assert is_restarting(cluster.location("c"))
    cluster.set_node("c", NodeState.DOWN)
    cluster.keep(2)
    volume = cluster.location("c")
    assert (is_restarting(volume), volume.standby.has_restarted) == (False, False)


def test_a_restart_that_has_not_helped_is_not_repeated() -> None:
    cluster = StandbyCluster()
    id = cluster.add(standby=False)
    cluster.nodes["c"].in_use = lambda name: True
    cluster.set_standby(id, INTERVAL_NS)
    cluster.keep(60)
    cluster.new_leader()
    cluster.keep(60)
    assert len(cluster.tasks(id)) == 2
    assert "has stayed in use" in troubles(cluster)[0]
    assert cluster.location("c").standby.has_restarted
    (other,) = {"a", "b"} - {cluster.location("c").standby.node_id}
    cluster.move(other)
    assert not cluster.location(other).standby.has_restarted, "its new directory gets a restart of its own"


@pytest.mark.parametrize(
    ("obstacle", "text"), [("global", "global service agent"), ("condition", "could not start again")]
)
def test_no_task_is_stopped_in_vain(obstacle: str, text: str) -> None:
    cluster = StandbyCluster()
    id = cluster.add(standby=False)
    if obstacle == "global":
        cluster.deploy("agent", "mode=global constraint=node.hostname==c")
    else:
        cluster.describe("c", conditions=(NodeCondition("full", "it is full", "", effect=EFFECT_EXCLUDE),))
    (task,) = cluster.running(id)
    cluster.set_standby(id, INTERVAL_NS)
    cluster.keep(20)
    assert [each.id for each in cluster.running(id)] == [task.id]
    assert text in troubles(cluster)[0]


# --- it never costs data ---


@pytest.mark.parametrize("loss", ["down", "drain", "vanished", "constraint"])
def test_a_slot_with_a_standby_starts_empty_only_on_request(loss: str) -> None:
    cluster = StandbyCluster()
    id = cluster.add(words="data-wait=1s")
    cluster.add_row("row")
    cluster.keep(10)
    node = cluster.nodes[cluster.status().node_id]
    if loss == "down":
        cluster.set_node("c", NodeState.DOWN)
    elif loss == "drain":
        cluster.set_node("c", availability=Availability.DRAIN, deadline_s=0.2)
    elif loss == "vanished":
        cluster.volume("c", "data", used=True, lost=True)
        cluster.crash(id)
    else:
        cluster.update(id, lambda spec: with_constraints(spec, "node.hostname!=c"))
    cluster.keep(120, step_s=5)
    assert ([each.status.reason for each in cluster.waiting(id)], node.standby_rows("data")) == (
        [TaskReason.AWAITS_DATA_FOREVER],
        {"row"},
    )
    cluster.start_empty(id)
    cluster.run(2)
    assert [left_data(each) is not None for each in cluster.running(id)] == [True]


@pytest.mark.parametrize(
    ("state", "remedy"), [(NodeState.DOWN, "node recover c"), (NodeState.READY, "move-volumes c")]
)
def test_the_source_cannot_be_removed(state: NodeState, remedy: str) -> None:
    cluster = StandbyCluster()
    cluster.add()
    cluster.set_node("c", state)
    with pytest.raises(FailedPrecondition, match=remedy):
        cluster.write(lambda draft: remove_node(draft, "c", force=True))


@pytest.mark.parametrize("heard", ["a", "ab"])
def test_a_recovered_cluster_removes_a_lost_source_unless_its_standby_has_survived(heard: str) -> None:
    cluster = StandbyCluster("bc")
    cluster.add()
    cluster.silent = set("abc") - set(heard)
    restore(cluster, backup_of(cluster), heard=heard, on=("a", "a"))
    cluster.set_node("c", NodeState.DOWN)
    with pytest.raises(FailedPrecondition, match="node recover c") if "b" in heard else nullcontext():
        cluster.write(lambda draft: remove_node(draft, "c", force=True))
    cluster.write(lambda draft: remove_node(draft, "b", force=True))
    cluster.keep(2)
    assert all(not each.node_id for each in cluster.statuses())


def test_all_advice_about_a_vanished_volume_leads_to_its_standby() -> None:
    cluster = StandbyCluster("bc")
    id = cluster.add()
    cluster.volume("c", "data", used=True, lost=True)
    cluster.crash(id)
    cluster.keep(10)
    with pytest.raises(FailedPrecondition, match="covey restore db"):
        cluster.begin("b")
    (task,) = cluster.waiting(id)
    assert "covey restore db" in task.status.err
    assert ["covey restore db" in e.remedy for e in problems_of(cluster) if e.kind == "data-left"] == [True]


@pytest.mark.parametrize("how", ["off", "removed"])
def test_an_unwanted_standby_goes_to_the_trash_once_its_source_is_safe(how: str) -> None:
    cluster = StandbyCluster()
    id = cluster.add()
    node = cluster.nodes[cluster.status().node_id]
    cluster.set_node("c", NodeState.DOWN)
    cluster.set_standby(id, 0) if how == "off" else cluster.remove(id)
    cluster.keep(2 * OBSTACLE_S, step_s=600)
    assert (cluster.status().equal_at_ns > 0, [*node.standbys]) == (True, ["data"])
    cluster.set_node("c", NodeState.READY)
    cluster.keep(5)
    assert (cluster.statuses(), node.standbys, len(node.trash), cluster.nodes["c"].snapshots) == (
        [],
        {},
        1,
        {},
    )


def test_a_restored_cluster_sends_and_removes_nothing_until_the_current_copy_is_confirmed() -> None:
    cluster = StandbyCluster("ac")
    cluster.add()
    backup, node = backup_of(cluster), cluster.nodes["a"]
    # After the backup the volume went to b, which has sent newer rows. Another service has got a standby, too.
    cluster.volume("b", "data", used=True)
    for name in ("data", "later"):
        node.snapshots[name] = {"newer": Snapshot("data of c", frozenset(("newer",)))}
        node.standbys[name] = Committed("newer", cluster.now_ns() + 60 * 10**9, "b")
    cluster.calls.clear()
    cluster.silent.add("b")
    restore(cluster, backup, heard="ac", on=("a", "a"))
    cluster.keep(30)
    assert set(cluster.calls) == {"read_standbys"}
    cluster.silent.clear()
    cluster.report_volumes("b")
    cluster.keep(130)
    assert (node.standby_rows("data"), "are not confirmed" in troubles(cluster)[0]) == ({"newer"}, True)
    cluster.use("c")
    cluster.keep(10)
    assert (node.standby_rows("data"), troubles(cluster)) == (frozenset(), [])
    assert sorted((each.name, *each.rows) for each in node.trash) == [("data", "newer"), ("later", "newer")]


def test_each_standby_of_a_set_on_two_nodes_is_read_on_its_own_node() -> None:
    cluster = StandbyCluster()
    cluster.add("db", "", mount("data"), mount("wal"))
    first, wal = cluster.location("c").standby.node_id, cluster.location("c", "wal")
    (other,) = {"a", "b"} - {first}
    cluster.write(lambda draft: draft.put(replace(wal, standby=replace(wal.standby, node_id=other))))
    assert [cluster.chores.find("c", name)[1].node_id for name in ("data", "wal")] == [first, other]
