"""A move stops the tasks, and they go on with one whole copy: the new one if it is completed, else the old one."""

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import AlreadyExists, CoveyError, FailedPrecondition, InvalidArgument, NotFound
from covey.feature_level import FEATURE_LEVEL
from covey.model.data_reports import left_data
from covey.model.objects import Volume
from covey.model.specs import Mount
from covey.model.states import Availability, MountKind, NodeState, TaskState, VolumeState
from manager.control.nodes import remove_node
from manager.control.volumes.move_plan import plan_drain, plan_moves
from manager.control.volumes.moves import check_planned, end_move
from tests.support.planners.data_cluster import mount
from tests.support.planners.moving_cluster import MovingCluster

LEASE_S = limits.volume_move_lease_ms / 1000


def test_a_task_stops_waits_and_starts_on_the_target() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c("db", "restart=none")
    move = cluster.begin("a")
    assert (move.volumes, move.service_ids) == (("data",), (id,))
    assert cluster.renew(move) == "db.1 to stop"
    cluster.run(1)
    assert cluster.renew(move) == ""
    with pytest.raises(FailedPrecondition, match="on node a does not have its present files"):
        cluster.end(move)
    assert [task.status.err for task in cluster.live(id)] == ["waits while volume data is moved to node a"]
    cluster.complete(move)
    (task,) = cluster.running(id)
    assert (task.node_id, task.missing_data, task.status.err) == ("a", None, "")
    assert (task.volume_ids, cluster.disks["c"], len(cluster.node_disks.trash["c"])) == (
        (move.marks[0].id,),
        {},
        1,
    )
    assert cluster.end(move), "the request can be repeated"
    assert cluster.end(move, verified=False), "and it is too late to call the move off"


@pytest.mark.parametrize("copied", [False, True])
@pytest.mark.parametrize("how", ["cancel", "lease", "new leader"])
@pytest.mark.parametrize("availability", [Availability.ACTIVE, Availability.PAUSE])
def test_after_a_move_is_called_off_the_source_counts_and_it_can_be_repeated(
    copied: bool, how: str, availability: Availability
) -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c("db", "data-wait=1s")
    cluster.set_node("c", availability=availability)
    move = cluster.begin("a")
    cluster.run(1)
    if copied:
        cluster.copy(move)
    if how == "cancel":
        assert not cluster.end(move, verified=False)
    else:
        cluster.wait(LEASE_S - 5)
        if how == "new leader":
            cluster.new_leader()
            cluster.wait(LEASE_S - 5)
        assert cluster.where(id) == []
    cluster.wait(6)
    assert cluster.where(id) == ["c"]
    assert (cluster.disks["a"], len(cluster.node_disks.trash["a"])) == ({}, copied)
    for late in (cluster.renew, cluster.end):
        with pytest.raises(FailedPrecondition, match="have received no progress report on the move"):
            late(move)
    again = cluster.begin("a")
    cluster.copy(again)
    with pytest.raises(FailedPrecondition, match="have received no progress report on the move"):
        cluster.end(move)
    assert not cluster.end(move, verified=False)
    assert cluster.end(again)
    cluster.run(1)
    assert cluster.where(id) == ["a"]


def test_a_move_that_is_renewed_outlasts_leases_and_data_waits() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c("db", "data-wait=10s")
    cluster.set_node("c", availability=Availability.DRAIN)
    cluster.run(1)
    move = cluster.begin("a")
    for _ in range(4):
        cluster.wait(LEASE_S / 2)
        cluster.renew(move)
    cluster.complete(move)
    (task,) = cluster.running(id)
    assert (task.node_id, left_data(task)) == ("a", None)


def test_a_lease_ends_although_the_first_plan_for_that_is_refused() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c()
    cluster.begin("a")
    cluster.wait(LEASE_S - 4)

    def interfere() -> None:
        cluster.interfere = None
        cluster.node_disks.write_to("c", "data")
        cluster.report_volumes("c")

    cluster.interfere = interfere
    cluster.run(6)
    assert (cluster.refusals, cluster.where(id)) == (1, ["c"])


