"""Turns the keeping of address records on and off. Not part of the public API."""

from collections.abc import Sequence
from contextlib import aclosing

from covey.model.objects import AddressRecords
from covey.v1 import address_records_pb2 as pb
from covey.wire.channel import Channel
from covey.wire.codec import from_message
from covey.wire.services import DnsRecordsService as Calls

from .older_managers import require_known_options
from .retry import change_once

ENABLE_TIMEOUT_S = 360.0  # above the leader's time for its checks


async def enable_records(
    channel: Channel, secret: str, names: Sequence[str], *, plan: bool
) -> tuple[AddressRecords, dict[str, int]]:
    """Return the records before any change, with the states of the addresses; and the TTL that each name will get."""
    request = pb.EnableDnsRecordsRequest(secret=secret, names=names, plan=plan)

    async def call() -> tuple[AddressRecords, dict[str, int]]:
        async with aclosing(channel.stream(Calls.enable_dns_records, request, ENABLE_TIMEOUT_S)) as responses:
            (answer,) = [each async for each in responses]
        return from_message(answer.records, AddressRecords), dict(answer.ttls_s)

    await require_known_options(channel, request)
    return await change_once(call)


async def disable_records(channel: Channel) -> None:
    """Leave the records as they are from now on."""
    await change_once(lambda: channel.call(Calls.disable_dns_records, pb.DisableDnsRecordsRequest()))
