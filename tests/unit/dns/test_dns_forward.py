from random import Random

import dnslib
import pytest

from agent.dns import codec
from agent.dns.codec import read_question
from agent.dns.feed import Upstream
from agent.dns.forwarder import (
    DNS_UPSTREAM_LATE_MS,
    CloseExchange,
    ContainerGone,
    Forwarder,
    QueryReceived,
    ReplyReceived,
    SendAnswer,
    SendQuery,
    SocketFailed,
)
from covey import limits
from covey.statemachine import Tick

UPSTREAMS = tuple(Upstream(f"192.0.2.{n}") for n in (1, 2, 3))


def asked(
    client: int = 1, task: str = "t", upstreams: tuple[Upstream, ...] = UPSTREAMS, name: str = "example.org"
) -> QueryReceived:
    query = bytes(dnslib.DNSRecord.question(name).pack())
    question = read_question(query)
    assert question is not None
    return QueryReceived(client, task, query, question, upstreams)


def reply(send: SendQuery, rcode: int = 0) -> bytes:
    return send.data[:2] + b"\x81" + bytes((0x80 | rcode,)) + send.data[4:]


def sent(effects: object) -> SendQuery:
    assert isinstance(effects, list | tuple)
    (send,) = [effect for effect in effects if isinstance(effect, SendQuery)]
    return send


def test_a_reply_has_the_clients_query_id() -> None:
    machine, ask = Forwarder(Random(1)), asked()
    send = sent(machine.step(ask))
    assert (send.upstream, send.data[2:]) == (UPSTREAMS[0], ask.query[2:])
    good = reply(send)
    assert machine.step(ReplyReceived(send.exchange, good)) == (
        CloseExchange(send.exchange),
        SendAnswer(1, ask.query[:2] + good[2:]),
    )
    assert machine.wake_at_ms() is None


@pytest.mark.parametrize("how", ["servfail", "refused", "broke", "late"])
def test_the_next_server_is_asked_when_one_fails(how: str) -> None:
    machine = Forwarder(Random(1))
    send = sent(machine.step(asked()))
    match how:
        case "servfail":
            effects = machine.step(ReplyReceived(send.exchange, reply(send, codec.SERVFAIL)))
        case "refused":
            effects = machine.step(ReplyReceived(send.exchange, reply(send, codec.REFUSED)))
        case "broke":
            effects = machine.step(SocketFailed(send.exchange))
        case _:
            assert machine.step(Tick(limits.dns_upstream_timeout_ms - 1)) == []
            effects = machine.step(Tick(limits.dns_upstream_timeout_ms))
    assert effects[0] == CloseExchange(send.exchange)
    assert sent(effects).upstream == UPSTREAMS[1]


def test_after_the_last_server_the_client_gets_the_last_refusal() -> None:
    machine, ask = Forwarder(Random(1)), asked()
    first = sent(machine.step(ask))
    second = sent(machine.step(ReplyReceived(first.exchange, reply(first, codec.REFUSED))))
    third = sent(machine.step(SocketFailed(second.exchange)))
    respond = machine.step(SocketFailed(third.exchange))[-1]
    assert isinstance(respond, SendAnswer)
    assert codec.rcode_of(respond.data) == codec.REFUSED

    lone = sent(machine.step(asked(2, upstreams=UPSTREAMS[:1])))
    respond = machine.step(SocketFailed(lone.exchange))[-1]
    assert isinstance(respond, SendAnswer)
    assert codec.rcode_of(respond.data) == codec.SERVFAIL


def test_a_reply_to_another_question_or_id_is_ignored() -> None:
    machine = Forwarder(Random(1))
    send = sent(machine.step(asked()))
    good = reply(send)
    other = bytes(dnslib.DNSRecord.question("evil.org").pack())
    for bad in (b"", good[:11], bytes((good[0] ^ 1,)) + good[1:], send.data, good[:4] + other[4:]):
        assert machine.step(ReplyReceived(send.exchange, bad)) == ()
    assert machine.unmatched == 5
    assert machine.step(ReplyReceived(send.exchange, good)) != ()


def test_queries_are_never_forwarded_to_this_server() -> None:
    machine = Forwarder(Random(1))
    loop = Upstream(limits.dns_address, from_node=False)
    effects = machine.step(asked(upstreams=(loop,)))
    assert isinstance(effects[0], SendAnswer)
    assert sent(machine.step(asked(upstreams=(loop, UPSTREAMS[2])))).upstream == UPSTREAMS[2]
    outer = Upstream(limits.dns_address, from_node=True)
    assert sent(machine.step(asked(upstreams=(outer,)))).upstream == outer