@pytest.mark.parametrize("is_late", [False, True])
def test_what_a_cancelled_move_has_copied_attracts_nobody_and_blocks_no_move(is_late: bool) -> None:
    cluster = MovingCluster()
    cluster.volume("c", "data", used=True)
    move = cluster.begin("a")
    cluster.copy(move)
    copied = cluster.disks["a"]["data"]
    cluster.end(move, verified=False)
    id = cluster.deploy()
    if is_late:  # the copy is completed only now
        cluster.disks["a"]["data"] = copied
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(2)
    assert cluster.where(id) == []
    with pytest.raises(CoveyError, match="is empty" if is_late else "no volume data on node a"):
        cluster.use("a")
    cluster.set_node("c", NodeState.READY)
    cluster.move("a")
    assert cluster.where(id) == ["a"]


def test_an_old_copy_that_is_out_of_the_trash_is_not_overwritten() -> None:
    cluster = MovingCluster()
    cluster.deploy_on_c()
    cluster.move("a")
    cluster.disks["c"]["data"] = cluster.node_disks.trash["c"].pop()
    cluster.run(1)
    with pytest.raises(AlreadyExists, match="an old copy"):
        cluster.begin("c")


def test_a_move_ends_before_any_report_and_whatever_the_source_has_stamped() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c()
    move = cluster.begin("a")
    cluster.silent.add("a")
    cluster.run(1)
    cluster.copy(move)
    made = cluster.disks["a"].pop("data")
    for _ in range(3):
        cluster.node_disks.write_to("c", "data")
    cluster.run(1)
    assert cluster.call(lambda draft: end_move(draft, move, verified=True, made=[made]))
    cluster.disks["a"]["data"] = made
    cluster.silent.clear()
    cluster.run(1)
    assert (cluster.where(id), cluster.location("a").state) == (["a"], VolumeState.READY)


def test_a_move_is_not_begun_or_completed_once_its_source_has_other_files() -> None:
    cluster = MovingCluster()
    cluster.deploy_on_c()
    (planned,) = plan_moves(cluster.tables, ["data"], "a")
    cluster.restore_volume("c", "data")
    with pytest.raises(FailedPrecondition, match="has got other files"):
        cluster.begin_planned(planned)
    cluster.copy(move := cluster.begin("a"))
    cluster.restore_volume("c", "data")
    with pytest.raises(FailedPrecondition, match="does not have its present files"):
        cluster.end(move)
    cluster.lose_volume("c", "data")
    with pytest.raises(FailedPrecondition, match="have vanished from node c"):
        cluster.renew(move)


def test_nothing_is_moved_or_chosen_before_the_migration() -> None:
    cluster = MovingCluster()
    cluster.deploy_on_c()
    cluster.set_cluster(volumes_migrated=False)
    with pytest.raises(FailedPrecondition, match="moving a volume"):
        cluster.begin("a")
    with pytest.raises(FailedPrecondition, match="choosing the files of a volume"):
        cluster.use("c")


def test_a_written_folder_is_left_only_if_that_is_accepted() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c("db", "", mount("data"), Mount(MountKind.BIND, "/srv/files", "/files"))
    with pytest.raises(FailedPrecondition, match="/srv/files"):
        cluster.risks_of(lambda: cluster.begin("a"))
    with pytest.raises(FailedPrecondition, match="is a folder, which a move does not copy"):
        cluster.begin("a", "/srv/files")
    cluster.risks_of(lambda: cluster.move("a"), accepted=True)
    assert cluster.where(id) == ["a"]


def test_no_new_replica_gets_a_volume_while_it_is_copied() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c()
    cluster.only("a", "c")
    move = cluster.begin("a")
    cluster.scale(id, 3)
    cluster.copy(move)
    assert [task.node_id for task in cluster.live(id)] == ["", "", ""]
    cluster.end(move)
    cluster.run(1)
    assert len(cluster.where(id)) == 3


