"""The calls of one pass and of idle sets, as `proto/covey/v1/standbys.proto` orders them, and those that clean up."""

# shell: calls nodes

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple, Protocol

from covey.errors import Corrupt, CoveyError, FailedPrecondition, ResourceExhausted, Unavailable
from covey.model.names import listed
from covey.model.objects import SpareCopy, Volume, VolumeMark
from covey.model.standbys import is_complete
from covey.v1 import objects_pb2
from covey.v1 import standbys_pb2 as pb
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.v1.trash_pb2 import PinTrash
from covey.wire.codec import from_message, to_message
from manager.standbys.progress import StandbyProgress


class Nodes(Protocol):
    """How the leader reaches nodes. Both methods raise a `CoveyError` if they fail or stall, such as `DiskFull`."""

    async def call(self, request: NodeCallRequest) -> NodeCallResponse:
        """Make a call without input, and return its last response."""
        ...

    async def transfer(self, volume: pb.SnapshotVolume, from_node_id: str, to_node_id: str) -> None:
        """Carry the stream of a snapshot from one node to another."""
        ...


class Pass(NamedTuple):
    """A pass of one set: the volumes and their progress by name, and the images that the node is to keep.

    `has_ids`: the source knows its volumes by their ids.
    """

    source_node_id: str
    node_id: str
    volumes: Mapping[str, Volume]
    progress: Mapping[str, StandbyProgress]
    images: Sequence[str]
    has_ids: bool = True


async def read_standbys(nodes: Nodes, job: Pass, *, durable: bool = True) -> pb.StandbyList:
    """Learn what the standby's node has. A snapshot that is older than the stored standby is of other data.

    If the node has lost a time in a crash, it is told that time again.
    """

    async def read() -> pb.StandbyList:
        request = pb.ReadStandbys(names=job.volumes, images=job.images, durable=durable)
        held = (await nodes.call(NodeCallRequest(node_id=job.node_id, read_standbys=request))).standbys
        _require_names((each.name for each in held.standbys), job)
        return held

    held = await read()
    if lost := list(_lost_times(held, job)):
        for commit in lost:
            await nodes.call(NodeCallRequest(node_id=job.node_id, commit_standbys=commit))
        held = await read()
    for each in held.standbys:
        progress = job.progress[each.name]
        if is_complete(job.volumes[each.name]):
            mark = from_message(each.mark, VolumeMark) if job.has_ids and each.mark.id else None
            progress.note_held(each.snapshot_id, each.equal_at_ns, mark)
            if each.source_node_id == job.source_node_id:
                progress.stamp = max(progress.stamp, each.stamp_ns)
    return held


def _lost_times(held: pb.StandbyList, job: Pass) -> Iterator[pb.CommitStandbys]:
    """Yield a commit for each standby of which the leader knows a later time than its node."""
    for each in held.standbys:
        progress = job.progress[each.name]
        is_same = each.source_node_id == job.source_node_id and each.snapshot_id == progress.snapshot_id
        if is_same and (at_ns := progress.equal_at_ns or 0) > each.equal_at_ns:
            marks = {each.name: progress.mark} if progress.mark else {}
            yield _commit(job, each.snapshot_id, {each.name: each.snapshot_id}, at_ns, marks)


def _messages(marks: Mapping[str, VolumeMark]) -> dict[str, objects_pb2.VolumeMark]:
    return {name: to_message(each, objects_pb2.VolumeMark) for name, each in marks.items()}


def _known_marks(job: Pass) -> dict[str, VolumeMark]:
    """Return what the source of a pass must have at least, by name.

    A pass that finds no change gives these to the standby. Otherwise each backup of a volume at rest would outrank it.
    """
    volumes = job.volumes.items() if job.has_ids else ()
    return {
        name: VolumeMark(e.id, e.generation, max(e.stamp, job.progress[name].stamp)) for name, e in volumes
    }


