"""TLS connections whose client ends its input first, and reads on, as `docker exec -i` does."""

import asyncio
import socket
import ssl

from gateway.tls_port import load_pair, new_context
from gateway.tls_transport import TlsConnection
from tests.support.hosts.pki import Authority

SIZE = 3_000_000


class Counter(asyncio.Protocol):
    """Counts what it gets, and says more than that once nothing more comes."""

    def __init__(self) -> None:
        self.size = 0
        self.lost = asyncio.Event()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport

    def data_received(self, data: bytes) -> None:
        self.size += len(data)

    def eof_received(self) -> bool:
        asyncio.get_running_loop().call_later(0.05, self._answer)
        return True

    def _answer(self) -> None:
        self.transport.write(str(self.size).encode() + b"x" * SIZE)
        self.transport.close()

    def connection_lost(self, exc: Exception | None) -> None:
        self.lost.set()


def _contexts() -> tuple[ssl.SSLContext, ssl.SSLContext]:
    authority = Authority()
    root = authority.root.certificate_pem.decode()
    server, client = new_context(), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client.check_hostname, client.verify_mode = False, ssl.CERT_NONE  # this is not about the server's names
    server.verify_mode = ssl.CERT_NONE  # nor about who the client is
    for context in (server, client):
        context.load_verify_locations(cadata=root)
        node = authority.node()
        load_pair(context, node.key_pem + node.certificate_pem)
    return server, client


def _talk(near: socket.socket, context: ssl.SSLContext) -> bytes:
    """Send, end the input as Go's `CloseWrite` does, and return all that comes then."""
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    tls = context.wrap_bio(incoming, outgoing)

    def flush() -> None:
        if outgoing.pending:
            near.sendall(outgoing.read())

    def retry_unavailable(act: str, *arguments: int | bytes) -> bytes | int | None:
        while True:
            try:
                done: bytes | int | None = getattr(tls, act)(*arguments)
            except ssl.SSLWantReadError:
                flush()
                if act == "unwrap":  # said, and not answered yet
                    return None
                if not (data := near.recv(65_536)):
                    return b""
                incoming.write(data)
            else:
                flush()
                return done

    retry_unavailable("do_handshake")
    for _ in range(10):
        retry_unavailable("write", b"y" * (SIZE // 10))
    retry_unavailable("unwrap")
    found = b""
    while True:
        try:
            data = retry_unavailable("read", 65_536)
        except ssl.SSLZeroReturnError:
            return found
        assert isinstance(data, bytes)
        if not data:
            return found
        found += data


def test_output_goes_on_after_the_input_has_ended() -> None:
    server, client = _contexts()

    async def main() -> None:
        far, near = socket.socketpair()
        counter = Counter()
        with near:
            loop = asyncio.get_running_loop()
            await loop.connect_accepted_socket(lambda: TlsConnection(server, lambda: counter), far)
            async with asyncio.timeout(30):
                assert await asyncio.to_thread(_talk, near, client) == str(SIZE).encode() + b"x" * SIZE
                await counter.lost.wait()

    asyncio.run(main())


def test_a_client_that_speaks_no_tls_or_is_gone_is_let_go() -> None:
    server, _ = _contexts()

    async def main(said: bytes) -> None:
        far, near = socket.socketpair()
        with near:
            loop = asyncio.get_running_loop()
            await loop.connect_accepted_socket(lambda: TlsConnection(server, Counter), far)
            near.sendall(said)
            near.shutdown(socket.SHUT_WR)
            near.settimeout(30)
            assert b"HTTP" not in await asyncio.to_thread(near.recv, 4096)

    for said in (b"GET / HTTP/1.1\r\n\r\n", b""):
        asyncio.run(main(said))
