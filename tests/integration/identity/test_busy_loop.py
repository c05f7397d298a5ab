"""A process that works in pieces still hears its many streams."""

import asyncio
import time
from pathlib import Path
from tempfile import TemporaryDirectory

from covey.io.waiting import give_way
from covey.wire.channel import connect_unix
from covey.wire.method import BoundMethod
from covey.wire.server import serve_unix
from covey.wire.services import NodeAgentService
from tests.support.runs.leftovers import prefix

CALLS, PIECE_S = 400, 0.02
METHOD = NodeAgentService.audit


def test_many_calls_end_for_each_piece_of_work() -> None:
    """With one turn of the loop after each piece, every call takes several pieces."""

    async def answer(_request, _caller):
        return METHOD.response()

    async def pieces_until_all_are_answered(path: Path) -> int:
        server = await serve_unix(
            path, [BoundMethod(METHOD, answer), BoundMethod(NodeAgentService.call, answer)]
        )
        try:
            async with connect_unix(path) as channel:
                calls = asyncio.gather(*(channel.call(METHOD, METHOD.request(), 120) for _ in range(CALLS)))
                pieces = 0
                while not calls.done() and pieces < CALLS:
                    pieces += 1
                    await give_way(work())
                await calls
                return pieces
        finally:
            await server.stop()

    with TemporaryDirectory(prefix=f"{prefix()}-busy-") as folder:
        assert asyncio.run(pieces_until_all_are_answered(Path(folder) / "agent.sock")) < CALLS


def work() -> float:
    """Block the event loop, as a computation would. Returns when that began."""
    begun_s = time.monotonic()
    time.sleep(PIECE_S)
    return begun_s
