"""A test of notifications counts even if the leader has not yet looked at the new receivers."""

import asyncio
from random import Random

import pytest
from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.io.waiting import cancel_and_wait
from covey.model.objects import Cluster, NotificationReceiver
from covey.model.specs import ClusterSpec
from covey.v1 import control_pb2
from covey.wire.method import Caller, Role
from manager.control.files.changes import create_file
from manager.notifications import runner as notifications
from manager.notifications.notifier import DeliveryResult
from manager.store.draft import Draft
from manager.store.store import Store
from tests.fakes.fake_log import FakeLog
from tests.support.planners.notified_cluster import HOOK, SECRET


def turn_on(draft: Draft) -> None:
    create_file(draft, SECRET, HOOK.encode(), Random(1), 0)
    draft.put(replace(draft.get(Cluster, "c"), spec=ClusterSpec(notify_secret=SECRET.name)))


def test_its_failure_is_stored(monkeypatch: pytest.MonkeyPatch) -> None:
    async def deliver(*_arguments: object, **_options: object) -> DeliveryResult:
        return DeliveryResult("it is down")

    monkeypatch.setattr(notifications, "deliver", deliver)

    async def run() -> None:
        store = await Store.start(FakeLog(node_id="m1", address="m1"))
        await store.update(lambda draft: draft.put(Cluster("c", feature_level=FEATURE_LEVEL)))
        looked, never = asyncio.Event(), asyncio.Event()

        async def pause(_timeout_s: float, step) -> None:
            step.close()
            looked.set()
            await never.wait()

        monkeypatch.setattr(notifications, "within", pause)
        served = notifications.Notifications(store, "m1", lambda _: [], list, None)
        loop = asyncio.create_task(served.run())
        try:
            await asyncio.wait_for(looked.wait(), 30)
            await store.update(turn_on)
            await served.bindings()[0].handler(
                control_pb2.TestNotificationsRequest(), Caller(Role.MANAGER, "m1")
            )
            assert [each.error for each in store.all(NotificationReceiver)] == ["it is down"]
        finally:
            await cancel_and_wait(loop)
            await store.close()

    asyncio.run(run())
