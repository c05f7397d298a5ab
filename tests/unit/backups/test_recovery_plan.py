"""What people are told about the data on a lost node, and what `covey node recover` plans."""

from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from covey.backups.selection import choose_backups
from covey.derived.known_copies import KnownCopies
from covey.derived.recovery_plan import RecoveryPlan, RecoveryStep
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.model.backups import Backup
from covey.model.states import NodeState
from covey.wording.node_recovery import plan_text, to_do_text
from manager.backups.restore_plan import plan_restore
from manager.control.nodes import remove_node
from manager.data_check.check import check_change
from manager.volumes.data_notes import left_notes
from tests.support.planners.backup_clusters import HOUR_MS, POSTGRES, LosingCluster
from tests.support.planners.data_cluster import mount, with_constraints
from tests.support.planners.problems import problems_of


@pytest.fixture
def cluster() -> LosingCluster:
    return LosingCluster()


def is_recovered(cluster: LosingCluster) -> bool:
    """A removed node is forgotten once nothing is missing from it."""
    try:
        return cluster.recovery().steps == ()
    except NotFound as error:
        return "no data is missing from a removed node" in str(error)


def in_order(text: str, parts: Sequence[str]) -> bool:
    places = [text.index(each) for each in parts]
    return places == sorted(places)


def test_advice_names_the_start_and_then_the_backup_before_what_loses_data(cluster: LosingCluster) -> None:
    id, bare = cluster.add("files"), cluster.add("cache", saved=False)
    cluster.lose_c()
    node = cluster.problem("node-down:c")
    assert in_order(node, ["loses nothing", "files (backup from 3 hours ago)", "node recover c", "node rm c"])
    assert "cache (no known backup)" in node
    wait = cluster.waiting(id)[0].status.err
    assert in_order(
        wait, ["start c again, which loses nothing", "the backup of ", "node recover c", "--empty"]
    )
    assert "there is no scheduled backup" in cluster.waiting(bare)[0].status.err
    of_cache, of_files = cluster.remove_c()
    assert in_order(of_files, ["loses nothing", "the backup of ", "covey node recover c"])
    assert "backup" not in of_cache


def test_a_task_that_has_left_the_silent_node_gets_the_same_advice(cluster: LosingCluster) -> None:
    id = cluster.add("files")
    cluster.lose_c()
    for stopped in (True, False):
        cluster.stop(id, stopped)
        cluster.run(2)
    (task,) = cluster.waiting(id)
    assert not task.node_id
    assert in_order(task.status.err, ["loses nothing", "the backup of ", "node recover c", "--empty"])


def test_dependencies_come_first_and_the_restores_are_spread(cluster: LosingCluster) -> None:
    db = cluster.add("db", POSTGRES, mount("uploads"), backup_database="postgres")
    app = cluster.add("app", words="depends=db")
    cluster.lose_c()
    plan = cluster.recovery()
    assert [(e.slot, len(e.backups), e.node_name, e.force) for e in plan.steps] == [
        ("db.1", 2, "a", False),
        ("app.1", 1, "b", False),
    ]
    assert in_order(
        plan_text(plan, cluster.now_ns()), ["loses nothing", "db.1.dump.", "3 hours ago", "app.1"]
    )
    for step in plan.steps:
        cluster.take(step)
    assert (cluster.where(db), cluster.where(app), cluster.recovery().steps) == (["a"], ["b"], ())
    assert "the data of" not in cluster.problem("node-down:c")
    assert (cluster.remove_c(), cluster.problem("data-left:db"), cluster.problem("data-left:app")) == (
        [],
        "",
        "",
    )


def test_each_slot_that_is_skipped_gets_its_next_step(cluster: LosingCluster) -> None:
    cluster.add("bare", saved=False)
    cluster.add("etcd", mount("etcd-{{.Task.Slot}}"), words="replicas=2")
    cluster.add("mongo", backup_command="mongodump")
    cluster.add("pinned", words="constraint=node.hostname==c")
    cluster.add("logs", words="mode=global")
    cluster.only("a", "b", "c")
    cluster.run(2)
    cluster.lose_c()
    plan = cluster.recovery()
    why = {each.slot: each.skipped for each in plan.steps}
    assert why["bare.1"].endswith("else: covey service start --empty bare.1")
    assert why["etcd.2"].endswith("program's tools, then run: covey service start --empty etcd.2")
    assert in_order(
        why["mongo.1"], ["covey restore mongo.1 --from mongo.1.dump.", "--node a --command COMMAND"]
    )
    assert "no node that is up can run it" in why["pinned.1"]
    assert "covey restore logs --from logs.c." in why["logs.c"]
    assert in_order(
        to_do_text(plan, ()), [why["bare.1"], "Only then remove the node: covey node rm c", "node add"]
    )
    run = plan_text(plan, cluster.now_ns(), with_to_do=False) + to_do_text(plan, ())
    assert {run.count(f"{slot}: {text}") for slot, text in why.items() if text} == {1}


