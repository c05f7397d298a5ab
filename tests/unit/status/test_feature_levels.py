"""The cluster's feature level follows the oldest manager, and what needs a higher one names the hosts to upgrade."""

import asyncio
from collections.abc import Iterator
from functools import partial
from random import Random
from typing import Any, NoReturn

import pytest
from google.protobuf.message import Message
from msgspec.structs import replace

from covey.errors import FailedPrecondition, Unavailable
from covey.feature_level import FEATURE_LEVEL, FILES, Feature
from covey.model.objects import Cluster, Node, NodeDescription
from covey.model.specs import (
    ClusterSpec,
    ContainerSpec,
    Dependency,
    FileReference,
    HealthCheck,
    Mount,
    NetworkSpec,
    NodeSpec,
    ServiceSpec,
    StoredFileSpec,
    TaskSpec,
)
from covey.model.states import MountKind
from covey.option import Option
from covey.problems.manager_facts import ManagerInfo
from covey.v1 import control_pb2 as pb
from covey.v1 import specs_pb2
from covey.version_gate import require
from covey.wire.codec import to_message
from manager.api.remote_access.remote_access_server import RemoteAccessServer
from manager.api.status.feature_levels import FeatureLevels
from manager.control.control_server import ControlServer
from manager.control.files.file_server import FileServer
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.store import Store
from tests.fakes.fake_log import FakeLog
from tests.support.releases.later_release import redeclared
from tests.support.waiting import until, wait_until_async

MANAGERS = tuple(ManagerInfo(f"n{i}", f"m{i}", f"10.0.0.{i}:2377") for i in (1, 2, 3))


class Managers:
    """The levels that managers answer with, by address; one without a level does not answer."""

    def __init__(self, **levels: int) -> None:
        self.levels = {f"10.0.0.{name[1:]}:2377": level for name, level in levels.items()}

    async def ask(self, address: str, local: bool) -> pb.GetClusterStatusResponse:
        assert local
        if address not in self.levels:
            raise Unavailable("no connection")
        return pb.GetClusterStatusResponse(feature_level=self.levels[address])


async def begun(managers: Managers) -> tuple[Store, FeatureLevels]:
    store = await Store.start(FakeLog())
    await store.update(lambda draft: draft.put(Cluster(id="c")))
    return store, FeatureLevels(store, "n1", lambda: MANAGERS, managers.ask)


async def refused(features: FeatureLevels, words: str) -> None:
    with pytest.raises(FailedPrecondition) as error:
        await features.check_forwarded(pb.CreateFileRequest())
    assert words in str(error.value)


def level_of(store: Store) -> int:
    (cluster,) = store.all(Cluster)
    return cluster.feature_level


def test_the_level_rises_once_the_last_manager_is_upgraded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("manager.api.status.feature_levels.FEATURE_LEVEL_CHECK_S", 0.01)

    async def story() -> None:
        managers = Managers(m2=FEATURE_LEVEL, m3=0)  # 0: its release does not know the field
        store, features = await begun(managers)
        running = asyncio.create_task(features.run())
        await refused(features, "configs can be used once all managers run this release; upgrade m3 first")
        assert level_of(store) == 1
        managers.levels["10.0.0.3:2377"] = FEATURE_LEVEL
        await asyncio.wait_for(running, 60)
        assert level_of(store) == FEATURE_LEVEL
        require(store, FILES)
        await store.close()

    asyncio.run(story())


@pytest.mark.parametrize(("chosen", "closed"), [(None, True), (False, False)])
def test_the_ingress_network_closes_once_all_nodes_can_unless_it_was_chosen(
    monkeypatch: pytest.MonkeyPatch, chosen: bool | None, closed: bool
) -> None:
    monkeypatch.setattr("manager.api.status.feature_levels.FEATURE_LEVEL_CHECK_S", 0.01)
    old = Node(id="w1", description=NodeDescription(data_address="192.0.2.1", feature_level=3))
    spec = ClusterSpec(closed_ingress=chosen)

    def upgrade(draft: Draft) -> None:
        (node,) = draft.all(Node)
        draft.put(replace(node, description=replace(node.description, feature_level=FEATURE_LEVEL)))

    async def story() -> None:
        store, features = await begun(Managers(m2=FEATURE_LEVEL, m3=FEATURE_LEVEL))
        await store.update(lambda draft: draft.put(replace(get_cluster(draft), feature_level=8)))
        await store.update(lambda draft: draft.put(replace(get_cluster(draft), spec=spec)))
        await store.update(lambda draft: draft.put(old))
        running = asyncio.create_task(features.run())
        await until(lambda: level_of(store) == FEATURE_LEVEL)
        assert get_cluster(store).spec.closed_ingress is chosen
        await store.update(upgrade)
        await asyncio.wait_for(running, 60)
        assert get_cluster(store).spec.closed_ingress is closed
        await store.close()

    asyncio.run(story())


