"""Asks what becomes of the dependents of services whose data goes back in time."""

from collections.abc import Sequence

from covey.model.rewinds import RewindStatus
from covey.v1 import control_pb2 as pb
from covey.wire.channel import Channel
from covey.wire.codec import from_message
from covey.wire.services import ControlService

from .retry import retry_unavailable


class RewindClient:
    """Typed calls about rewinds; all are safe to repeat. The channel is to a manager (`ClusterClient.channel`)."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel

    async def listed(self, services: Sequence[str], volumes: Sequence[str] = ()) -> list[RewindStatus]:
        """Describe these services, those that share their data, and those that write to these volumes."""
        request = pb.ListRewindsRequest(services=services, volumes=volumes)

        async def read() -> list[RewindStatus]:
            pages = self._channel.stream(ControlService.list_rewinds, request)
            return [from_message(each, RewindStatus) async for page in pages for each in page.rewinds]

        return await retry_unavailable(read)

    async def spare(self, services: Sequence[str], *, spares: bool) -> None:
        """Say whether the next rewind of these services leaves their dependents alone."""
        request = pb.SpareDependentsRequest(names=services, spares=spares)
        if services:
            await retry_unavailable(lambda: self._channel.call(ControlService.spare_dependents, request))
