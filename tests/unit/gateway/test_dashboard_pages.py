"""What the dashboard calls wrong, and that its pages stay small and keep markup as text."""

import asyncio
import dataclasses
from collections.abc import Sequence
from typing import Any
from unittest.mock import AsyncMock

import pytest
from msgspec.structs import replace

from covey import limits
from covey.client.cluster import ClusterClient
from covey.errors import InvalidArgument
from covey.model import objects as o
from covey.model import specs
from covey.model.stacks import NAMESPACE_LABEL
from covey.model.states import NodeState, RunState, ServiceModeKind, SilenceState, UpdateState
from covey.v1.control_pb2 import ExplainServiceResponse
from gateway.dashboard.node_readings import NodeReadings
from gateway.dashboard.page import url
from gateway.dashboard.pages import cluster_map, networks, nodes, overview, schedules, service, services
from gateway.dashboard.pages.states import shown_service
from gateway.read_model import StateTables
from tests.support.monitoring.dashboard_pages import JOB, NOW, WEB, S, html, tables_with, task, visit_of

MARKUP = "\"'><img src=x>"


def standing(tasks: Sequence[o.Task], spec: specs.ServiceSpec = WEB, **fields: object) -> str:
    tables = tables_with(tasks, spec, **fields)
    _, (tone, word), failure = shown_service(tables, tables.service["s"], NOW)
    return f"{tone} {word} {failure.id if failure else ''}".strip()


def test_a_failure_counts_until_its_slot_has_recovered() -> None:
    failed = [task(S.FAILED), task(S.REJECTED)]
    assert standing([*failed, task(S.READY, quick_ends=2)]) == "bad Failing t1"
    assert standing([*failed, task(S.RUNNING, age_s=1, quick_ends=2)]) == "bad Failing t1", "a crash loop"
    assert standing([*failed, task(S.RUNNING, quick_ends=2)]) == "ok Running"
    assert standing([*failed, task(S.RUNNING, age_s=1)]) == "ok Running"
    assert standing([*failed, task(S.COMPLETE)], JOB) == "ok Complete"


def test_failures_of_what_is_no_longer_wanted_do_not_count() -> None:
    assert standing([task(S.RUNNING), task(S.FAILED, slot=2)]) == "ok Running"
    assert standing([task(S.RUNNING), task(S.FAILED, canary=True)]) == "ok Running"
    assert standing([task(S.FAILED)], stopped=True) == "idle Stopped"


def test_a_running_task_does_not_hide_the_failure_of_its_canary() -> None:
    tasks = [task(S.FAILED, canary=True), task(S.RUNNING)]
    assert standing(tasks, trial=o.Trial("r")) == "bad Failing t0"


def test_only_the_last_run_of_a_schedule_counts() -> None:
    spec = replace(JOB, schedule=specs.Schedule("@daily"))
    runs = (o.JobRun(1, state=RunState.FAILED), o.JobRun(2, state=RunState.COMPLETE))
    failed = task(S.FAILED, run=1, slot=5)
    assert standing([failed], spec, schedule=o.ScheduleState(runs=runs[:1])) == "bad Run failed t0"
    assert (
        standing([failed, task(S.COMPLETE, run=2)], spec, schedule=o.ScheduleState(runs=runs))
        == "ok Scheduled"
    )


def test_waiting_is_a_problem_only_with_a_reason() -> None:
    assert standing([task(S.PREPARING)]) == "busy Starting"
    assert standing([task(S.PREPARING, err="cannot pull")]) == "warn Pending"
    assert standing([task(S.RUNNING, silence=SilenceState.KEPT)]) == "warn Pending"
    assert standing([task(S.PENDING, missing_data=o.MissingData("rows"))]) == "bad Waits for data"
    assert (
        standing([task(S.RUNNING)], update_status=o.UpdateStatus(UpdateState.PAUSED)) == "bad Update paused"
    )
    assert standing([task(S.COMPLETE)]) == "warn Ended"


def test_a_global_service_does_not_miss_its_task_on_a_node_that_is_down() -> None:
    spec = replace(WEB, mode=specs.ServiceMode(ServiceModeKind.GLOBAL))
    for silence in (SilenceState.KEPT, SilenceState.REPLACEABLE):
        silent = task(S.RUNNING, node_id="down", silence=silence)
        assert standing([task(S.RUNNING), silent], spec) == "ok Running"
        assert standing([silent], spec) == "warn Pending"


