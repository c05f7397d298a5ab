"""Forwards queries to upstream servers: decides which server to ask next, and which replies to accept.

Each attempt uses a new socket and a new random id, so that an attacker must guess both the port and the id (RFC 5452).
A reply is accepted only if it repeats the question.

If a container repeats a query while it is being forwarded, both wait for the same reply (RFC 5452, section 5, demands
that, too). This also stops loops: for example, a container's DNS server forwards to the node's server, which forwards
back to the container.

The next server is asked after `dns_upstream_timeout_ms`, or at once after SERVFAIL, REFUSED or an error. One that
timed out is asked last for 30 s. Servers from `--dns` are asked from the container's network, and the node's from
the node, so a local resolver such as 127.0.0.53 works. Names without a dot are forwarded too, unless the container
has an `ndots` option of its own.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from ipaddress import IPv6Address, ip_address
from random import Random

from msgspec import Struct

from covey import limits
from covey.statemachine import StateMachine, Tick

from . import codec
from .codec import Question
from .feed import Upstream
from .message import refusal

DNS_UPSTREAM_LATE_MS = 30_000  # how long a server that did not respond is tried after the others
DNS_FORWARDS_SHARED_MAX = 768  # the rest is reserved for containers with few queries
DNS_FORWARDS_PER_CONTAINER_MIN = 4  # each container may have this many waiting, whatever the others do
DNS_FORWARDS_FREE_PER_ASKED = 3  # for each query that a container has waiting, this many places must be free


class QueryReceived(Struct, frozen=True):
    """A container asked for a name that is not ours. `client` identifies who waits for the answer."""

    client: int
    task_id: str
    query: bytes
    question: Question
    upstreams: tuple[Upstream, ...]
    stream: bool = False


class ReplyReceived(Struct, frozen=True):
    """Data arrived on the socket of an exchange."""

    exchange: int
    data: bytes


class SocketFailed(Struct, frozen=True):
    """The socket of an exchange failed: refused, unreachable, closed."""

    exchange: int


class ContainerGone(Struct, frozen=True):
    """A container is gone: drop its queries."""

    task_id: str


class SendQuery(Struct, frozen=True):
    """Open a socket for this exchange (in the task's namespace or the node's) and send `data`."""

    exchange: int
    task_id: str
    upstream: Upstream
    data: bytes
    stream: bool


class CloseExchange(Struct, frozen=True):
    """Close the socket of an exchange."""

    exchange: int


class SendAnswer(Struct, frozen=True):
    """Send the answer to the client. Comes after the CloseExchange of its exchange."""

    client: int
    data: bytes


Event = QueryReceived | ReplyReceived | SocketFailed | ContainerGone
Effect = SendQuery | CloseExchange | SendAnswer


@dataclass(slots=True)
class _Pending:
    asked: QueryReceived
    also: list[QueryReceived]
    """Clients that have sent the same query since."""
    upstream: Upstream
    upstreams: tuple[Upstream, ...]
    wire_id: bytes
    deadline_ms: int
    refused: bytes | None = None
    """The last reply with SERVFAIL or REFUSED. If no server does better, the client gets this one."""


# What makes two queries the same: the container, the bytes without the id, UDP or TCP, and the servers.
_RequestKey = tuple[str, bytes, bool, tuple[Upstream, ...]]


@dataclass(slots=True)
class Forwarder:
    """The queries that are being forwarded. All have the same timeout, so the oldest exchange always expires first.

    For a while, a server that did not answer in time is asked only after the others.
    """

    rng: Random
    now_ms: int = 0
    unmatched: int = 0  # replies that were not accepted
    coalesced: int = 0  # queries that joined an equal one
    over_limit: Counter[str] = field(default_factory=Counter)  # refused queries, by container
    _slow_until_ms: dict[tuple[str, Upstream], int] = field(default_factory=dict)
    _by_request: dict[_RequestKey, int] = field(default_factory=dict)
    _pending: dict[int, _Pending] = field(default_factory=dict)
    _per_task: dict[str, int] = field(default_factory=dict)
    _waiting: int = 0
    _last_exchange: int = 0

    def step(self, event: Event | Tick) -> Sequence[Effect]:
        """Handle one event; returns the effects to perform, in order."""
        match event:
            case QueryReceived():
                return self._asked(event)
            case ReplyReceived(exchange, data):
                return self._replied(exchange, data)
            case SocketFailed(exchange):
                return self._failed(exchange, None)
            case ContainerGone(task_id):
                return self._gone(task_id)
            case Tick(now_ms):
                return self._expire(now_ms)

    def wake_at_ms(self) -> int | None:
        """When the next Tick is needed; None if no query is being forwarded."""
        return next((pending.deadline_ms for pending in self._pending.values()), None)

    def _asked(self, asked: QueryReceived) -> Sequence[Effect]:
        upstreams = tuple(up for up in asked.upstreams if not _is_ourselves(up))[: limits.dns_upstreams_max]
        mine = self._per_task.get(asked.task_id, 0)
        crowded = mine >= self._limit_per_container()
        if crowded:
            self.over_limit[asked.task_id] += 1
        if crowded or not upstreams:
            return (SendAnswer(asked.client, refusal(asked.query, codec.SERVFAIL, asked.question)),)
        self._per_task[asked.task_id] = mine + 1
        self._waiting += 1
        exchange = self._by_request.get(_request_key(asked))
        if exchange is not None:
            self.coalesced += 1
            self._pending[exchange].also.append(asked)
            return ()
        return (self._ask_next(asked, [], self._fast_first(asked.task_id, upstreams), None),)

    def _limit_per_container(self) -> int:
        """How many queries one container may have waiting: the more wait in total, the fewer, but always some.

        So containers that flood the server share what there is, and the others still get a place.
        """
        if self._waiting >= limits.dns_forwards_max:
            return 0
        free = DNS_FORWARDS_SHARED_MAX - self._waiting
        share = min(limits.dns_forwards_per_container_max, free // DNS_FORWARDS_FREE_PER_ASKED)
        return max(share, DNS_FORWARDS_PER_CONTAINER_MIN)

    def _fast_first(self, task_id: str, upstreams: tuple[Upstream, ...]) -> tuple[Upstream, ...]:
        """The servers in the order in which to ask them: slow ones last."""
        return tuple(
            sorted(
                upstreams, key=lambda up: self._slow_until_ms.get(_upstream_key(task_id, up), 0) > self.now_ms
            )
        )

    def _ask_next(
        self,
        asked: QueryReceived,
        also: list[QueryReceived],
        upstreams: tuple[Upstream, ...],
        refused: bytes | None,
    ) -> SendQuery:
        self._last_exchange += 1
        wire_id = self.rng.getrandbits(16).to_bytes(2, "big")
        deadline_ms = self.now_ms + limits.dns_upstream_timeout_ms
        self._pending[self._last_exchange] = _Pending(
            asked, also, upstreams[0], upstreams[1:], wire_id, deadline_ms, refused
        )
        self._by_request[_request_key(asked)] = self._last_exchange
        data = wire_id + asked.query[2:]
        return SendQuery(self._last_exchange, asked.task_id, upstreams[0], data, asked.stream)

    def _replied(self, exchange: int, data: bytes) -> Sequence[Effect]:
        pending = self._pending.get(exchange)
        if pending is None or not _answers(data, pending):
            self.unmatched += 1
            return ()
        reply = data
        self._slow_until_ms.pop(_upstream_key(pending.asked.task_id, pending.upstream), None)
        if codec.rcode_of(data) in (codec.SERVFAIL, codec.REFUSED):
            return self._failed(exchange, reply)
        return self._done(exchange, reply)

    def _failed(self, exchange: int, refused: bytes | None) -> Sequence[Effect]:
        pending = self._pending.get(exchange)
        if pending is None:
            return ()
        refused = refused or pending.refused
        if pending.upstreams:
            del self._pending[exchange]
            again = self._ask_next(pending.asked, pending.also, pending.upstreams, refused)
            return (CloseExchange(exchange), again)
        asked = pending.asked
        return self._done(exchange, refused or refusal(asked.query, codec.SERVFAIL, asked.question))

    def _done(self, exchange: int, reply: bytes) -> Sequence[Effect]:
        clients = self._forget(exchange)
        return (
            CloseExchange(exchange),
            *(SendAnswer(each.client, each.query[:2] + reply[2:]) for each in clients),
        )

    def _gone(self, task_id: str) -> Sequence[Effect]:
        theirs = [number for number, pending in self._pending.items() if pending.asked.task_id == task_id]
        for exchange in theirs:
            self._forget(exchange)
        self.over_limit.pop(task_id, None)
        return [CloseExchange(exchange) for exchange in theirs]

    def _expire(self, now_ms: int) -> Sequence[Effect]:
        assert now_ms >= self.now_ms, "time runs forward"
        self.now_ms = now_ms
        late = []
        for exchange, pending in self._pending.items():
            if pending.deadline_ms > now_ms:
                break
            late.append(exchange)
            self._mark_slow(_upstream_key(pending.asked.task_id, pending.upstream))
        return [effect for exchange in late for effect in self._failed(exchange, None)]

    def _mark_slow(self, place: tuple[str, Upstream]) -> None:
        self._slow_until_ms.pop(place, None)
        self._slow_until_ms[place] = self.now_ms + DNS_UPSTREAM_LATE_MS
        oldest = next(iter(self._slow_until_ms))
        if self._slow_until_ms[oldest] <= self.now_ms or len(self._slow_until_ms) > limits.dns_forwards_max:
            del self._slow_until_ms[oldest]

    def _forget(self, exchange: int) -> list[QueryReceived]:
        pending = self._pending.pop(exchange)
        clients = [pending.asked, *pending.also]
        del self._by_request[_request_key(pending.asked)]
        self._waiting -= len(clients)
        left = self._per_task[pending.asked.task_id] - len(clients)
        if left:
            self._per_task[pending.asked.task_id] = left
        else:
            del self._per_task[pending.asked.task_id]
        return clients


def _request_key(asked: QueryReceived) -> _RequestKey:
    return asked.task_id, asked.query[2:], asked.stream, asked.upstreams


def _upstream_key(task_id: str, upstream: Upstream) -> tuple[str, Upstream]:
    # A server that is asked from a container's namespace may be slow for this container only.
    return ("" if upstream.from_node else task_id), upstream


def _is_ourselves(upstream: Upstream) -> bool:
    # In a container's namespace 127.0.0.11 is this server, and the query would loop. In the node's it is not: the whole
    # node may run in a container, whose resolver has this address.
    if upstream.from_node:
        return False
    address = ip_address(upstream.address.partition("%")[0])
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        address = address.ipv4_mapped
    return str(address) == limits.dns_address


def _answers(data: bytes, pending: _Pending) -> bool:
    if len(data) < codec.HEADER_BYTES or not data[2] & 0x80 or data[:2] != pending.wire_id:
        return False
    if data[4:6] == b"\0\0":
        return codec.rcode_of(data) != codec.NOERROR  # some servers refuse without repeating the question
    question = codec.read_question(data)
    asked = pending.asked.question
    return question is not None and (question.name, question.qtype, question.qclass) == (
        asked.name,
        asked.qtype,
        asked.qclass,
    )


_: type[StateMachine[Event, Effect]] = Forwarder
