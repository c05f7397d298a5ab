"""Waits for a change of autolock. Not part of the public API."""

from covey import limits
from covey.errors import Unavailable
from covey.v1.control_pb2 import GetUnlockKeyRequest
from covey.wire.services import ControlService

from .cluster import connect
from .host import Host
from .retry import retry_unavailable


async def wait_autolock_applied(host: Host) -> None:
    """Wait until a manager's files follow the last change. It may restart for that, which ends a tunnel of ssh."""

    async def check() -> None:
        async with connect(host) as cluster:
            answer = await cluster.channel.call(ControlService.get_unlock_key, GetUnlockKeyRequest())
        if not answer.applied:
            raise Unavailable("this manager has not changed its files yet; see `covey info` on its host")

    await retry_unavailable(check, timeout_s=limits.membership_timeout_s)
