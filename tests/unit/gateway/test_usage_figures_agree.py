"""The dashboard and `covey stats --since` read real history files, and say the same, and no more than what ran."""

import asyncio
import dataclasses
import re
from collections.abc import AsyncGenerator, AsyncIterator, Iterator, Mapping
from contextlib import closing, nullcontext
from pathlib import Path
from random import Random
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest
from msgspec.structs import replace

from agent.history.history_file import HistoryFile
from agent.history.minute import NODE, Minute
from cli.app import run_command
from covey.client.cluster import ClusterClient
from covey.client.usage_history import read_history
from covey.errors import NotFound
from covey.model.objects import Node
from covey.model.states import NodeState
from covey.usage_metrics import CPU, MEMORY
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from gateway.dashboard.page import Html, Visit
from gateway.dashboard.pages import usage, usage_history
from gateway.read_model import StateTables
from tests.support.monitoring.dashboard_pages import START, html_of, node, visit_of

MIB, DAY = 2**20, 86_400
NODES = (node("a"), node("b"))
STATS = "cli.commands.container.stats"


class Histories:
    """The files of two nodes, and a channel that answers from them."""

    def __init__(self, folder: Path) -> None:
        self.files = {each.id: HistoryFile(folder / each.id, 30 * DAY) for each in NODES}

    def record(self, at_s: int, *samples: Mapping[str, int]) -> None:
        """A sample has the MiB of `web`, which are also its percent of CPU, for each node that is on."""
        for id, file in self.files.items():
            minute = Minute(at_s)
            for size in (each[id] for each in samples if id in each):
                used = {"memory": size * MIB, "cpu": size * 150_000}
                minute.add({NODE: used, "web": used} if size else {NODE: used}, 15)
            file.add(minute)

    async def exchange(
        self, _: Any, requests: AsyncIterator[NodeCallRequest], *__: Any, **___: Any
    ) -> AsyncGenerator[NodeCallResponse, None]:
        request = await anext(requests)
        asked, file = request.read_usage_history, self.files[request.node_id]
        times = asked.since_s, asked.until_s
        for name in (NODE, *(file.services(*times)[0] if asked.all_services else asked.services)):
            series = file.series(name, *times, file.step_s(*times, asked.step_s))
            if name == NODE or series.metrics:
                yield NodeCallResponse(usage_series=series)

    def visit(self, now_s: int, nodes: tuple[Node, ...] = NODES, **query: str) -> Visit:
        channel: Any = self
        visit = visit_of(StateTables(node={each.id: each for each in nodes}), {"name": "web"}, **query)
        return dataclasses.replace(visit, client=lambda: ClusterClient(channel), now_ns=now_s * 10**9)

    def stats(self, now_s: int, *words: str, nodes: tuple[Node, ...] = NODES) -> int:
        cluster = Mock(nodes=AsyncMock(return_value=nodes), get_service=AsyncMock(side_effect=NotFound("")))
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(f"{STATS}.open_manager", Mock(return_value=nullcontext(self)))
            patch.setattr(f"{STATS}.ClusterClient", Mock(return_value=cluster))
            patch.setattr(f"{STATS}.time", Mock(time_ns=lambda: now_s * 10**9))
            return run_command(["-H", "unix:///unused", "stats", *words])

    def close(self) -> None:
        for file in self.files.values():
            file.close()


@pytest.fixture
def histories(tmp_path: Path) -> Iterator[Histories]:
    with closing(Histories(tmp_path)) as made:
        yield made


@pytest.mark.parametrize("range_", usage_history.RANGES)
def test_page_and_command_agree_on_a_service_that_changes_its_node(
    histories: Histories, range_: str, capsys: pytest.CaptureFixture[str]
) -> None:
    on_a, nowhere, on_b = {"a": 44, "b": 0}, {"a": 0, "b": 0}, {"a": 0, "b": 43}
    for minute in range(13, 18):
        samples = [on_a] * 4 if minute < 15 else [on_b] * 4 if minute > 15 else [on_a, nowhere, on_b, on_b]
        histories.record(START + 60 * minute, *samples)
    now_s = START + 18 * 60 + 5
    text = html_of(usage_history.cluster_usage, histories.visit(now_s, range=range_))
    row = re.sub(r"<[^>]*>", " ", text.split('id="top-services"')[1].split("<tbody>")[1].split("</tr>")[0])
    for services in ((), ("web",)):
        form = "{{.Name}} {{.Peak}} {{.PeakAt}} {{.Total}}"
        assert histories.stats(now_s, "--since", range_, "--format", form, *services) == 0
        out, notes = capsys.readouterr()
        cpu, memory = (line.replace("2024-", "").split()[1:] for line in out.splitlines() if "web" in line)
        assert row.split()[2:-4] == [*cpu, *memory]
        assert (cpu[0], memory[0]) == ("44%", "44MiB")
        assert all("peak of several nodes is the least" in each for each in (notes, text))
    assert 'href="services/web/usage?range=' in text
    own = html_of(usage.usage, histories.visit(now_s, range=range_))
    assert all(each in own for each in ("peak 44%", "peak 44MiB", "No service has this name now"))


