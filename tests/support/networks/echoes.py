"""Echo servers and clients in any network namespace, all in one process.

They show who answers, and which source it sees.

A socket stays in the namespace in which it was opened, so no program has to run in containers or on nodes. TCP and UDP
servers listen on all addresses, and answer with their name and the client's address. ICMP echo is answered by the
kernel; a raw socket records the request.
"""

import errno
import os
import selectors
import socket
import struct
import threading
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import count, cycle
from pathlib import Path
from typing import Self, TypeVar

from covey.io import netns

FAMILIES = {4: socket.AF_INET, 6: socket.AF_INET6}
_ANY_ADDRESS = {4: "0.0.0.0", 6: "::"}
_ICMP = {4: socket.IPPROTO_ICMP, 6: socket.IPPROTO_ICMPV6}
_ECHO_REQUEST = {4: 8, 6: 128}
_ECHO_REPLY = {4: 0, 6: 129}
T = TypeVar("T")
_BACKLOG = 256
_RESOLVER = ("127.0.0.11", 53)
_RECORD_TYPES = {4: 1, 6: 28}
_CATCHING_UP_S = 10.0
_ATTEMPTS = 3  # attempts before a timeout
KERNEL = "kernel"
_echoes = count(1)
# Each request has its own source port. One port from one address to two nodes is a documented limit of the mesh, which
# ports that the kernel chooses would meet now and then among thousands of requests.
_source_ports = cycle(range(10_000, 30_000))


@dataclass(frozen=True, slots=True)
class Answer:
    """The server that answered and the client address that it saw, or why there was no answer."""

    by: str = ""
    seen: str = ""
    failure: str = ""

    def __str__(self) -> str:
        return self.failure or f"{self.by} saw {self.seen}"


class Echoes:
    """Runs echo servers on some ports of named namespaces, while it is entered."""

    def __init__(self, places: Mapping[str, Path], ports: Collection[int], family: int = 4) -> None:
        self._family = family
        self._selector = selectors.DefaultSelector()
        self._pinged: dict[bytes, Answer] = {}
        self._opened: list[socket.socket] = []
        self._caught_up = threading.Condition()
        self._asked, self._reached, self._stopped = 0, 0, False
        self._woken, self._waker = socket.socketpair()
        self._selector.register(self._woken, selectors.EVENT_READ, None)
        for name, path in places.items():
            for port in ports:
                self._listen(path, socket.SOCK_STREAM, port, self._accept(name))
                self._listen(path, socket.SOCK_DGRAM, port, self._reply(name))
            self._listen_icmp(path, name)
        self._thread = threading.Thread(target=self._serve, name="echoes")

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopped = True
        self._waker.send(b"x")
        self._thread.join(10)
        for each in (*self._opened, self._woken, self._waker):
            each.close()
        self._selector.close()

    def pinged(self, mark: bytes) -> Answer:
        """Return who received the answered ping with this mark: `KERNEL` if none of the servers' namespaces did.

        The kernel replies before the raw socket is read, so this first waits for the server thread to catch up.
        """
        with self._caught_up:
            self._asked += 1
            mine = self._asked
            self._waker.send(b"x")
            if not self._caught_up.wait_for(lambda: self._reached >= mine, _CATCHING_UP_S):
                raise RuntimeError(f"echoes did not read for {_CATCHING_UP_S:g} s")
        return self._pinged.get(mark, Answer(KERNEL, "nobody"))

    def _listen(self, path: Path, kind: int, port: int, handler: Callable[[socket.socket], None]) -> None:
        opened = netns.socket_inside(path, FAMILIES[self._family], kind)
        if self._family == 6:
            opened.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        opened.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        opened.bind((_ANY_ADDRESS[self._family], port))
        if kind == socket.SOCK_STREAM:
            opened.listen(_BACKLOG)
        self._register(opened, handler)

    def _listen_icmp(self, path: Path, name: str) -> None:
        def note(raw: socket.socket) -> None:
            with suppress(BlockingIOError):
                while True:
                    packet, peer = raw.recvfrom(2000)
                    message = packet if self._family == 6 else packet[(packet[0] & 15) * 4 :]
                    if message[0] == _ECHO_REQUEST[self._family]:
                        self._pinged[message[8:]] = Answer(name, peer[0])

        opened = netns.socket_inside(path, FAMILIES[self._family], socket.SOCK_RAW, _ICMP[self._family])
        self._register(opened, note)

    def _register(self, opened: socket.socket, handler: Callable[[socket.socket], None]) -> None:
        opened.setblocking(False)
        self._opened.append(opened)
        self._selector.register(opened, selectors.EVENT_READ, handler)

    @staticmethod
    def _accept(name: str) -> Callable[[socket.socket], None]:
        def accept(listening: socket.socket) -> None:
            connection, peer = listening.accept()
            with connection:
                connection.sendall(f"{name} {peer[0]}".encode())

        return accept

    @staticmethod
    def _reply(name: str) -> Callable[[socket.socket], None]:
        def reply(bound: socket.socket) -> None:
            _, peer = bound.recvfrom(2000)
            bound.sendto(f"{name} {peer[0]}".encode(), peer)

        return reply

    def _serve(self) -> None:
        while not self._stopped:
            woken = self._asked
            for key, _ in self._selector.select():
                if key.data is None:
                    self._woken.recv(1000)
                    continue
                try:
                    key.data(key.fileobj)
                except OSError as error:  # the client is gone, or an earlier send failed late
                    print(f"echoes: {error}")
            with self._caught_up:
                self._reached = woken  # all packets from before these requests have been read
                self._caught_up.notify_all()
            if self._asked > self._reached:
                self._waker.send(b"x")


