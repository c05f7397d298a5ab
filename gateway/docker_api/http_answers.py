"""Reads the bodies of requests, and sends answers as Docker's clients need them."""

# shell: receives and sends

import asyncio
import logging
from collections.abc import AsyncGenerator
from contextlib import aclosing

import msgspec
from aiohttp import web

from covey import limits
from covey.errors import Bug, CoveyError, InvalidArgument

from .changes import DockerAnswer
from .connection import DockerConnection
from .versions import NEWEST

log = logging.getLogger(__name__)

HEADERS = {
    "Api-Version": NEWEST,
    "Docker-Experimental": "false",
    "Ostype": "linux",
    "Server": "Covey",
}


async def stream_answer(
    request: web.BaseRequest, content_type: str, pieces: AsyncGenerator[bytes, None]
) -> web.StreamResponse:
    """Send pieces as they come. Bugs, and errors before the first piece, are raised; other errors end the response."""
    connection = request.protocol
    assert isinstance(connection, DockerConnection)
    async with aclosing(pieces):
        first = await anext(pieces)
        response = web.StreamResponse(headers={**HEADERS, "Content-Type": content_type})
        connection.streaming = True
        try:
            await response.prepare(request)  # clients wait for the headers
            await response.write(first)
            async for piece in pieces:
                await response.write(piece)
        except Bug:
            raise
        except CoveyError as error:
            log.warning("%s ended early: %s", request.path, error)
        except ConnectionError:
            pass  # the client has seen enough
        finally:
            connection.streaming = False
    return response


async def read_body(request: web.BaseRequest) -> bytes:
    """Receive the body. Raises `InvalidArgument` if it is too large or too slow."""
    received = bytearray()
    try:
        async with asyncio.timeout(limits.gateway_body_timeout_s):
            while piece := await request.content.readany():
                received += piece
                if len(received) > limits.gateway_body_bytes_max:
                    raise InvalidArgument(
                        f"the request has more than {limits.gateway_body_bytes_max} bytes; make it smaller"
                    )
    except TimeoutError:
        raise InvalidArgument(
            f"the request was not complete after {limits.gateway_body_timeout_s:g} s"
        ) from None
    return bytes(received)


def change_answer(done: DockerAnswer) -> web.Response:
    """Answer a change."""
    if done.body is None:
        return web.Response(status=done.status, headers=HEADERS)
    return json_answer(done.status, done.body)


def json_line(content: object) -> bytes:
    """Return one message of a stream about a pull, a push or a load."""
    return msgspec.json.encode(content) + b"\r\n"


def error_line(error: CoveyError) -> bytes:
    """Return the message that ends such a stream with an error."""
    return json_line({"errorDetail": {"message": str(error)}, "error": str(error)})


def json_answer(status: int, body: object) -> web.Response:
    """Answer in JSON."""
    # Docker's client compares the content type as a whole, so it must not name a charset.
    headers = {**HEADERS, "Content-Type": "application/json"}
    return web.Response(status=status, body=msgspec.json.encode(body) + b"\n", headers=headers)
