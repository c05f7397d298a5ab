"""Copies the volumes of a swarm's hosts to the nodes of the cluster."""

from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import aclosing
from dataclasses import dataclass

from msgspec.structs import replace

from covey import limits
from covey.archives.digest import ArchiveDigest
from covey.client.node_calls import call_node
from covey.client.stored_volumes import read_volumes, volumes_named
from covey.client.volume_moves import MoveStep
from covey.client.volumes import find_volumes
from covey.errors import FailedPrecondition, Unavailable
from covey.io.waiting import poll_until
from covey.model.names import listed, node_name
from covey.model.objects import Binding, Node, Volume
from covey.model.quantity import data_size
from covey.model.states import VolumeState
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.v1.volumes_pb2 import CreateVolume, DigestVolume, ListVolumes, RemoveVolumes, RestoreVolume
from covey.wire.channel import Channel

from ..exported import SwarmVolume
from ..record import CopyReceipt
from .import_run import ImportRun
from .source_host import FolderSurvey, SourceHost

_REPORT_POLL_S = 0.1


@dataclass(frozen=True, slots=True)
class VolumeTransfer:
    """One copy of a volume, and where it goes. `writers` are the services that still write to it in the swarm."""

    volume: SwarmVolume
    source: SourceHost
    target: Node
    writers: Sequence[str] = ()


class StillWrittenError(FailedPrecondition):
    """A volume can be copied once the services that write to it are stopped."""


class TwoCopiesError(FailedPrecondition):
    """Both the swarm and the cluster may have written to a volume since its copy."""


