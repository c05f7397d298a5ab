"""The histories of several nodes are added up, and drawn."""

import asyncio
import dataclasses
import re
from collections.abc import Sequence
from typing import Any

import pytest
from msgspec.structs import replace

from covey import usage_metrics as metrics
from covey.client.cluster import ClusterClient
from covey.client.usage_history import Usage, UsageHistory, read_history
from covey.errors import InvalidArgument
from covey.model import objects as o
from covey.model.stacks import NAMESPACE_LABEL
from covey.model.states import NodeState, TaskState
from covey.v1.usage_pb2 import UsageSeries
from covey.wording.usage_history import gap_notes, history_json, history_rows, table_notes
from gateway.dashboard.charts import TimeAxis
from gateway.dashboard.history_plots import history_plots, task_events
from gateway.dashboard.page import Visit
from gateway.dashboard.pages import usage, usage_history
from gateway.read_model import StateTables
from tests.support.monitoring.dashboard_pages import (
    MEMORY,
    START,
    WEB,
    NodesWithUsage,
    html_of,
    node,
    tables_with,
    task,
    visit_of,
)

NODES = (node("a"), node("b"), node("hangs"), node("off", NodeState.DOWN))


def history_of(channel: Any) -> UsageHistory:
    return asyncio.run(read_history(channel, NODES, START, START + 599, None))


