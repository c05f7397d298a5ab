"""Asks other managers for their status."""

# shell: calls other managers, and keeps the connections

import asyncio
from contextlib import suppress

from covey.errors import Interrupted
from covey.v1 import control_pb2 as pb
from covey.wire.channel import Channel, connect_control
from covey.wire.services import ControlService
from covey.wire.tls import LoadIdentity

STATUS_ASK_TIMEOUT_S = 2.0  # for another manager's answer; with a new connection it takes four round trips


class StatusClient:
    """Keeps a connection to each manager that has answered, by address and own certificate. Must be closed."""

    def __init__(self, identity: LoadIdentity) -> None:
        self._identity = identity
        self._idle: dict[tuple[str, bytes], Channel] = {}

    async def ask(self, address: str, local: bool) -> pb.GetClusterStatusResponse:
        """Ask the manager at an address; with `local`, for what it knows itself. Raises the errors of the wire."""
        identity = self._identity()
        key = address, identity.certificate_pem
        await self._close(
            [each for each, kept in self._idle.items() if each[1] != key[1] or not kept.is_connected]
        )
        try:
            async with asyncio.timeout(STATUS_ASK_TIMEOUT_S):
                if key in self._idle:
                    with suppress(Interrupted):  # that host may have rebooted since
                        return await self._call(key, self._idle.pop(key), local)
                return await self._call(key, connect_control(address, identity), local)
        except TimeoutError:
            raise Interrupted(f"{address} did not answer in time") from None

    async def _call(
        self, key: tuple[str, bytes], channel: Channel, local: bool
    ) -> pb.GetClusterStatusResponse:
        try:
            answer = await channel.call(
                ControlService.get_cluster_status, pb.GetClusterStatusRequest(local=local)
            )
            self._idle.setdefault(key, channel)
            return answer
        finally:
            if self._idle.get(key) is not channel:
                await channel.close()

    async def _close(self, keys: list[tuple[str, bytes]]) -> None:
        for channel in [self._idle.pop(key) for key in keys]:
            await channel.close()

    async def close(self) -> None:
        """Close the connections."""
        await self._close(list(self._idle))
