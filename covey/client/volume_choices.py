"""Chooses the files that a node has of a volume: `covey volume use`. The rules: `manager.control.volumes.choices`."""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from covey import limits
from covey.errors import FailedPrecondition
from covey.io.waiting import Poll
from covey.model.assignments import ReportedVolume
from covey.model.names import listed, node_name
from covey.model.objects import Node, Volume, VolumeLocation, VolumeMark
from covey.model.states import NodeState, VolumeFault, VolumeState
from covey.v1 import assignments_pb2, control_pb2, volumes_pb2
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.trash_pb2 import RestoreTrash
from covey.wire.codec import from_message, to_message
from covey.wire.services import ControlService

from .chosen_nodes import ChosenNodes
from .cluster import ClusterClient
from .retry import change_once
from .stored_volumes import read_volumes

RETIRE_POLL_S = 0.2


class ChosenFiles(NamedTuple):
    """The services whose tasks get other files, and the volumes that go to the trash."""

    service_ids: Sequence[str]
    left: Sequence[VolumeLocation]
    warnings: Sequence[str]


def directory_from(answer: volumes_pb2.Volume) -> ReportedVolume:
    """Describe a directory for the managers, as its node has answered."""
    mark = from_message(answer.mark, VolumeMark) if answer.HasField("mark") else None
    source = from_message(answer.source, VolumeMark) if answer.HasField("source") else None
    return ReportedVolume(
        answer.name, lost=bool(answer.fault), created_ns=answer.created_ns, mark=mark, source=source
    )


async def wait_until_retired(cluster: ClusterClient, node: Node, names: Collection[str]) -> None:
    """Wait until a node that is up has put its old copies of these volumes into the trash."""
    poll = Poll(RETIRE_POLL_S, limits.standby_stall_s)
    for name in names if node.status.state is NodeState.READY else ():
        while any(each.retirement for each in await _stored_on(cluster, node, name)):
            if not await poll.again():
                raise FailedPrecondition(
                    f"node {node_name(node)} has yet to put its old copy of {name} into the trash; stop the containers "
                    "that have it, or upgrade that node"
                )


async def _stored_on(cluster: ClusterClient, node: Node, name: str) -> list[Volume]:
    return [each for each in (await read_volumes(cluster, name)).all(Volume) if each.home == node.id]


async def use_volume(
    cluster: ClusterClient, name: str, node: Node, from_node_id: str = "", *, alone: bool = False
) -> ChosenFiles:
    """Make a name mean the files that a node has, which are first taken from its trash if they are there.

    The other volumes of the tasks follow, unless it is to be `alone`. The node's report of a restore is not needed.
    """
    request = control_pb2.UseVolumeRequest(name=name, node_id=node.id, from_node_id=from_node_id, alone=alone)
    directories, poll = dict[str, ReportedVolume](), Poll(RETIRE_POLL_S, limits.standby_stall_s)

    async def look() -> None:
        names = dict.fromkeys((name, *directories))
        stored = [each for one in names for each in (await read_volumes(cluster, one)).all(Volume)]
        request.known_version = max((each.meta.version for each in stored), default=1)
        for each in names:
            directories[each] = await _accepted_directory(cluster, node, each)

    if node.status.state is NodeState.READY:
        await wait_until_retired(cluster, node, [name])
        await look()
    while True:
        del request.directories[:]
        request.directories.extend(
            to_message(e, assignments_pb2.ReportedVolume) for e in directories.values()
        )
        answer = await change_once(lambda: cluster.channel.call(ControlService.use_volume, request))
        if not answer.from_trash:
            left = [from_message(each, VolumeLocation) for each in answer.left]
            return ChosenFiles(list(answer.service_ids), left, list(answer.warnings))
        if all(answer.from_trash.values()):
            for each, id in sorted(answer.from_trash.items()):
                restore = NodeCallRequest(restore_trash=RestoreTrash(id=id, name=each))
                directories[each] = await _ask(cluster, node, each, restore)
        elif await poll.again():
            await look()
        else:
            raise FailedPrecondition(
                f"node {node_name(node)} has yet to put volume {listed(sorted(answer.from_trash))} into the trash; "
                "stop the containers that have it"
            )


async def _accepted_directory(cluster: ClusterClient, node: Node, name: str) -> ReportedVolume:
    """Ask a node for a directory. If that had vanished, the node accepts the files that were copied there."""
    found = await _ask(cluster, node, name, NodeCallRequest(list_volumes=volumes_pb2.ListVolumes(name=name)))
    stored = await _stored_on(cluster, node, name)
    is_lost = any(
        e.state is not VolumeState.OLD and e.fault in (VolumeFault.VANISHED, VolumeFault.REPLACED)
        for e in stored
    )
    if not (is_lost or (found.lost and found.created_ns)):
        return found
    accept = volumes_pb2.CreateVolume(name=name, accept_files=True, will_choose=True)
    return await _ask(cluster, node, name, NodeCallRequest(create_volume=accept))


async def _ask(cluster: ClusterClient, node: Node, name: str, request: NodeCallRequest) -> ReportedVolume:
    """Make a call that answers with a directory. One that the node lacks is `lost`."""
    found = await ChosenNodes(cluster.channel, [node]).ask(request, limits.volume_work_timeout_s)
    answered = (each for _, answer in found.answers for each in answer.volumes.volumes if each.name == name)
    return next(map(directory_from, answered), ReportedVolume(name, lost=True))
