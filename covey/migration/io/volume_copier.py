"""Copies the volumes of a swarm's hosts to the nodes of the cluster."""

from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from contextlib import aclosing
from dataclasses import dataclass

from msgspec.structs import replace

from covey import limits
from covey.archives.digest import ArchiveDigest
from covey.client.cluster import ClusterClient
from covey.client.node_calls import call_node
from covey.client.volume_moves import MoveStep
from covey.client.volumes import find_volumes
from covey.errors import FailedPrecondition, Unavailable
from covey.io.waiting import poll_until
from covey.model.names import listed, node_name
from covey.model.objects import Node, VolumeLocation
from covey.model.quantity import data_size
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.v1.volumes_pb2 import CreateVolume, DigestVolume, ListVolumes, RemoveVolumes, RestoreVolume
from covey.wire.channel import Channel

from ..exported import SwarmVolume
from ..record import CopyReceipt
from .record_store import RecordStore
from .source_host import FolderSurvey, SourceHost

_REPORT_TIMEOUT_S = 60.0  # for a node to tell the managers of a volume
_REPORT_POLL_S = 0.1


@dataclass(frozen=True, slots=True)
class VolumeTransfer:
    """One copy of a volume, and where it goes. `writers` are the services of the swarm that still run with it."""

    volume: SwarmVolume
    source: SourceHost
    target: Node
    writers: Sequence[str] = ()


