"""The leader's whole work for address records, with a store and a real name server."""

import asyncio
import os
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from random import Random
from typing import Any, cast

import pytest
from msgspec.structs import replace

from cli.hosts.any_manager import AnyManager
from cli.hosts.dns_withdrawal import DnsWithdrawal
from covey import limits
from covey.client.cluster import ClusterClient
from covey.errors import FailedPrecondition, InvalidArgument, Unavailable
from covey.feature_level import FEATURE_LEVEL
from covey.io.waiting import cancel_and_wait
from covey.model.objects import Cluster, Node, StoredFile
from covey.model.specs import StoredFileSpec
from covey.model.states import FileKind
from covey.v1 import address_records_pb2 as pb
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.wire.method import Caller, Role
from manager.address_records.record_loop import PLAN_PERIOD_S
from manager.address_records.record_server import RecordServer
from manager.certificates.dns_zones import check_dns_change, dns_secret_id
from manager.control.files.changes import create_file
from manager.store.lookup import get_cluster
from manager.store.store import Store
from tests.fakes.fake_log import FakeLog
from tests.support.planners.published_nodes import rebooted, serving_node, with_reboot
from tests.support.routes.name_server import NameServer, run_name_server
from tests.support.waiting import until

pytestmark = pytest.mark.programs

HOST = f"127.55.{os.getpid() >> 8 & 255}.{os.getpid() & 255}"
NAME, BOTH = "shop.test", ["192.0.2.1 60", "192.0.2.2 60"]
SECRET = StoredFileSpec(name="zones", kind=FileKind.SECRET)


@pytest.fixture
def server(tmp_path: Path) -> Iterator[NameServer]:
    with run_name_server(tmp_path, HOST, 5300) as running:
        yield running


async def probe(request: NodeCallRequest) -> AsyncGenerator[NodeCallResponse, None]:
    if request.probe_route_health.address == "192.0.2.3":
        raise FailedPrecondition("port 80 does not answer")
    yield NodeCallResponse()


class Manager:
    """It has three nodes. The probes of the third fail."""

    def __init__(self, log: FakeLog, store: Store) -> None:
        self.log, self.store, self.server = log, store, RecordServer(store, probe)
        self._handlers: list[Any] = [each.handler for each in self.server.bindings()]

    async def enable(self, *names: str, plan: bool = False) -> pb.EnableDnsRecordsResponse:
        request = pb.EnableDnsRecordsRequest(secret="zones", names=names, plan=plan)
        (answer,) = [each async for each in self._handlers[0](request, Caller(Role.LOCAL))]
        assert isinstance(answer, pb.EnableDnsRecordsResponse)
        return answer

    async def disable(self) -> None:
        await self._handlers[1](pb.DisableDnsRecordsRequest(), Caller(Role.LOCAL))

    async def set(self, **fields: Any) -> None:
        await self.store.update(lambda draft: draft.put(replace(get_cluster(draft), **fields)))

    async def change(self, node_id: str, how: Callable[[Node], Node]) -> Node:
        (node,) = (how(each) for each in self.store.all(Node) if each.id == node_id)
        await self.store.update(lambda draft: draft.put(node))
        return node

    async def call(self, read: object) -> object:
        """As `AnyManager` answers."""
        return get_cluster(self.store) if read is ClusterClient.cluster else list(self.store.all(Node))

    def is_settled(self) -> bool:
        records = get_cluster(self.store).address_records
        return records is not None and all(each.is_settled for each in records.names)


@asynccontextmanager
async def leading(server: NameServer, **keys: str) -> AsyncIterator[Manager]:
    store = await Store.start(log := FakeLog())
    objects = (Cluster("c", feature_level=FEATURE_LEVEL), *map(serving_node, (1, 2, 3)))
    await store.update(lambda draft: list(map(draft.put, objects)))
    await store.update(
        lambda draft: create_file(draft, SECRET, server.section(NAME, **keys).encode(), Random(1), 1)
    )
    manager = Manager(log, store)
    loop = asyncio.create_task(manager.server.run())
    try:
        yield manager
    finally:
        with suppress(Unavailable):
            await cancel_and_wait(loop, reraise=True)
        await store.close()


