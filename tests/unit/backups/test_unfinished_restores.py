"""No task starts on the volumes of an unfinished restore, and a restore says what it cannot guard."""

import sqlite3
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, closing
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest
from msgspec.structs import replace

from agent.calls.dump_file import place_dump
from agent.health.check import Check
from agent.health.health_checks import HealthChecks, ProbeFinished
from agent.runtime.runtime import ExecResult
from covey.backups.destination import Repository
from covey.backups.selection import ChosenBackup
from covey.errors import CoveyError, FailedPrecondition, NotFound, Unavailable
from covey.model.backups import Backup, SeriesEntry
from covey.model.objects import Advice, BackupSource, Task, Volume, VolumeMark
from covey.model.reasons import TaskReason
from covey.model.specs import Mount, NetworkAttachmentSpec, ServiceSpec
from covey.model.states import AdviceKind, HealthState, MountKind, NodeState
from covey.model.volume_marks import mark_of
from covey.model.volume_states import BUSY, MISSING, OLD, READY
from covey.v1 import objects_pb2
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.wire.codec import from_message, to_message
from manager.backups.planner import request_backups
from manager.backups.restore_plan import RestorePlan, plan_restore
from manager.backups.restore_warnings import open_way, overwrite_warnings
from manager.backups.runner.restorer import Restorer
from manager.store.lookup import find_service
from manager.volumes.restores import check_not_restoring
from tests.support.planners.backup_clusters import MINUTE_S, BackupCluster
from tests.support.planners.data_cluster import DataCluster, mount, with_mounts
from tests.support.planners.problems import problems_of

BOTH = (mount("data"), mount("more"))


@pytest.fixture
def cluster() -> BackupCluster:
    return BackupCluster()


def plan_of(
    cluster: BackupCluster, node: str, *names: str, place: str = "1", marks: tuple = ()
) -> RestorePlan:
    backup = Backup("0123abcd", marks=marks)
    series = (
        SeriesEntry(e, BackupSource("db", place, e, "any"), backups=(backup,)) for e in names or ["data"]
    )
    return plan_restore(cluster.tables, [ChosenBackup(each, backup) for each in series], node, "", force=True)


def stopped(cluster: BackupCluster, *mounts: Mount) -> str:
    id = cluster.deploy_on_c("db", "", *mounts)
    cluster.stop(id)
    cluster.run(2)
    return id


def lost(cluster: BackupCluster, *mounts: Mount) -> str:
    id = cluster.deploy_on_c("db", "", *mounts)
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(2)
    return id


def states(cluster: BackupCluster) -> list[tuple[str, str, object]]:
    return sorted((each.name, each.home, each.state) for each in cluster.tables.all(Volume))


@pytest.mark.parametrize("words", ["", "mode=global"])
def test_a_service_that_is_created_later_waits_too(cluster: BackupCluster, words: str) -> None:
    cluster.only("c")
    cluster.volume("c", "data", used=True)
    cluster.begin_restore(plan_of(cluster, "c"))
    id = cluster.deploy("db", words)
    assert [each.status.reason for each in cluster.live(id)] == [TaskReason.AWAITS_RESTORE]
    cluster.start_empty(id)
    cluster.run(2)
    assert cluster.where(id) == ["c"]


def test_the_status_names_the_command_that_finishes_an_interrupted_restore(cluster: BackupCluster) -> None:
    cluster.only("c")
    cluster.volume("c", "data", used=True)
    cluster.begin_restore(plan_of(cluster, "c"))
    id = cluster.deploy("db")
    cluster.wait(10 * MINUTE_S)
    said = "or was interrupted; to finish it: `covey backup restore again`"
    assert [said in each.status.err for each in cluster.live(id)] == [True]
    assert said in "\n".join(each.text for each in problems_of(cluster))


def test_the_task_of_a_lost_node_waits_for_the_end_of_the_restore(cluster: BackupCluster) -> None:
    id = lost(cluster, *BOTH)
    plan = plan_of(cluster, "a", "data", "more")
    data, more = cluster.begin_restore(plan)
    cluster.write_restored(plan, plan.volumes[0], data)
    cluster.wait(60)
    assert (cluster.where(id), plan_of(cluster, "", "data", "more").node.id) == ([], "a")
    cluster.write_restored(plan, plan.volumes[1], more)
    cluster.run(8)
    assert cluster.where(id) == ["a"]