def test_volumes_go_together_over_all_services_that_share_them() -> None:
    cluster = MovingCluster()
    db = cluster.deploy_on_c("db", "", mount("data"), mount("wal"))
    app = cluster.deploy("app", "", mount("wal"), mount("files"))
    reader = cluster.deploy("reader", "", mount("files", read_only=True))
    other = cluster.deploy_on_c("other", "", mount("apart"))
    move = cluster.move("a")
    assert (move.volumes, set(move.service_ids)) == (("data", "wal", "files"), {db, app, reader})
    assert [cluster.where(id) for id in (db, app, reader, other)] == [["a"], ["a"], ["a"], ["c"]]


def test_of_several_replicas_only_the_chosen_one_moves() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_separate()
    with pytest.raises(InvalidArgument, match="2 nodes have a volume data: b, c; choose one with --from"):
        cluster.begin("a")
    with pytest.raises(AlreadyExists, match=r"which is used by db\.1; choose another node"):
        cluster.begin("b", source="c")
    first = cluster.running(id)[0]
    cluster.move("a", source="c")
    assert (cluster.where(id), cluster.running(id)[0].id) == (["b", "a"], first.id)


@pytest.mark.parametrize("state", ["stopped", "scaled to 0", "removed"])
def test_volumes_of_services_without_tasks_move_together(state: str) -> None:
    cluster = MovingCluster()
    mounts = mount("data"), mount("wal")
    id = cluster.deploy_on_c("db", "", *mounts)
    {"stopped": cluster.stop, "scaled to 0": lambda id: cluster.scale(id, 0), "removed": cluster.remove}[
        state
    ](id)
    cluster.run(1)
    move = cluster.move("b")
    assert (move.volumes, move.service_ids) == (("data", "wal"), ())
    if state == "removed":
        id = cluster.deploy("db", "", *mounts, id="again")
    else:
        cluster.stop(id, stopped=False)
        cluster.scale(id, 1)
    cluster.run(1)
    assert cluster.where(id) == ["b"]


def test_a_volume_of_no_service_moves_and_may_replace_an_empty_one() -> None:
    cluster = MovingCluster()
    for node in "abc":
        cluster.volume(node, "data", used=node == "c")
    cluster.move("b")
    assert cluster.where(cluster.deploy()) == ["b"]


def test_after_a_move_the_task_waits_if_the_new_node_loses_its_label() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c()
    for node in "ab":
        cluster.set_node(node, disk="ssd")
    cluster.stop(id)
    cluster.change(id, "constraint=node.labels.disk==ssd")
    cluster.run(1)
    cluster.move("a")
    cluster.set_node("a", disk="hdd")
    cluster.stop(id, stopped=False)
    cluster.run(1)
    assert [task.missing_data.node_id for task in cluster.waiting(id)] == ["a"]


def job_runs(cluster: MovingCluster) -> None:
    cluster.finishes = lambda task: False
    cluster.deploy("migrate", "mode=replicated-job")


def fill_a(cluster: MovingCluster) -> None:
    cluster.deploy("big", "cpus=1.5 constraint=node.hostname==a", mount("other"))


def pin_stopped(cluster: MovingCluster) -> None:
    cluster.stop("svc-db")
    cluster.change("svc-db", "constraint=node.hostname==c")


REFUSALS: dict[str, Callable[[MovingCluster], object]] = {
    "node a is down; hint: start a again": lambda c: c.set_node("a", NodeState.DOWN),
    "node a is drained; hint: covey node update": lambda c: c.set_node("a", availability=Availability.DRAIN),
    "node a is paused; hint: covey node update": lambda c: c.set_node("a", availability=Availability.PAUSE),
    "already, which may have writes that .* lacks; remove it": lambda c: c.volume("a", "data", used=True),
    r"cannot run db.1 \(resources: needs 1.0 cpus.*free 0.5 cpus on a": fill_a,
    r"cannot run db.1 \(constraint: needs node.hostname == c.*-rm node.hostname==c db": pin_stopped,
    "is on node c, which is down; start it again, or restore": lambda c: c.set_node("c", NodeState.DOWN),
    "is on a file server": lambda c: c.volume("c", "data", used=True, shared=True),
    "a task of global service agent on node c; stop it first": lambda c: (
        c.only("c"),
        c.deploy("agent", "mode=global"),
    ),
    "a task of job migrate on node c; wait for it to end": job_runs,
    "have vanished from node c": lambda c: c.lose_volume("c", "data"),
    "upgrade a first": lambda c: c.describe("a", feature_level=FEATURE_LEVEL - 1),
    "upgrade c first": lambda c: (c.silent.add("c"), c.describe("c", feature_level=FEATURE_LEVEL - 1)),
    "is being moved to node b; wait": lambda c: c.begin("b"),
    "another name on each node": lambda c: c.deploy("app", "", mount("data"), mount("of-{{.Node.Hostname}}")),
}