def test_what_an_older_leader_would_drop_is_not_passed_on_to_it() -> None:
    tall = ServiceSpec("tall", task=TaskSpec(container=ContainerSpec(image="img", tty=True)))
    plain = replace(tall, task=TaskSpec(container=ContainerSpec(image="img")))
    waiting = replace(plain, depends_on=(Dependency("db"),))

    async def story() -> None:
        managers = Managers(m2=FEATURE_LEVEL, m3=0)
        store, features = await begun(managers)
        await features.check_forwarded(pb.CreateServiceRequest(spec=to_message(plain, specs_pb2.ServiceSpec)))
        for request, what in (
            (pb.CreateServiceRequest(spec=to_message(tall, specs_pb2.ServiceSpec)), "tty"),
            (pb.UpdateServiceRequest(spec=to_message(tall, specs_pb2.ServiceSpec)), "tty"),
            (pb.CreateServiceRequest(spec=to_message(waiting, specs_pb2.ServiceSpec)), "depends-on"),
            (pb.CreateFileRequest(), "secrets"),
            (pb.DeployStackRequest(), "covey stack"),
        ):
            with pytest.raises(FailedPrecondition, match=f"{what}.* upgrade m3 first"):
                await features.check_forwarded(request)
        await store.update(lambda draft: draft.put(replace(next(iter(draft.all(Cluster))), feature_level=2)))
        await features.check_forwarded(pb.CreateFileRequest())
        await store.close()

    asyncio.run(story())


def test_a_manager_that_does_not_answer_may_be_old() -> None:
    async def story() -> None:
        managers = Managers(m2=FEATURE_LEVEL)
        store, features = await begun(managers)
        running = asyncio.create_task(features.run())
        await refused(features, "upgrade m3 (does not answer) first")
        running.cancel()
        await store.close()

    asyncio.run(story())


# --- releases with levels above 2 ------------------------------------------------------------------

LATER = (
    (ContainerSpec, "init", Option(since=3)),
    (HealthCheck, "retries", Option(since=4)),
    (Mount, "kind", Option(members_since=((MountKind.TMPFS, 3),))),
    (NetworkSpec, "internal", Option(since=3)),
    (NodeSpec, "labels", Option(since=3)),
    (ClusterSpec, "task_history_per_slot", Option(since=4, label="task-history-limit")),
    (StoredFileSpec, "templated", Option(since=3)),
)


