"""The calls with which the leader keeps standby copies (`proto/covey/v1/standbys.proto`)."""

# shell: asks the runtime for its snapshots

from collections.abc import AsyncGenerator, Collection, Iterable, Mapping
from contextlib import aclosing

from agent.images.collection import used_images
from agent.volumes.node_trash import Disposal
from agent.volumes.standbys import Standbys
from covey.errors import FailedPrecondition
from covey.model.names import listed
from covey.v1.node_calls_pb2 import NodeCallResponse
from covey.v1.standbys_pb2 import StandbyList, UnchangedVolumes
from covey.v1.volumes_pb2 import Removed

from .node_parts import NodeParts
from .received_call import Operations, ReceivedCall
from .trash_operations import trash_message
from .volume_users import volume_users


class StandbyOperations:
    """What calls can do with snapshots and standbys."""

    def __init__(self, node: NodeParts, standbys: Standbys) -> None:
        self._node, self._standbys = node, standbys

    def operations(self) -> Operations:
        """List the operations."""
        return {
            "read_standbys": self.read,
            "take_snapshot": self.take,
            "send_snapshot": self.send,
            "receive_snapshot": self.receive,
            "commit_standbys": self.commit,
            "compare_snapshots": self.compare,
            "confirm_standbys": self.confirm,
            "release_snapshots": self.release,
            "promote_standbys": self.promote,
            "demote_volume": self.demote,
            "remove_standbys": self.remove,
        }

    async def read(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Describe the standbys, and name the images that are missing."""
        request = call.request.read_standbys
        if request.durable:
            await self._standbys.write_times()
        answer = await self._answer(request.names)
        answer.standbys.missing_images.extend(await self._missing(request.images))
        yield answer

    async def take(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Take a snapshot."""
        yield NodeCallResponse(taken_snapshot=await self._standbys.take(call.request.take_snapshot))

    async def send(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Send one volume of a snapshot."""
        async with aclosing(self._standbys.send(call.request.send_snapshot.volume)) as pieces:
            async for piece in pieces:
                yield NodeCallResponse(data=piece)

    async def receive(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Receive one volume of a snapshot."""
        volume = call.request.receive_snapshot.volume
        await self._standbys.receive(
            volume, call.data("the snapshot is incomplete; the standby was not changed")
        )
        yield await self._answer([volume.name])

    async def commit(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Make a received snapshot the standby."""
        await self._standbys.commit(call.request.commit_standbys)
        yield await self._answer(call.request.commit_standbys.expected)

    async def compare(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Name the volumes that still equal their snapshots."""
        names = await self._standbys.compare(call.request.compare_snapshots)
        yield NodeCallResponse(unchanged_volumes=UnchangedVolumes(names=names))

    async def confirm(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Advance the times of standbys, and name the images that are missing."""
        commits = call.request.confirm_standbys.commits
        missing = await self._missing(sorted({image for each in commits for image in each.images}))
        names = await self._standbys.confirm(commits)
        yield NodeCallResponse(unchanged_volumes=UnchangedVolumes(names=names, missing_images=missing))

    async def release(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Delete the snapshots that the source no longer needs."""
        request = call.request.release_snapshots
        await self._standbys.release(request.names, request.keep_id)
        yield await self._answer(request.names)

    async def promote(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Make volumes from standbys."""
        request = call.request.promote_standbys
        promoted = await self._standbys.promote(request, await self._require_unused(request.names))
        yield NodeCallResponse(standbys=StandbyList(standbys=promoted))

    async def demote(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Remove a volume that a standby replaces."""
        request = call.request.demote_volume
        uses = await self._require_unused([request.name])
        yield self._removed([request.name], [await self._standbys.demote(request, uses[request.name])])

    async def remove(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Delete standbys."""
        request = call.request.remove_standbys
        kept = await self._standbys.remove(
            request.names, keep=request.keep, entry_id=request.entry_id, pin=request.pin
        )
        yield self._removed(request.names, kept)

    async def _answer(self, names: Collection[str]) -> NodeCallResponse:
        return NodeCallResponse(standbys=StandbyList(standbys=await self._standbys.read(names)))

    async def _missing(self, images: Collection[str]) -> list[str]:
        present = (await self._node.images.list()).images if images else ()
        return [each for each in images if not used_images(present, [each])]

    def _removed(self, names: Iterable[str], disposals: Iterable[Disposal | None]) -> NodeCallResponse:
        trashed = [trash_message(self._node, each) for each in disposals if each is not None]
        return NodeCallResponse(removed=Removed(names=names, trashed=trashed))

    async def _require_unused(self, names: Collection[str]) -> Mapping[str, int]:
        """Refuse volumes that tasks use. Returns their `uses`."""
        uses = {name: self._node.runtime.volumes.uses(name) for name in names}
        users = await volume_users(self._node)
        for name in names:
            if tasks := [each.task_name for each in users.get(name, ()) if not each.ended]:
                raise FailedPrecondition(f"volume {name} is still in use by {listed(tasks)} on this node")
        return uses
