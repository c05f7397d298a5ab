"""TLS with half-close, which asyncio's own TLS does not support.

`docker exec -i` closes its input, and then keeps reading. So this puts `ssl.MemoryBIO` between the socket's
transport and the protocol, which sees a transport as any other.
"""

import asyncio
import ssl
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from covey import limits

_READ_BYTES = 64 * 1024


class TlsTransport(asyncio.Transport):
    """What a protocol sees of a TLS connection."""

    def __init__(self, below: asyncio.Transport, tls: ssl.SSLObject, outgoing: ssl.MemoryBIO) -> None:
        super().__init__()
        self.protocol: asyncio.BaseProtocol | None = None
        self._below = below
        self._tls = tls
        self._outgoing = outgoing
        self._closing = False

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        """Return facts about the connection, `ssl_object` included."""
        return self._tls if name == "ssl_object" else self._below.get_extra_info(name, default)

    def write(self, data: bytes | bytearray | memoryview) -> None:
        """Encrypt and send."""
        if data and not self._closing:
            self._tls.write(data)
            self.flush()

    def flush(self) -> None:
        """Send the pending TLS records."""
        if self._outgoing.pending:
            self._below.write(self._outgoing.read())

    def close(self) -> None:
        """Send what was written and close_notify, and close the connection."""
        if not self._closing:
            self._closing = True
            with suppress(ssl.SSLError):  # the other side has not answered yet, and need not
                self._tls.unwrap()
            self.flush()
            self._below.close()

    def abort(self) -> None:
        """Close the connection at once."""
        self._closing = True
        self._below.abort()

    def is_closing(self) -> bool:
        """Return whether nothing more can be written."""
        return self._closing or self._below.is_closing()

    def set_protocol(self, protocol: asyncio.BaseProtocol) -> None:
        """Replace the protocol that receives the data."""
        self.protocol = protocol

    def get_protocol(self) -> asyncio.BaseProtocol:
        """Return the protocol that receives the data."""
        assert self.protocol is not None, "set when the connection was made"
        return self.protocol

    def is_reading(self) -> bool:
        """Return whether data is received."""
        return self._below.is_reading()

    def pause_reading(self) -> None:
        """Receive nothing for now."""
        self._below.pause_reading()

    def resume_reading(self) -> None:
        """Receive again."""
        self._below.resume_reading()

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        """Set when `pause_writing` and `resume_writing` are called."""
        self._below.set_write_buffer_limits(high, low)

    def get_write_buffer_size(self) -> int:
        """Return how much waits to be sent."""
        return self._below.get_write_buffer_size()

    def can_write_eof(self) -> bool:
        """Return False: only the client can half-close."""
        return False


class TlsConnection(asyncio.Protocol):
    """Decrypts what the socket receives, and passes it to the protocol that `make_protocol` returns."""

    def __init__(self, context: ssl.SSLContext, make_protocol: Callable[[], asyncio.Protocol]) -> None:
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_side=True)
        self._make_protocol = make_protocol
        self._above: TlsTransport | None = None
        self._below: asyncio.Transport | None = None
        self._received_eof = False
        self._handshake_timeout: asyncio.TimerHandle | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Start the timeout of the handshake."""
        assert isinstance(transport, asyncio.Transport)
        self._below = transport
        loop = asyncio.get_running_loop()
        self._handshake_timeout = loop.call_later(limits.handshake_timeout_ms / 1000, transport.abort)

    def data_received(self, data: bytes) -> None:
        """Decrypt."""
        assert self._below is not None
        self._incoming.write(data)
        try:
            if self._above is None and not self._continue_handshake():
                return
            assert self._above is not None
            while (
                not self._received_eof
                and not self._above.is_closing()
                and (text := self._tls.read(_READ_BYTES))
            ):
                self._protocol.data_received(text)
            if not self._above.is_closing():
                self._end_input()
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLZeroReturnError:
            self._end_input()
        except ssl.SSLError:
            self._send()  # why it was refused
            self._below.close()
            return
        self._send()

    def _continue_handshake(self) -> bool:
        """Go on with the handshake. Returns whether it is done."""
        assert self._below is not None
        try:
            self._tls.do_handshake()
        except ssl.SSLWantReadError:
            self._send()
            return False
        assert self._handshake_timeout is not None
        self._handshake_timeout.cancel()
        self._above = TlsTransport(self._below, self._tls, self._outgoing)
        self._above.protocol = self._make_protocol()
        self._above.protocol.connection_made(self._above)
        return True

    def _send(self) -> None:
        assert self._below is not None
        if self._outgoing.pending:
            self._below.write(self._outgoing.read())

    @property
    def _protocol(self) -> asyncio.Protocol:
        assert self._above is not None
        protocol = self._above.get_protocol()
        assert isinstance(protocol, asyncio.Protocol)
        return protocol

    def _end_input(self) -> None:
        """Handle the client's close_notify. Output continues, if the protocol wants that."""
        if not self._received_eof:
            self._received_eof = True
            if not self._protocol.eof_received() and self._above is not None:
                self._above.close()

    def eof_received(self) -> bool:
        """Close the connection: the client is gone, or cannot read any more."""
        return False

    def pause_writing(self) -> None:
        """Pass it on."""
        if self._above is not None:
            self._protocol.pause_writing()

    def resume_writing(self) -> None:
        """Pass it on."""
        if self._above is not None:
            self._protocol.resume_writing()

    def connection_lost(self, exc: Exception | None) -> None:
        """Pass it on."""
        if self._handshake_timeout is not None:
            self._handshake_timeout.cancel()
        if self._above is not None:
            self._protocol.connection_lost(exc)