@pytest.fixture
def level_4(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """This manager has level 4, and some fields are from levels 3 and 4."""
    monkeypatch.setattr("manager.api.status.feature_levels.FEATURE_LEVEL", 4)
    monkeypatch.setattr("manager.api.status.feature_levels.FEATURE_LEVEL_CHECK_S", 0.01)
    with redeclared(*LATER):
        yield


def service(**container: Any) -> specs_pb2.ServiceSpec:
    spec = ServiceSpec("web", task=TaskSpec(container=ContainerSpec(image="img", **container)))
    return to_message(spec, specs_pb2.ServiceSpec)


INTERNAL = to_message(NetworkSpec("back", internal=True), specs_pb2.NetworkSpec)
TEMPLATED = to_message(StoredFileSpec(name="db", templated=True), specs_pb2.StoredFileSpec)
SHORT_HISTORY = to_message(ClusterSpec(task_history_per_slot=1), specs_pb2.ClusterSpec)
TMPFS = (Mount(MountKind.VOLUME, target="/a"), Mount(MountKind.TMPFS, target="/b"))

REQUESTS: list[tuple[Message, int, str]] = [
    (pb.CreateServiceRequest(spec=service()), 1, ""),
    (pb.CreateServiceRequest(spec=service(mounts=TMPFS[:1], health=HealthCheck(("NONE",)))), 1, ""),
    (pb.CreateServiceRequest(spec=service(tty=True)), 2, "tty"),
    (pb.CreateServiceRequest(spec=service(secrets=(FileReference("db"),))), 2, "secrets"),
    (
        pb.CreateServiceRequest(spec=service(mounts=(Mount(MountKind.VOLUME, target="/a", subpath="b"),))),
        2,
        "mount subpath",
    ),
    (pb.CreateFileRequest(spec=specs_pb2.StoredFileSpec(name="db"), data=b"x"), 2, "secrets and configs"),
    (pb.IssueClientCertificateRequest(), 2, "client certificates"),
    (pb.IssueViewerCertificateRequest(), 3, "client certificates with the role viewer"),
    (pb.LogInToRegistryRequest(), 2, "logins at registries"),
    (pb.DeployStackRequest(services=[service(tty=True)]), 2, "covey stack"),
    (pb.CreateServiceRequest(spec=service(tty=True, init=True)), 3, "init"),
    (pb.UpdateServiceRequest(spec=service(mounts=TMPFS)), 3, "mount kind"),
    (pb.PlanServiceRequest(spec=service(init=True)), 3, "init"),
    (pb.DeployStackRequest(services=[service(), service(init=True)]), 3, "init"),
    (pb.DeployStackRequest(networks=[INTERNAL]), 3, "internal"),
    (pb.DeployStackRequest(files=[{"spec": TEMPLATED, "data": b"x"}]), 3, "templated"),
    (pb.CreateNetworkRequest(spec=INTERNAL), 3, "internal"),
    (pb.CreateFileRequest(spec=TEMPLATED, data=b"x"), 3, "templated"),
    (pb.UpdateFileRequest(spec=TEMPLATED), 3, "templated"),
    (pb.UpdateNodeRequest(spec=specs_pb2.NodeSpec(labels={"a": "b"})), 3, "labels"),
    (pb.UpdateClusterRequest(spec=SHORT_HISTORY), 4, "task-history-limit"),
    (pb.CreateServiceRequest(spec=service(init=True, health=HealthCheck(retries=2))), 4, "health-retries"),
]
"""Requests, with the level that each needs and the reason."""


async def at_level(level: int, managers: Managers) -> tuple[Store, FeatureLevels]:
    store, features = await begun(managers)
    await store.update(lambda draft: draft.put(replace(next(iter(draft.all(Cluster))), feature_level=level)))
    return store, features


@pytest.mark.usefixtures("level_4")
@pytest.mark.parametrize("level", [1, 2, 3, 4])
def test_a_newer_follower_passes_on_what_the_cluster_supports_and_nothing_else(level: int) -> None:
    async def story() -> None:
        store, features = await at_level(level, Managers(m2=3 if level < 3 else 4, m3=level))
        for request, needs, what in REQUESTS:
            if needs <= level:
                await features.check_forwarded(request)
                continue
            hosts = "m2, m3" if needs == 4 and level < 3 else "m3"
            with pytest.raises(
                FailedPrecondition, match=f"^{what} can be used once .*; upgrade {hosts} first$"
            ):
                await features.check_forwarded(request)
        await store.close()

    asyncio.run(story())


@pytest.mark.usefixtures("level_4")
@pytest.mark.parametrize(
    ("request_", "what"), [(request, what) for request, needs, what in REQUESTS if needs > 2]
)
def test_a_leader_refuses_every_kind_of_spec_with_an_option_above_the_level(
    request_: Message, what: str
) -> None:
    async def unused(*_: object) -> NoReturn:
        raise AssertionError("the request is refused before")

    async def story() -> None:
        store, _ = await at_level(2, Managers(m2=4, m3=2))
        control = ControlServer(store, Random(1), unused, unused)
        bindings = [*control.bindings(), *FileServer(store, Random(1), "n1").bindings()]
        bindings += RemoteAccessServer(store, "n1").bindings()
        handler: Any = next(each.handler for each in bindings if each.method.request is type(request_))
        with pytest.raises(FailedPrecondition, match=f"{what} can be used once all managers"):
            await handler(request_, None)
        await store.close()

    asyncio.run(story())


@pytest.mark.usefixtures("level_4")
def test_the_level_follows_the_oldest_manager_step_by_step() -> None:
    async def story() -> None:
        managers = Managers(m2=5, m3=2)
        store, features = await begun(managers)
        running = asyncio.create_task(features.run())
        for level in (2, 3):
            managers.levels["10.0.0.3:2377"] = level
            await wait_until_async(f"level {level}", partial(has_level, store, level))
            require(store, Feature(level, "this"))
            with pytest.raises(FailedPrecondition, match="once all managers"):
                require(store, Feature(level + 1, "that"))
        managers.levels["10.0.0.3:2377"] = 5
        await asyncio.wait_for(running, 10)
        assert level_of(store) == 4, "this manager is the oldest now"
        await store.close()

    def has_level(store: Store, level: int) -> bool:
        return level_of(store) == level

    asyncio.run(story())