def test_a_service_has_no_points_while_no_node_had_its_tasks_and_missing_nodes_are_named() -> None:
    history = history_of(NodesWithUsage())
    web = history.services["web"]
    assert [(each.at_s - START) // 60 for each in web.points(metrics.CPU)] == [0, 1, 5, 6, 7, 8, 9]
    assert web.summary(metrics.CPU) == (START + 360, 10, 100, 42)
    assert (history.nodes["a"].gaps(), history.nodes["b"].gaps()) == ([(START + 120, START + 300)], [])
    assert [each.removeprefix("no usage history from node ") for each in history.problems] == [
        "hangs: it does not answer",
        "off: it is down",
    ]
    assert [list(each.values())[2:] for each in history_rows("service", {"web": web})] == [
        ["CPU", "10%", "100%", "2024-10-04 00:06", "42.0s"],
        ["memory", "1MiB", "1MiB", "2024-10-04 00:00", ""],
        ["restarts", "", "", "2024-10-04 00:05", "1"],
    ]
    found: Any = history_json("service", "web", web)["metrics"]
    assert found["cpu"]["points"][3] == {"at": "2024-10-04T00:06:00Z", "mean": 10, "peak": 100, "total": 6}


def test_response_times_are_weighted_by_answers_and_rows_are_ranked() -> None:
    def served(*nodes: tuple[list[int], list[int]]) -> Usage:
        parts = [UsageSeries(start_s=START, step_s=60, sampled_ms=[0] * 3) for _ in nodes]
        for part, (answers, ms) in zip(parts, nodes, strict=True):
            for name, sums in (("requests", answers), ("answers", answers), ("response_time", ms)):
                part.metrics[name].sums.extend(sums)
                part.metrics[name].peaks.extend(sums)
        return Usage(parts, [60_000] * 3)

    shop, blog = (
        served(([9, 0, 1], [90, 0, 1_000]), ([1, 0, 1], [110, 0, 2_000])),
        served(([60] * 3, [90] * 3)),
    )
    assert [each[:2] for each in shop.points(metrics.RESPONSE_TIME)] == [(START, 20), (START + 120, 1_500)]
    rows = [list(each.values())[1:] for each in history_rows("service", {"blog": blog, "shop": shop})]
    assert [each[:2] for each in rows[:2]] == [["blog", "requests"], ["shop", "requests"]]
    assert rows[2:] == [
        ["shop", "response time", "267ms", "1.50s", "2024-10-04 00:02", ""],
        ["blog", "response time", "1.5ms", "1.5ms", "2024-10-04 00:00", ""],
    ]
    found: Any = history_json("service", "shop", shop)["metrics"]
    assert (list(found), found["response_time"]["peak"]) == (["requests", "response_time"], 1_500)
    plots = history_plots(shop, TimeAxis(START * 10**9, (START + 180) * 10**9), 60)
    assert {each.title: each.keys[0][1] for each in plots}[
        "Response time"
    ] == "response time: mean 267ms, peak 1.50s"


def test_notes_name_the_nodes_that_lack_a_part_of_the_range() -> None:
    def notes(**samples: Sequence[int]) -> list[str]:
        own = {id: usage_of(each) for id, each in samples.items()}
        history = UsageHistory(usage_of(*samples.values()), own, {}, {}, [])
        return gap_notes(history, [node(id) for id in (*samples, "silent")])

    assert notes(whole=[4] * 6, rebooted=[4, 0, 4, 0, 0, 4], turned_on=[0, 0, 0, 4, 4, 4]) == [
        "node turned_on has no figures from 2024-10-04 00:00 to 2024-10-04 00:03",
        "node rebooted has no figures from 2024-10-04 00:03 to 2024-10-04 00:05, and in 1 other gap",
    ]
    assert notes(full_disk=[4, 0, 0]) == ["node full_disk has no figures since 2024-10-04 00:01"]
    assert notes(a=[0, 0, 4, 4, 4], b=[0, 0, 0, 4, 0]) == notes(a=[0, 0, 0]) == []
    assert notes(**{f"n{n}": [4, 0, 4] for n in range(9)})[5:] == ["4 more nodes have gaps"]


def test_all_nodes_send_the_longest_step_of_one_and_a_task_that_moves_counts_once_in_the_mean() -> None:
    web = history_of(NodesWithUsage(step_of_b=600)).services["web"]
    assert (web.step_s, [each.mean for each in web.points(metrics.MEMORY)]) == (600, [MEMORY])


def usage_of(*nodes: Sequence[int], metric: str = "memory", step_s: int = 60) -> Usage:
    """Each node has a number for each step: its samples of a service with a peak of 1, and so many events."""
    parts = [
        UsageSeries(start_s=START, step_s=step_s, sampled_ms=[15_000 * n for n in each]) for each in nodes
    ]
    for part, samples in zip(parts, nodes, strict=True):
        part.metrics[metric].sums.extend(samples)
        part.metrics[metric].peaks.extend(min(each, 1) for each in samples)
    return Usage(parts, [1000 * step_s] * len(nodes[0]))


@pytest.mark.parametrize(
    ("samples", "joined_s", "minutes"),
    [
        pytest.param([0, 0, 4, 0], -600, [(0, 2)], id="off since before the range"),
        pytest.param([4, 4, 0, 0], -600, [(2, 4)], id="it records no more"),
        pytest.param([0, 0, 4, 4], 110, [], id="it has joined since"),
        pytest.param([0, 0, 0, 4], 60, [(1, 3)], id="it was upgraded later"),
    ],
)
def test_outages_at_the_ends_of_a_range_are_gaps(
    samples: list[int], joined_s: int, minutes: list[tuple[int, int]]
) -> None:
    assert usage_of(samples).gaps(START + joined_s) == [(START + 60 * a, START + 60 * b) for a, b in minutes]


def test_the_table_says_if_the_history_is_shorter_than_the_range() -> None:
    assert [list(table_notes(usage_of(each))) for each in ([0, 4, 4], [0, 0, 4], [0, 0, 0])] == [
        [],
        ["nothing is recorded in this range before 2024-10-04 00:02"],
        ["nothing is recorded in this range"],
    ]


def test_a_crash_loop_is_one_event_and_no_service_is_blamed_for_the_restart_of_another() -> None:
    def texts(total: list[int], pause_s: int, **services: list[int]) -> list[str]:
        named = {name: usage_of(n, metric="restarts") for name, n in services.items()}
        return [each.text for each in task_events(usage_of(total, metric="restarts"), named, pause_s)]

    assert texts([3, 0, 2, 0, 0, 1], 120, web=[3, 0, 2, 0, 0, 1]) == [
        "5 restarts: web (the last at 2024-10-04 00:02)",
        "1 restart: web",
    ]
    assert texts([1, 0, 1], 0, db=[1, 0, 0], web=[0, 0, 1]) == ["1 restart: db", "1 restart: web"]
    assert texts([2, 0, 0], 0, db=[1, 0, 0], web=[1, 0, 0]) == ["2 restarts: db, web"]


def page(handler: Any, id: str = "", **query: str) -> str:
    channel: Any = NodesWithUsage()
    visit = visit_of(StateTables(node={each.id: each for each in NODES}), {"id": id}, **query)
    now_ns = (START + 599) * 10**9
    return html_of(handler, dataclasses.replace(visit, client=lambda: ClusterClient(channel), now_ns=now_ns))


def test_an_outage_is_a_gap_and_the_page_names_services_restarts_and_silent_nodes() -> None:
    text = page(usage_history.node_usage, "a", range="1h")
    assert {path.count("M") for path in re.findall(r'd="([^"]*)"><title>CPU', text)} == {2}
    text = page(usage_history.cluster_usage, range="1h", sort="-memory")
    assert "no figures from a from 2024-10-04 00:02 to 2024-10-04 00:05" in text
    assert all(each in text for each in ("1 restart: web", "from node hangs: it does not answer", "removed"))
    assert all(each in text for each in (">Killed processes<", "Restarts: 1"))
    assert "Each peak was within" not in text
    assert "Each peak was within 10 minutes" in page(usage_history.cluster_usage, range="7d")
    assert "The history on off cannot be read" in page(usage_history.node_usage, "off")


@pytest.mark.parametrize("range", usage_history.RANGES)
def test_every_range_is_drawn(range: str) -> None:
    assert "CPU: mean" in page(usage_history.cluster_usage, range=range)
    with pytest.raises(InvalidArgument, match="is not one of 5m, 1h"):
        page(usage_history.cluster_usage, range=f"{range}x")


def test_without_a_range_the_page_of_a_service_has_its_live_plots() -> None:
    visit = visit_of(tables_with([task(TaskState.RUNNING)]), {"name": "web"})

    async def live(visit: Visit) -> Any:  # the recorder needs a loop
        return usage.usage(visit)

    text = html_of(live, visit)
    assert all(each in text for each in ("Processor over time", "Memory over time", ">7 days<"))


def test_the_legend_says_when_a_limit_has_ended_and_why_a_plot_is_empty() -> None:
    def legend(samples: list[int], limited: list[int]) -> list[tuple[str, str]]:
        part = UsageSeries(start_s=START, step_s=60, sampled_ms=samples)
        part.metrics["memory_limit"].sums.extend(limited)
        part.metrics["memory_limit"].peaks.extend(limited)
        _, memory, *_ = history_plots(Usage([part], [60_000] * 2), TimeAxis(0, 120 * 10**9), 60)
        return [each[1:] for each in memory.keys]

    assert legend([60_000] * 2, [MEMORY] * 2) == [
        ("memory: mean 0B, peak 0B", ""),
        ("memory limit of all tasks: 1MiB", ""),
    ]
    assert legend([60_000] * 2, [MEMORY, 0])[1][1] == "until 2024-10-04 00:01"
    assert legend([0, 0], [0, 0]) == [("no task ran when a sample was taken", "")]


def test_the_page_of_a_service_marks_its_releases_and_its_other_revisions() -> None:
    class Manager(ClusterClient):
        async def stack_history(self, name: str) -> list[o.Release]:
            changed = (o.ReleasedService("web", "s", 7, changed=True),)
            return [o.Release(stack=name, number=4, started_at_ns=(START + 310) * 10**9, services=changed)]

    channel: Any = NodesWithUsage()
    tables = tables_with([], replace(WEB, labels={NAMESPACE_LABEL: "shop"}))
    tables.node = {each.id: each for each in NODES}
    (first,) = tables.revision.values()
    for number in (7, 8):
        made = o.Meta(created_at_ns=(START + 60 * number) * 10**9)
        tables.revision[f"r{number}"] = replace(first, id=f"r{number}", number=number, meta=made)
    visit = visit_of(tables, {"name": "web"}, range="1h")
    visit = dataclasses.replace(visit, client=lambda: Manager(channel), now_ns=(START + 599) * 10**9)
    text = html_of(usage.usage, visit)
    assert all(
        each in text for each in ("release 4 of shop: web", "revision 8 of web", "1 restart", ">Live<")
    )
    assert "revision 7 of" not in text
    assert text.rindex("1 restart") < text.rindex("release 4"), (
        "it may be the result, so it is listed as later"
    )
    assert "no figures from a" in text
