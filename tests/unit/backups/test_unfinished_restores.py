"""No task starts on the volumes of an unfinished restore, and a restore says what it cannot guard."""

import sqlite3
from collections.abc import AsyncIterator
from contextlib import closing
from pathlib import Path

import pytest
from msgspec.structs import replace

from agent.calls.dump_file import place_dump
from agent.health.check import Check
from agent.health.health_checks import HealthChecks, ProbeFinished
from agent.runtime.runtime import ExecResult
from covey.errors import FailedPrecondition
from covey.model.objects import Task, UnfinishedRestore, location_id
from covey.model.reasons import TaskReason
from covey.model.specs import Mount, NetworkAttachmentSpec, ServiceSpec
from covey.model.states import HealthState, MountKind, NodeState
from manager.backups.restore_warnings import open_way, overwrite_warnings
from manager.control.services.changes import start_service, stop_service
from manager.control.volumes.empty_start import start_empty
from manager.volumes.data_notes import left_notes
from manager.volumes.unfinished_restores import check_no_unfinished_restore, clear_unfinished, mark_unfinished
from tests.support.planners.backup_clusters import MINUTE_S, BackupCluster
from tests.support.planners.data_cluster import DataCluster, with_mounts


def mark(cluster: DataCluster, node: str) -> None:
    cluster.write(
        lambda draft: mark_unfinished(draft, node, "data", UnfinishedRestore("finish", "", "revert"))
    )


@pytest.mark.parametrize("words", ["", "mode=global"])
def test_a_service_that_is_created_later_waits_too(words: str) -> None:
    cluster = DataCluster()
    cluster.only("c")
    cluster.volume("c", "data", used=True)
    mark(cluster, "c")
    id = cluster.deploy("db", words)
    assert [each.status.reason for each in cluster.live(id)] == [TaskReason.AWAITS_RESTORE]
    cluster.write(lambda draft: start_empty(draft, id))
    cluster.run(2)
    assert cluster.where(id) == ["c"]


def test_the_task_of_a_lost_node_waits_for_the_end_of_the_restore() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c()
    cluster.set_node("c", NodeState.DOWN)
    mark(cluster, "a")
    cluster.volume("a", "data", used=True, restored_ns=7)
    cluster.wait(60)
    assert cluster.where(id) == []
    cluster.write(lambda draft: clear_unfinished(draft, [location_id("a", "data")]))
    cluster.run(8)
    assert cluster.where(id) == ["a"]


def test_an_interrupted_rehearsal_does_not_hold_back_the_service() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c()
    mark(cluster, "a")
    check_no_unfinished_restore(cluster.tables, cluster.service(id))
    cluster.crash(id)
    cluster.run(8)
    assert cluster.where(id) == ["c"]


def test_a_revert_is_advised_only_while_the_volume_has_the_restored_files() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c()
    mark(cluster, "c")
    for restored_ns, is_advised in enumerate([False, True, False]):
        cluster.volume("c", "data", used=True, restored_ns=restored_ns)
        with pytest.raises(FailedPrecondition, match="`finish`") as refusal:
            check_no_unfinished_restore(cluster.tables, cluster.service(id))
        assert ("`revert && " in str(refusal.value)) == is_advised


def test_a_half_restored_volume_is_neither_saved_nor_moved() -> None:
    cluster = BackupCluster()
    cluster.back_up(cluster.deploy_on_c())
    mark(cluster, "c")
    (attempt,) = cluster.begun(MINUTE_S)
    assert "has not finished" in attempt.obstacle
    with pytest.raises(FailedPrecondition, match="has not finished"):
        cluster.begin("a")


@pytest.mark.parametrize("is_undone", [True, False])
def test_after_a_failed_load_only_the_earlier_files_continue_the_series(is_undone: bool) -> None:
    cluster = BackupCluster()
    id = cluster.back_up(cluster.deploy_on_c(), command="dump")
    before, (series,) = cluster.saved(), cluster.series()
    cluster.write(lambda draft: stop_service(draft, id))
    cluster.run(8)
    for _ in range(2):
        cluster.restore(series, force=True)
    if is_undone:
        cluster.volume("c", "data", used=True, restored_ns=cluster.now_ns())
    cluster.write(lambda draft: start_empty(draft, id))
    cluster.write(lambda draft: start_service(draft, id))
    cluster.run(8)
    assert (cluster.saved()[-1] == before[-1]) == is_undone


def test_a_restored_service_is_not_said_to_lack_its_data() -> None:
    cluster = BackupCluster()
    id = cluster.back_up(cluster.deploy_on_c())
    cluster.set_node("c", NodeState.DOWN)
    cluster.wait(60)
    cluster.restore(cluster.series()[0], "a")
    cluster.crash(id)
    cluster.run(8)
    (note,) = left_notes(cluster.tables, cluster.service(id), cluster.live(id))
    assert "uses restored files" in note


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