@pytest.mark.parametrize("how", ["removed", "started empty"])
def test_what_a_service_has_written_since_is_replaced_only_if_asked(cluster: LosingCluster, how: str) -> None:
    id, other = cluster.add("db", POSTGRES, backup_database="postgres"), cluster.add("files")
    cluster.lose_c()
    if how == "removed":
        cluster.remove_c()
        assert [each.skipped for each in cluster.recovery().steps] == ["", ""], "the tasks wait"
    for each in (id, other):
        cluster.start_empty(each)
    cluster.run(8)
    cluster.saved()  # of the empty data, in new series
    assert "the backup of 1970-01-01 00:08" in cluster.problem("data-left:db")
    assert "covey node recover --replace db c" in cluster.problem("data-left:db")
    assert "--replace db c" in left_notes(cluster.tables, cluster.service(id), cluster.tasks(id))[-1]
    assert all("may have written data there" in each.skipped for each in cluster.recovery().steps)
    step, skipped = cluster.recovery("db").steps
    assert (step.force, step.stop, [step.node_id], bool(skipped.skipped)) == (
        True,
        ("db",),
        cluster.where(id),
        True,
    )
    assert step.backups[0].partition(":")[0] in [each.name for each in cluster.listed]
    cluster.take(step)
    assert [each.slot for each in cluster.recovery("db").steps] == ["files.1"], "db is not restored twice"
    assert "backup" not in cluster.problem("data-left:db")
    cluster.write(lambda draft: check_change(draft, accepted=True, named=["files"]))
    assert (cluster.recovery().steps, cluster.problem("data-left:files")) == ((), "")
    assert not left_notes(cluster.tables, cluster.service(other), cluster.tasks(other))
    (lost,) = (each.name for each in cluster.listed if each.source.service == "files")
    assert lost in [each.id for each in KnownCopies(cluster.tables).of_volume("files")], (
        "it can still be restored"
    )


@pytest.mark.parametrize("removes", [False, True])
def test_accepting_the_risk_of_a_change_gives_up_no_data(cluster: LosingCluster, removes: bool) -> None:
    id = cluster.add("files")
    cluster.lose_c()

    def leave() -> None:
        if removes:
            cluster.write(lambda draft: remove_node(draft, "c", force=False))
        else:
            cluster.update(id, lambda spec: with_constraints(spec, "node.id!=c"))

    assert cluster.risks_of(leave, accepted=True)
    cluster.run(8)
    assert cluster.where(id) == []
    cluster.take(*cluster.recovery().steps)
    assert cluster.where(id) == ["a"]


def test_a_stopped_service_of_a_removed_node_has_written_nothing(cluster: LosingCluster) -> None:
    id = cluster.add("files")
    cluster.lose_c()
    cluster.stop(id)
    cluster.run(1)
    cluster.remove_c()
    (step,) = cluster.recovery().steps
    assert not step.force
    cluster.take(step)
    cluster.stop(id, False)
    cluster.run(2)
    assert cluster.where(id) == [step.node_id]
    assert is_recovered(cluster)


@pytest.mark.parametrize("is_removed", [False, True])
def test_a_load_that_has_failed_is_repeated_without_asking(cluster: LosingCluster, is_removed: bool) -> None:
    cluster.add("db", POSTGRES, mount("uploads"), backup_database="postgres")
    cluster.lose_c()
    (first,) = cluster.recovery().steps
    cluster.take(first, load_fails=True)
    if is_removed:
        cluster.remove_c()
    (second,) = cluster.recovery().steps
    assert second == replace(first, force=True, stop=("db",))
    cluster.take(second)
    assert is_recovered(cluster)