class VolumeCopier:
    """Copies volumes, or in a plan says which it would. With `--copy-live`, also those whose writers run."""

    def __init__(self, run: ImportRun) -> None:
        self._cluster, self._store = run.cluster, run.store
        self._say, self._warn, self._show = run.tell.say, run.tell.warn, run.tell.show
        self._plan, self._copy_live = run.options.plan, run.options.copy_live
        self._room_bytes = dict[str, int]()  # free space by node id, less the volumes counted so far

    async def ensure_copied(self, transfer: VolumeTransfer, survey: FolderSurvey) -> None:
        """Copy a volume unless the cluster already has the files that `survey` describes.

        Raises `StillWrittenError` if services of the swarm still write to it, `TwoCopiesError` if a task of the cluster
        may have used it, and other errors that say why the copy has failed.
        """
        volume, source = transfer.volume, transfer.source
        receipt = self._receipts(volume).get(volume.node)
        # Nodes that have got another swarm node's copy of this volume do not concern this transfer.
        others = {each.node_id for node, each in self._receipts(volume).items() if node != volume.node}
        known = [each for each in await volumes_named(self._cluster, volume.name) if each.home not in others]
        is_current = receipt is not None and receipt.fingerprint == survey.fingerprint
        # Services have started on the copy, and the swarm's files have not changed since it was made.
        if receipt is not None and is_current and receipt.released and known:
            if receipt.is_for_test_run and not (self._copy_live and transfer.writers):
                await self._end_test_run(transfer, receipt, known)
            return
        is_there = is_current and any(each.is_written and each.home == transfer.target.id for each in known)
        # These checks come before that for writers, so that the user learns of their problems before the stop.
        if not is_there:
            await self._refuse_used(transfer, receipt, known)
            await source.check_tar()
            await self._warn_if_full(transfer, survey)
        if not self._copy_live and (transfer.writers or await source.is_mounted(volume, for_writing=True)):
            writers = listed(transfer.writers) or f"a container on {volume.node}"
            raise (StillWrittenError if transfer.writers else FailedPrecondition)(
                f"{writers} still writes to it in the swarm; stop that, or use --copy-live"
            )
        if is_there:
            return
        route = f"from {volume.node} to {node_name(transfer.target)}"
        self._say(f"copy volume {volume.name} ({data_size(survey.size_bytes)}) {route}")
        if not self._plan:
            await self._copy(transfer, survey, f"copying {volume.name} {route}")

    async def create_mounted(self, volume: SwarmVolume, nodes: Sequence[Node]) -> None:
        """Create a volume that has options on these nodes: on one without it, a task would get an empty directory."""
        found = await find_volumes(self._cluster.channel, nodes, volume.name)
        having = {each.node_id for each in found.volumes if each.options == volume.options}
        for node in (each for each in nodes if each.id not in having):
            self._say(f"create volume {volume.name} on {node_name(node)}, with its options")
            if not self._plan:
                wanted = CreateVolume(name=volume.name, labels=volume.labels, options=volume.options)
                await _ask(self._cluster.channel, NodeCallRequest(node_id=node.id, create_volume=wanted))

    async def _end_test_run(
        self, transfer: VolumeTransfer, receipt: CopyReceipt, known: Sequence[Volume]
    ) -> None:
        """Accept the copy of a test run as the real one, once the swarm's writers are stopped.

        The caller has seen that the swarm's files are unchanged. Raises `TwoCopiesError` if the test run has changed
        the cluster's.
        """
        name = transfer.volume.name
        if await volume_digest(self._cluster.channel, name, receipt.node_id) not in receipt.digests:
            await self._refuse_used(transfer, receipt, known)
        if not (transfer.writers or self._plan):
            await self._save_receipt(transfer.volume, replace(receipt, is_for_test_run=False))

    async def _warn_if_full(self, transfer: VolumeTransfer, survey: FolderSurvey) -> None:
        """Warn if the target has too little room. That is no error: sparse files and compression may let it fit."""
        node = transfer.target
        if node.id not in self._room_bytes:
            request = NodeCallRequest(node_id=node.id, list_volumes=ListVolumes())
            self._room_bytes[node.id] = (await _ask(self._cluster.channel, request)).volumes.free_bytes
        if 0 <= (room := self._room_bytes[node.id]) < survey.size_bytes:
            self._warn(
                f"volume {transfer.volume.name} has {data_size(survey.size_bytes)}, and node {node_name(node)} will "
                f"have room for {data_size(room)}; free some space before you stop its services"
            )
        else:
            self._room_bytes[node.id] -= survey.size_bytes

    def _receipts(self, volume: SwarmVolume) -> Mapping[str, CopyReceipt]:
        return self._store.record.copies.get(volume.name, {})

    async def _save_receipt(self, volume: SwarmVolume, receipt: CopyReceipt) -> None:
        self._store.record.copies.setdefault(volume.name, {})[volume.node] = receipt
        await self._store.save()

    async def _refuse_used(
        self, transfer: VolumeTransfer, receipt: CopyReceipt | None, known: Sequence[Volume]
    ) -> None:
        """Raise `TwoCopiesError` if a task of the cluster may have used the volume, which a copy would overwrite."""
        volume, target = transfer.volume, transfer.target
        bound = {each.volume_id for each in (await read_volumes(self._cluster, volume.name)).all(Binding)}
        used = [
            each.home
            for each in known
            if each.id in bound
            or each.state is VolumeState.OLD
            or (receipt and receipt.released)
            or (each.home != target.id and each.is_written)
        ]
        if not used and await self._was_written(volume.name, target, receipt.digests if receipt else ()):
            used = [target.id]
        if used:
            node = node_name(await self._cluster.get_node(used[0]))
            has_data = any(each.is_written for each in known)
            keep = f"To keep Covey's, add --use-existing volume:{volume.name}. " if has_data else ""
            raise TwoCopiesError(
                f"there are two copies that differ: {volume.path} on the swarm's node {volume.node}, and that on "
                f"Covey's node {node}, which a task may have used. {keep}"
                f"To take the swarm's, stop its services and run `covey volume rm --force --node {node} {volume.name}`"
            )

    async def _was_written(self, name: str, node: Node, digests: Sequence[str]) -> bool:
        """Tell whether a node's copy is in use, or has files that no import has sent (`digests`).

        The node is asked, because readers and one-off tasks have no bindings.
        """
        request = NodeCallRequest(node_id=node.id, list_volumes=ListVolumes())
        volumes = (await _ask(self._cluster.channel, request)).volumes.volumes
        if (found := next((each for each in volumes if each.name == name), None)) is None:
            return False
        request = NodeCallRequest(node_id=node.id, list_volumes=ListVolumes(name=name, sizes=True))
        has_data = name in (await _ask(self._cluster.channel, request)).volumes.used
        return bool(found.users) or (
            has_data and await volume_digest(self._cluster.channel, name, node.id) not in digests
        )

    async def _copy(self, transfer: VolumeTransfer, survey: FolderSurvey, text: str) -> None:
        """Send the files, verify them by their digest, and wait until the managers know of the copy.

        Only then does the receipt get the source's fingerprint, so an interrupted copy is repeated.
        """
        volume, node, channel = transfer.volume, transfer.target, self._cluster.channel
        before = self._receipts(volume).get(volume.node)
        await self._save_receipt(volume, CopyReceipt(node.id, digests=before.digests if before else ()))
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
        if warnings or await volume_digest(channel, volume.name, node.id) != digest:
            await _ask(
                channel, NodeCallRequest(node_id=node.id, remove_volumes=RemoveVolumes(names=[volume.name]))
            )
            raise FailedPrecondition(
                f"node {node_name(node)} could not store an exact copy ({'; '.join(warnings) or 'the copy differs'}); "
                f"choose another one with --to {volume.node}=NODE"
            )

        async def is_reported() -> bool:
            known = await volumes_named(self._cluster, volume.name)
            return any(each.is_written and each.home == node.id for each in known)

        if not await poll_until(is_reported, _REPORT_POLL_S, limits.volume_report_wait_s):
            raise Unavailable(
                f"node {node_name(node)} has not reported the volume to the managers; repeat the command"
            )
        await self._save_receipt(volume, CopyReceipt(node.id, survey.fingerprint, (digest,)))

    async def _pieces(
        self, transfer: VolumeTransfer, survey: FolderSurvey, text: str
    ) -> AsyncGenerator[bytes, None]:
        """Yield the archive of the source. The node keeps none of it unless this generator ends without an error.

        So the archive's digest is saved before the end: a later import must recognize the files as sent by an import.
        """
        volume, digest, done = transfer.volume, ArchiveDigest(), 0
        async with aclosing(transfer.source.archive(volume, may_change=self._copy_live)) as pieces:
            async for piece in pieces:
                digest.update(piece)
                self._show(MoveStep(text, done := done + len(piece), survey.size_bytes))
                yield piece
        if not self._copy_live and await transfer.source.survey(volume.path) != survey:
            raise FailedPrecondition(
                f"the volume changed during the copy; stop what writes to it on {volume.node}"
            )
        receipt = self._receipts(volume)[volume.node]
        await self._save_receipt(volume, replace(receipt, digests=(*receipt.digests, digest.hexdigest())))


async def volume_digest(channel: Channel, name: str, node_id: str) -> str:
    """Return the `ArchiveDigest` of a volume of the cluster."""
    request = NodeCallRequest(node_id=node_id, digest_volume=DigestVolume(name=name))
    return (await _ask(channel, request)).volume_digest.digest


async def _ask(channel: Channel, request: NodeCallRequest) -> NodeCallResponse:
    """Return the last response of a node."""
    last = NodeCallResponse()
    async with call_node(channel, request) as call:
        async for last in call.responses:  # noqa: B007
            pass
    return last
