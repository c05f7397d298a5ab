import asyncio
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from agent.dns.feed import (
    ChangeTable,
    DropNetworkTable,
    FeedReply,
    FeedRequest,
    FrameDecoder,
    Resolver,
    Retain,
    SetResolver,
    SetTable,
    encode_frame,
)
from agent.dns.feed_client import DnsFeed
from agent.dns.feed_outbox import DNS_REQUESTS_IN_FLIGHT_MAX, FeedOutbox
from agent.dns.names import Names
from agent.dns.resolv_conf import ndots_of, options_of, resolv_conf, search_of, upstreams_of
from covey.errors import FailedPrecondition, PeerFault, Unavailable
from covey.model.networks.changes import table_delta
from covey.model.networks.tables import NetworkTable, ServiceRow
from covey.model.objects import ClusterVersion
from tests.fakes.fake_names import FakeNames


def drain(outbox: FeedOutbox, answer: bool = True) -> list[object]:
    bodies: list[object] = []
    while (request := outbox.next_request()) is not None:
        bodies.append(request.body)
        if answer:
            outbox.handle_reply(FeedReply(request.seq))
    return bodies


def test_frames_survive_any_cut() -> None:
    requests = [FeedRequest(n, SetTable(NetworkTable(network_id=f"n{n}"))) for n in range(3)]
    stream = b"".join(map(encode_frame, requests))
    for size in (1, 3, 7, len(stream)):
        deframer = FrameDecoder(FeedRequest)
        found = [r for at in range(0, len(stream), size) for r in deframer.feed(stream[at : at + size])]
        assert found == requests


@pytest.mark.parametrize("junk", [b"\xff\xff\xff\xff", b"\0\0\0\1\xc1", b"\0\0\0\2\x91\x05"])
def test_invalid_data_on_the_feed_is_a_peer_fault(junk: bytes) -> None:
    with pytest.raises(PeerFault):
        list(FrameDecoder(FeedRequest).feed(junk))


def test_nothing_is_sent_before_there_is_a_connection_and_everything_after() -> None:
    outbox = FeedOutbox()
    table, resolver = NetworkTable(network_id="n"), Resolver("t", "/ns")
    outbox.set_resolver(resolver)
    outbox.set_table(table)
    assert outbox.next_request() is None
    outbox.connected()
    assert drain(outbox) == [SetResolver(resolver), SetTable(table)]
    outbox.disconnected()
    outbox.connected()
    assert len(drain(outbox)) == 2


def test_retain_is_sent_only_after_a_reset() -> None:
    outbox = FeedOutbox()
    outbox.connected()
    outbox.set_table(NetworkTable(network_id="n"))
    assert not any(isinstance(body, Retain) for body in drain(outbox))
    outbox.reset([NetworkTable(network_id="m")], [])
    assert drain(outbox) == [SetTable(NetworkTable(network_id="m")), Retain(("m",), ())]
    outbox.drop_table("m")
    assert drain(outbox) == [DropNetworkTable("m")]


def test_what_changes_twice_before_its_turn_is_sent_once() -> None:
    outbox = FeedOutbox()
    outbox.connected()
    for name in ("old", "new"):
        outbox.set_table(NetworkTable(network_id="n", services=(ServiceRow("s", name),)))
    (body,) = drain(outbox)
    assert isinstance(body, SetTable)
    assert body.table.services[0].name == "new"


def test_only_a_delta_is_sent_of_a_known_table() -> None:
    outbox = FeedOutbox()
    outbox.connected()
    tables = [
        NetworkTable("n", ClusterVersion(n), services=tuple(ServiceRow(f"s{m}", f"web{m}") for m in range(n)))
        for n in range(5)
    ]
    outbox.set_table(tables[1])
    assert drain(outbox, answer=False) == [SetTable(tables[1])]
    outbox.set_table(tables[2])
    outbox.set_table(tables[3])
    (body,) = drain(outbox)
    assert isinstance(body, ChangeTable)
    assert (body.change.applies_to, body.change.version) == (tables[1].version, tables[3].version)
    assert [row.service_id for row in body.change.services] == ["s1", "s2"]
    outbox.handle_reply(FeedReply(1))
    assert (outbox.table_result("n"), drain(outbox)) == ("", [])
    outbox.drop_table("n")
    outbox.set_table(tables[4])
    assert drain(outbox) == [ChangeTable(table_delta(tables[3], tables[4]))]  # nothing was sent in between
    outbox.drop_table("n")
    assert drain(outbox) == [DropNetworkTable("n")]
    outbox.set_table(tables[4])
    assert drain(outbox) == [SetTable(tables[4])]
    outbox.connected()
    assert drain(outbox) == [SetTable(tables[4])]


def test_a_refused_delta_is_followed_by_the_complete_table() -> None:
    outbox = FeedOutbox()
    outbox.connected()
    old, new = (NetworkTable("n", ClusterVersion(n)) for n in (1, 2))
    outbox.set_table(old)
    drain(outbox)
    outbox.set_table(new)
    request = outbox.next_request()
    assert request is not None
    outbox.handle_reply(FeedReply(request.seq, "what table?"))
    assert outbox.table_result("n") is None
    request = outbox.next_request()
    assert request is not None
    assert request.body == SetTable(new)
    outbox.handle_reply(FeedReply(request.seq, "no good"))
    assert (outbox.table_result("n"), outbox.next_request()) == ("no good", None)


