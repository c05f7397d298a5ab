"""Reads logs from a manager. A reader who follows them goes on where it was when the manager or the leader changes."""

from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import TYPE_CHECKING

from covey import limits
from covey.errors import NotFound, Unavailable
from covey.io.waiting import Poll
from covey.v1.logs_pb2 import LogPosition, ReadLogsRequest, ReadLogsResponse
from covey.wire.services import LogsService

if TYPE_CHECKING:
    from covey.wire.channel import Channel

LOGS_RETRY_S = 0.5


async def log_responses(
    channel: "Channel", request: ReadLogsRequest
) -> AsyncGenerator[ReadLogsResponse, None]:
    """Yield the responses to a request, each line once. Raises `Unavailable` if no manager goes on with them in time."""
    positions = dict[str, LogPosition]()
    resumable, lost = False, None
    while True:
        try:
            async with aclosing(channel.stream(LogsService.read_logs, request)) as responses:
                async for response in responses:
                    resumable = response.resumable
                    if lost is not None:  # the first response has all tasks that still exist
                        positions, lost = {}, None
                    positions.update((each.task_id, each) for each in response.positions)
                    yield response
            return
        except NotFound:
            if not request.resumed:
                raise
            return  # it was removed meanwhile
        except Unavailable:
            if not resumable or (lost is not None and lost.expired):
                raise
            lost = lost or Poll(LOGS_RETRY_S, limits.logs_reconnect_s)
            await lost.pause()
        request = ReadLogsRequest(
            service_id=request.service_id,
            task_id=request.task_id,
            options=request.options,
            resumed=True,
            positions=positions.values(),
        )