def test_a_container_with_too_many_queries_is_refused_and_others_are_not() -> None:
    machine = Forwarder(Random(1))
    for client in range(limits.dns_forwards_per_container_max):
        sent(machine.step(asked(client, "greedy", name=f"n{client}.org")))
    assert isinstance(machine.step(asked(9999, "greedy"))[0], SendAnswer)
    sent(machine.step(asked(10_000, "modest")))
    assert len(machine.step(ContainerGone("greedy"))) == limits.dns_forwards_per_container_max
    sent(machine.step(asked(10_001, "greedy")))


def test_containers_that_flood_the_server_leave_room_for_others() -> None:
    machine = Forwarder(Random(1))
    for hog in range(40):
        client = 0
        while isinstance(machine.step(asked(client, f"hog{hog}", name=f"n{client}.org"))[0], SendQuery):
            client += 1
        assert client > 0, f"hog {hog} came too late"
    sent(machine.step(asked(1, "modest")))
    for hog in range(40):
        machine.step(ContainerGone(f"hog{hog}"))
    machine.step(ContainerGone("modest"))
    assert machine.wake_at_ms() is None
    for client in range(limits.dns_forwards_per_container_max):
        sent(machine.step(asked(client, "late", name=f"n{client}.org")))


def test_equal_queries_share_one_reply() -> None:
    machine, first, second = Forwarder(Random(1)), asked(1), asked(2)
    send = sent(machine.step(first))
    assert machine.step(second) == ()
    (other,) = [e for e in machine.step(asked(3, "another task")) if isinstance(e, SendQuery)]
    refused = machine.step(ReplyReceived(send.exchange, reply(send, codec.SERVFAIL)))
    send = sent(refused)
    assert machine.step(asked(4)) == ()
    responses = machine.step(ReplyReceived(send.exchange, reply(send)))[1:]
    assert [each.client for each in responses if isinstance(each, SendAnswer)] == [1, 2, 4]
    assert [each.data[:2] for each in responses[:2] if isinstance(each, SendAnswer)] == [
        first.query[:2],
        second.query[:2],
    ]
    assert machine.step(SocketFailed(send.exchange)) == ()
    assert machine.step(ContainerGone("another task")) == [CloseExchange(other.exchange)]
    sent(machine.step(asked(5)))


def test_a_forwarding_loop_stops() -> None:
    # What we send comes back to us, as if the server that was asked asked us in turn.
    machine = Forwarder(Random(1))
    came = asked(1, upstreams=UPSTREAMS[:1])
    sends = 0
    for client in range(2, 50):
        effects = machine.step(came)
        found = [effect for effect in effects if isinstance(effect, SendQuery)]
        sends += len(found)
        data = found[0].data if found else came.query
        came = QueryReceived(client, "t", data, came.question, UPSTREAMS[:1])
    assert sends == 1
    ends = machine.step(Tick(limits.dns_upstream_timeout_ms))
    assert len([e for e in ends if isinstance(e, SendAnswer)]) == 48
    assert machine.wake_at_ms() is None


def test_a_slow_server_is_asked_last_for_a_while() -> None:
    machine = Forwarder(Random(1))
    sent(machine.step(asked(1)))
    second = sent(machine.step(Tick(limits.dns_upstream_timeout_ms)))
    machine.step(ReplyReceived(second.exchange, reply(second)))
    send = sent(machine.step(asked(2)))
    assert send.upstream == UPSTREAMS[1]
    own = tuple(Upstream(up.address, from_node=False) for up in UPSTREAMS)
    assert sent(machine.step(asked(3, "t2", own))).upstream == own[0]
    machine.step(ReplyReceived(send.exchange, reply(send)))
    machine.step(ContainerGone("t2"))
    machine.step(Tick(limits.dns_upstream_timeout_ms + DNS_UPSTREAM_LATE_MS))
    assert sent(machine.step(asked(4))).upstream == UPSTREAMS[0]


def test_our_ipv4_mapped_address_is_recognized_too() -> None:
    machine = Forwarder(Random(1))
    loop = Upstream(f"::ffff:{limits.dns_address}", from_node=False)
    assert isinstance(machine.step(asked(upstreams=(loop,)))[0], SendAnswer)