@pytest.mark.parametrize("there", ["", "empty", "written"])
def test_a_lost_volume_keeps_its_id_on_another_node_and_its_old_files_are_pinned(
    cluster: BackupCluster, there: str
) -> None:
    id = lost(cluster)
    if there:
        cluster.volume("a", "data", used=there == "written")
    before = cluster.location("c")
    cluster.carry_out(plan_of(cluster, "a", marks=(VolumeMark(before.id, 7, 90),)))
    cluster.run(8)
    after, left = cluster.location("a"), cluster.location("c")
    assert (cluster.where(id), mark_of(after)) == (["a"], VolumeMark(before.id, 8, 92))
    assert (left.state, left.retirement.is_permanent) == (OLD, True)
    cluster.set_node("c", NodeState.READY)
    cluster.run(8)
    assert (cluster.where(id), len(cluster.node_disks.trash["c"])) == (["a"], 1)


def test_a_lost_volume_does_not_take_the_place_of_another_slot_s(cluster: BackupCluster) -> None:
    id = cluster.deploy_separate(2)
    first, second = cluster.where(id)
    cluster.stop(id)
    cluster.run(2)
    cluster.set_node(first, NodeState.DOWN)
    with pytest.raises(FailedPrecondition, match="belongs to other tasks"):
        plan_of(cluster, second)
    assert plan_of(cluster, "").node.id not in (first, second)


def test_a_global_task_keeps_its_volume_while_its_node_is_merely_down(cluster: BackupCluster) -> None:
    cluster.stop(cluster.deploy("db", "mode=global"))
    cluster.run(2)
    cluster.set_node("c", NodeState.DOWN)
    cluster.carry_out(plan_of(cluster, "a", place="c"))
    assert states(cluster) == [("data", node, READY) for node in "abc"]


@pytest.mark.parametrize("is_separate", [False, True])
def test_a_slot_whose_volume_was_removed_gets_what_is_restored_for_it(
    cluster: BackupCluster, is_separate: bool
) -> None:
    id = cluster.deploy_separate(2) if is_separate else cluster.deploy()
    homes = cluster.where(id)
    cluster.stop(id)
    cluster.run(2)
    for node in homes:
        cluster.remove_volume(node, "data")
    cluster.carry_out(plan_of(cluster, "c", place=str(len(homes))))
    assert cluster.homes() == {"db/2" if is_separate else "": "c"}


def test_accepting_half_a_restore_keeps_what_was_written(cluster: BackupCluster) -> None:
    id = lost(cluster, *BOTH)
    plan = plan_of(cluster, "a", "data", "more")
    data, more = cluster.begin_restore(plan)
    cluster.write_restored(plan, plan.volumes[0], data)
    cluster.run(8)
    cluster.start_empty(id)
    cluster.run(8)
    assert "volume more is on node c" in cluster.waiting(id)[0].status.err, "giving that up is another choice"
    cluster.start_empty(id)
    cluster.run(8)
    assert (cluster.where(id), cluster.binding().volume_id) == (["a"], data.id)
    assert cluster.binding("more").replaced_id == more.id
    with pytest.raises(FailedPrecondition, match="another command has ended the restore"):
        cluster.write_restored(plan, plan.volumes[1], more)


def test_an_interrupted_rehearsal_does_not_hold_back_the_service(cluster: BackupCluster) -> None:
    id = cluster.deploy_on_c()
    cluster.begin_restore(plan_of(cluster, "a"))
    check_not_restoring(cluster.tables, cluster.service(id))
    cluster.crash(id)
    cluster.run(8)
    assert cluster.where(id) == ["c"]