@pytest.mark.parametrize("text", REFUSALS)
def test_a_move_that_cannot_work_is_refused_with_the_remedy(text: str) -> None:
    cluster = MovingCluster()
    cluster.deploy_on_c("db", "cpus=1")
    (planned,) = plan_moves(cluster.tables, ["data"], "a")
    REFUSALS[text](cluster)
    cluster.run(1)
    with pytest.raises(CoveyError, match=text):
        plan_moves(cluster.tables, ["data"], "a")
    with pytest.raises(CoveyError, match=text):
        cluster.begin_planned(planned)


def test_wrong_names_are_refused() -> None:
    cluster = MovingCluster()
    cluster.deploy_on_c()
    (planned,) = plan_moves(cluster.tables, ["data"], "a")
    for names, to, source, error, text in [
        (["dat"], "a", "", NotFound, "there is no volume dat; `covey volume ls`"),
        (["data"], "a", "b", NotFound, "there is no volume data on node b"),
        (["data"], "x", "", NotFound, "there is no node 'x'"),
        (["data"], "c", "", InvalidArgument, "is on node c already"),
    ]:
        with pytest.raises(error, match=text):
            plan_moves(cluster.tables, names, to, source)
    with pytest.raises(InvalidArgument, match="needs an id"):
        check_planned(planned)
    with pytest.raises(InvalidArgument, match="this command is older than the managers"):
        check_planned(replace(planned, id="move", marks=()))
    cluster.deploy("app", "", mount("data"), mount("more"))
    with pytest.raises(FailedPrecondition, match="now need volume more, too"):
        cluster.begin_planned(planned)


def test_the_tasks_of_one_move_must_fit_together() -> None:
    cluster = MovingCluster()
    cluster.deploy_on_c("db", "cpus=1")
    cluster.deploy("app", "cpus=1")
    cluster.describe("a", nano_cpus=15 * 10**8)
    with pytest.raises(FailedPrecondition, match=r"node a cannot run db\.1"):
        cluster.begin("a")


@pytest.mark.parametrize("node", ["a", "c"])
def test_a_move_is_not_completed_if_one_of_its_nodes_is_lost(node: str) -> None:
    cluster = MovingCluster()
    cluster.deploy_on_c()
    move = cluster.begin("a")
    cluster.copy(move)
    cluster.set_node(node, NodeState.DOWN)
    with pytest.raises(FailedPrecondition, match=f"node {node} went down"):
        cluster.end(move)
    cluster.write(lambda draft: remove_node(draft, node, force=True))
    with pytest.raises(FailedPrecondition, match="was removed"):
        cluster.renew(move)
    cluster.wait(LEASE_S + 2)
    assert not any(each.operation for each in cluster.tables.all(Volume))


def test_a_global_task_does_not_get_the_source_of_a_move() -> None:
    cluster = MovingCluster()
    cluster.deploy_on_c()
    move = cluster.begin("a")
    cluster.copy(move)
    id = cluster.deploy("agent", "mode=global constraint=node.hostname==c")
    assert (cluster.where(id), cluster.end(move)) == ([], True)


