"""An update that only sends a route to another port fails if that port is closed."""

import asyncio
from collections.abc import AsyncIterator
from types import SimpleNamespace

import pytest

from cli.converge import require_open_routes
from covey import limits
from covey.errors import FailedPrecondition
from covey.model.objects import PortScan, Task, TaskStatus
from covey.model.specs import EndpointSpec, HttpRoute, ServiceSpec
from covey.model.states import TaskState

SPEC = ServiceSpec(name="web", endpoint=EndpointSpec(routes=(HttpRoute("web.test", target_port=81),)))
DETAIL = SimpleNamespace(stable=SimpleNamespace(spec=SPEC), service=SimpleNamespace(name="web"))


def wait(*ports: int) -> None:
    """Wait for a task that is seen to listen on one port after the other."""
    left = list(ports)

    async def watch(_id: str) -> AsyncIterator[object]:
        while True:
            port = left.pop(0) if len(left) > 1 else left[0]
            status = TaskStatus(TaskState.RUNNING, ports=PortScan((port,), str(port)))
            task = Task(slot=1, desired_state=TaskState.RUNNING, status=status)
            yield SimpleNamespace(detail=DETAIL, tasks=(task,))
            await asyncio.sleep(0.01)

    asyncio.run(require_open_routes(SimpleNamespace(watch_service=watch), "id"))


def test_the_node_has_time_to_look_and_a_closed_port_is_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    wait(80, 80, 81)
    monkeypatch.setattr(limits, "converge_route_wait_s", 0.05)
    with pytest.raises(FailedPrecondition, match=r"81 is closed: .* only on 80; .*service rollback web"):
        wait(80)
