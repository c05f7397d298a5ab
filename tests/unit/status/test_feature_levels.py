"""The cluster's feature level follows the oldest manager, and what needs a higher one names the hosts to upgrade."""

import asyncio

import pytest
from msgspec.structs import replace

from covey.errors import FailedPrecondition, Unavailable
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Cluster
from covey.model.specs import ContainerSpec, Dependency, ServiceSpec, TaskSpec
from covey.v1 import control_pb2 as pb
from covey.v1 import specs_pb2
from covey.wire.codec import to_message
from manager.api.status.cluster_facts import ManagerInfo
from manager.api.status.feature_levels import FeatureLevels
from manager.store.store import Store
from tests.fakes.fake_log import FakeLog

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
    """Wait until secrets are refused with these words."""
    async with asyncio.timeout(30):
        while True:
            with pytest.raises(FailedPrecondition) as error:
                features.require(2, "secrets")
            if words in str(error.value):
                return
            await asyncio.sleep(0.01)


def level_of(store: Store) -> int:
    (cluster,) = store.all(Cluster)
    return cluster.feature_level


def test_the_level_rises_once_the_last_manager_is_upgraded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("manager.api.status.feature_levels.FEATURE_LEVEL_CHECK_S", 0.01)

    async def story() -> None:
        managers = Managers(m2=FEATURE_LEVEL, m3=0)  # 0: its release does not know the field
        store, features = await begun(managers)
        running = asyncio.create_task(features.run())
        await refused(features, "secrets can be used once all managers run this release; upgrade m3 first")
        assert level_of(store) == 1
        managers.levels["10.0.0.3:2377"] = FEATURE_LEVEL
        await asyncio.wait_for(running, 10)
        assert level_of(store) == FEATURE_LEVEL
        features.require(2, "secrets")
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
        await refused(features, "try again in a few seconds")
        running = asyncio.create_task(features.run())
        await refused(features, "upgrade m3 (does not answer) first")
        running.cancel()
        await store.close()

    asyncio.run(story())