def test_it_is_turned_on_and_off_and_writes_nothing_while_paused(server: NameServer) -> None:
    async def scenario() -> None:
        async with leading(server) as manager:
            planned = (await manager.enable(NAME, plan=True)).records
            assert [each.state for each in planned.addresses] == ["published", "published", "untested"]
            assert get_cluster(manager.store).address_records is None
            await manager.enable(NAME, f"*.{NAME}")
            await until(manager.is_settled)
            assert server.addresses(NAME) == server.addresses(f"*.{NAME}") == BOTH
            assert not dns_secret_id(manager.store), "challenges stay off"
            (secret,) = manager.store.all(StoredFile)
            with pytest.raises(InvalidArgument, match="no zone with a provider"):
                check_dns_change(manager.store, secret.id, SECRET, server.section("other.test").encode())

            await manager.set(is_paused=True)
            await manager.store.update(lambda draft: draft.delete(Node, "n2"))
            with pytest.raises(FailedPrecondition, match="covey cluster resume"):
                await manager.enable(NAME)
            await asyncio.sleep(2.5 * PLAN_PERIOD_S)  # nothing may happen
            assert server.addresses(NAME) == BOTH
            await manager.set(is_paused=False)
            await until(lambda: server.addresses(NAME) == BOTH[:1])
            await manager.disable()
            assert (get_cluster(manager.store).address_records, server.addresses(NAME)) == (None, BOTH[:1])

    asyncio.run(scenario())


@pytest.mark.parametrize("leader", ["", "another"])
def test_a_manager_that_has_lost_the_lead_writes_nothing(server: NameServer, leader: str) -> None:
    async def scenario() -> None:
        async with leading(server) as manager:
            await manager.enable(NAME)
            manager.log.follow(leader)
            await asyncio.sleep(1.5 * PLAN_PERIOD_S)  # nothing may happen
            assert server.addresses(NAME) == []
            manager.log.lead()
            await until(lambda: server.addresses(NAME) == BOTH)

    asyncio.run(scenario())


def test_a_patch_sees_its_host_go_and_return(
    server: NameServer, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    async def scenario() -> None:
        async with leading(server, ttl="1") as manager:
            await manager.enable(NAME)
            await until(manager.is_settled)
            withdrawal = DnsWithdrawal(cast(AnyManager, manager), 60 * 10**9)
            await withdrawal.until_withdrawn(await manager.change("n2", with_reboot))
            assert server.addresses(NAME) == ["192.0.2.1 1"]
            await manager.change("n2", rebooted)
            await withdrawal.until_published()
            assert server.addresses(NAME) == ["192.0.2.1 1", "192.0.2.2 1"]

    monkeypatch.setattr(limits, "dns_return_ms", 1_000)
    asyncio.run(scenario())
    assert "h2: waiting 1s, until resolvers have forgotten it" in capsys.readouterr().out


def test_a_patch_waits_for_a_secondary_and_enable_takes_its_lag(
    server: NameServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def scenario(behind: NameServer) -> None:
        async with leading(server, name_servers=f"{server.address} {behind.address}") as manager:
            await manager.enable(NAME)
            await until(manager.is_settled)
            await manager.change("n2", with_reboot)
            await until(lambda: not manager.is_settled())
            assert server.addresses(NAME) == BOTH[:1]
            await manager.enable(NAME)
            behind.sql("delete from records where content = '192.0.2.2'")
            await until(manager.is_settled)

            await manager.change("n2", rebooted)
            withdrawal = DnsWithdrawal(cast(AnyManager, manager), 60 * 10**9)
            waiting = asyncio.create_task(withdrawal.until_published())
            await until(lambda: server.addresses(NAME) == BOTH)
            await asyncio.sleep(2.5 * PLAN_PERIOD_S)  # nothing may happen
            assert not waiting.done()
            behind.add(NAME, "A", "192.0.2.2")
            await waiting

    monkeypatch.setattr(limits, "dns_return_ms", 1_000)
    with run_name_server(tmp_path / "behind", HOST, 5310) as second:
        for each in (server, second):
            each.add(NAME, "A", "192.0.2.1")
            each.add(NAME, "A", "192.0.2.2")
        asyncio.run(scenario(second))


def test_a_plan_does_not_count_the_addresses_of_a_wildcard_for_a_name(server: NameServer) -> None:
    async def scenario() -> None:
        async with leading(server) as manager:
            names = (await manager.enable(f"*.{NAME}", f"new.{NAME}", plan=True)).records.names
            assert [(list(e.addresses), e.ttl_s) for e in names] == [(["198.51.100.9"], 3600), ([], 3600)]

    server.add(f"*.{NAME}", "A", "198.51.100.9", 3600)
    asyncio.run(scenario())


def test_bad_requests_change_nothing(server: NameServer) -> None:
    async def scenario() -> None:
        async with leading(server) as manager:
            for names in (
                [],
                ["192.0.2.1"],
                [f"a.*.{NAME}"],
                ["other.test"],
                [f"n{n}.{NAME}" for n in range(11)],
            ):
                with pytest.raises(InvalidArgument):
                    await manager.enable(*names)
            server.sql("delete from tsigkeys")
            with pytest.raises(FailedPrecondition, match="nothing was changed"):
                await manager.enable(NAME)
            assert get_cluster(manager.store).address_records is None

    asyncio.run(scenario())
