"""Plans and explanations run on a copy of the store, one at a time, and stop when their caller is cancelled."""

import asyncio
import threading
from collections.abc import AsyncIterator, Awaitable
from contextlib import asynccontextmanager
from random import Random

import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import Unavailable
from covey.model.objects import Node, NodeDescription, NodeStatus, Service, Task
from covey.model.specs import ContainerSpec, ServiceMode, ServiceSpec, TaskSpec
from covey.model.states import NodeState
from covey.v1.control_pb2 import PLAN_ACTION_CREATE
from manager.control.diagnostics.explainer import Explainer
from manager.control.dryrun.dry_runner import DryRunner
from manager.control.services import changes
from manager.store.draft import Draft
from manager.store.io.store_copy_worker import IsCancelled, StoreCopyWorker
from manager.store.store import Store
from manager.store.tables import Tables
from tests.fakes.fake_log import FakeLog
from tests.support.waiting import wait_until_async

WEB = ServiceSpec(
    name="web", task=TaskSpec(container=ContainerSpec(image="web:1")), mode=ServiceMode(replicas=300)
)


def run(test: Awaitable[None]) -> None:
    async def bounded() -> None:
        async with asyncio.timeout(60):
            await test

    asyncio.run(bounded())


@asynccontextmanager
async def started(nodes: int = 0) -> AsyncIterator[Store]:
    store = await Store.start(FakeLog(), clock_ns=lambda: 5)
    try:
        if nodes:
            await store.update(lambda draft: _settle(draft, nodes))
        yield store
    finally:
        await store.close()


def _settle(draft: Draft, nodes: int) -> None:
    for name in (f"n{number}" for number in range(nodes)):
        described, status = NodeDescription(hostname=name), NodeStatus(state=NodeState.READY)
        draft.put(Node(id=name, status=status, description=described))


def create(draft: Draft, rng: Random) -> str:
    return changes.create_service(draft, WEB, rng).id


def test_a_plan_reads_one_snapshot_while_commits_continue() -> None:
    async def test() -> None:
        async with started(nodes=50) as store:
            rehearsals = DryRunner(StoreCopyWorker(store), Random(1))
            begun, changed = threading.Event(), threading.Event()

            def make(draft: Draft, rng: Random) -> str:
                begun.set()
                assert changed.wait(30), "the manager waited for the plan"
                return create(draft, rng)

            planning = asyncio.ensure_future(rehearsals.run(make))
            await wait_until_async("the work to begin", begun.is_set)
            # Nodes change and go, and somebody takes the very name: none of it is in the plan.
            for number in range(20):
                await store.update(lambda draft, id=f"n{number}": _paint(draft, id))  # type: ignore[misc]
            await store.update(lambda draft: draft.delete(Node, "n49"))
            await store.update(lambda draft: changes.create_service(draft, WEB, Random(2)))
            changed.set()
            while not planning.done():  # commits continue while the planners run
                await store.update(lambda draft: _paint(draft, "n1"))
                await asyncio.sleep(0)
            plan = planning.result()
            assert [step.action for step in plan.steps] == [PLAN_ACTION_CREATE] * 300
            assert len({step.node_name for step in plan.steps}) == 50
            assert len(list(store.all(Service))) == 1, "the one that was really made"
            assert not list(store.all(Task)), "nobody has planned anything in the store itself"
            store._tables.validate()

    run(test())


def _paint(draft: Draft, id: str) -> None:
    node = draft.get(Node, id)
    assert node is not None
    draft.put(replace(node, spec=replace(node.spec, labels={"painted": str(node.meta.version)})))


def test_commits_continue_during_an_explanation() -> None:
    async def test() -> None:
        async with started(nodes=50) as store:
            await store.update(lambda draft: changes.create_service(draft, WEB, Random(2)))
            explaining = asyncio.ensure_future(Explainer(StoreCopyWorker(store)).explain("web"))
            await store.update(lambda draft: draft.delete(Node, "n0"))
            assert (await explaining).nodes in (49, 50)  # the state before or after the change, not a mix

    run(test())


def test_one_runs_at_a_time_and_waiting_times_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "store_copy_wait_s", 0.01)

    async def test() -> None:
        async with started() as store:
            aside, go_on = StoreCopyWorker(store), threading.Event()
            first = asyncio.ensure_future(aside.run(lambda tables, _: (go_on.wait(30), tables.index)))
            await asyncio.sleep(0)
            with pytest.raises(
                Unavailable, match=r"other plans and explanations took longer than 0\.01 s; ask again"
            ):
                await aside.run(lambda tables, _: tables.index)
            go_on.set()
            assert await first == (True, 0)
            assert await aside.run(lambda tables, _: tables.index) == 0  # the next one has its turn

    run(test())


def test_cancelled_work_stops_and_lets_the_next_run() -> None:
    async def test() -> None:
        async with started() as store:
            aside, begun, heard = StoreCopyWorker(store), threading.Event(), threading.Event()

            def endless(tables: Tables, given_up: IsCancelled) -> None:
                begun.set()
                while not given_up():
                    heard.wait(0.001)
                heard.set()

            asked = asyncio.ensure_future(aside.run(endless))
            await wait_until_async("the work to begin", begun.is_set)
            asked.cancel()
            with pytest.raises(asyncio.CancelledError):
                await asked
            assert heard.is_set()
            assert await aside.run(lambda tables, _: tables.index) == 0

    run(test())