def ask(
    origin: Path, protocol: str, address: str, port: int, echoes: Echoes, timeout_s: float = 15.0
) -> Answer:
    """Send a request from the namespace at `origin`. For `icmp` the port is ignored.

    The timeout is long because neighbour discovery comes first, and a busy kernel may drop its packets.
    """
    family = 6 if ":" in address else 4
    try:
        if protocol == "icmp":
            return _ping(origin, family, address, echoes, timeout_s)
        return _connect(origin, family, protocol, address, port, timeout_s)
    except TimeoutError:
        return Answer(failure="silence")
    # An output rule that rejects UDP raises PermissionError.
    except (ConnectionRefusedError, PermissionError):
        return Answer(failure="refused")
    except OSError as error:
        if error.errno not in (errno.EHOSTUNREACH, errno.ENETUNREACH):
            raise
        return Answer(failure="unreachable")


def connects(origin: Path, address: str, port: int, timeout_s: float = 2.0) -> bool:
    """Whether a TCP connection to this address is accepted."""
    with netns.socket_inside(origin, FAMILIES[6 if ":" in address else 4], socket.SOCK_STREAM) as client:
        client.settimeout(timeout_s)
        try:
            client.connect((address, port))
        except OSError:
            return False
        return True


def _connect(origin: Path, family: int, protocol: str, address: str, port: int, timeout_s: float) -> Answer:
    kind = {"tcp": socket.SOCK_STREAM, "udp": socket.SOCK_DGRAM}[protocol]
    with netns.socket_inside(origin, FAMILIES[family], kind) as client:
        client.settimeout(timeout_s)
        client.bind((_ANY_ADDRESS[family], next(_source_ports)))
        client.connect((address, port))  # so that answers from other addresses are dropped
        receive = partial(client.recv, 2000)
        answer = _exchange(client, b"?", receive, timeout_s) if protocol == "udp" else receive()
        by, _, seen = answer.decode().partition(" ")
        return Answer(by, seen) if by else Answer(failure="closed")


def _exchange(client: socket.socket, question: bytes, answer: Callable[[], T], timeout_s: float) -> T:
    """Send a datagram and retry after a timeout: a busy kernel sometimes drops one."""
    client.settimeout(timeout_s / _ATTEMPTS)
    for _ in range(_ATTEMPTS):
        client.send(question)
        with suppress(TimeoutError):
            return answer()
    raise TimeoutError


def _ping(origin: Path, family: int, address: str, echoes: Echoes, timeout_s: float) -> Answer:
    number = next(_echoes)
    mark = struct.pack("!II", os.getpid(), number) + b"covey paths"
    with netns.socket_inside(origin, FAMILIES[family], socket.SOCK_RAW, _ICMP[family]) as client:
        client.connect((address, 0))
        # Use a unique ICMP identifier: if two concurrent pings share one and are balanced to different tasks, the
        # kernel drops one.
        head = struct.pack("!BBHHH", _ECHO_REQUEST[family], 0, 0, number & 0xFFFF, 1)
        question = _with_checksum(head + mark) if family == 4 else head + mark
        return _exchange(client, question, lambda: _reply(client, family, mark, echoes), timeout_s)


def _reply(client: socket.socket, family: int, mark: bytes, echoes: Echoes) -> Answer:
    while True:
        packet = client.recv(2000)
        message = packet if family == 6 else packet[(packet[0] & 15) * 4 :]
        if message[0] == _ECHO_REPLY[family] and message[8:] == mark:
            return echoes.pinged(mark)
        if message[0] in (1, 3) and mark[:8] in message:
            return Answer(failure="unreachable")


def _with_checksum(message: bytes) -> bytes:
    """The message with its ICMP checksum (RFC 1071); the kernel does that only for ICMPv6."""
    padded = message + b"\0" * (len(message) % 2)
    total = sum(struct.unpack(f"!{len(padded) // 2}H", padded))
    total = (total & 0xFFFF) + (total >> 16)
    total = (total & 0xFFFF) + (total >> 16)
    return message[:2] + struct.pack("!H", ~total & 0xFFFF) + message[4:]


def resolved(container: Path, name: str, family: int = 4, timeout_s: float = 2.0) -> set[str]:
    """Resolve a name in the container whose namespace is at `container`; an unknown name has no addresses.

    Raises OSError if the DNS server does not answer.
    """
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    number = next(_echoes) & 0xFFFF
    question = labels + b"\0" + struct.pack("!HH", _RECORD_TYPES[family], 1)
    with netns.socket_inside(container, socket.AF_INET, socket.SOCK_DGRAM) as client:
        client.settimeout(timeout_s)
        client.connect(_RESOLVER)
        client.send(struct.pack("!HHHHHH", number, 0x0100, 1, 0, 0, 0) + question)
        response = client.recv(65_535)
    answers = struct.unpack_from("!H", response, 6)[0]
    at, found = 12 + len(question), set[str]()
    for _ in range(answers):  # each answer's name is a pointer of two bytes to the question
        kind, length = (
            struct.unpack_from("!H", response, at + 2)[0],
            struct.unpack_from("!H", response, at + 10)[0],
        )
        if kind == _RECORD_TYPES[family]:
            found.add(socket.inet_ntop(FAMILIES[family], response[at + 12 : at + 12 + length]))
        at += 12 + length
    return found