def test_a_restore_of_several_volumes_is_finished_on_its_node(cluster: LosingCluster) -> None:
    id = cluster.add("files", mount("one"), mount("two"))
    cluster.lose_c()
    plan = plan_restore(cluster.tables, choose_backups(cluster.listed, ["files"]), "b", "", force=False)
    cluster.write_restored(plan, plan.volumes[0], cluster.begin_restore(plan)[0])
    (step,) = cluster.recovery().steps
    assert (step.skipped, step.node_id, len(step.backups)) == ("", "b", 2)
    cluster.take(step)
    assert (cluster.where(id), cluster.recovery().steps) == (["b"], ())


def test_a_volume_that_services_share_is_restored_once(cluster: LosingCluster) -> None:
    web = cluster.add("web", mount("uploads"))
    both = cluster.add("worker", mount("uploads"), mount("own"))
    bare = cluster.add("cron", mount("uploads"), saved=False)
    cluster.lose_c()
    newest = (Backup("0123abcd", cluster.now_ns()),)
    cluster.listed = [replace(e, backups=newest) if e.source.service == "web" else e for e in cluster.listed]
    assert "the backup of" in cluster.waiting(bare)[0].status.err
    note, *steps = cluster.recovery().steps
    assert (note.skipped, note.is_note) == ("its data comes back with that of web.1", True)
    assert [(each.slot, len(each.backups), each.node_id) for each in steps] == [
        ("web.1", 1, "a"),
        ("worker.1", 1, "a"),
    ]
    for step in steps:
        cluster.take(step)
    assert [cluster.where(id) for id in (web, both, bare)] == [["a"]] * 3
    assert cluster.recovery().steps == ()


def test_an_old_copy_on_the_last_node_is_named_and_replaced_only_if_asked(cluster: LosingCluster) -> None:
    cluster.add("files")
    cluster.volume("a", "files", used=True)
    cluster.lose_c()
    cluster.set_node("b", NodeState.DOWN)
    with pytest.raises(FailedPrecondition, match="node a has an unused copy of files, which `--node a`"):
        plan_restore(cluster.tables, choose_backups(cluster.listed, ["files"]), "", "", force=False)
    assert "node a has other data in volume files" in cluster.recovery().steps[0].skipped
    (step,) = cluster.recovery("files").steps
    assert (step.skipped, step.node_id, step.force) == ("", "a", True)


def test_a_backup_that_the_destination_has_lost_is_not_replaced_by_an_older_one(
    cluster: LosingCluster,
) -> None:
    cluster.add("files")
    cluster.lose_c()
    cluster.listed = [replace(each, unreadable="its backup is missing") for each in cluster.listed]
    assert "may be lost" in cluster.recovery().steps[0].skipped


def test_backups_that_are_gone_since_the_removal_are_not_taken_for_none(cluster: LosingCluster) -> None:
    id = cluster.add("files")
    cluster.lose_c()
    cluster.remove_c()
    cluster.start_empty(id)
    cluster.run(8)
    cluster.listed = []
    (step,) = cluster.recovery().steps
    assert (step.skipped.startswith("the destination lacks its backup of"), step.is_note) == (True, False)


def test_a_restored_task_that_finds_no_room_is_still_to_do(cluster: LosingCluster) -> None:
    cluster.add("files")
    cluster.lose_c()
    (step,) = cluster.recovery().steps
    cluster.only("c")
    cluster.take(step)
    (left,) = cluster.recovery().steps
    assert ("covey service why files" in left.skipped, left.is_note) == (True, False)


def test_a_finished_job_without_a_backup_does_not_keep_the_node(cluster: LosingCluster) -> None:
    cluster.add("migrate", words="mode=replicated-job", saved=False)
    cluster.lose_c()
    assert [each.is_note for each in cluster.recovery().steps] == [True]


@pytest.mark.parametrize("image", ["", "image=web:2"])
def test_a_constraint_that_is_removed_no_longer_keeps_the_restore_off_a_node(
    cluster: LosingCluster, image: str
) -> None:
    id = cluster.add("files", words="constraint=node.hostname==c")
    cluster.lose_c()
    cluster.update(id, with_constraints)
    cluster.change(id, image)
    cluster.run(2)
    cluster.take(*cluster.recovery().steps)
    assert cluster.where(id) == ["a"]


