"""The switches after a loss that the leader carries out."""

from collections.abc import Sequence

from covey.derived.recovery_plan import RecoveryPlan
from covey.model.objects import SwitchRecord
from covey.v1 import backups_pb2 as pb
from covey.wire.channel import Channel
from covey.wire.codec import from_message, to_message
from covey.wire.services import BackupsService as Calls

from .retry import retry_unavailable


class SwitchClient:
    """Typed calls about switches; all are safe to repeat. The channel is to a manager (`ClusterClient.channel`)."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel

    async def request(self, plan: RecoveryPlan) -> None:
        """Ask for the switches of a plan that are not skipped, and for its steps with a `switch_id`."""
        request = pb.RequestSwitchesRequest(plan=to_message(plan, pb.RecoveryPlan))
        await retry_unavailable(lambda: self._channel.call(Calls.request_switches, request))

    async def listed(self, ids: Sequence[str] = (), node: str = "", service: str = "") -> list[SwitchRecord]:
        """Return the switches with these ids, or else those under way from a node or for a service."""
        request = pb.ListSwitchesRequest(ids=ids, node=node, service=service)

        async def read() -> list[SwitchRecord]:
            pages = self._channel.stream(Calls.list_switches, request)
            return [from_message(each, SwitchRecord) async for page in pages for each in page.switches]

        return await retry_unavailable(read)

    async def cancel(self, id: str) -> None:
        """End a switch, unless it has ended."""
        request = pb.CancelSwitchRequest(switch_id=id)
        await retry_unavailable(lambda: self._channel.call(Calls.cancel_switch, request))
