"""What happens to one node or one service costs the leader no more in a large cluster than in a small one."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence

import pytest
from msgspec.structs import replace

from covey.model.nodes.conditions import EFFECT_RANK_LAST
from covey.model.objects import AuditSummary, Node, NodeCondition, Object, Task
from covey.model.specs import Placement, ServiceMode, ServiceSpec, SpreadPreference, TaskSpec
from covey.model.states import NodeState, TaskState
from covey.wire.method import Caller, Role
from manager.leader.leader import PLANNER_DEBOUNCE_MS
from manager.store.view import BY_NODE, BY_STATE
from tests.fakes.fake_log import FakeLog
from tests.support.planners.counted_lines import counted_lines
from tests.support.planners.growing_cluster import (
    REPLICAS,
    SERVICES_PER_NETWORK,
    GrowingCluster,
    global_spec,
    growing_cluster,
    service_spec,
)
from tests.support.planners.planner_cluster import PlannerCluster

SMALL, LARGE = 20, 160  # nodes
BY_ZONE = Placement(preferences=(SpreadPreference("engine.labels.zone"),))


def a_node(cluster: GrowingCluster) -> Node:
    return cluster.store.find(Node, BY_STATE, NodeState.READY)[-1]


async def join(cluster: GrowingCluster) -> None:
    tasks = cluster.store.count(Task)
    await cluster.join(cluster.join_request())
    assert cluster.store.count(Task) == tasks + 1, "the global service has a task on the new node"


async def create_published_service(cluster: GrowingCluster) -> None:
    number = cluster.store.index
    spec = service_spec(0, BY_ZONE)
    ports = (replace(spec.endpoint.ports[0], published_port=20_000 + number),)
    reserved = replace(spec.task.resources.reservations, memory_bytes=(500 + number) << 20)
    task = replace(spec.task, resources=replace(spec.task.resources, reservations=reserved))
    await cluster.create_service(
        replace(spec, name=f"new{number}", task=task, endpoint=replace(spec.endpoint, ports=ports))
    )
    assert not cluster.store.find(Task, BY_NODE, "")


async def label_a_node(cluster: GrowingCluster) -> None:
    node = a_node(cluster)
    await cluster.write([replace(node, spec=replace(node.spec, labels={"at": str(cluster.store.index)}))])
    await cluster.settle()


async def register_again(cluster: GrowingCluster) -> None:
    node_id = a_node(cluster).id
    for state in (NodeState.UNKNOWN, NodeState.READY):
        node = cluster.store.get(Node, node_id)
        assert node is not None
        await cluster.write([replace(node, status=replace(node.status, state=state))])
        await cluster.settle()


async def report_an_audit(cluster: GrowingCluster) -> None:
    node, audit = a_node(cluster), AuditSummary(at_ns=cluster.store.index)
    await cluster.write([replace(node, description=replace(node.description, audit=audit))])
    await cluster.settle()


STEPS: tuple[Callable[[GrowingCluster], Awaitable[None]], ...] = (
    label_a_node,
    register_again,
    report_an_audit,
    join,
    create_published_service,
)


async def count_least(cluster: GrowingCluster, step: Callable[[GrowingCluster], Awaitable[None]]) -> int:
    """The least of three counts: the first step fills caches, and the leader's timers may add to any."""
    counts = list[int]()
    for _ in range(3):
        with counted_lines() as count:
            await step(cluster)
        counts.append(count.lines)
    return min(counts)


async def count_steps(nodes: int) -> dict[str, int]:
    async with growing_cluster() as cluster:
        await cluster.add_nodes(nodes)
        node = cluster.store.find(Node, BY_STATE, NodeState.READY)[0]
        conditions = (NodeCondition("disk", effect=EFFECT_RANK_LAST),)
        await cluster.write([replace(node, description=replace(node.description, conditions=conditions))])
        await cluster.create_service(global_spec("monitor"), settle=False)
        for n in range(nodes):
            if n % SERVICES_PER_NETWORK == 0:
                await cluster.create_network(f"w{n // SERVICES_PER_NETWORK}", settle=False)
            await cluster.create_service(replace(service_spec(n), mode=ServiceMode(replicas=2)), settle=False)
        await cluster.settle()
        await cluster.run_all()
        lines = {step.__name__: await count_least(cluster, step) for step in STEPS}
        assert all(task.status.state >= TaskState.ASSIGNED for task in cluster.store.all(Task))
        return lines


@pytest.fixture(scope="module")
def lines() -> dict[int, dict[str, int]]:
    return {nodes: asyncio.run(count_steps(nodes)) for nodes in (SMALL, LARGE)}


@pytest.mark.parametrize("step", [each.__name__ for each in STEPS])
def test_the_work_does_not_grow_with_the_cluster(lines: dict[int, dict[str, int]], step: str) -> None:
    assert lines[LARGE][step] < 1.25 * lines[SMALL][step] + 200


def test_a_step_lasts_until_its_plan_is_committed(monkeypatch: pytest.MonkeyPatch) -> None:
    """Or a busy machine would leave the end of a step uncounted."""
    append = FakeLog.append

    async def append_late(log: FakeLog, batch: Sequence[bytes]) -> None:
        await asyncio.sleep(20 * PLANNER_DEBOUNCE_MS / 1000)
        await append(log, batch)

    async def story() -> None:
        async with growing_cluster() as cluster:
            await cluster.add_nodes(3)
            await cluster.create_network("w0")
            monkeypatch.setattr(FakeLog, "append", append_late)
            await create_published_service(cluster)
            assert cluster.store.count(Task) == REPLICAS

    asyncio.run(story())


def count_retry(nodes: int) -> int:
    """Count the work when a node changes just after a task was told that none fits."""
    cluster = PlannerCluster()
    cluster.checked = False
    for n in range(nodes):
        cluster.node(f"n{n}")
    task = TaskSpec(placement=Placement(constraints=("node.labels.disk==ssd",)))
    service = cluster.create(ServiceSpec(name="web", task=task))
    cluster.plan()
    assert "no suitable node" in cluster.tasks(service)[0].status.err
    cluster.set_node("n0", disk="hdd")
    with counted_lines() as count:
        cluster.plan()
    return count.lines


def test_retrying_a_pending_task_does_not_ask_about_every_node() -> None:
    assert count_retry(LARGE) < 1.25 * count_retry(SMALL)


def count_networks(networks: int) -> float:
    cluster = PlannerCluster()
    cluster.checked = False
    for n in range(networks):
        cluster.network(f"w{n}")
    with counted_lines() as count:
        cluster.plan()
    return count.lines / networks


def test_a_network_that_is_created_with_others_is_not_compared_with_each_of_them() -> None:
    assert count_networks(LARGE) < 1.25 * count_networks(SMALL)


def test_a_host_is_admitted_in_one_commit_with_the_times_of_its_certificate() -> None:
    async def admitted() -> list[Object | None]:
        async with growing_cluster() as cluster:
            await cluster.step_down()
            request, watch = cluster.join_request(), cluster.store.watch()
            await cluster.authority.issue_node_certificate(request, Caller(Role.ANYONE))
            return [change.after for commit in await watch.batch() for change in commit.changes]

    (node,) = asyncio.run(admitted())
    assert isinstance(node, Node)
    assert node.certificate_begins_at_ns < node.meta.created_at_ns < node.certificate_expires_at_ns
