"""Lets callers hold back the start of containers."""

# shell: passes on which tasks wait, and which may start

import asyncio
from collections.abc import AsyncGenerator, Callable

from agent.tasks.io.start_holds import StartHolds
from covey.io.waiting import cancel_and_wait
from covey.v1.containers_pb2 import HeldStart
from covey.v1.node_calls_pb2 import NodeCallResponse

from .received_call import Operations, ReceivedCall


class StartOperations:
    """What calls can do before containers start. `service_of` returns the name of a task's service."""

    def __init__(self, holds: StartHolds, service_of: Callable[[str], str]) -> None:
        self._holds = holds
        self._service_of = service_of

    def operations(self) -> Operations:
        """List the operations."""
        return {"hold_starts": self.hold}

    async def hold(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Name each task of some services that is about to start, and keep it waiting until the caller releases it."""
        services = frozenset(call.request.hold_starts.services)
        with self._holds.open(lambda task_id: self._service_of(task_id) in services) as hold:

            async def read_releases() -> None:
                try:
                    async for request in call.requests:
                        hold.release(request.release_start)
                finally:
                    hold.end()

            reading = asyncio.create_task(read_releases())
            try:
                yield NodeCallResponse(held_start=HeldStart())
                while (task_id := await hold.next_held()) is not None:
                    yield NodeCallResponse(
                        held_start=HeldStart(task_id=task_id, service=self._service_of(task_id))
                    )
            finally:
                await cancel_and_wait(reading)
