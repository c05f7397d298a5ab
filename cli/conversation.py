"""Connects the streams, signals and terminal of `covey` to a command in a container."""

import asyncio
import signal
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

from covey import limits
from covey.client.node_calls import NodeCall
from covey.errors import Interrupted
from covey.io.waiting import cancel_and_wait, within
from covey.model.containers.signals import signal_number
from covey.v1.exec_pb2 import Exited

from . import terminal
from .app import print_notes

EXEC_SIGNAL_S = 1.0  # for a signal to be sent; else the session ends
INTERRUPTS_TO_KILL = 3

_PASSED_ON = (signal.SIGINT, signal.SIGTERM, signal.SIGQUIT, signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2)

_Handler = Callable[[], Coroutine[Any, Any, None]]


async def converse(
    call: NodeCall, *, stdin: bool, tty: bool, detached: bool = False, first_process: bool = False
) -> Exited | None:
    """Pass streams, signals and the terminal's size on, until the command has ended. None: a signal ended this before.

    The `first_process` of a container ignores the signals that it does not handle, so the third Ctrl-C kills it. It
    also gets Ctrl-Z, as with Docker: a caller that is suspended counts as gone.
    """
    talking = asyncio.create_task(print_output(call, detached=detached))
    interrupts = 0

    async def pass_on(number: int) -> None:
        nonlocal interrupts
        if first_process and number == signal.SIGINT:
            interrupts += 1
            if interrupts >= INTERRUPTS_TO_KILL:
                number = signal.SIGKILL
            elif interrupts == INTERRUPTS_TO_KILL - 1:
                print_notes(["the command is still running; press Ctrl-C once more to kill it"])
        on_linux = signal_number(signal.Signals(number).name)  # macOS has other numbers
        if not await within(EXEC_SIGNAL_S, call.signal(on_linux)):
            talking.cancel()  # the command reads nothing, and the signal waits behind its input
        if number == signal.SIGHUP:  # our terminal is gone
            await asyncio.sleep(EXEC_SIGNAL_S)
            talking.cancel()

    numbers = (*_PASSED_ON, signal.SIGTSTP) if first_process else _PASSED_ON
    handlers: dict[int, _Handler] = {number: partial(pass_on, number) for number in numbers}
    if tty:
        handlers[signal.SIGWINCH] = lambda: call.resize(*terminal.terminal_size())
    feeding = asyncio.create_task(_feed(call)) if stdin else None
    try:
        with _handling(handlers):
            return await talking
    except asyncio.CancelledError:
        return None
    finally:
        await cancel_and_wait(feeding)


@contextmanager
def _handling(handlers: dict[int, _Handler]) -> Iterator[None]:
    """Run a coroutine for each signal that comes."""
    loop = asyncio.get_running_loop()
    under_way = set[asyncio.Task[None]]()

    def begin(handler: _Handler) -> None:
        task = loop.create_task(handler())
        under_way.add(task)
        task.add_done_callback(under_way.discard)

    for number, handler in handlers.items():
        loop.add_signal_handler(number, begin, handler)
    try:
        yield
    finally:
        for number in handlers:
            loop.remove_signal_handler(number)
        for task in under_way:
            task.cancel()


async def _feed(call: NodeCall) -> None:
    async for data in terminal.read_input():
        await call.send(data, limits.archive_message_bytes)
    await call.end_input()


async def print_output(call: NodeCall, *, detached: bool = False) -> Exited:
    """Print what comes; returns how the command ended. One that is `detached` has succeeded once it has started."""
    async for response in call.responses:
        match response.WhichOneof("kind"):
            case "data":
                await terminal.write_output(response.data)
            case "error_data":
                await terminal.write_output(response.error_data, stderr=True)
            case "exec_started" if detached:
                return Exited(code=0)
            case "exited":
                return response.exited
            case _:
                pass
    raise Interrupted("the node closed the connection before the command finished; run it again")