def test_a_node_that_returns_has_newer_data_than_the_backup(cluster: LosingCluster) -> None:
    id = cluster.add("files")
    cluster.lose_c()
    cluster.start_empty(id)
    cluster.run(8)
    cluster.set_node("c", NodeState.READY)
    cluster.run(2)
    cluster.report_trash("c")
    assert "in the trash of node c" in cluster.problem("data-left:files")
    assert "node recover" not in cluster.problem("data-left:files")


def test_a_reinstalled_host_with_the_same_name_is_not_taken_for_the_lost_one(cluster: LosingCluster) -> None:
    cluster.add("files")
    cluster.lose_c()
    cluster.node("new")
    cluster.describe("new", hostname="C")
    assert [each.slot for each in cluster.recovery(node="C").steps] == ["files.1"]
    cluster.remove_c()
    assert cluster.recovery(node="C").is_removed


def test_what_is_refused(cluster: LosingCluster) -> None:
    cluster.add("files")
    cluster.add("more")
    cluster.lose_c()
    with pytest.raises(FailedPrecondition, match="node a is not down"):
        cluster.recovery(node="a")
    with pytest.raises(NotFound, match="there is no node 'x'"):
        cluster.recovery(node="x")
    with pytest.raises(InvalidArgument, match="there is no service fils"):
        cluster.recovery("fils")
    with pytest.raises(InvalidArgument, match="one service at a time, not files, more"):
        choose_backups(cluster.listed, ["files", "more"])


def test_a_manager_is_demoted_first_and_replaced_by_a_manager() -> None:
    text = to_do_text(RecoveryPlan("m2", is_manager=True), ())
    assert in_order(
        text, ["covey node demote m2", "covey node rm m2", "covey node add --role manager USER@HOST"]
    )


@pytest.mark.parametrize("newer", ["app", "worker"])
def test_a_shared_volume_gets_the_newest_backup_of_any_service(cluster: LosingCluster, newer: str) -> None:
    for name in ("app", "worker"):
        cluster.add(name, mount("files"))
    cluster.add("reader", mount("files", read_only=True), saved=False)
    cluster.lose_c()
    backup = Backup("0123abcd", cluster.now_ns() - HOUR_MS * 10**6)
    cluster.listed = [
        replace(e, backups=(backup,)) if e.source.service == newer else e for e in cluster.listed
    ]
    (series,) = (each for each in cluster.series() if each.source.service == newer)
    cluster.write(lambda draft: draft.put(replace(series, good_at_ns=backup.at_ns)))
    assert "3 hours" not in cluster.problem("node-down:c")
    steps = cluster.recovery().steps
    assert [(each.service, each.backup_at_ns) for each in steps if not each.skipped] == [
        (newer, backup.at_ns)
    ]
    assert [each.skipped for each in steps if each.is_note] == [
        f"its data comes back with that of {newer}.1"
    ] * 2


def test_no_warning_is_left_after_a_recovery_and_the_removal(cluster: LosingCluster) -> None:
    id = cluster.add("files")
    cluster.lose_c()
    cluster.take(*cluster.recovery().steps)
    assert cluster.remove_c() == left_notes(cluster.tables, cluster.service(id), cluster.running(id)) == []
    assert not problems_of(cluster)


def lose_member(cluster: LosingCluster) -> str:
    """Run three members, of which the first is on c, and lose that node."""
    id = cluster.add("etcd", mount("etcd-{{.Task.Slot}}"), saved=False)
    cluster.only("a", "b")
    cluster.change(id, "replicas=3")
    cluster.run(2)
    cluster.lose_c()
    return id


@pytest.mark.parametrize("then", ["stays down", "returns", "is removed"])
def test_a_replaced_member_is_not_told_to_go_back(cluster: LosingCluster, then: str) -> None:
    id = lose_member(cluster)
    cluster.start_empty(id, 1)
    cluster.run(8)
    assert cluster.recovery().steps == ()
    if then == "returns":
        cluster.set_node("c", NodeState.READY)
        cluster.report_volumes("c")
        cluster.run(2)
    elif then == "is removed":
        assert cluster.remove_c() == []
    assert left_notes(cluster.tables, cluster.service(id), cluster.tasks(id)) == []
    assert cluster.problem("data-left:etcd") == ""


