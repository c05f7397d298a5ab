"""A manager's list reads only the services that have changed, and still misses nothing."""

import asyncio
from collections.abc import Awaitable, Callable

import pytest
from msgspec.structs import replace

from covey.model.objects import AuditSummary, Node, NodeStatus, Revision, Service, Task, TaskStatus
from covey.model.specs import ServiceSpec
from covey.model.states import NodeState, TaskState
from covey.problems.manager_facts import ClusterFacts, ManagerInfo
from manager.api.status import current_problems
from manager.api.status.current_problems import CurrentProblems, StoreView
from manager.store.store import Store
from tests.fakes.fake_log import FakeLog

MANAGERS = ClusterFacts((ManagerInfo("n", leader=True),), "n", "etcd")
SECOND = 10**9


def with_store(story: Callable[[Store, Callable[[int], list[tuple[str, int]]]], Awaitable[None]]) -> None:
    async def run() -> None:
        store = await Store.start(FakeLog(node_id="n", address="10.0.0.1:2377"))
        current = CurrentProblems(store)
        try:
            for each in (
                Node("n", status=NodeStatus(NodeState.READY)),
                Revision("r", service_id="s", spec=ServiceSpec("web")),
                Service("s", name="web", revision_id="r"),
                Task(
                    "t",
                    service_id="s",
                    revision_id="r",
                    slot=1,
                    node_id="n",
                    status=TaskStatus(TaskState.RUNNING),
                ),
            ):
                await store.update(lambda draft, each=each: draft.put(each))
            await story(
                store,
                lambda s: [
                    (p.key, p.began_at_ns) for p in current.find(MANAGERS, AuditSummary(), s * SECOND)
                ],
            )
        finally:
            await store.close()

    asyncio.run(run())


async def report(store: Store, state: TaskState, at_ns: int) -> None:
    await store.update(
        lambda draft: draft.put(replace(draft.get(Task, "t"), status=TaskStatus(state, at_ns=at_ns)))
    )


@pytest.mark.parametrize("commits_kept", [1, 100])
def test_tasks_are_read_only_after_a_change(monkeypatch: pytest.MonkeyPatch, commits_kept: int) -> None:
    read, tasks_of = list[str](), StoreView.tasks_of
    monkeypatch.setattr(StoreView, "tasks_of", lambda view, id: read.append(id) or tasks_of(view, id))
    monkeypatch.setattr(current_problems, "COMMITS_KEPT_MAX", commits_kept)

    async def story(store: Store, find: Callable[[int], list[tuple[str, int]]]) -> None:
        assert (find(1_000), find(1_001), read) == ([], [], ["s"])
        await report(store, TaskState.RUNNING, 5)
        await report(store, TaskState.FAILED, 7)
        assert find(1_002) == find(1_003) == [("service:web", 7)]

    with_store(story)


def test_a_problem_keeps_its_beginning_while_it_is_followed() -> None:
    async def story(store: Store, find: Callable[[int], list[tuple[str, int]]]) -> None:
        await report(store, TaskState.FAILED, 7)
        assert find(1_000) == [("service:web", 7)]
        await report(store, TaskState.FAILED, 9)
        assert find(1_001) == [("service:web", 7)]
        assert find(2_000) == [("service:web", 9)], "it may have ended in between"

    with_store(story)
