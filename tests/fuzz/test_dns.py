"""Queries of containers, and replies of upstream servers. Nothing is refused by an error: bad messages are dropped."""

from collections.abc import Iterator
from random import Random

import dnslib

from agent.dns import codec
from agent.dns.answer import Forward, answer, udp_room
from agent.dns.feed import Resolver, ResolverNetwork, Upstream
from agent.dns.forwarder import Forwarder, QueryReceived, ReplyReceived, SendAnswer, SendQuery
from agent.dns.view import DnsView
from covey.model.networks.tables import EndpointRow, NetworkTable, ServiceRow
from covey.model.specs import PortConfig
from covey.model.states import EndpointMode, EndpointState
from tests.fuzz.campaign import fuzz
from tests.fuzz.target import Target
from tests.support.networks.dns_zone import build_zone

REPLY = b"REPLY"  # between a query and the reply of the upstream server
UPSTREAMS = (Upstream("192.0.2.1"),)  # only a value: nothing is sent
PORTS = (PortConfig(name="http", target_port=8080),)
TABLE = NetworkTable(
    network_id="n",
    endpoints=tuple(
        EndpointRow(
            f"e{n}",
            addresses=(f"10.0.0.{n}", f"fd00::{n}"),
            state=EndpointState.ACTIVE,
            service_id="many",
            task_id=f"{n:025d}",
            task_name=f"many.{n}",
        )
        for n in range(1, 41)
    ),
    services=(
        ServiceRow("web", "web", aliases=("www.example",), virtual_ips=("10.9.0.2",), ports=PORTS),
        ServiceRow("many", "many", mode=EndpointMode.DNSRR, ports=PORTS),
    ),
)
VIEW = DnsView(Resolver("t", "/ns", (ResolverNetwork("n", "net"),), UPSTREAMS), {"n": build_zone(TABLE)})


def parse(data: bytes) -> None:
    query, _, reply = data.partition(REPLY)
    question = codec.read_question(query)
    for stream in (False, True):
        found = answer(query, VIEW, 1, stream)
        if isinstance(found, Forward):
            forward(query, found.question, reply)
        elif isinstance(found, bytes):
            assert found[:2] == query[:2]
            assert not isinstance(answer(found, VIEW, 0), bytes | Forward), "two servers could loop"
            assert stream or len(found) <= (udp_room(query, question) if question else 512)
            if question is None or question.name.isascii():  # dnslib takes only names that are text
                dnslib.DNSRecord.parse(found)


def forward(query: bytes, question: codec.Question, reply: bytes) -> None:
    forwarder = Forwarder(Random(0))
    (sent,) = forwarder.step(QueryReceived(1, "t", query, question, UPSTREAMS))
    assert isinstance(sent, SendQuery)
    for effect in forwarder.step(ReplyReceived(sent.exchange, sent.data[:2] + reply[2:])):
        if isinstance(effect, SendAnswer):
            assert effect.data[:2] == query[:2]
            echoed = codec.read_question(effect.data)
            assert echoed == question or (echoed is None and codec.rcode_of(effect.data) != codec.NOERROR)


def seeds() -> Iterator[bytes]:
    names = "web Web.net www.example tasks.many _http._tcp.many.net _http._tcp.web 1.0.0.10.in-addr.arpa a.example b"
    for name in names.split():
        for kind in ("A", "AAAA", "SRV", "PTR", "ANY"):
            query = dnslib.DNSRecord.question(name, kind)
            query.header.id = 7
            yield bytes(query.pack() + REPLY + query.reply().pack())
            for options in ([], [dnslib.EDNSOption(10, b"12345678")]):
                query.ar = [dnslib.EDNS0(udp_len=1232, opts=options)]
                yield bytes(query.pack())


TARGET = Target(parse, (), seeds, (b"\xc0\x0c", b"\0\0\x29", b"\3net\0", b"\5tasks", b"\4_udp", REPLY))


def test_dns_messages() -> None:
    fuzz("dns")
