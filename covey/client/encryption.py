"""Switches the encryption of a cluster's networks, and checks its tunnels. Not part of the public API."""

from contextlib import aclosing

from covey import limits
from covey.feature_level import ENCRYPTION_SWITCH
from covey.v1 import encryption_pb2 as pb
from covey.wire.channel import Channel
from covey.wire.services import EncryptionService

from .older_managers import has_feature, require_known_options
from .retry import retry_on_conflict, retry_unavailable

_TIMEOUT_S = 4 * limits.tunnel_trial_s + limits.encryption_switch_s  # above the leader's time for all steps


async def set_encryption(channel: Channel, *, encrypts: bool) -> list[str]:
    """Switch all overlay networks; return the nodes that have not confirmed that. It is safe to repeat."""
    request = pb.SetEncryptionRequest(encrypt=encrypts)

    async def call() -> list[str]:
        async with aclosing(
            channel.stream(EncryptionService.set_encryption, request, _TIMEOUT_S)
        ) as responses:
            return [name async for each in responses for name in each.late_nodes]

    await require_known_options(channel, request)
    return await retry_on_conflict(lambda: retry_unavailable(call, timeout_s=limits.membership_timeout_s))


async def check_tunnels(channel: Channel, node_id: str) -> None:
    """Raise `FailedPrecondition` unless full-size packets pass between a node and the others."""
    request = pb.CheckTunnelsRequest(node_id=node_id)

    async def call() -> None:
        async with aclosing(
            channel.stream(EncryptionService.check_tunnels, request, _TIMEOUT_S)
        ) as responses:
            async for _ in responses:
                pass

    if await has_feature(channel, ENCRYPTION_SWITCH):
        await retry_unavailable(call)