def _require_names(names: Iterable[str], job: Pass) -> None:
    """Refuse an answer that is about other volumes than those of a pass."""
    if sorted(names) != sorted(job.volumes):
        raise Unavailable(f"a node's answer is not about volume {listed(sorted(job.volumes))}; see its log")


class DiskFull(ResourceExhausted):
    """A call has failed because the disk of this node lacks room. Both nodes have their volumes at the same path."""

    def __init__(self, message: str, node_id: str) -> None:
        super().__init__(message)
        self.node_id = node_id


async def _take_snapshot(nodes: Nodes, job: Pass, held: pb.StandbyList) -> pb.TakenSnapshot:
    """Call the source of a pass. It refuses files that are older than the managers or the standby know them to be."""
    request = pb.TakeSnapshot(
        names=job.volumes, standbys=held.standbys, expected=_messages(_known_marks(job))
    )
    return (
        await nodes.call(NodeCallRequest(node_id=job.source_node_id, take_snapshot=request))
    ).taken_snapshot


async def make_pass(nodes: Nodes, job: Pass, clock_ns: Callable[[], int]) -> Collection[str]:
    """Bring the standbys of a set up to date. Returns the images that their node lacks."""
    _note_idle(job, idle=False)
    held = await read_standbys(nodes, job, durable=False)
    if foreign := [each.name for each in held.standbys if _is_foreign(each, job)]:
        await remove_standbys(nodes, job.node_id, foreign)
        held = await read_standbys(nodes, job, durable=False)
    equal_at_ns = clock_ns()  # before the snapshot, so that no lag is understated
    try:
        taken = await _take_snapshot(nodes, job, held)
    except CoveyError:
        for progress in job.progress.values():
            progress.lacks_snapshot = True
        raise
    for name, progress in job.progress.items():
        progress.note_snapshot()
        progress.needs_restart = name in taken.needs_restart
    if taken.needs_restart:
        raise FailedPrecondition(f"all tasks that use volume {taken.needs_restart[0]} must restart once")
    if not taken.unchanged:
        _require_names((each.name for each in taken.volumes), job)
        for volume in taken.volumes:
            await _send(nodes, job, volume)
            job.progress[volume.name].stamp = volume.stamp_ns
    marks = _known_marks(job)
    commit = _commit(job, taken.id, {e.name: e.snapshot_id for e in held.standbys}, equal_at_ns, marks)
    await nodes.call(NodeCallRequest(node_id=job.node_id, commit_standbys=commit))
    for name, progress in job.progress.items():
        progress.note_held(taken.id, equal_at_ns, marks.get(name))
    if not taken.unchanged:
        release = pb.ReleaseSnapshots(names=job.volumes, keep_id=taken.id)
        left = await nodes.call(NodeCallRequest(node_id=job.source_node_id, release_snapshots=release))
        for name, progress in job.progress.items():
            progress.source_has_standby = any(
                each.name == name and each.snapshot_id and not each.promoted
                for each in left.standbys.standbys
            )
    _note_idle(job, idle=taken.unchanged)
    return held.missing_images


def _commit(
    job: Pass, id: str, expected: Mapping[str, str], equal_at_ns: int, marks: Mapping[str, VolumeMark]
) -> pb.CommitStandbys:
    return pb.CommitStandbys(
        snapshot_id=id,
        expected=expected,
        equal_at_ns=equal_at_ns,
        source_node_id=job.source_node_id,
        images=job.images,
        marks=_messages(marks),
    )


def _note_idle(job: Pass, *, idle: bool) -> None:
    for progress in job.progress.values():
        progress.is_idle = idle


def is_idle(job: Pass) -> bool:
    """Tell whether the last pass of a set has found that all its volumes equal one snapshot."""
    rows = job.progress.values()
    return all(each.is_idle for each in rows) and len({each.snapshot_id for each in rows}) == 1


