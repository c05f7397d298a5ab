"""Renders the dashboard's pages without a server, from made-up objects and usage."""

import asyncio
import inspect
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from covey.client.cluster import ClusterClient
from covey.client.host import Host
from covey.client.views import ClusterStatus
from covey.errors import Unavailable
from covey.model import objects as o
from covey.model import specs
from covey.model.states import NodeState, ServiceModeKind, TaskState
from covey.problems.listing import find_problems
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.v1.usage_pb2 import UsageSeries
from gateway.dashboard.live_cluster import LiveCluster
from gateway.dashboard.page import PageHandler, Visit
from gateway.dashboard.pages.problems import facts_of
from gateway.dashboard.rendering import render
from gateway.dashboard.usage_recorder import UsageRecorder
from gateway.read_model import StateTables

S, SECOND = TaskState, 10**9
NOW = 1_000 * SECOND
WEB, JOB = (
    specs.ServiceSpec("web"),
    specs.ServiceSpec("web", mode=specs.ServiceMode(ServiceModeKind.REPLICATED_JOB)),
)


def task(state: TaskState, *, age_s: int = 100, err: str = "", **fields: object) -> o.Task:
    wanted = S.SHUTDOWN if state.terminal else S.RUNNING
    status = o.TaskStatus(state, err=err, at_ns=NOW - age_s * SECOND)
    return replace(o.Task("", o.Meta(), "s", "r", 1, "n", wanted, status), **fields)


def tables_with(tasks: Sequence[o.Task], spec: specs.ServiceSpec = WEB, **fields: object) -> StateTables:
    """The tasks are made in this order."""
    made = [replace(each, id=f"t{n}", meta=o.Meta(n, n)) for n, each in enumerate(tasks)]
    return StateTables(
        node={"n": o.Node("n", status=o.NodeStatus(NodeState.READY))},
        service={"s": replace(o.Service("s", name=spec.name, revision_id="r"), **fields)},
        revision={"r": o.Revision("r", service_id="s", number=1, spec=spec)},
        task={each.id: each for each in made},
    )


def _lost() -> ClusterClient:
    raise Unavailable("no manager answers")


def visit_of(tables: StateTables, match: dict[str, str] | None = None, **query: str) -> Visit:
    status = ClusterStatus(has_quorum=True, problems=tuple(find_problems(facts_of(tables, NOW))))
    usage = UsageRecorder(LiveCluster(Host(Path("/nonexistent"))))
    return Visit(
        tables=tables, status=status, client=_lost, now_ns=NOW, read_only=False,
        path=(), match=match or {}, query=query, form={}, usage=usage,
    )  # fmt: skip


def html(handler: PageHandler, tables: StateTables, match: dict[str, str] | None = None, **query: str) -> str:
    return html_of(handler, visit_of(tables, match, **query))


def html_of(handler: PageHandler, visit: Visit) -> str:
    made = handler(visit)
    page = asyncio.run(made) if inspect.iscoroutine(made) else made
    frame = {"visit": visit, "root": "/t/", "live": True, "lost": "", "has_quorum": True}
    frame |= {"refused": "", "cluster_name": "m1", "troubles": []}
    return render(page.template, **frame, **page.values)


START = 20_000 * 86_400
MEMORY = 2**20


class NodesWithUsage:
    """`web` runs on `a` for two minutes, and after three more on `b`. `a` is off meanwhile, and `hangs` fails."""

    def __init__(self, step_of_b: int = 60) -> None:
        self.step_of_b = step_of_b

    async def exchange(
        self, _: Any, requests: AsyncIterator[NodeCallRequest], *__: Any, **___: Any
    ) -> AsyncGenerator[NodeCallResponse, None]:
        request = await anext(requests)
        asked, is_a = request.read_usage_history, request.node_id == "a"
        if request.node_id == "hangs":
            raise Unavailable("it does not answer")
        step_s = max(asked.step_s, 60 if is_a else self.step_of_b)
        minutes = {
            "": {*range(10)} - ({2, 3, 4} if is_a else set()),
            "web": {0, 1} if is_a else {*range(5, 10)},
        }
        for name in ("", "web") if asked.all_services or asked.services else ("",):
            series = UsageSeries(service_name=name, start_s=asked.since_s // step_s * step_s, step_s=step_s)
            for at_s in range(series.start_s, asked.until_s + 1, step_s):
                ran = [each for each in minutes[name] if at_s <= START + 60 * each < at_s + step_s]
                series.sampled_ms.append(60_000 * len(ran))
                values = {"memory": (60 * MEMORY * len(ran), MEMORY * bool(ran))}
                values |= {"cpu": (6 * 10**6 * len(ran), 15 * 10**6 if 6 in ran else 15 * 10**5 * bool(ran))}
                values |= {"restarts": (int(5 in ran and not is_a),) * 2}
                for metric, (total, peak) in values.items():
                    series.metrics[metric].sums.append(total)
                    series.metrics[metric].peaks.append(peak)
            yield NodeCallResponse(usage_series=series)


def node(id: str, state: NodeState = NodeState.READY) -> o.Node:
    return o.Node(id, status=o.NodeStatus(state), description=o.NodeDescription(id))