def test_the_way_back_is_advised_only_while_the_volume_has_the_restored_files(cluster: BackupCluster) -> None:
    def refusal() -> str:
        with pytest.raises(FailedPrecondition, match="`covey backup restore again`") as raised:
            check_not_restoring(cluster.tables, cluster.service(id))
        return str(raised.value)

    id = stopped(cluster, *BOTH)
    plan = plan_of(cluster, "c", "data", "more")
    data, _ = cluster.begin_restore(plan)
    assert "To undo" not in refusal()
    cluster.write_restored(
        plan, plan.volumes[0], data, Advice(AdviceKind.RESTORE_TRASH, node_id="c", source="e1")
    )
    cluster.run(1)
    assert "e1 && covey service start --empty db`" in refusal()
    cluster.restore_volume("c", "data")
    assert "To undo" not in refusal()


def test_a_half_restored_volume_is_neither_saved_nor_moved(cluster: BackupCluster) -> None:
    cluster.back_up(stopped(cluster))
    cluster.begin_restore(plan_of(cluster, "c"))
    cluster.write(lambda draft: request_backups(draft, find_service(draft, "db"), cluster.now_ns()))
    (attempt,) = cluster.begun()
    assert "has an unfinished restore" in attempt.obstacle
    with pytest.raises(FailedPrecondition, match="restore"):
        cluster.begin("a")


@pytest.mark.parametrize("is_undone", [True, False])
def test_after_a_failed_load_the_series_goes_on_in_another_generation(
    cluster: BackupCluster, is_undone: bool
) -> None:
    id = cluster.back_up(cluster.deploy_on_c(), command="dump")
    (series,) = cluster.series()
    cluster.stop(id)
    cluster.run(8)
    for _ in range(2):
        cluster.restore(series, force=True)
    if is_undone:
        cluster.restore_volume("c", "data")
    cluster.start_empty(id)
    cluster.run(8)
    (attempt,) = cluster.begun(MINUTE_S)
    assert (attempt.series.id, attempt.item.generation) == (series.id, str(2 + is_undone))


def test_a_restore_ends_what_an_empty_start_has_missed(cluster: BackupCluster) -> None:
    id = lost(cluster)
    cluster.start_empty(id)
    cluster.run(8)
    cluster.stop(id)
    cluster.run(2)
    before = cluster.binding()
    cluster.carry_out(plan_of(cluster, ""))
    after = cluster.binding()
    assert (bool(before.replaced_id), after.replaced_id, after.volume_id) == (True, "", before.volume_id)


def test_a_restore_waits_for_the_upgrade_of_the_managers_and_of_its_node(cluster: BackupCluster) -> None:
    lost(cluster)
    cluster.describe("a", feature_level=8)
    with pytest.raises(FailedPrecondition, match="restoring a backup"):
        plan_of(cluster, "a")
    assert plan_of(cluster, "").node.id == "b"
    with pytest.raises(FailedPrecondition, match="covey node demote"):
        plan_of(BackupCluster(feature_level=8, agents=8), "b")


async def restore_failing(cluster: BackupCluster, plan: RestorePlan, name: str, error: CoveyError) -> str:
    """Run the leader's own restore, whose node fails to write the volume `name`."""

    async def call_node(request: NodeCallRequest) -> AsyncGenerator[NodeCallResponse, None]:
        answer, load = NodeCallResponse(), request.load_backup
        if load.volume == name:
            raise error
        if load.volume:
            cluster.load_files(request.node_id, load.volume, from_message(load.mark, VolumeMark))
        if listed := request.list_volumes.name:
            if (directory := cluster.disks[request.node_id].get(listed)) is None:
                raise NotFound(listed)
            answer.volumes.volumes.add(name=listed, mark=to_message(directory.mark, objects_pb2.VolumeMark))
        yield answer

    store = Mock(wraps=cluster.tables, update=AsyncMock(side_effect=cluster.call))
    catalog = Mock(repository=AsyncMock(return_value=Repository("s3:there", "key")))
    with pytest.raises(CoveyError, match=str(error)) as raised:
        async with aclosing(Restorer(store, catalog, call_node, plan, force=True).run("")) as steps:
            _ = [each async for each in steps]
    cluster.run(2)
    return str(raised.value)