def test_a_shard_is_led_to_its_backup_before_an_empty_start(cluster: LosingCluster) -> None:
    id = cluster.add("shard", mount("shard-{{.Task.Slot}}"), words="replicas=2")
    cluster.lose_c()
    (task,) = (each for each in cluster.waiting(id) if each.slot == 2)
    for text in (task.status.err, cluster.recovery().steps[1].skipped):
        assert in_order(
            text, ["no other replica has its data", "restore shard.2 --from backup", "then", "--empty"]
        )
    cluster.take(RecoveryStep(backups=("shard.2",)))
    assert [each.slot for each in cluster.recovery().steps] == ["shard.1"]


def test_members_that_have_nobody_to_copy_from_are_told_the_way_back(cluster: LosingCluster) -> None:
    id = cluster.add("etcd", mount("etcd-{{.Task.Slot}}"), words="replicas=2", saved=False)
    cluster.lose_c()
    cluster.start_empty(id)
    cluster.run(8)
    assert "covey restore etcd.1 --from c" in cluster.problem("data-left:etcd")


def test_a_member_of_a_removed_node_waits_until_it_is_replaced(cluster: LosingCluster) -> None:
    id = lose_member(cluster)
    cluster.remove_c()
    assert [each.slot for each in cluster.waiting(id)] == [1]
    assert "replace the member" in cluster.recovery().steps[0].skipped


def test_a_stopped_service_is_restored_again_if_its_new_node_is_lost_too(cluster: LosingCluster) -> None:
    id = cluster.add("files")
    cluster.lose_c()
    cluster.stop(id)
    cluster.run(1)
    cluster.take(*cluster.recovery().steps)
    cluster.set_node("a", NodeState.DOWN)
    assert "may have a better copy" in cluster.recovery(node="a").steps[0].skipped  # that on node c
    cluster.take(*cluster.recovery("files", node="a").steps)
    cluster.stop(id, False)
    cluster.run(2)
    assert (cluster.where(id), cluster.recovery().steps) == (["b"], ())


@pytest.mark.parametrize("is_removed_first", [False, True])
def test_a_stopped_service_is_restored_again_after_its_old_node_was_removed(
    cluster: LosingCluster, is_removed_first: bool
) -> None:
    id = cluster.add("files")
    cluster.lose_c()
    cluster.stop(id)
    cluster.run(1)
    if is_removed_first:
        cluster.remove_c()
    cluster.take(*cluster.recovery().steps)
    if not is_removed_first:
        cluster.remove_c()
    cluster.set_node("a", NodeState.DOWN)
    (step,) = cluster.recovery(node="a").steps
    cluster.take(step)
    cluster.stop(id, False)
    cluster.run(2)
    assert cluster.where(id) == ["b"]


def test_a_stopped_service_that_was_recovered_starts_without_an_alarm(cluster: LosingCluster) -> None:
    id = cluster.add("files")
    cluster.stop(id)
    cluster.run(2)
    cluster.lose_c()
    cluster.take(*cluster.recovery().steps)
    cluster.remove_c()
    cluster.stop(id, False)
    cluster.run(2)
    assert cluster.where(id) == ["a"]
    assert not [each.text for each in problems_of(cluster) if each.kind == "data-left"]


def test_no_task_starts_before_the_restore_has_ended_and_the_backup_stays_known(
    cluster: LosingCluster,
) -> None:
    id = cluster.add("files")
    cluster.lose_c()
    plan = plan_restore(cluster.tables, choose_backups(cluster.listed, ["files"]), "a", "", force=False)
    (before,) = cluster.begin_restore(plan)
    cluster.run(8)
    cluster.begun()
    assert cluster.where(id) == []
    cluster.write_restored(plan, plan.volumes[0], before)
    cluster.run(8)
    cluster.begun()
    cluster.set_node("a", NodeState.DOWN)
    assert "files (backup from 3 hours ago)" in cluster.problem("node-down:a")


def test_the_dump_of_a_removed_node_is_known_again_after_its_restore(cluster: LosingCluster) -> None:
    cluster.add("db", POSTGRES, backup_database="postgres")
    cluster.lose_c()
    cluster.remove_c()
    (step,) = cluster.recovery("db").steps
    cluster.take(step)
    cluster.set_node(step.node_id, NodeState.DOWN)
    assert "db (backup from 3 hours ago)" in cluster.problem(f"node-down:{step.node_id}")
