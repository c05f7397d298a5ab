"""How full nodes are, what fills them, and how often they are asked."""

import asyncio
import dataclasses
import time
from collections import Counter
from collections.abc import AsyncGenerator, AsyncIterator
from typing import Any

import pytest
from msgspec.structs import replace

from covey.client.cluster import ClusterClient
from covey.errors import ResourceExhausted
from covey.model import objects as o
from covey.model.states import NodeState
from covey.v1.images_pb2 import DiskUsage
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.v1.usage_pb2 import ContainerUsage, HostUsage, UsageSamples
from covey.v1.volumes_pb2 import Volume, VolumeUser
from gateway.dashboard.node_readings import NODE_CALLS_PER_S, NodeReadings
from gateway.dashboard.node_use import node_use
from gateway.dashboard.page import Visit
from gateway.dashboard.pages import nodes, overview
from gateway.read_model import StateTables
from tests.support.monitoring.dashboard_pages import SECOND, S, html_of, tables_with, task, visit_of

GIB = 2**30


def sample(second: int, *, disk_free: int = 10**9) -> UsageSamples:
    """Of four processors, three are busy, and one of those with the task."""
    host = HostUsage(
        busy_cpu_ns=3 * second * SECOND,
        memory_used_bytes=4 * GIB,
        disk_bytes=10**10,
        disk_free_bytes=disk_free,
    )
    return UsageSamples(
        at_ns=second * SECOND,
        containers=[ContainerUsage(task_id="t0", cpu_ns=second * SECOND, memory_bytes=GIB)],
        cpus=4,
        memory_bytes=8 * GIB,
        node_cpu_ns=4 * second * SECOND,
        host=host,
    )


def percents(*samples: UsageSamples) -> list[float | None]:
    return [node_use(samples).percent(each) for each in ("cpu", "memory", "disk")]


def test_the_use_of_processors_needs_two_samples_of_one_boot() -> None:
    assert percents(sample(1), sample(3)) == [75, 50, 90]
    assert percents(sample(3)) == percents(sample(3), sample(1)) == [None, 50, 90]


class NodesChannel:
    """Nodes behind a manager. `busy` refuses, and `full` has no room on its disk."""

    def __init__(self) -> None:
        self.calls = Counter[tuple[str, str | None]]()

    async def exchange(
        self, _: Any, requests: AsyncIterator[NodeCallRequest], *__: Any, **___: Any
    ) -> AsyncGenerator[NodeCallResponse, None]:
        request = await anext(requests)
        self.calls[key := (request.node_id, request.WhichOneof("kind"))] += 1
        if request.node_id == "busy":
            raise ResourceExhausted("viewers have used up their share")
        if request.HasField("read_usage"):
            yield NodeCallResponse(
                usage=sample(self.calls[key], disk_free=10**9 * (request.node_id != "full"))
            )
        else:
            used = Volume(name="rows", bytes=5 * 10**9, users=[VolumeUser(task_id="t0", task_name="web.1")])
            volumes = [used, Volume(name="forgotten", bytes=10**9)]
            yield NodeCallResponse(disk_usage=DiskUsage(task_bytes={"t0": 10**9}, measured_volumes=volumes))


def visit_with(channel: Any, tables: StateTables, **query: str) -> Visit:
    return dataclasses.replace(visit_of(tables, {"id": "n"}, **query), client=lambda: ClusterClient(channel))


def ready(*ids: str) -> dict[str, o.Node]:
    return {id: o.Node(id, status=o.NodeStatus(NodeState.READY)) for id in ids}


def test_the_fullest_node_comes_first_and_those_without_figures_last() -> None:
    channel, tables = NodesChannel(), StateTables(node={**ready("a", "busy", "full"), "down": o.Node("down")})
    page = html_of(nodes.nodes, visit_with(channel, tables, sort="-disk"))
    assert [each.partition('"')[0] for each in page.split('id="n-')[1:]] == ["full", "a", "busy", "down"]
    assert "No statistics from 1 node: viewers have used up their share" in page
    assert {id for id, _ in channel.calls} == {"a", "busy", "full"}
    assert "100% <small>on full" in html_of(overview.overview, visit_with(channel, tables))


def test_the_page_of_a_node_says_what_fills_it_and_measures_once() -> None:
    channel, tables = NodesChannel(), tables_with([task(S.RUNNING)])
    tables.node["n"] = replace(tables.node["n"], description=o.NodeDescription(allowed=("/dev/fuse",)))
    visit = visit_with(channel, tables)
    page = html_of(nodes.node, visit)
    assert all(each in page for each in (">1GiB<", ">6GB<", "of web.1", "no task has it", "/dev/fuse"))
    much_later = time.time_ns() + 3600 * SECOND
    html_of(nodes.node, dataclasses.replace(visit, now_ns=much_later))  # it has stayed open
    html_of(nodes.node, dataclasses.replace(visit, now_ns=time.time_ns(), memory={}))  # a second tab
    assert channel.calls["n", "read_disk_usage"] == 1
    html_of(nodes.node, dataclasses.replace(visit, now_ns=much_later, memory={}))
    assert channel.calls["n", "read_disk_usage"] == 2


def test_a_large_cluster_is_asked_at_a_bounded_rate(monkeypatch: pytest.MonkeyPatch) -> None:
    channel: Any = NodesChannel()
    tables, passed_s, monotonic = StateTables(node=ready(*map(str, range(1_000)))), 0, time.monotonic
    html_of(overview.overview, visit_with(channel, tables))
    assert not channel.calls
    monkeypatch.setattr(time, "monotonic", lambda: monotonic() + passed_s)

    async def look_for_a_minute() -> None:
        nonlocal passed_s
        readings = NodeReadings()
        for _ in range(30):
            for _tab in range(2):
                await readings.use(lambda: ClusterClient(channel), tables.node.values())
            await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()})
            passed_s += 2

    asyncio.run(look_for_a_minute())
    assert 2_000 < channel.calls.total() <= 2_000 + 60 * NODE_CALLS_PER_S
