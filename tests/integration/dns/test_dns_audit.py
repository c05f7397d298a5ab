"""Every difference between what the DNS server serves and what was published is found and repaired."""

import asyncio
import socket
from collections.abc import Callable
from ipaddress import IPv4Address
from pathlib import Path
from random import Random

import pytest
from msgspec.structs import replace

from agent.audit_result import AuditResult
from agent.dns.codec import Records
from agent.dns.dns_server import DnsServer
from agent.dns.feed import FeedRequest, SetTable, encode_frame
from agent.dns.feed_client import DnsFeed
from agent.dns.zone import Zone
from covey.errors import Unavailable
from covey.model.objects import ClusterVersion
from covey.model.states import EndpointState
from tests.support.networks.dns_in_process import ROW, TABLE, inside, run, served
from tests.support.waiting import wait_until_async

__all__ = ["run"]  # the fixture

pytestmark = pytest.mark.root


def places(look: AuditResult) -> list[tuple[str, str]]:
    return [(each.kind, each.place) for each in look.findings]


def test_there_are_no_findings_after_changes(run: Path) -> None:
    async def work(server: DnsServer, names: DnsFeed) -> None:
        assert await names.audit() == AuditResult(3)
        for index in range(2, 30):
            state = EndpointState.DRAINING if index % 2 else EndpointState.ACTIVE
            changed = replace(ROW, state=state, addresses=(f"10.7.0.{index}",))
            names.set_table(replace(TABLE, version=ClusterVersion(1, index), endpoints=(changed,)))
            assert (await names.audit()).findings == (), "asked right behind each change"

    served(run, work)


def lose(zone: Zone) -> None:
    del zone.names[next(iter(zone.names))]


def lose_address(zone: Zone) -> None:
    del zone.reverse[next(iter(zone.reverse))]


def keep_one_that_died(zone: Zone) -> None:
    name, records = next(iter(zone.names.items()))
    zone.names[name] = Records.of((*records.addresses, IPv4Address("10.7.0.99")), records.ttl_s)


def name_twice(zone: Zone) -> None:
    zone.names[b"\x03old"] = next(iter(zone.names.values()))


@pytest.mark.parametrize("meddle", [lose, lose_address, keep_one_that_died, name_twice])
def test_wrong_names_are_found_and_repaired(run: Path, meddle: Callable[[Zone], None]) -> None:
    async def work(server: DnsServer, names: DnsFeed) -> None:
        meddle(server._zones["net1"])
        assert places(await names.audit()) == [("DNS", "network net1")]
        assert places(await names.audit(repair=True)) == []
        assert places(await names.audit()) == []

    served(run, work)


def test_unpublished_and_missing_data_are_found(run: Path) -> None:
    async def work(server: DnsServer, names: DnsFeed) -> None:
        server._set_zone(replace(TABLE, network_id="net2"))
        del server._zones["net1"]
        server._close("t1")
        found = await names.audit()
        assert places(found) == [("DNS", "network net1"), ("DNS", "network net2"), ("DNS", "t1")]
        assert places(await names.audit(repair=True)) == []

    served(run, work)


@pytest.mark.parametrize("command", ["delete table ip covey_dns", "add rule ip covey_dns output counter"])
def test_a_missing_redirect_of_port_53_is_repaired(run: Path, command: str) -> None:
    async def work(server: DnsServer, names: DnsFeed) -> None:
        inside(run / "box", "nft", *command.split())
        assert places(await names.audit()) == [("DNS", "t1")]
        assert places(await names.audit(repair=True)) == []

    served(run, work)


def test_a_server_that_does_not_answer_is_reported(run: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("agent.dns.feed_client.DNS_AUDIT_S", 0.05)

    async def work() -> None:
        async with DnsFeed(run / "nobody.sock", Random(1)) as names:
            with pytest.raises(Unavailable, match="did not report within"):
                await names.audit()

    asyncio.run(work())


def test_the_agents_last_requests_are_saved_though_it_has_gone(run: Path) -> None:
    """It ends in the middle of a message. What was received before is served, so it must be saved, too."""

    async def work() -> None:
        server = DnsServer(run / "dns.sock", run / "dns", Random(1))
        await server.start()
        assert server._writing is not None
        await server._writing  # what it began with
        try:
            with socket.socket(socket.AF_UNIX) as agent:
                agent.connect(str(run / "dns.sock"))
                for number in range(20):
                    agent.sendall(
                        encode_frame(
                            FeedRequest(number + 1, SetTable(replace(TABLE, network_id=f"n{number}")))
                        )
                    )
            await wait_until_async("the first zone", lambda: server._zones)
            await wait_until_async(
                "all zones to be saved",
                lambda: len(list((run / "dns").glob("*/*.msgpack"))) >= len(server._zones),
            )
        finally:
            await server.stop()

    asyncio.run(work())