def test_a_route_that_fails_shows_on_its_service_and_on_the_first_page() -> None:
    spec = replace(WEB, endpoint=specs.EndpointSpec(routes=(specs.HttpRoute(host="a.test", target_port=81),)))
    tables = tables_with([task(S.RUNNING)], spec)
    described = o.NodeDescription(route_faults=(o.RouteFault("a.test", 81, "refused"),))
    tables.node["n"] = replace(tables.node["n"], description=described)
    assert shown_service(tables, tables.service["s"], NOW).standing == ("bad", "Route fails")
    assert "nothing is listening on port 81" in html(overview.overview, tables)
    assert "nothing is listening on port 81" in html(service.service, tables, {"name": "web"})


def test_without_a_manager_the_overview_still_has_the_failure_and_its_log() -> None:
    page = html(overview.overview, tables_with([task(S.FAILED, err="exit code 7")]))
    assert all(each in page for each in ("exit code 7", 'href="tasks/t0/logs"', "no manager answers"))
    assert "Nothing is wrong" not in page


class SlowChannel:
    """A manager that explains once it may."""

    def __init__(self) -> None:
        self.may_answer, self.calls = asyncio.Event(), 0

    async def call(self, *_: Any) -> ExplainServiceResponse:
        self.calls += 1
        await self.may_answer.wait()
        return ExplainServiceResponse(summary="because")


def test_the_overview_does_not_wait_for_a_slow_explanation(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "dashboard_explain_s", 600)

    async def look_twice() -> None:
        channel = SlowChannel()
        visit = visit_of(tables_with([task(S.FAILED)]))
        readings = AsyncMock(NodeReadings, **{"use.return_value": {}, "last_lines.return_value": {}})
        visit = dataclasses.replace(visit, client=lambda: ClusterClient(channel), readings=readings)
        assert not (await overview.overview(visit)).values["explanations"]
        channel.may_answer.set()
        await asyncio.wait(visit.memory["asked"].values())
        assert (await overview.overview(visit)).values["explanations"]["s"].summary == "because"
        assert channel.calls == 1

    asyncio.run(look_twice())


def test_markup_stays_text() -> None:
    labels = {NAMESPACE_LABEL: MARKUP, MARKUP: MARKUP}
    container = specs.ContainerSpec(MARKUP)
    spec = specs.ServiceSpec(MARKUP, labels, specs.TaskSpec(container), schedule=specs.Schedule(MARKUP))
    tables = tables_with(
        [task(S.FAILED, err=f"`{MARKUP}` {MARKUP}")], spec, schedule=o.ScheduleState(error=MARKUP)
    )
    conditions = (o.NodeCondition(MARKUP, MARKUP, MARKUP),)
    described = o.NodeDescription(MARKUP, engine_labels=labels, conditions=conditions)
    tables.node["n"] = replace(tables.node["n"], spec=specs.NodeSpec(labels), description=described)
    tables.network["w"] = o.Network("w", spec=specs.NetworkSpec(MARKUP, labels), allocation_error=MARKUP)
    for handler in (
        *(overview.overview, cluster_map.cluster_map, services.services, services.stacks, services.stack),
        *(schedules.schedules, nodes.nodes, nodes.node, networks.networks),
    ):
        page = html(handler, tables, {"name": MARKUP, "id": "n"}, q="img", service=MARKUP)
        assert "&lt;img src=x&gt;" in page, handler
        assert "<img src=x" not in page, handler


def test_pages_do_not_grow_with_the_cluster() -> None:
    spec = replace(WEB, mode=specs.ServiceMode(replicas=3_000))
    ids = [f"{n:025}" for n in range(1_500)]
    tasks = [task(S.RUNNING, slot=n + 1, node_id=ids[n % 50]) for n in range(3_000)]
    tables = tables_with(tasks, spec)
    tables.node = {id: o.Node(id, status=o.NodeStatus(NodeState.READY)) for id in ids}
    tables.node[ids[-1]] = o.Node(ids[-1], status=o.NodeStatus(NodeState.DOWN))
    pages = [html(each, tables) for each in (overview.overview, nodes.nodes, cluster_map.cluster_map)]
    assert max(len(each.encode()) for each in pages) < 300_000
    assert f'id="n-{ids[-1]}"' in pages[-1], "a node with trouble is on the first page of the map"


def test_pages_of_a_list() -> None:
    tables = StateTables(node={f"w{n}": o.Node(f"w{n}") for n in range(1, 151)})
    assert [f'id="n-w{n}"' in html(nodes.nodes, tables) for n in (2, 100, 101)] == [True, True, False]
    assert 'id="n-w101"' in html(nodes.nodes, tables, page="9"), "the last one"
    with pytest.raises(InvalidArgument, match="'-1' is not a whole number"):
        html(nodes.nodes, tables, page="-1")


def test_addresses_stay_below_the_root() -> None:
    assert url("stacks", "//a/../b?#", q="a&b", page="") == "stacks/%2F%2Fa%2F..%2Fb%3F%23?q=a%26b"
