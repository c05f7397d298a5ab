"""Several managers on one etcd, over a network that loses requests and answers, and delivers some of them late."""

import asyncio
import contextlib
import itertools
from collections.abc import Callable
from random import Random
from typing import Any

import pytest

from covey import errors
from covey.errors import CoveyError, Interrupted, Unavailable
from covey.model.cluster.store_access import StoreAccess
from manager.store.log.etcd import EtcdLog
from manager.store.log.etcd.io.etcd_client import EtcdClient
from manager.store.log.etcd.layout import ETCD_VALUE_BYTES_MAX, EtcdKeys, LogHead, ManagerAddress
from manager.store.log.etcd.value_cipher import ValueCipher
from manager.store.log.log import CommittedRecord
from tests.support.store.etcd_server import KEY, Server, open_leading
from tests.support.store.raft_files import run
from tests.support.waiting import wait_until_async

pytestmark = pytest.mark.root


class LossyEtcd(EtcdClient):
    """Loses requests and answers to transactions at random, and sends some again when nobody expects it."""

    def __init__(self, access: StoreAccess, rng: Random) -> None:
        super().__init__(access)
        self._rng = rng
        self.calm = False
        self.late: set[asyncio.Task[Any]] = set()

    async def call(self, service: str, method: str, request: Any, timeout_s: float = 2.0) -> Any:
        if self.calm or method != "Txn":
            return await super().call(service, method, request, timeout_s)
        chance = self._rng.random()
        if chance < 0.1:
            raise Interrupted("the request was lost (injected)")
        if chance < 0.2:
            self.late.add(asyncio.create_task(self._send_late(service, method, request)))
            raise Interrupted("the request was held up (injected)")
        answer = await super().call(service, method, request, timeout_s)
        if chance < 0.3:
            raise Interrupted("the answer was lost (injected)")
        return answer

    async def _send_late(self, service: str, method: str, request: Any) -> None:
        await asyncio.sleep(self._rng.random() * 0.5)
        with contextlib.suppress(CoveyError):
            await super().call(service, method, request)


class Manager:
    """A log, what it acknowledged, and what its reader was given."""

    def __init__(self, server: Server, cluster_id: str, name: str, rng: Random) -> None:
        keys = EtcdKeys("/covey", cluster_id)
        self.name, self._rng = name, rng
        self.etcd = LossyEtcd(server.access(), rng)
        self.log = EtcdLog(
            self.etcd, keys, ValueCipher(KEY, keys), ManagerAddress(name, f"{name}:2377"), LogHead()
        )
        self.acknowledged: list[bytes] = []
        self.records: list[CommittedRecord] = []
        self.reading = asyncio.create_task(self._read())

    async def _read(self) -> None:
        async for news in self.log.records(0):
            assert isinstance(news, list)
            self.records.extend(news)

    async def write(self, numbers: "itertools.count[int]", is_enough: Callable[[], bool]) -> None:
        while not is_enough():
            data = b"%s %d" % (self.name.encode(), next(numbers))
            if self._rng.random() < 0.05:
                data += b"x" * (2 * ETCD_VALUE_BYTES_MAX)
            try:
                await self.log.append([data])
                self.acknowledged.append(data)
            except errors.NotLeader:
                await asyncio.sleep(0.02)
            except Unavailable:
                pass  # nobody knows
            if self._rng.random() < 0.02:
                self.log.elector.resign()

    async def close(self) -> None:
        await self.log.close()
        await self.reading
        for late in self.etcd.late:
            late.cancel()


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.campaign) for seed in (1, 2))])
def test_managers_agree_on_one_order_with_nothing_lost_and_nothing_twice(server: Server, seed: int) -> None:
    async def test() -> None:
        rng, numbers = Random(seed), itertools.count()
        await (await open_leading(server.access(), f"chaos{seed}")).close()
        managers = [Manager(server, f"chaos{seed}", f"n{n}", rng) for n in range(3)]

        def is_enough() -> bool:
            return sum(len(manager.acknowledged) for manager in managers) >= 300

        await asyncio.gather(*(manager.write(numbers, is_enough) for manager in managers for _ in range(4)))
        for manager in managers:
            manager.etcd.calm = True
        await asyncio.gather(*(late for manager in managers for late in manager.etcd.late))
        index = await managers[0].log.confirm()
        await wait_until_async(
            "all managers to catch up",
            lambda: all(each.records and each.records[-1].index >= index for each in managers),
        )
        first = managers[0].records
        for manager in managers:
            assert manager.records == first
        datas = [record.data for record in first]
        assert len(datas) == len(set(datas)), "written twice"
        for manager in managers:
            assert set(manager.acknowledged) <= set(datas)
        terms = len({manager.log.elector.term for manager in managers})
        assert terms == 1
        for manager in managers:
            await manager.close()

    run(test())