async def confirm_idle(nodes: Nodes, jobs: Sequence[Pass], clock_ns: Callable[[], int]) -> Collection[str]:
    """Advance the standbys of idle sets that have the same two nodes. Returns the images that their node lacks.

    Only the sets that have advanced are idle afterwards. The others need a pass, which also finds out why.
    """
    ids = {name: each.snapshot_id for job in jobs for name, each in job.progress.items()}
    marks = {name: mark for job in jobs for name, mark in _known_marks(job).items()}
    for job in jobs:
        _note_idle(job, idle=False)
    equal_at_ns = clock_ns()  # before the comparison, so that no lag is understated
    compare = pb.CompareSnapshots(snapshot_ids=ids, expected=_messages(marks))
    answer = await nodes.call(NodeCallRequest(node_id=jobs[0].source_node_id, compare_snapshots=compare))
    if not (jobs := _unchanged(jobs, answer)):
        return ()
    confirm = pb.ConfirmStandbys()
    for job in jobs:
        own, id = {name: marks[name] for name in job.volumes}, ids[min(job.volumes)]
        confirm.commits.append(_commit(job, id, dict.fromkeys(own, id), equal_at_ns, own))
    answer = await nodes.call(NodeCallRequest(node_id=jobs[0].node_id, confirm_standbys=confirm))
    for job in _unchanged(jobs, answer):
        _note_idle(job, idle=True)
        for name, progress in job.progress.items():
            progress.note_held(ids[name], equal_at_ns, marks[name])
    return answer.unchanged_volumes.missing_images


def _unchanged(jobs: Sequence[Pass], answer: NodeCallResponse) -> list[Pass]:
    names = set(answer.unchanged_volumes.names)
    return [each for each in jobs if names.issuperset(each.volumes)]


def _is_foreign(held: pb.HeldStandby, job: Pass) -> bool:
    """Tell whether another node has sent a snapshot that may be newer than the source, as before a cluster's restore.

    One that was sent before the volume was moved to the source is not.
    """
    volume = job.volumes[held.name]
    is_inherited = is_complete(volume) and held.stamp_ns <= volume.stamp
    return bool(held.snapshot_id) and held.source_node_id != job.source_node_id and not is_inherited


async def _send(nodes: Nodes, job: Pass, volume: pb.SnapshotVolume) -> None:
    try:
        await nodes.transfer(volume, job.source_node_id, job.node_id)
    except Corrupt as error:
        if not volume.parent_id:  # the caller of a move would see `Corrupt` as an internal error
            raise FailedPrecondition(f"volume {volume.name}: {error}") from error
        volume.parent_id = ""
        await _send(nodes, job, volume)


async def read_held(nodes: Nodes, node_id: str, names: Sequence[str] = ()) -> Sequence[pb.HeldStandby]:
    """Ask a node what it has of these volumes, or of all of which it has a standby or a snapshot."""
    answer = await nodes.call(NodeCallRequest(node_id=node_id, read_standbys=pb.ReadStandbys(names=names)))
    return answer.standbys.standbys


async def remove_standbys(nodes: Nodes, node_id: str, names: Sequence[str]) -> None:
    """Have a node delete snapshots. The files of a standby go to its trash."""
    await nodes.call(
        NodeCallRequest(node_id=node_id, remove_standbys=pb.RemoveStandbys(names=names, keep=True))
    )


async def remove_former(nodes: Nodes, former: SpareCopy, *, keep: bool) -> bool:
    """Have a node put a former standby into its trash, or else delete it. Returns whether the trash has it."""
    request = pb.RemoveStandbys(names=[former.name])
    if keep:
        request.keep, request.entry_id, request.pin = True, former.entry_id, bool(former.pinned_for)
    answer = await nodes.call(NodeCallRequest(node_id=former.node_id, remove_standbys=request))
    return any(each.id == former.entry_id for each in answer.removed.trashed)


async def set_pins(nodes: Nodes, node_id: str, entries: Sequence[SpareCopy]) -> None:
    """Have a node give these entries of its trash the marks that the store wants."""
    pin, unpin = ([e.entry_id for e in entries if bool(e.pinned_for) is wanted] for wanted in (True, False))
    await nodes.call(NodeCallRequest(node_id=node_id, pin_trash=PinTrash(pin=pin, unpin=unpin)))
