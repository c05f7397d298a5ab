"""The cluster's feature level follows the oldest manager, and what needs a higher one names the hosts to upgrade."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from random import Random
from typing import Any, NoReturn

import pytest
from google.protobuf.message import Message
from msgspec.structs import replace

from covey.client.views import Reachability
from covey.errors import FailedPrecondition, Unavailable
from covey.feature_level import FEATURE_LEVEL, OLDEST_LEVEL
from covey.io.waiting import cancel_and_wait
from covey.model.objects import Cluster, Node, NodeDescription
from covey.model.specs import (
    ClusterSpec,
    ContainerSpec,
    Mount,
    NetworkSpec,
    NodeSpec,
    ServiceSpec,
    StoredFileSpec,
    TaskSpec,
)
from covey.model.states import MountKind, NodeRole
from covey.option import Option
from covey.problems.manager_facts import ManagerInfo
from covey.supported_releases import release_of
from covey.v1 import control_pb2 as pb
from covey.v1 import specs_pb2
from covey.wire.codec import to_message
from covey.wire.method import BoundMethod, Caller, Method, Role
from covey.wire.services import ControlService
from manager.control.control_server import ControlServer
from manager.control.files.file_server import FileServer
from manager.feature_levels import FeatureLevels
from manager.store.lookup import get_cluster
from manager.store.store import Store
from tests.fakes.fake_log import FakeLog
from tests.support.releases.later_release import redeclared
from tests.support.waiting import until

M1, M2, M3 = (ManagerInfo(f"n{i}", f"m{i}", f"m{i}:2377", raft_id=i, voter=True) for i in (1, 2, 3))
OLD = OLDEST_LEVEL - 1


@pytest.fixture(autouse=True)
def quick_checks(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("manager.feature_levels.FEATURE_LEVEL_CHECK_S", 0.01)


class Managers:
    """The levels that the other managers answer with, by name; one without a level does not answer."""

    def __init__(self, others: Sequence[ManagerInfo] = (M2, M3), **levels: int) -> None:
        self.all, self.levels, self.asked = (M1, *others), levels, 0

    async def ask(self, address: str, local: bool) -> pb.GetClusterStatusResponse:
        assert local
        self.asked += 1
        if (level := self.levels.get(address.partition(":")[0])) is None:
            raise Unavailable("no connection")
        return pb.GetClusterStatusResponse(feature_level=level)

    async def until_asked_again(self) -> None:
        enough = self.asked + 2 * len(self.all)
        await until(lambda: self.asked >= enough)


@asynccontextmanager
async def at_level(
    level: int, managers: Managers, spec: ClusterSpec | None = None
) -> AsyncIterator[tuple[Store, FeatureLevels]]:
    store = await Store.start(FakeLog())
    try:
        await store.update(
            lambda draft: draft.put(Cluster(id="c", feature_level=level, spec=spec or ClusterSpec()))
        )
        yield store, FeatureLevels(store, "n1", lambda: managers.all, managers.ask)
    finally:
        await store.close()


async def call(features: FeatureLevels, method: Method[Any, Any], **fields: Any) -> Any:
    async def handler(request: Any, caller: Caller) -> Any:
        return method.response()

    (guarded,) = features.guard([BoundMethod(method, handler)])
    return await guarded.handler(method.request(**fields), Caller(Role.LOCAL))


@pytest.mark.parametrize(("chosen", "closed"), [(None, True), (False, False)])
@pytest.mark.parametrize("last", [{"m3": OLDEST_LEVEL}, {}], ids=["older", "silent"])
def test_the_level_rises_and_the_ingress_network_closes_with_the_last_manager(
    last: dict[str, int], chosen: bool | None, closed: bool
) -> None:
    async def story() -> None:
        managers = Managers((M2, M3), m2=FEATURE_LEVEL + 1, **last)
        async with at_level(OLDEST_LEVEL, managers, ClusterSpec(closed_ingress=chosen)) as (store, features):
            index, running = store.index, asyncio.create_task(features.run())
            await managers.until_asked_again()
            assert store.index == index
            managers.levels["m3"] = FEATURE_LEVEL
            await asyncio.wait_for(running, 60)
            cluster = get_cluster(store)
            assert (cluster.feature_level, cluster.spec.closed_ingress) == (FEATURE_LEVEL, closed)

    asyncio.run(story())


@pytest.mark.parametrize("old", [0, OLD])  # 0: its release does not know the field
def test_nothing_is_written_or_changed_beside_an_old_manager(
    old: int, caplog: pytest.LogCaptureFixture
) -> None:
    async def story() -> None:
        managers, named = Managers(m2=FEATURE_LEVEL, m3=old), f"m3 ({release_of(old)})"
        async with at_level(1, managers) as (store, features):
            index, raising = store.index, asyncio.create_task(features.reach_oldest())
            await managers.until_asked_again()
            assert (store.index, raising.done(), caplog.text.count(named)) == (index, False, 1)
            with pytest.raises(FailedPrecondition, match="--together") as refused:
                await call(features, ControlService.create_service)
            assert named in str(refused.value)
            await call(features, ControlService.get_unlock_key)
            status = await call(features, ControlService.get_cluster_status, problems=True)
            assert named in status.warnings[0]
            assert named in status.problems[0].cause

            managers.levels["m3"] = OLDEST_LEVEL
            await asyncio.wait_for(raising, 60)
            assert get_cluster(store).feature_level == OLDEST_LEVEL
            await call(features, ControlService.create_service)
            assert not (await call(features, ControlService.get_cluster_status)).warnings

    asyncio.run(story())


def test_no_change_is_taken_beside_an_old_manager_that_has_returned() -> None:
    description = NodeDescription(engine_version=release_of(OLD), feature_level=OLD)
    node = Node(id="n3", role=NodeRole.MANAGER, description=description)

    async def story() -> None:
        managers = Managers(m2=FEATURE_LEVEL)
        async with at_level(OLDEST_LEVEL, managers) as (store, features):
            await store.update(lambda draft: draft.put(node))
            await call(features, ControlService.create_service)
            managers.levels["m3"] = OLD
            with pytest.raises(FailedPrecondition, match="m3"):
                await call(features, ControlService.create_service)

    asyncio.run(story())


@pytest.mark.parametrize(
    "managers",
    [
        Managers(m2=FEATURE_LEVEL),
        Managers([replace(M2, voter=False), ManagerInfo("n3", "m3")]),
        Managers([ManagerInfo(each.node_id, each.hostname, voter=True) for each in (M2, M3)]),
    ],
    ids=["one of three", "no voters", "etcd"],
)
def test_managers_that_are_down_do_not_keep_an_old_level(managers: Managers) -> None:
    async def story() -> None:
        async with at_level(OLD, managers) as (store, features):
            await asyncio.wait_for(features.reach_oldest(), 60)
            assert get_cluster(store).feature_level == OLDEST_LEVEL

    asyncio.run(story())


@pytest.mark.parametrize(
    "managers",
    [
        Managers(),
        Managers([M2]),
        Managers([M2, replace(M3, reachability=Reachability.REACHABLE)], m2=FEATURE_LEVEL),
        Managers([M2, replace(M3, leader=True)], m2=FEATURE_LEVEL),
    ],
    ids=["two of three", "one of two", "heard by Raft", "the leader"],
)
def test_silent_managers_that_may_take_part_keep_an_old_level(managers: Managers) -> None:
    async def story() -> None:
        async with at_level(OLD, managers) as (store, features):
            raising = asyncio.create_task(features.reach_oldest())
            await managers.until_asked_again()
            with pytest.raises(Unavailable, match="does not answer"):
                await call(features, ControlService.create_service)
            await cancel_and_wait(raising, reraise=True)
            assert get_cluster(store).feature_level == OLD

    asyncio.run(story())


# --- options of the newest level -------------------------------------------------------------------

NEW = Option(since=FEATURE_LEVEL)
LATER = (
    (ContainerSpec, "init", NEW),
    (Mount, "kind", Option(members_since=((MountKind.TMPFS, FEATURE_LEVEL),))),
    (NetworkSpec, "internal", NEW),
    (NodeSpec, "labels", NEW),
    (ClusterSpec, "task_history_per_slot", Option(since=FEATURE_LEVEL, label="task-history-limit")),
    (StoredFileSpec, "templated", NEW),
)


def service(**container: Any) -> specs_pb2.ServiceSpec:
    spec = ServiceSpec("web", task=TaskSpec(container=ContainerSpec(image="img", **container)))
    return to_message(spec, specs_pb2.ServiceSpec)


INTERNAL = to_message(NetworkSpec("back", internal=True), specs_pb2.NetworkSpec)
TEMPLATED = to_message(StoredFileSpec(name="db", templated=True), specs_pb2.StoredFileSpec)
SHORT_HISTORY = to_message(ClusterSpec(task_history_per_slot=1), specs_pb2.ClusterSpec)
TMPFS = (Mount(MountKind.VOLUME, target="/a"), Mount(MountKind.TMPFS, target="/b"))

REQUESTS: list[tuple[Message, str]] = [
    (pb.CreateServiceRequest(spec=service(tty=True, init=True)), "init"),
    (pb.UpdateServiceRequest(spec=service(mounts=TMPFS)), "mount kind"),
    (pb.PlanServiceRequest(spec=service(init=True)), "init"),
    (pb.DeployStackRequest(services=[service(), service(init=True)]), "init"),
    (pb.DeployStackRequest(networks=[INTERNAL]), "internal"),
    (pb.DeployStackRequest(files=[{"spec": TEMPLATED, "data": b"x"}]), "templated"),
    (pb.CreateNetworkRequest(spec=INTERNAL), "internal"),
    (pb.CreateFileRequest(spec=TEMPLATED, data=b"x"), "templated"),
    (pb.UpdateFileRequest(spec=TEMPLATED), "templated"),
    (pb.UpdateNodeRequest(spec=specs_pb2.NodeSpec(labels={"a": "b"})), "labels"),
    (pb.UpdateClusterRequest(spec=SHORT_HISTORY), "task-history-limit"),
]
"""Requests that need the newest level, with the reason."""


@pytest.mark.parametrize(("levels", "hosts"), [({"m3": OLDEST_LEVEL}, "m3"), ({}, r"m3 \(does not answer\)")])
def test_what_an_older_leader_would_drop_is_not_passed_on_to_it(levels: dict[str, int], hosts: str) -> None:
    async def story() -> None:
        managers = Managers((M2, M3), m2=FEATURE_LEVEL, **levels)
        async with at_level(OLDEST_LEVEL, managers) as (_, features):
            await features.check_forwarded(pb.CreateServiceRequest(spec=service(tty=True, mounts=TMPFS[:1])))
            for request, what in REQUESTS:
                with pytest.raises(
                    FailedPrecondition, match=f"^{what} can be used once .*; upgrade {hosts} first$"
                ):
                    await features.check_forwarded(request)
        async with at_level(FEATURE_LEVEL, managers) as (_, features):
            for request, _ in REQUESTS:
                await features.check_forwarded(request)

    with redeclared(*LATER):
        asyncio.run(story())


@pytest.mark.parametrize(("request_", "what"), REQUESTS)
def test_a_leader_refuses_every_kind_of_spec_with_an_option_above_the_level(
    request_: Message, what: str
) -> None:
    async def unused(*_: object) -> NoReturn:
        raise AssertionError("the request is refused before")

    async def story() -> None:
        async with at_level(OLDEST_LEVEL, Managers()) as (store, _):
            control = ControlServer(store, Random(1), unused, unused)
            bindings = [*control.bindings(), *FileServer(store, Random(1), "n1").bindings()]
            handler: Any = next(each.handler for each in bindings if each.method.request is type(request_))
            with pytest.raises(FailedPrecondition, match=f"{what} can be used once all managers"):
                await handler(request_, Caller(Role.LOCAL))

    with redeclared(*LATER):
        asyncio.run(story())
