"""Who leads with the log in etcd: leases that end, leaders that are deposed, and what they still have under way."""

import asyncio
from collections.abc import Callable
from typing import Any

import pytest
from msgspec.structs import replace

from covey import errors
from covey.errors import LogFailed, NotLeader
from manager.store.log.etcd import EtcdLog
from manager.store.log.etcd.io.etcd_client import EtcdClient, EtcdStream
from manager.store.log.etcd.io.term_writer import TermWriter
from manager.store.log.etcd.layout import EtcdKeys, LogHead, ManagerAddress
from manager.store.log.etcd.value_cipher import ValueCipher
from tests.support.store.etcd_server import (
    KEY,
    Server,
    open_leading,
    run,
    second,
    until_leads,
)
from tests.support.store.log_contract import take
from tests.support.waiting import wait_until_async

pytestmark = pytest.mark.root


def test_of_many_that_would_lead_one_does_and_then_the_next(server: Server) -> None:
    async def test() -> None:
        first = await open_leading(server.access(), "race", "n0")
        others = [await second(server.access(), "race", f"n{n}") for n in range(1, 5)]
        logs = {f"n{n}": log for n, log in enumerate([first, *others])}
        terms: list[int] = []
        while logs:
            leading = await wait_until_async(
                "a leader", lambda: [node for node, log in logs.items() if log.leader_status.leads]
            )
            assert len(leading) == 1
            leader = logs[leading[0]]
            terms.append(leader.leader_status.term)
            await leader.append([leading[0].encode()])
            for node, log in logs.items():
                leader_status = log.leader_status
                async with asyncio.timeout(60):
                    while leader_status.leader != leading[0]:
                        leader_status = await log.leader_status_after(leader_status)
                assert leader_status.leads is (node == leading[0])
                assert leader_status.address == f"{leading[0]}:2377"
                assert await log.confirm() == len(terms)
            await logs.pop(leading[0]).close()
        assert terms == sorted(set(terms))
        assert len(terms) == 5

    run(test())


@pytest.mark.campaign
def test_a_holder_that_cannot_renew_its_lease_stops_before_another_one_leads(server: Server) -> None:
    """Its own clock tells it so; nobody else does."""

    async def test() -> None:
        first = await open_leading(server.access(), "expiry", "n1")
        other = await second(server.access(), "expiry")
        first._etcd.switch_endpoint(first._etcd._connection)
        first._etcd._access = replace(server.access(), endpoints=("127.0.0.1:1",))
        both = False
        async with asyncio.timeout(60):
            while not other.leader_status.leads:
                both = both or (first.leader_status.leads and other.leader_status.leads)
                await asyncio.sleep(0.005)
        assert not both
        assert not first.leader_status.leads
        await other.append([b"by the other"])
        first._etcd._access = server.access()
        async with asyncio.timeout(60):
            while first.leader_status.leader != "n2":
                await first.leader_status_after(first.leader_status)
        assert not first.leader_status.leads
        await first.close()
        await other.close()

    run(test())


class ObservedEtcd(EtcdClient):
    """Tells `on_answer` what was asked, before it returns an answer."""

    on_answer: Callable[[str], None] = staticmethod(lambda asked: None)

    async def call(self, service: str, method: str, request: Any, timeout_s: float = 2.0) -> Any:
        answer = await super().call(service, method, request, timeout_s)
        self.on_answer(f"{method} {request}")
        return answer

    async def stream(self, service: str, method: str) -> EtcdStream:
        stream = await super().stream(service, method)
        receive = stream.answer

        async def answer(timeout_s: float | None = None) -> Any:
            answer = await receive(timeout_s)
            self.on_answer(method)
            return answer

        stream.answer = answer
        return stream


@pytest.mark.parametrize("moment", ["while its lease is renewed", "while it is given the leadership"])
def test_a_manager_that_may_not_lead_any_more_resigns(server: Server, moment: str) -> None:
    async def test() -> None:
        access, keys = server.access(), EtcdKeys("/covey", f"makes-way-{len(moment)}")
        await (await open_leading(access, keys.cluster_id)).close()
        etcd, stopped = ObservedEtcd(access), asyncio.Event()
        first = EtcdLog(etcd, keys, ValueCipher(KEY, keys), ManagerAddress("n1", "n1:2377"), LogHead())

        def on_answer(asked: str) -> None:
            renewed = asked.startswith("LeaseKeepAlive") and first.elector.leading is not None
            given = asked.startswith("Txn") and keys.leader.decode() in asked
            if renewed if "renewed" in moment else given:
                first.elector.set_eligible(False)
                stopped.set()

        etcd.on_answer = on_answer
        await stopped.wait()
        other = await second(access, keys.cluster_id)
        await until_leads(other)
        await other.close()
        await first.close()

    run(test())


def test_a_deposed_leader_can_write_nothing_however_late(server: Server) -> None:
    async def test() -> None:
        first = await open_leading(server.access(), "deposed", "n1")
        await first.append([b"one"])
        writer = first._writer
        assert writer is not None
        won = writer.won
        other = await second(server.access(), "deposed")
        await first.close()
        await until_leads(other)
        await other.append([b"two"])
        # What the first one had sent arrives now, on whichever head it had in mind.
        etcd, keys = EtcdClient(server.access()), EtcdKeys("/covey", "deposed")
        for head in (LogHead(1, 1, won.term), LogHead(2, 2, other.leader_status.term)):
            late = TermWriter(
                etcd, keys, ValueCipher(KEY, keys), replace(won, head=head), lambda: True, lambda head: None
            )
            writing = asyncio.create_task(late.run())
            with pytest.raises(NotLeader, match="no longer the leader"):
                await late.append([b"late"])
            await writing
        await etcd.close()
        assert [record.data for record in await take(other, 0, 2)] == [b"one", b"two"]
        assert await other.confirm() == 2
        await other.close()

    run(test())


def test_an_answer_that_was_lost_is_found_out_and_nothing_is_written_twice(server: Server) -> None:
    class Forgetful(EtcdClient):
        """Every other answer to a transaction is lost on its way."""

        count = 0

        async def txn(self, *arguments: Any) -> Any:
            answer = await super().txn(*arguments)
            self.count += 1
            if self.count % 2:
                raise errors.Interrupted("the answer was lost (injected)")
            return answer

    async def test() -> None:
        log = await open_leading(server.access(), "lost", "n1")
        forgetful, keys = Forgetful(server.access()), EtcdKeys("/covey", "lost")
        won = log.elector.leading
        assert won is not None
        writer = TermWriter(forgetful, keys, ValueCipher(KEY, keys), won, lambda: True, lambda head: None)
        writing = asyncio.create_task(writer.run())
        for n in range(5):
            await writer.append([b"%d" % n])
        assert [record.data for record in await take(log, 0, 5)] == [b"%d" % n for n in range(5)]
        assert await log.confirm() == 5
        writer.end(LogFailed("closed"))
        await writing
        await forgetful.close()
        await log.close()

    run(test())
