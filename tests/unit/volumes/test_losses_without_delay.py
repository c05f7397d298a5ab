"""After a loss or a removal, neither a recovery nor a standby waits for something that would not help."""

import pytest
from msgspec.structs import replace

from covey.backups.selection import choose_backups
from covey.errors import FailedPrecondition, Unavailable
from covey.model.objects import Node, NodeReboot, Task
from covey.model.states import NodeState, TaskState
from covey.parse.backup import backup_policy
from manager.backups.restore_plan import plan_restore
from tests.support.planners.backup_clusters import POSTGRES, LosingCluster
from tests.support.planners.problems import problems_of
from tests.support.planners.scenario import FRESH
from tests.support.planners.standby_cluster import INTERVAL_NS, StandbyCluster, TrashCluster
from tests.support.planners.switching_cluster import SwitchingCluster


def running_on(cluster: LosingCluster, service_id: str) -> list[str]:
    own = (each for each in cluster.tables.all(Task) if each.service_id == service_id)
    return [e.node_id for e in own if e.desired_state is e.status.state is TaskState.RUNNING]


def lose_c_among_many(cluster: LosingCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    set_node = cluster.set_node
    with monkeypatch.context() as patch:
        patch.setattr(
            cluster,
            "set_node",
            lambda name, state=None, **more: set_node(
                name, state, keeps_tasks=state is NodeState.DOWN, **more
            ),
        )
        cluster.lose_c()
    assert cluster.tables.get(Node, "c").status.keeps_tasks


# --- many nodes are silent ---


def test_a_person_can_switch_while_many_nodes_are_silent() -> None:
    cluster = SwitchingCluster()
    id = cluster.covered("db")
    cluster.set_node("c", NodeState.DOWN, keeps_tasks=True)
    cluster.run(2)
    (switch,) = cluster.recover().switches
    assert "db.1 may still run on c" in switch.warnings[0]
    cluster.switch(switch.move)
    assert running_on(cluster, id) == ["b"]


@pytest.mark.parametrize("dump", [{}, {"backup_database": "postgres"}])
def test_a_person_can_restore_while_many_nodes_are_silent(
    dump: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = LosingCluster()
    id = cluster.add("db", POSTGRES, **dump)
    lose_c_among_many(cluster, monkeypatch)
    (step,) = cluster.recovery().steps
    cluster.take(step)
    assert running_on(cluster, id) == [step.node_id] != ["c"]


def test_no_dump_is_loaded_by_a_task_that_stays_on_its_silent_node(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = LosingCluster()
    policy = backup_policy("* * * * * keep-last=1")
    cluster.create(replace(FRESH, name="db", backup=policy, backup_database="postgres"))
    cluster.run(2)
    lose_c_among_many(cluster, monkeypatch)
    with pytest.raises(FailedPrecondition, match=r"db\.1 stays on node c for now.*--availability drain c"):
        plan_restore(cluster.tables, choose_backups(cluster.listed, ["db"]), "", "", force=True)


# --- the node of a restore ---


@pytest.mark.parametrize(("standby_ns", "node"), [(0, "a"), (INTERVAL_NS, "b")])
def test_a_restore_prefers_a_node_that_can_have_a_standby(standby_ns: int, node: str) -> None:
    cluster = SwitchingCluster()
    id = cluster.add("db")
    cluster.update(id, lambda spec: replace(spec, standby_ns=standby_ns))
    cluster.lose_c()
    assert [each.node_id for each in cluster.recovery().steps] == [node]


@pytest.mark.parametrize(("btrfs", "helps"), [("ab", True), ("a", False), ("c", False)])
def test_a_move_is_suggested_if_it_would_bring_a_standby(btrfs: str, helps: bool) -> None:
    cluster = StandbyCluster(btrfs)
    cluster.add()
    (remedy,) = (each.remedy for each in problems_of(cluster) if each.kind == "standby-missing")
    assert ("covey volume move data --to NODE" in remedy) == helps


# --- an empty standby ---


@pytest.mark.parametrize("reboots", [False, True])
def test_an_empty_standby_leaves_a_dead_node_at_once(reboots: bool) -> None:
    cluster = StandbyCluster()
    cluster.errors["whole"] = Unavailable("cut off")
    cluster.add()
    first, other = cluster.status().node_id, cluster.spare_node()
    if reboots:
        cluster.write(lambda draft: draft.put(replace(draft.get(Node, first), reboot=NodeReboot())))
    cluster.set_node(first, NodeState.DOWN)
    cluster.errors.clear()
    cluster.keep(1)
    status = cluster.status()
    assert (status.node_id, status.equal_at_ns > 0) == ((first, False) if reboots else (other, True))


# --- a removed service ---


@pytest.mark.parametrize("new_leader", [False, True])
def test_the_standby_of_a_removed_service_has_what_its_task_wrote_last(new_leader: bool) -> None:
    cluster = TrashCluster()
    cluster.remove(cluster.id)
    cluster.add_row("while it stops")
    if new_leader:
        cluster.new_leader()
    cluster.keep(4)
    assert (cluster.statuses(), cluster.entry().rows) == ([], {"first", "while it stops"})


def test_a_pass_before_the_task_has_ended_is_not_the_last() -> None:
    cluster = TrashCluster()
    cluster.remove(cluster.id)
    cluster.add_row("early")
    cluster.now_ms += INTERVAL_NS // 10**6
    cluster.plan_and_send()
    cluster.plan_and_send()
    assert cluster.nodes[cluster.keeper].standby_rows("data") == {"first", "early"}
    cluster.add_row("late")
    cluster.keep(4)
    assert cluster.entry().rows == {"first", "early", "late"}


@pytest.mark.parametrize("obstacle", ["fails", "down"])
def test_a_last_pass_that_cannot_be_made_is_given_up(obstacle: str) -> None:
    cluster = TrashCluster()
    cluster.add_row("unsent")
    if obstacle == "down":
        cluster.set_node(cluster.keeper, NodeState.DOWN)
    else:
        cluster.errors["take_snapshot"] = Unavailable("no answer")
    cluster.remove(cluster.id)
    cluster.keep(10)
    assert cluster.statuses() == []
    cluster.turn(cluster.keeper, NodeState.READY)
    assert cluster.entry().rows == {"first"}


# --- a full disk ---


@pytest.mark.parametrize("full", ["source", "all others"])
def test_a_full_disk_is_a_problem_within_seconds_and_until_the_standby_has_caught_up(full: str) -> None:
    cluster = TrashCluster()
    disks = [cluster.nodes[id] for id in (["c"] if full == "source" else [cluster.keeper, cluster.third])]
    for disk in disks:
        disk.is_full = True
    cluster.add_row("large")
    cluster.keep(25)
    assert "is late" in " ".join(each.title for each in problems_of(cluster))
    if full == "source":  # else a new leader tries the other node again
        cluster.new_leader()
    for _ in range(3):
        cluster.keep(1)
        assert cluster.status().is_late
    for disk in disks:
        disk.is_full = False
    cluster.keep(20)
    assert (cluster.problem("standby-late"), cluster.status().is_late) == ("", False)
