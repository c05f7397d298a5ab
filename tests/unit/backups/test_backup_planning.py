"""What is saved when, which series it goes to, and where a restore puts it."""

import asyncio
from collections.abc import AsyncGenerator
from unittest.mock import AsyncMock, Mock

import pytest
from msgspec.structs import replace

from covey.backups.destination import Repository
from covey.backups.selection import ChosenBackup
from covey.errors import CoveyError, FailedPrecondition
from covey.model.backups import Backup, SeriesEntry, is_overdue
from covey.model.objects import BackupSettings, Endpoint
from covey.model.specs import Canary, Mount, NetworkAttachmentSpec, ServiceSpec
from covey.model.states import EndpointState, HealthState, MountKind, NodeState
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from manager.backups.planner import BackupPlanner, record_success, request_backups
from manager.backups.restore_plan import plan_restore
from manager.backups.restore_progress import note_loaded
from manager.backups.runner.restorer import Restorer
from manager.control.services import update_service
from manager.metrics.cluster_metrics import cluster_families
from manager.store.view import BY_TASK
from tests.support.planners.backup_clusters import MINUTE_S, BackupCluster
from tests.support.planners.cluster_objects import change
from tests.support.planners.counted_lines import counted_lines
from tests.support.planners.data_cluster import mount, with_mounts
from tests.support.planners.problems import problems_of

BIND = Mount(MountKind.BIND, source="/srv/db", target="/etc/db")


@pytest.fixture
def cluster() -> BackupCluster:
    return BackupCluster()


