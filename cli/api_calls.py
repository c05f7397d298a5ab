"""Runs the API calls of a command."""

from collections.abc import Awaitable, Callable
from typing import TypeVar

from covey.io.collector import resume_collections

T = TypeVar("T")


def run(work: Callable[[], Awaitable[T]]) -> T:
    """Run the API calls of one command."""
    import asyncio  # here, because help and shell completion do not need it

    from covey.wire.channel import load_grpc

    from .command_loop import CommandLoop

    async def main() -> T:
        return await work()

    load_grpc()  # before any timeout runs
    resume_collections()
    with asyncio.Runner(loop_factory=CommandLoop) as runner:
        return runner.run(main())
