"""The event loop of a command's API calls."""

import asyncio
from collections.abc import Callable
from contextvars import Context
from typing import TypeVarTuple

_Args = TypeVarTuple("_Args")


class CommandLoop(asyncio.SelectorEventLoop):
    """A command may run several loops, one after the other.

    gRPC hands the end of a cancelled call to the loop that made it, even once that is closed. Nothing waits for it any
    more, so it is dropped; a plain loop would print a traceback.
    """

    def call_soon_threadsafe(
        self, callback: Callable[[*_Args], object], *args: *_Args, context: Context | None = None
    ) -> asyncio.Handle:
        """Schedule a callback from any thread, unless the loop is closed."""
        if self.is_closed():
            return asyncio.Handle(callback, args, self, context)
        return super().call_soon_threadsafe(callback, *args, context=context)