def test_series_are_not_planned_again_before_a_commit_or_their_time(cluster: BackupCluster) -> None:
    def lines(after_s: int) -> int:
        with counted_lines() as count:
            assert not cluster.begun(after_s)
        return count.lines

    for name in "abcde":
        cluster.back_up(cluster.deploy(name, "", mount(name)), "@daily keep-last=1")
    assert lines(1) > 3 * lines(1)
    due_ns = min(each.schedule.next_ns for each in cluster.series())
    assert not cluster.begun((due_ns - cluster.now_ns()) // 10**9 - 1)
    assert cluster.begun(2)


def test_backups_replace_no_task_and_missed_times_count_as_one(cluster: BackupCluster) -> None:
    id = cluster.deploy()
    tasks = cluster.running(id)
    cluster.back_up(id, command="dump")
    assert cluster.running(id) == tasks
    (attempt,) = cluster.begun(10 * MINUTE_S)
    assert cluster.begun(2 * MINUTE_S) == [], "one at a time"
    cluster.finish(attempt)
    assert cluster.begun() == []
    assert len(cluster.begun(MINUTE_S)) == 1


def test_a_failure_is_tried_again_and_is_a_problem_only_by_its_age(cluster: BackupCluster) -> None:
    cluster.back_up(cluster.deploy(), "@daily")
    (attempt,) = cluster.begun(24 * 60 * MINUTE_S)
    cluster.finish(attempt, "a file shrank\nit said: a row")
    assert (cluster.begun(9), cluster.problems()) == ([], [])
    cluster.finish(cluster.begun(1)[0], "a file shrank\nit said: a row")
    assert cluster.begun(19) == []
    (attempt,) = cluster.begun(15 * MINUTE_S)
    assert cluster.problems() == [
        "backup-overdue: no backup has succeeded yet: a file shrank; to try at once: covey backup run db"
    ]
    cluster.finish(attempt)
    assert cluster.problems() == []
    metrics = {each.name: each for each in cluster_families(cluster.tables.objects(), "a")}
    assert str(cluster.now_ms / 1000) in repr(metrics["covey_backup_last_success_timestamp_seconds"])


def test_a_backup_that_never_begins_is_overdue_and_a_long_first_attempt_is_not(
    cluster: BackupCluster,
) -> None:
    cluster.back_up(cluster.deploy(), "* * * * * time-limit=1h")
    assert is_overdue(cluster.series()[0], cluster.now_ns() + 16 * MINUTE_S * 10**9)
    cluster.begun(MINUTE_S)
    assert [is_overdue(cluster.series()[0], cluster.now_ns() + m * MINUTE_S * 10**9) for m in (59, 61)] == [
        False,
        True,
    ]


def test_without_a_destination_nothing_begins_and_that_is_a_problem(cluster: BackupCluster) -> None:
    cluster.set_cluster(backups=BackupSettings())
    cluster.back_up(cluster.deploy())
    assert cluster.begun(MINUTE_S) == []
    assert "covey backup destination" in cluster.problems()[0]


def test_a_new_leader_repeats_what_was_asked_for(cluster: BackupCluster) -> None:
    id = cluster.back_up(cluster.deploy(), "@yearly")
    cluster.stop(id)
    cluster.run(2)
    (asked,) = cluster.call(lambda draft: request_backups(draft, cluster.service(id), cluster.now_ns()))
    assert len(cluster.begun()) == 1
    cluster.planner, cluster.running_attempts = BackupPlanner(), {}
    (again,) = cluster.begun()
    assert again.series.finished < asked.wanted
    cluster.finish(again)
    assert (cluster.begun(), cluster.series()[0].failures) == ([], 0)


@pytest.mark.parametrize("is_saved", [True, False])
def test_an_interrupted_attempt_has_failed_only_if_its_backup_was_not_made(
    cluster: BackupCluster, is_saved: bool
) -> None:
    cluster.back_up(cluster.deploy(), "@daily")
    (attempt,) = cluster.begun(24 * 60 * MINUTE_S)
    if is_saved:  # and old ones are being removed
        made = Backup("0123abcd", cluster.now_ns())
        cluster.write(lambda draft: record_success(draft, attempt, "s3:there", made))
    cluster.running_attempts.clear()
    again, (series,) = cluster.begun(), cluster.series()
    assert (len(again), series.failures, bool(series.error)) == ((0, 0, False) if is_saved else (1, 1, True))


def test_what_is_overdue_in_a_paused_cluster_is_a_consequence_of_the_pause(cluster: BackupCluster) -> None:
    cluster.back_up(cluster.deploy())
    cluster.set_cluster(is_paused=True)
    assert cluster.begun(20 * MINUTE_S) == []
    assert [(each.kind, each.caused_by) for each in problems_of(cluster)] == [
        ("paused", ""),
        ("backup-overdue", "paused"),
    ]


def test_a_volume_that_turns_out_to_be_on_a_file_server_is_a_problem_and_hinders_no_dump(
    cluster: BackupCluster,
) -> None:
    cluster.only("a")
    cluster.volume("a", "data", shared=True)
    id = cluster.back_up(cluster.deploy())
    assert (cluster.problems(), cluster.saved()) == ([], [])
    (problem,) = cluster.problems()
    assert "no volume on a node's disk" in problem
    cluster.back_up(id, command="dump")
    assert (len(cluster.saved()), cluster.problems()) == (1, [])


def test_a_canary_changes_no_backup_until_it_is_promoted(cluster: BackupCluster) -> None:
    id = cluster.deploy()
    cluster.update(id, lambda spec: replace(with_mounts(spec), canary=Canary(1)))
    cluster.run(8)
    cluster.back_up(id, command="old")
    (stable,) = cluster.running(id)

    def changed(spec: ServiceSpec) -> ServiceSpec:
        task = replace(spec.task, container=replace(spec.task.container, image="db:2"))
        return replace(spec, task=task, backup_command="new")

    service, spec = cluster.service(id), changed(cluster.revision(id).spec)
    cluster.write(lambda draft: update_service(draft, id, service.meta.version, spec, cluster.rng))
    cluster.run(8)
    assert cluster.service(id).trial is not None
    (attempt,) = cluster.begun(MINUTE_S)
    assert (attempt.item.spec.backup_command, attempt.item.slot.task) == ("old", stable)


@pytest.mark.parametrize("is_global", [False, True])
def test_each_volume_is_a_series_and_replicas_take_turns(cluster: BackupCluster, is_global: bool) -> None:
    cluster.back_up(cluster.deploy("db", "mode=global") if is_global else cluster.deploy_separate(3))
    saved = list[tuple[str, str]]()
    for after_s in (60, 0, 0):
        (attempt,) = cluster.begun(after_s)  # no two replicas may be frozen together
        cluster.finish(attempt)
        saved.append((attempt.series.id, attempt.item.node_id))
    assert (len(dict(saved)), sorted(node for _, node in saved)) == (3, ["a", "b", "c"])


def test_a_slot_that_was_scaled_away_and_a_removed_service_are_not_saved(cluster: BackupCluster) -> None:
    id = cluster.back_up(cluster.deploy("db", "replicas=2"))
    both = cluster.saved()
    cluster.scale(id, 1)
    cluster.run(2)
    assert cluster.saved() == both[:1]
    cluster.remove(id)
    assert (cluster.saved(), cluster.series()) == ([], [])


def test_a_node_makes_two_at_a_time_and_reads_a_volume_once(cluster: BackupCluster) -> None:
    cluster.only("a")
    for name, volume in (("one", "data"), ("two", "data"), ("three", "more"), ("four", "yet")):
        cluster.back_up(cluster.deploy(name, "", mount(volume)))
    begun = cluster.begun(MINUTE_S)
    assert len(begun) == len({each.item.source.volume for each in begun}) == 2


@pytest.mark.parametrize("command", ["", "dump"])
def test_a_series_follows_a_move_but_not_back_to_the_old_copy(cluster: BackupCluster, command: str) -> None:
    cluster.back_up(cluster.deploy_on_c(), command=command)
    ((name, _),) = cluster.saved()
    move = cluster.begin("a")
    cluster.run(1)
    (attempt,) = cluster.begun(MINUTE_S)
    assert "is being moved" in attempt.obstacle
    cluster.finish(attempt, attempt.obstacle)
    cluster.now_ms -= MINUTE_S * 1000  # within the lease of the move
    cluster.complete(move)
    cluster.now_ms += MINUTE_S * 1000
    assert cluster.saved() == [(name, "a")]
    cluster.use("c")
    cluster.run(8)
    ((other, node),) = cluster.saved()
    assert (other != name, node) == (True, "c")


@pytest.mark.parametrize("command", ["", "dump"])
def test_a_task_that_starts_empty_begins_another_series(cluster: BackupCluster, command: str) -> None:
    id = cluster.back_up(cluster.deploy_on_c(), command=command)
    ((name, _),) = cluster.saved()
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(2)
    (attempt,) = cluster.begun(MINUTE_S)
    assert "node c is down" in attempt.obstacle
    cluster.finish(attempt, attempt.obstacle)
    cluster.start_empty(id)
    cluster.run(8)
    cluster.set_node("c", NodeState.READY)
    cluster.run(2)
    ((other, node),) = cluster.saved()
    assert (other != name, node != "c") == (True, True), "and the superseded copy is not saved"


def without_volumes(cluster: BackupCluster, *mounts: Mount) -> str:
    id = cluster.deploy()
    cluster.update(id, lambda spec: with_mounts(spec, *mounts))
    cluster.run(8)
    return id


@pytest.mark.parametrize("mounts", [(), (Mount(MountKind.VOLUME, target="/data"),), (BIND,)])
@pytest.mark.parametrize("external", ["", "data=external"])
def test_without_a_local_volume_each_task_has_its_own_dumps_unless_the_data_is_external(
    cluster: BackupCluster, mounts: tuple[Mount, ...], external: str
) -> None:
    cluster.only("a")
    id = cluster.back_up(without_volumes(cluster, *mounts), f"* * * * * {external}", "dump")
    (first,) = cluster.saved()
    assert cluster.saved() == [first]
    cluster.crash(id)
    cluster.run(8)
    (second,) = cluster.saved()
    assert (second == first) is bool(external)


@pytest.mark.parametrize("mounts", [(), (BIND,)])
def test_external_data_is_other_data_on_another_node_only_in_a_bind(
    cluster: BackupCluster, mounts: tuple[Mount, ...]
) -> None:
    cluster.writes = lambda task, mount: False  # or the folder would hold the task
    cluster.back_up(without_volumes(cluster, *mounts), "* * * * * data=external", "dump")
    ((name, node),) = cluster.saved()
    cluster.set_node(node, NodeState.DOWN)
    cluster.run(8)
    ((other, _),) = cluster.saved()
    assert (other != name) is bool(mounts)


def test_a_task_that_is_kept_unhealthy_is_dumped(cluster: BackupCluster) -> None:
    id = cluster.back_up(without_volumes(cluster), "@daily", "dump")
    (task,) = cluster.running(id)
    status = replace(task.status, health=HealthState.UNHEALTHY, kept_unhealthy=True)
    change(cluster.tables, replace(task, status=status))
    (attempt,) = cluster.begun(24 * 60 * MINUTE_S)
    assert attempt.obstacle == ""


def test_a_dump_stays_owed_from_task_to_task_and_without_a_node(cluster: BackupCluster) -> None:
    id = cluster.back_up(without_volumes(cluster), "@daily", "dump")
    (attempt,) = cluster.begun(24 * 60 * MINUTE_S)
    cluster.finish(attempt, "it has crashed")
    cluster.only()
    cluster.crash(id)
    cluster.run(8)
    (again,) = cluster.begun(16 * MINUTE_S)
    assert (again.series.id != attempt.series.id, "no running task" in again.obstacle) == (True, True)
    assert cluster.problems()[0].startswith("backup-overdue")


@pytest.mark.parametrize(("limit", "hours"), [("", 6), ("time-limit=1m", 6), ("time-limit=9h", 9)])
@pytest.mark.anyio
async def test_the_command_that_loads_a_dump_has_a_time_limit(
    cluster: BackupCluster, limit: str, hours: int
) -> None:
    cluster.back_up(without_volumes(cluster), f"@daily {limit}", "dump")
    (series,) = cluster.series()
    dump = ChosenBackup(SeriesEntry(series.id, series.source), Backup("0123abcd"))
    plan = plan_restore(cluster.tables, [dump], "", "psql", force=True)
    assert plan.load_limit_ns == hours * 3_600 * 10**9
    ended = list[str]()

    async def hanging(request: NodeCallRequest) -> AsyncGenerator[NodeCallResponse, None]:
        try:
            await asyncio.sleep(10)
            yield NodeCallResponse()
        finally:
            ended.append(request.load_backup.command)

    store = Mock(wraps=cluster.tables, update=AsyncMock(side_effect=cluster.call))
    catalog = Mock(repository=AsyncMock(return_value=Repository("s3:there", "key")))
    restorer = Restorer(store, catalog, hanging, plan._replace(load_limit_ns=10**7), force=True)
    with pytest.raises(
        FailedPrecondition, match=r"(?s)exceeded its time limit of 10ms.*accepts no connections now"
    ):
        _ = [step async for step in restorer.run("psql")]
    assert (ended, cluster.service(plan.service_id).unloaded) == (["psql"], ("1",))


def test_a_rollback_brings_back_the_same_series(cluster: BackupCluster) -> None:
    id = cluster.back_up(cluster.deploy())
    before = cluster.saved()
    cluster.update(id, lambda spec: replace(spec, backup=None))
    assert cluster.saved() == []
    cluster.roll_back(id)
    assert cluster.saved() == before


def test_a_task_that_waits_goes_to_the_restored_volume_and_its_series_goes_on(cluster: BackupCluster) -> None:
    id = cluster.back_up(cluster.deploy_on_c())
    cluster.saved()
    (series,) = cluster.series()
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(2)
    node = cluster.restore(series).node.id
    assert (cluster.where(id), cluster.saved()) == ([node], [(series.id, node)])


@pytest.mark.parametrize("loads", [True, False])
def test_a_task_gets_no_clients_and_no_backup_until_its_dump_is_loaded(
    cluster: BackupCluster, loads: bool
) -> None:
    id, networks = cluster.deploy_on_c(), (NetworkAttachmentSpec(cluster.network("backend")),)
    cluster.update(id, lambda spec: replace(spec, task=replace(spec.task, networks=networks)))
    cluster.run(8)
    cluster.back_up(id, command="dump")
    cluster.saved()
    (series,) = cluster.series()
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(2)
    plan = cluster.restore(series, "b")

    def state() -> EndpointState:
        (task,) = cluster.running(id)
        return cluster.tables.find(Endpoint, BY_TASK, task.id)[0].state

    for disturb in (cluster.new_leader, lambda: cluster.crash(id)):
        disturb()
        cluster.run(8)
        assert (cluster.where(id), state(), cluster.saved()) == (["b"], EndpointState.DRAINING, [])
    assert cluster.problems()[0].startswith("dump-not-loaded")
    until_ns = cluster.now_ns() + 5 * 10**9
    cluster.write(lambda draft: draft.put(replace(cluster.service(id), loading_until_ns=until_ns)))
    for severity in ("advice", "critical"):  # the lease of the load runs out
        assert [each.severity for each in problems_of(cluster) if each.kind == "dump-not-loaded"] == [
            severity
        ]
        cluster.run(6)
    if loads:
        cluster.write(lambda draft: note_loaded(draft, plan))
    else:
        cluster.start_empty(id)
    cluster.run(1)
    assert (state(), cluster.problems()) == (EndpointState.ACTIVE, [])
    (attempt,) = cluster.begun(MINUTE_S)
    assert (attempt.series.id, attempt.item.node_id) == (series.id, "b")
    assert attempt.item.generation, "so the last backup before it is protected, also from half a dump"


@pytest.mark.parametrize("command", ["", "dump"])
def test_a_restore_overwrites_only_with_force_and_never_under_a_task(
    cluster: BackupCluster, command: str
) -> None:
    id = cluster.back_up(cluster.deploy_on_c(), command=command)
    (series,) = cluster.series()
    with pytest.raises(FailedPrecondition, match="covey service stop db"):
        cluster.restore(series, force=True)
    cluster.stop(id)
    cluster.run(2)
    with pytest.raises(FailedPrecondition, match="has data on node c; --force"):
        cluster.restore(series)
    with pytest.raises(CoveyError, match="no node 'x'"):
        cluster.restore(series, "x")
    assert cluster.restore(series, force=True).node.id == "c"
