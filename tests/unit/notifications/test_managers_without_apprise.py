"""The leader learns which managers could not send, before they lead."""

import asyncio
from random import Random

import pytest

from covey.errors import Unavailable
from covey.feature_level import FEATURE_LEVEL
from covey.io.waiting import cancel_and_wait, poll_until
from covey.model.objects import Cluster, Node, NodeDescription
from covey.model.specs import ClusterSpec
from covey.problems.manager_facts import ManagerInfo
from covey.problems.notifications import managers_without_apprise
from covey.v1.control_pb2 import GetClusterStatusResponse
from manager.control.files.changes import create_file
from manager.notifications import runner as notifications
from manager.store.draft import Draft
from manager.store.store import Store
from tests.fakes.fake_log import FakeLog
from tests.support.planners.notified_cluster import HOOK, SECRET
from tests.support.planners.problems import texts_of

NAMES = ("m1", "m2", "m3")


def create(draft: Draft) -> None:
    spec = ClusterSpec(notify_secret=SECRET.name)
    draft.put(Cluster("c", spec=spec, feature_level=FEATURE_LEVEL))
    create_file(draft, SECRET, HOOK.encode(), Random(1), 0)
    for name in NAMES:
        draft.put(Node(name, description=NodeDescription(hostname=name)))


def test_a_manager_is_named_until_it_says_that_it_has_apprise(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(notifications, "LOOK_S", 0.01)
    monkeypatch.setattr(notifications, "APPRISE_CHECK_MS", 0)
    lacks = {"m2": True, "m3": True}

    async def ask(address: str, local: bool) -> GetClusterStatusResponse:
        if address not in lacks:
            raise Unavailable("it is down")
        return GetClusterStatusResponse(lacks_apprise=lacks[address])

    async def run() -> None:
        store = await Store.start(FakeLog(node_id="m1", address="m1"))
        await store.update(create)
        managers = [ManagerInfo(name, name, name) for name in NAMES]
        loop = asyncio.create_task(
            notifications.Notifications(store, "m1", lambda _: [], lambda: managers, ask).run()
        )

        async def names(*wanted: str) -> bool:
            async def are_named() -> bool:
                return [each.partition(", and")[0] for each in texts_of(managers_without_apprise, store)] == [
                    *wanted
                ]

            return await poll_until(are_named, 0.01, 10)

        try:
            assert await names("Apprise is not installed on m2, m3")
            del lacks["m2"]
            lacks["m3"] = False
            assert await names("Apprise is not installed on m2")
            lacks["m2"] = False
            assert await names()
        finally:
            await cancel_and_wait(loop)
            await store.close()

    asyncio.run(run())