def test_a_drain_spreads_the_volumes_and_no_task_starts_empty() -> None:
    cluster = MovingCluster()
    cluster.only("c")
    ids = [cluster.deploy(name, "cpus=0.5", mount(name)) for name in ("one", "two", "stopped")]
    cluster.stop(ids[2])
    cluster.volume("c", "unused", used=True)
    cluster.only("a", "b", "c")
    moves = plan_drain(cluster.tables, "c", {})
    assert {move.volumes: move.to_node_id for move in moves} == {
        ("one",): "a",
        ("two",): "b",
        ("stopped",): "b",
    }
    for move in moves:
        cluster.complete(cluster.begin_planned(move))
    assert plan_drain(cluster.tables, "c", {}) == []
    cluster.set_node("c", availability=Availability.DRAIN)
    cluster.stop(ids[2], stopped=False)
    cluster.run(2)
    tasks = [task for id in ids for task in cluster.live(id)]
    assert [(task.status.state, task.missing_data) for task in tasks] == 3 * [(TaskState.RUNNING, None)]


def test_a_drain_is_refused_as_a_whole_if_one_volume_finds_no_node() -> None:
    cluster = MovingCluster()
    cluster.only("c")
    for name in ("one", "two"):
        cluster.deploy(name, "cpus=1", mount(name))
    cluster.only("a", "b", "c")
    cluster.describe("a", nano_cpus=10**9)
    assert [move.to_node_id for move in plan_drain(cluster.tables, "c", {"a.one": "full"})] == ["b", "a"]
    with pytest.raises(
        FailedPrecondition, match=r"take volume two:\n  node a cannot run two.1 .*\n  b is full"
    ):
        plan_drain(cluster.tables, "c", {"b.two": "b is full"})


def test_a_leftover_is_not_named_as_earlier_data() -> None:
    cluster = MovingCluster()
    cluster.volume("c", "data", used=True)
    move = cluster.begin("a")
    cluster.copy(move)
    cluster.end(move, verified=False)
    cluster.remove_volume("c", "data")
    cluster.only("b")
    assert [left_data(task) for task in cluster.running(cluster.deploy())] == [None]


SETBACKS: dict[str, Callable[[MovingCluster, bool], None]] = {
    "down": lambda cluster, on: cluster.set_node("c", NodeState.DOWN if on else NodeState.READY),
    "full": lambda cluster, on: cluster.describe("c", nano_cpus=10**8 if on else 2 * 10**9),
}


@pytest.mark.parametrize("setback", SETBACKS)
@pytest.mark.parametrize("new_leader", [False, True])
def test_a_task_returns_to_its_paused_node_also_if_it_had_to_wait_for_that(
    setback: str, new_leader: bool
) -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c("db", "cpus=1")
    cluster.set_node("c", availability=Availability.PAUSE)
    move = cluster.begin("a")
    cluster.run(1)
    SETBACKS[setback](cluster, True)
    cluster.end(move, verified=False)
    cluster.run(1)
    (task,) = cluster.waiting(id)
    assert task.status.err.startswith("waits for its data")
    if new_leader:
        cluster.new_leader()
    SETBACKS[setback](cluster, False)
    cluster.run(2)
    assert cluster.where(id) == ["c"]
    cluster.crash(id)
    cluster.wait(10)
    assert cluster.where(id) == [], "a paused node gets no task for any other cause"


def test_a_global_service_between_two_attempts_prevents_a_move_too() -> None:
    cluster = MovingCluster()
    cluster.deploy_on_c()
    id = cluster.deploy("agent", "mode=global constraint=node.hostname==c")
    cluster.fails = lambda task: TaskState.REJECTED if task.service_id == id else None
    for _ in range(30):
        cluster.run(0.1)
        cluster.agents()  # the planners have yet to see what this reports
        with pytest.raises(FailedPrecondition, match="global service agent on node c; stop it first"):
            plan_moves(cluster.tables, ["data"], "a")
    cluster.stop(id)
    cluster.run(1)
    cluster.move("a")
    assert cluster.where("svc-db") == ["a"]


def test_a_move_takes_the_volume_of_the_services_and_not_a_nodes_own() -> None:
    cluster = MovingCluster()
    cluster.deploy_on_c()
    cluster.deploy("stray", "mode=global constraint=node.hostname==b")
    assert cluster.homes() == {"": "c", "@b": "b"}
    assert cluster.begin("a").from_node_id == "c"