@pytest.mark.parametrize("seed", range(10))
def test_a_peak_is_no_less_than_one_node_and_never_more_than_what_ran_at_once(
    histories: Histories, seed: int
) -> None:
    """Tasks come and go, and the nodes are off in turns or together."""
    rng, samples = Random(seed), [{"a": 1, "b": 1}] * 40
    while len(samples) < 160:
        on = rng.choice(("a", "b", "ab", ""))
        samples += [{id: rng.choice((0, 40, 44)) for id in on}] * rng.randint(1, 25)
    for minute in range(40):
        histories.record(START + 60 * minute, *samples[4 * minute : 4 * minute + 4])
    channel: Any = histories
    for range_s in (3_600, 7 * DAY):
        history = asyncio.run(read_history(channel, NODES, START + 2_400 - range_s, START + 2_400, None))
        for figures in (history.services["web"], history.total):
            assert figures is not None
            for metric, unit in ((CPU, 1), (MEMORY, MIB)):
                for point in figures.points(metric):
                    ran = samples[(point.at_s - START) // 15 :][: figures.step_s // 15]
                    least, most = (max(add(each.values()) for each in ran if each) for add in (max, sum))
                    assert max(least, point.mean / unit) - 1e-6 <= point.peak / unit <= most + 1e-6


def test_nodes_that_take_turns_after_an_outage_add_up_to_no_higher_peak(histories: Histories) -> None:
    histories.record(START, {"a": 44}, {"a": 44}, {"b": 44}, {"b": 44})
    channel: Any = histories
    for range_s in (300, 7 * DAY, 30 * DAY):
        history = asyncio.run(read_history(channel, NODES, START + 65 - range_s, START + 65, None))
        assert history.services["web"].summary(MEMORY) == (START, 44 * MIB, 44 * MIB, 0)


def test_a_new_cluster_lacks_no_part_of_its_first_step(histories: Histories) -> None:
    joined_s = START + 300
    histories.record(joined_s, *[{"a": 40, "b": 44}] * 4)
    channel: Any = histories
    nodes = [replace(each, meta=replace(each.meta, created_at_ns=joined_s * 10**9)) for each in NODES]
    history = asyncio.run(read_history(channel, nodes, joined_s - 7 * DAY, joined_s + 65, None))
    assert history.services["web"].summary(MEMORY) == (START, 84 * MIB, 84 * MIB, 0)


def test_steady_tasks_on_several_nodes_have_their_sum_as_the_peak(histories: Histories) -> None:
    histories.record(START, *[{"a": 40, "b": 44}] * 2)
    channel: Any = histories
    for range_s in (300, 7 * DAY, 30 * DAY):
        history = asyncio.run(read_history(channel, NODES, START + 35 - range_s, START + 35, None))
        assert history.services["web"].summary(MEMORY) == (START, 84 * MIB, 84 * MIB, 0)


def test_a_history_on_a_node_that_is_down_is_not_called_empty(
    histories: Histories, capsys: pytest.CaptureFixture[str]
) -> None:
    histories.record(START, {"a": 44, "b": 0})
    nodes = (node("a", NodeState.DOWN), node("b"))
    visit = histories.visit(START + 60, range="24h")

    async def before_and_after(visit: Visit) -> Html:
        await usage_history.service_usage(visit)
        visit.tables.node["a"] = nodes[0]
        return await usage_history.service_usage(visit)

    text = html_of(before_and_after, visit)
    assert all(each in text for each in ("The history on a cannot be read", "node a: it is down"))
    assert "Nothing is recorded" not in text
    assert histories.stats(START + 60, "--since", "1h", "web", nodes=nodes) != 0
    assert "in this range, unless it is on a, whose history cannot be read" in capsys.readouterr().err