def test_a_reply_about_an_older_resolver_does_not_count() -> None:
    outbox = FeedOutbox()
    outbox.connected()
    outbox.set_resolver(Resolver("t", "/old"))
    request = outbox.next_request()
    assert request is not None
    outbox.set_resolver(Resolver("t", "/new"))
    outbox.handle_reply(FeedReply(request.seq, "no such namespace"))
    assert outbox.resolver_result("t") is None
    drain(outbox)
    assert outbox.resolver_result("t") == ""


def test_unanswered_requests_are_limited() -> None:
    outbox = FeedOutbox()
    outbox.connected()
    for n in range(DNS_REQUESTS_IN_FLIGHT_MAX + 1):
        outbox.set_table(NetworkTable(network_id=f"n{n}"))
    assert len(drain(outbox, answer=False)) == DNS_REQUESTS_IN_FLIGHT_MAX
    outbox.handle_reply(FeedReply(1))
    assert outbox.next_request() is not None
    with pytest.raises(PeerFault):
        outbox.handle_reply(FeedReply(12345))


def test_wait_resolver_waits_for_the_server_and_gives_its_reason(tmp_path: Path) -> None:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        deframer = FrameDecoder(FeedRequest)
        while data := await reader.read(65536):
            for request in deframer.feed(data):
                body = request.body
                bad = isinstance(body, SetResolver) and body.resolver.task_id == "bad"
                writer.write(encode_frame(FeedReply(request.seq, "its loopback is down" if bad else "")))
        writer.close()

    async def main() -> None:
        async with DnsFeed(tmp_path / "dns.sock", Random(1)) as feed:
            names: Names = feed
            names.set_resolver(Resolver("good", "/ns"))
            names.set_resolver(Resolver("bad", "/ns"))
            with pytest.raises(Unavailable, match="within 10 ms"):
                await names.wait_resolver("good", timeout_ms=10)
            # Not `async with`: since Python 3.12, that waits for the feed's connection to end.
            with closing(await asyncio.start_unix_server(serve, tmp_path / "dns.sock")):
                await names.wait_resolver("good")
                with pytest.raises(Unavailable, match="loopback is down"):
                    await names.wait_resolver("bad")
                with pytest.raises(FailedPrecondition):
                    await names.wait_resolver("unknown")

    asyncio.run(main())


def test_the_fake_behaves_the_same() -> None:
    async def main() -> None:
        names = FakeNames()
        with pytest.raises(FailedPrecondition):
            await names.wait_resolver("t")
        names.set_resolver(Resolver("t", "/ns"))
        await names.wait_resolver("t")
        names.broken["t"] = "no reason"
        with pytest.raises(Unavailable):
            await names.wait_resolver("t")

    asyncio.run(main())


def test_resolv_conf_of_a_container() -> None:
    assert resolv_conf(Resolver("t", "/ns")) == "nameserver 127.0.0.11\noptions ndots:0\n"
    full = Resolver("t", "/ns", search=("a.org", "b.org"), ndots=2, options=("ndots:2", "timeout:1"))
    assert resolv_conf(full) == "nameserver 127.0.0.11\nsearch a.org b.org\noptions timeout:1 ndots:2\n"
    assert ndots_of(("timeout:1", "ndots:2")) == 2
    assert ndots_of(("ndots:x",)) is None


def test_resolv_conf_of_the_node() -> None:
    text = "# nameserver 9.9.9.9\nnameserver 127.0.0.53\nnameserver x\nnameserver fe80::1%eth0\nsearch a b\n"
    assert [up.address for up in upstreams_of(text)] == ["127.0.0.53", "fe80::1%eth0"]
    assert len(upstreams_of("\n".join(f"nameserver 192.0.2.{n}" for n in range(9)))) == 3
    assert search_of(text) == ("a", "b")


def test_no_search_domains_and_the_nodes_options() -> None:
    assert "search" not in resolv_conf(Resolver("t", "/ns", search=(".",)))
    text = "options edns0 ndots:5 trust-ad\noptions timeout:2 edns0\n# options rotate\n"
    assert options_of(text) == ("edns0", "trust-ad", "timeout:2")


def test_wait_table_waits_for_the_newest_version() -> None:
    outbox = FeedOutbox()
    outbox.connected()
    old, new = NetworkTable(network_id="n"), NetworkTable(network_id="n", services=(ServiceRow("s", "web"),))
    outbox.set_table(old)
    request = outbox.next_request()
    assert request is not None
    outbox.set_table(new)
    outbox.handle_reply(FeedReply(request.seq))
    assert outbox.table_result("n") is None, "that was the older one"
    drain(outbox)
    assert outbox.table_result("n") == ""
    outbox.disconnected()
    outbox.connected()
    assert outbox.table_result("n") is None, "who answers now may have only what was written down before"
    drain(outbox)
    outbox.drop_table("n")
    assert outbox.table_result("n") == "", "a network that is gone is waited for by nobody"


def test_wait_table_times_out(tmp_path: Path) -> None:
    async def main() -> None:
        async with DnsFeed(tmp_path / "nobody.sock", Random(1)) as names:
            names.set_table(NetworkTable(network_id="n"))
            with pytest.raises(Unavailable, match="did not load the newest table of network n within 20 ms"):
                await names.wait_table("n", 20)
            names.drop_table("n")
            await names.wait_table("n", 20)

    asyncio.run(main())
