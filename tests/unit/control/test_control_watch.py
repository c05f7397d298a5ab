"""When the watch of a service ends."""

import asyncio
from random import Random

import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import Unavailable
from covey.model.objects import Cluster, Node, NodeStatus, Revision, Service, Task, TaskStatus
from covey.model.states import NodeState, TaskState
from covey.v1 import control_pb2
from covey.wire.method import Caller, Role
from manager.control.services.service_server import ServiceServer
from manager.store.draft import Draft
from manager.store.store import Store
from tests.fakes.fake_log import FakeLog


async def _nobody(*_: object) -> str:
    raise AssertionError("nobody asks for this here")


def test_a_watch_ends_if_the_leader_is_lost(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "leader_lost_ms", 40)

    async def run() -> None:
        log = FakeLog()
        store = await Store.start(log)

        def fill(draft: Draft) -> None:
            draft.put(Cluster(id="c"))
            draft.put(Revision(id="r", service_id="s"))
            draft.put(Service(id="s", name="web", revision_id="r"))

        await store.update(fill)
        control = ServiceServer(store, Random(1), _nobody, "")
        request = control_pb2.WatchServiceRequest(service_id="s")
        async with asyncio.timeout(60):
            watching = control._watch_service(request, Caller(Role.LOCAL))
            stale = control._watch_service(request, Caller(Role.LOCAL, stale=True))
            assert (await anext(watching)).detail.service.id == "s"
            assert (await anext(stale)).detail.service.id == "s"
            more = asyncio.ensure_future(anext(watching))
            even_more = asyncio.ensure_future(anext(stale))
            await asyncio.sleep(0.2)
            assert not more.done()
            log.lose_majority()
            with pytest.raises(Unavailable, match="lost contact with the leader"):
                await more
            await asyncio.sleep(0.1)
            assert not even_more.done()
            even_more.cancel()
            await asyncio.gather(even_more, return_exceptions=True)
        await store.close()

    asyncio.run(run())


def test_the_watch_of_a_removed_service_ends_when_its_last_node_goes_down() -> None:
    async def run() -> None:
        store = await Store.start(FakeLog())

        def fill(draft: Draft) -> None:
            draft.put(Cluster(id="c"))
            draft.put(Node(id="n", status=NodeStatus(NodeState.READY)))
            draft.put(Revision(id="r", service_id="s"))
            draft.put(Service(id="s", name="web", revision_id="r", pending_delete=True))
            running = TaskStatus(TaskState.RUNNING)
            task = Task(id="t", service_id="s", revision_id="r", node_id="n", status=running)
            draft.put(replace(task, desired_state=TaskState.REMOVE))

        await store.update(fill)
        control = ServiceServer(store, Random(1), _nobody, "")
        watching = control._watch_service(control_pb2.WatchServiceRequest(service_id="s"), Caller(Role.LOCAL))
        async with asyncio.timeout(60):
            assert not (await anext(watching)).down_nodes
            down = NodeStatus(NodeState.DOWN)
            await store.update(lambda draft: draft.put(replace(draft.get(Node, "n"), status=down)))
            (last,) = [each async for each in watching]
        assert (list(last.down_nodes), [task.id for task in last.tasks]) == (["n"], ["t"])
        await store.close()

    asyncio.run(run())


def test_the_watch_of_a_stopped_service_tells_when_the_node_of_its_task_goes_down() -> None:
    async def run() -> None:
        store = await Store.start(FakeLog())

        def fill(draft: Draft) -> None:
            draft.put(Cluster(id="c"))
            draft.put(Node(id="n", status=NodeStatus(NodeState.READY)))
            draft.put(Revision(id="r", service_id="s"))
            draft.put(Service(id="s", name="web", revision_id="r", stopped=True))
            running = TaskStatus(TaskState.RUNNING)
            draft.put(Task(id="t", service_id="s", revision_id="r", node_id="n", status=running))

        def lose(draft: Draft) -> None:
            (node,) = draft.all(Node)
            draft.put(replace(node, status=NodeStatus(NodeState.DOWN)))

        await store.update(fill)
        request = control_pb2.WatchServiceRequest(service_id="s")
        watching = ServiceServer(store, Random(1), _nobody, "")._watch_service(request, Caller(Role.LOCAL))
        async with asyncio.timeout(60):
            assert not (await anext(watching)).down_nodes
            await store.update(lose)
            assert list((await anext(watching)).down_nodes) == ["n"]
        await store.close()

    asyncio.run(run())