@pytest.mark.anyio
@pytest.mark.parametrize("node", ["a", "c"])
@pytest.mark.parametrize("is_lost", [False, True])
async def test_a_restore_that_has_replaced_nothing_leaves_all_as_it_was(
    cluster: BackupCluster, node: str, is_lost: bool
) -> None:
    stopped(cluster, *BOTH)
    for name in ("data", "more") if is_lost else ():
        cluster.lose_volume("c", name)
    await restore_failing(
        cluster, plan_of(cluster, node, "data", "more"), "data", FailedPrecondition("no room")
    )
    assert states(cluster) == [(name, "c", MISSING if is_lost else READY) for name in ("data", "more")]


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("names", "failing", "error", "state"),
    [
        (["data"], "data", Unavailable("silent"), READY),
        (["data", "more"], "data", Unavailable("silent"), BUSY),
        (["data", "more"], "more", FailedPrecondition("no room"), BUSY),
    ],
)
async def test_only_a_restore_of_several_volumes_can_be_left_half_done(
    cluster: BackupCluster, names: list[str], failing: str, error: CoveyError, state: object
) -> None:
    stopped(cluster, *BOTH)
    said = await restore_failing(cluster, plan_of(cluster, "c", *names), failing, error)
    assert states(cluster) == [("data", "c", state), ("more", "c", state)]
    assert ("`covey restore db --from data:0123abcd --from more:0123abcd --node c`" in said) == (
        state is BUSY
    )


def test_networks_that_cannot_be_closed_are_named() -> None:
    cluster, spec = DataCluster(), ServiceSpec(name="db")
    on_host = replace(spec, task=replace(spec.task, networks=(NetworkAttachmentSpec(target="host"),)))
    assert open_way(cluster.tables, spec) == ""
    assert "host's network" in open_way(cluster.tables, on_host)


@pytest.mark.parametrize(("target", "count"), [("/var/lib/mysql", 1), ("/etc/mysql", 0)])
def test_only_a_bind_with_the_database_is_said_to_be_overwritten(target: str, count: int) -> None:
    spec = with_mounts(ServiceSpec(backup_database="mariadb"), Mount(MountKind.BIND, "/srv/db", target))
    assert len(list(overwrite_warnings(spec, has_volumes=True))) == count


def test_the_start_period_begins_after_the_load() -> None:
    checks = HealthChecks()
    check = Check(
        ("true",), interval_ms=10, timeout_ms=10, retries=1, start_period_ms=100, start_interval_ms=10
    )
    checks.begin("t", check, 0)
    checks.follow_load(Task("t", unloaded=True, unchecked=True), 0)
    assert (checks.due_probes(5_000), checks.wake_ms) == ([], None)
    checks.follow_load(Task("t"), 9_000)
    for now_ms, state in ((9_010, HealthState.STARTING), (9_200, HealthState.UNHEALTHY)):
        assert len(checks.due_probes(now_ms)) == 1
        assert checks.handle_result(ProbeFinished("t", ExecResult(code=1)), now_ms).state is state


@pytest.mark.anyio
async def test_a_placed_dump_has_no_old_journals_and_follows_no_link(tmp_path: Path) -> None:
    with closing(sqlite3.connect(":memory:")) as database:
        database.execute("CREATE TABLE t (n)")
        data = database.serialize()

    async def dump(size: int = len(data)) -> AsyncIterator[bytes]:
        yield data[:size]

    (folder := tmp_path / "db").mkdir()
    folder.chmod(0o770)
    (tmp_path / "link").symlink_to(folder)
    for suffix in ("", "-wal", "-shm", "-journal"):
        (folder / f"app{suffix}").write_text("old")
    assert not await place_dump(tmp_path, "sqlite:/link/app", dump())
    assert await place_dump(tmp_path, "sqlite:/db/app", dump())
    assert {each.name: (each.read_bytes(), each.stat().st_mode & 0o777) for each in folder.iterdir()} == {
        "app": (data, 0o660)
    }
    with pytest.raises(FailedPrecondition):
        await place_dump(tmp_path, "sqlite:/db/app", dump(1_000))
