"""A thread for one piece of work that blocks for long: copying files, and what else would hold up an event loop."""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from types import TracebackType
from typing import Self, TypeVar

from .call_errors import shielded
from .waiting import outlast, result_of

R = TypeVar("R")


async def run_to_end(function: Callable[[], R], on_cancel: Callable[[], None] = lambda: None) -> R:
    """Run a function in some other thread, and return its result.

    It cannot be interrupted. So if the caller is cancelled, `on_cancel` is called, and the function's end awaited, also
    through further cancellations. The caller may then close what the function has used.
    """
    running = asyncio.ensure_future(asyncio.to_thread(function))
    try:
        return await shielded("the work of a thread", running)
    except asyncio.CancelledError:
        on_cancel()
        await outlast(running)
        raise


class OwnThread:
    """Runs functions one after the other in a thread that ends with the block.

    So they may change what belongs to a thread, such as the owner of its new files. `close` is run last of all, also if
    the block is cancelled while a function runs: then nobody waits for the two.
    """

    def __init__(self, name: str, close: Callable[[], None]) -> None:
        self._executor = ThreadPoolExecutor(1, thread_name_prefix=name)
        self._close = close

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        closing = self._executor.submit(self._close)
        self._executor.shutdown(wait=False)
        await result_of(asyncio.wrap_future(closing))

    async def run(self, function: Callable[[], R]) -> R:
        """Run a function in the thread, and return its result."""
        return await asyncio.get_running_loop().run_in_executor(self._executor, function)
