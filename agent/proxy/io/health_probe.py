"""Asks the proxy of another node whether it is ready, as a load balancer would."""

import asyncio
import os
from contextlib import closing

from agent.proxy.config import HEALTH_PATH
from covey import limits
from covey.errors import FailedPrecondition, InvalidArgument
from covey.model.address import join_host_port
from covey.validation.errors import is_address

_ANSWER_BYTES_MAX = 4096


async def probe_health(address: str, port: int) -> None:
    """Raise `FailedPrecondition` unless Covey's proxy answers there. Other servers may answer any path with 200."""
    if not is_address(address) or not 0 < port < 65536:
        raise InvalidArgument(f"{address[:80]!r} with port {port} is not an address; give one like 192.0.2.1")
    request = f"GET {HEALTH_PATH} HTTP/1.0\r\nHost: {join_host_port(address, port)}\r\n\r\n"
    answer = b""
    try:
        async with asyncio.timeout(limits.dns_probe_timeout_s):
            reader, writer = await asyncio.open_connection(address, port)
            with closing(writer):
                writer.write(request.encode())
                while len(answer) < _ANSWER_BYTES_MAX and (data := await reader.read(_ANSWER_BYTES_MAX)):
                    answer += data
    except TimeoutError:
        raise FailedPrecondition(f"port {port} does not answer") from None
    except OSError as error:
        raise FailedPrecondition(f"port {port}: {os.strerror(error.errno or 0)}") from None
    if not (answer[8:13] == b" 200 " and answer.endswith(b"\r\n\r\nready\n")):
        raise FailedPrecondition(f"port {port} answers, but not as a proxy of Covey that is ready")