class VolumeCopier:
    """Copies volumes, or with `plan` says which it would. With `live`, also those whose writers run."""

    def __init__(
        self,
        cluster: ClusterClient,
        store: RecordStore,
        say: Callable[[str], None],
        show: Callable[[MoveStep], None],
        *,
        plan: bool,
        live: bool,
    ) -> None:
        self._cluster = cluster
        self._store = store
        self._say, self._show = say, show
        self._plan, self._live = plan, live

    async def bring(self, transfer: VolumeTransfer) -> None:
        """See to it that the cluster has the present files of a volume. Raises an error that says why it has not."""
        volume, source = transfer.volume, transfer.source
        receipt = self._receipts(volume).get(volume.node)
        survey = await source.survey(volume)
        others = {each.node_id for node, each in self._receipts(volume).items() if node != volume.node}
        places = [
            each
            for each in await self._cluster.list_volume_locations(volume.name)
            if each.node_id not in others
        ]
        is_current = receipt is not None and receipt.fingerprint == survey.fingerprint
        if receipt is not None and is_current and receipt.released and places:
            return
        is_there = is_current and any(each.used for each in places)
        if not is_there:
            await self._refuse_used(transfer, receipt, places)
        if not self._live and (transfer.writers or await source.has_writer(volume)):
            writers = listed(transfer.writers) or f"a container on {volume.node}"
            raise FailedPrecondition(
                f"{writers} still writes to it in the swarm; stop that, or use --copy-live"
            )
        if is_there:
            return
        route = f"from {volume.node} to {node_name(transfer.target)}"
        self._say(f"copy volume {volume.name} ({data_size(survey.size_bytes)}) {route}")
        if not self._plan:
            await self._copy(transfer, survey, f"copying {volume.name} {route}")

    async def create_mounted(self, volume: SwarmVolume, nodes: Sequence[Node]) -> None:
        """Create a volume that has options on all nodes: on one without it, a task would get an empty directory."""
        found = await find_volumes(self._cluster.channel, nodes, volume.name)
        having = {each.node_id for each in found.volumes if each.options == volume.options}
        for node in (each for each in nodes if each.id not in having):
            self._say(f"create volume {volume.name} on {node_name(node)}, with its options")
            if not self._plan:
                wanted = CreateVolume(name=volume.name, labels=volume.labels, options=volume.options)
                await _ask(self._cluster.channel, NodeCallRequest(node_id=node.id, create_volume=wanted))

    def _receipts(self, volume: SwarmVolume) -> Mapping[str, CopyReceipt]:
        return self._store.record.copies.get(volume.name, {})

    async def _note(self, volume: SwarmVolume, receipt: CopyReceipt) -> None:
        self._store.record.copies.setdefault(volume.name, {})[volume.node] = receipt
        await self._store.save()

    async def _refuse_used(
        self, transfer: VolumeTransfer, receipt: CopyReceipt | None, places: Sequence[VolumeLocation]
    ) -> None:
        """Raise an error with both copies if a task of the cluster has had the volume."""
        volume, target = transfer.volume, transfer.target
        used = [
            each.node_id
            for each in places
            if each.claims
            or each.former_claims
            or (receipt and receipt.released)
            or each.node_id != target.id
        ]
        if not used and await self._was_written(volume.name, target, receipt.digests if receipt else ()):
            used = [target.id]
        if used:
            node = node_name(await self._cluster.get_node(used[0]))
            raise FailedPrecondition(
                f"there are two copies that differ: {volume.path} on the swarm's node {volume.node}, and that on "
                f"Covey's node {node}, which a task may have used. To keep Covey's, add --use-existing {volume.name}. "
                f"To take the swarm's, stop its services and run `covey volume rm --force --node {node} {volume.name}`"
            )

    async def _was_written(self, name: str, node: Node, digests: Sequence[str]) -> bool:
        """Ask the node, as managers know no claims of global services and one-off tasks."""
        request = NodeCallRequest(node_id=node.id, list_volumes=ListVolumes())
        volumes = (await _ask(self._cluster.channel, request)).volumes.volumes
        if (found := next((each for each in volumes if each.name == name), None)) is None:
            return False
        request = NodeCallRequest(node_id=node.id, list_volumes=ListVolumes(name=name, sizes=True))
        has_data = name in (await _ask(self._cluster.channel, request)).volumes.used
        return bool(found.users) or (has_data and await self._digest(name, node) not in digests)

    async def _copy(self, transfer: VolumeTransfer, survey: FolderSurvey, text: str) -> None:
        volume, node, channel = transfer.volume, transfer.target, self._cluster.channel
        before = self._receipts(volume).get(volume.node)
        await self._note(volume, CopyReceipt(node.id, digests=before.digests if before else ()))
        wanted = CreateVolume(name=volume.name, labels=volume.labels)
        await _ask(channel, NodeCallRequest(node_id=node.id, create_volume=wanted))
        request = NodeCallRequest(
            node_id=node.id, restore_volume=RestoreVolume(name=volume.name, is_import=True)
        )
        async with (
            call_node(channel, request) as call,
            aclosing(self._pieces(transfer, survey, text)) as pieces,
        ):
            warnings = (await call.upload(pieces, limits.archive_message_bytes)).volumes.warnings
        self._show(MoveStep(f"verifying {volume.name}"))
        digest = self._receipts(volume)[volume.node].digests[-1]
        if warnings or await self._digest(volume.name, node) != digest:
            await _ask(
                channel, NodeCallRequest(node_id=node.id, remove_volumes=RemoveVolumes(names=[volume.name]))
            )
            raise FailedPrecondition(
                f"node {node_name(node)} did not keep it as it is ({'; '.join(warnings) or 'the copy differs'}); "
                f"choose another one with --to {volume.node}=NODE"
            )

        async def is_reported() -> bool:
            return any(each.used for each in await self._cluster.list_volume_locations(volume.name, node.id))

        if not await poll_until(is_reported, _REPORT_POLL_S, _REPORT_TIMEOUT_S):
            raise Unavailable(f"node {node_name(node)} has not told the managers of it; repeat the command")
        await self._note(volume, CopyReceipt(node.id, survey.fingerprint, (digest,)))

    async def _pieces(
        self, transfer: VolumeTransfer, survey: FolderSurvey, text: str
    ) -> AsyncGenerator[bytes, None]:
        """Yield the archive. The node keeps none of it unless this ends without an error."""
        volume, digest, done = transfer.volume, ArchiveDigest(), 0
        async with aclosing(transfer.source.archive(volume, may_change=self._live)) as pieces:
            async for piece in pieces:
                digest.update(piece)
                self._show(MoveStep(text, done := done + len(piece), survey.size_bytes))
                yield piece
        if not self._live and await transfer.source.survey(volume) != survey:
            raise FailedPrecondition(f"it changed during the copy; stop what writes to it on {volume.node}")
        receipt = self._receipts(volume)[volume.node]
        await self._note(volume, replace(receipt, digests=(*receipt.digests, digest.hexdigest())))

    async def _digest(self, name: str, node: Node) -> str:
        request = NodeCallRequest(node_id=node.id, digest_volume=DigestVolume(name=name))
        return (await _ask(self._cluster.channel, request)).volume_digest.digest


async def _ask(channel: Channel, request: NodeCallRequest) -> NodeCallResponse:
    """Return the last response of a node."""
    last = NodeCallResponse()
    async with call_node(channel, request) as call:
        async for last in call.responses:  # noqa: B007
            pass
    return last
