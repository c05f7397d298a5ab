"""Nothing that an agent sends crashes the leader, or keeps it from storing what the others send."""

import asyncio
from random import Random

import pytest

from covey import limits
from covey.feature_level import FEATURE_LEVEL
from covey.io import call_errors
from covey.io.waiting import cancel_and_wait
from covey.model.nodes.conditions import PATH_BLOCKED
from covey.model.objects import Cluster, Task, Volume
from covey.model.problem import ClusterProblem
from covey.model.specs import ClusterSpec
from covey.v1.dispatcher_pb2 import AgentMessage
from manager.control.files.changes import create_file
from manager.dispatcher.node_writes import REPORTS_PER_COMMIT_MAX, VOLUMES_PER_COMMIT_MAX
from manager.metrics.tracing import exporter
from manager.notifications import runner as notifications
from manager.store import entry
from manager.store.draft import Draft
from manager.store.store import Store
from tests.fakes.fake_log import FakeLog
from tests.support.faults.injected_bug import bug
from tests.support.planners.faulty_agents import LARGEST, FaultyAgents
from tests.support.planners.notified_cluster import HOOK, SECRET
from tests.support.planners.problems import problems_of
from tests.support.runs.campaign import in_campaign
from tests.support.waiting import until

WIDE = "\U0001f426"  # four bytes


@pytest.mark.parametrize("seed", [*range(4), *map(in_campaign, range(4, 60))])
def test_extreme_values_in_any_field_raise_no_error(seed: int) -> None:
    cluster = FaultyAgents(seed)
    cluster.misbehave(rounds=12)
    assert cluster.accepted > cluster.refused > 0


@pytest.mark.parametrize("times", [1, 2])
def test_a_path_from_a_node_to_itself_is_not_its_own_cause(times: int) -> None:
    cluster = FaultyAgents()
    message = cluster.ordinary("a", "description")
    for _ in range(times):
        message.description.conditions.add(kind=PATH_BLOCKED, peer_id="a")
    assert cluster.send("a", message)
    found = [each for each in problems_of(cluster) if each.key.startswith(PATH_BLOCKED)]
    assert [each.caused_by for each in found] == ["", found[0].key][:times]


@pytest.mark.parametrize(("requests", "errors"), [(LARGEST, LARGEST), (LARGEST, 0), (0, LARGEST)])
def test_any_counts_of_answers_can_be_stored(requests: int, errors: int) -> None:
    cluster = FaultyAgents()
    answers = [{"service_name": "web", "requests": requests, "errors": errors}] * 3
    for second in range(0, 200, 5):
        assert cluster.send("a", AgentMessage(heartbeat={"answers": answers}))
        if second == 15:
            cluster.change("svc-web", "image=web:2")
        cluster.work(5)
        if (watch := cluster.service("svc-web").error_watch) and watch.outcome:
            return
    pytest.fail("the update was never judged")


@pytest.mark.parametrize("target", ["", "/" + WIDE * 100_000], ids=["many", "long"])
def test_the_largest_statuses_fit_into_a_log_entry(target: str) -> None:
    cluster = FaultyAgents()
    message = cluster.ordinary("a", "status_report")
    report, text = message.status_report.reports[0], WIDE * 100_000
    report.status.err = report.status.message = report.status.reason = report.status.database = text
    inspection = report.status.inspection
    inspection.other_server = text
    inspection.database_targets.append("/data")
    for kind in ("database", "unreadable", "file", "shared"):
        getattr(inspection, f"{kind}_targets").extend([target] * (1 if target else 100_000))
    assert cluster.send("a", message)
    cluster.work(1)
    task = cluster.tables.get(Task, report.task_id)
    assert task.status.inspection.database_targets[0] == "/data"
    assert len(entry.encode_object(task)[1]) * REPORTS_PER_COMMIT_MAX < limits.entry_bytes_max


def test_the_largest_volumes_fit_into_a_log_entry() -> None:
    cluster = FaultyAgents()
    volume = {
        "name": "odd",
        "copied_from": "/" + WIDE * 100_000,
        "stack": WIDE * 100_000,
        "mark": {"id": "x" * 100_000},
        "source": {"id": "y" * 100_000},
    }
    assert cluster.send("a", AgentMessage(volume_report={"volumes": [volume]}))
    (copy,) = (each for each in cluster.tables.all(Volume) if each.name == "odd")
    assert len(entry.encode_object(copy)[1]) * VOLUMES_PER_COMMIT_MAX < limits.entry_bytes_max


def test_restores_after_one_at_the_end_of_time_can_be_sent_to_clients() -> None:
    cluster = FaultyAgents()
    for number in (1, LARGEST, 2):
        mark = {"id": "odd", "generation": number, "stamp": number}
        assert cluster.send("a", AgentMessage(volume_report={"volumes": [{"name": "odd", "mark": mark}]}))
    (copy,) = (each for each in cluster.tables.all(Volume) if each.name == "odd")
    cluster.work(1)
    assert 2 < copy.generation == copy.stamp < LARGEST


def _with_notifications(draft: Draft) -> None:
    draft.put(Cluster("c", spec=ClusterSpec(notify_secret=SECRET.name), feature_level=FEATURE_LEVEL))
    create_file(draft, SECRET, HOOK.encode(), Random(1), 0)


def test_an_error_in_the_list_of_problems_fails_only_one_look(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(notifications, "LOOK_S", 0.01)
    looks, before = list[int](), call_errors.count()

    def problems(now_ns: int) -> list[ClusterProblem]:
        looks.append(now_ns)
        return [] if looks[1:] else bug()

    async def run() -> None:
        store = await Store.start(FakeLog())
        await store.update(_with_notifications)
        loop = asyncio.create_task(notifications.Notifications(store, "m1", problems, list, bug).run())
        try:
            await until(lambda: len(looks) > 1 or loop.done())
        finally:
            await cancel_and_wait(loop, reraise=True)
            await store.close()

    asyncio.run(run())
    assert call_errors.count() == before + 1


def test_an_error_in_a_trace_fails_only_those_of_one_commit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(exporter, "traces_of", bug)
    before = call_errors.count()

    async def run() -> None:
        store = await Store.start(FakeLog())
        loop = asyncio.create_task(exporter.export_traces(store, None))
        try:
            await asyncio.sleep(0)
            for id in "ab":
                await store.update(lambda draft, id=id: draft.put(Task(id=id)))
            await until(lambda: call_errors.count() == before + 2 or loop.done())
        finally:
            await cancel_and_wait(loop, reraise=True)
            await store.close()

    asyncio.run(run())
