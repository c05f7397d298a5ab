"""A node's side of `standbys.proto` and of `PinTrash`, in memory. The files of a volume are a set of rows."""

from contextlib import suppress
from dataclasses import dataclass, field
from typing import NamedTuple

from msgspec.structs import replace

from covey.errors import AlreadyExists, Conflict, Corrupt, CoveyError, NotFound, ResourceExhausted
from covey.model.assignments import ReportedVolume
from covey.model.objects import VolumeMark
from covey.model.volume_marks import snapshot_stamp
from covey.v1 import objects_pb2, trash_pb2
from covey.v1 import standbys_pb2 as pb
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.wire.codec import from_message, to_message
from tests.fakes.fake_volume_disk import FakeVolume, FakeVolumeDisk, Rows, TrashEntry


class Snapshot(NamedTuple):
    data_id: str
    rows: Rows
    stamp_ns: int = 0


class Committed(NamedTuple):
    snapshot_id: str
    equal_at_ns: int
    source_node_id: str
    is_promoted: bool = False
    mark: VolumeMark | None = None


@dataclass
class FakeStandbys(FakeVolumeDisk):
    """A disk that `is_full` takes no snapshot."""

    snapshots: dict[str, dict[str, Snapshot]] = field(default_factory=dict)  # by volume and id
    standbys: dict[str, Committed] = field(default_factory=dict)
    images: set[str] = field(default_factory=set)

    IMAGED = (*FakeVolumeDisk.IMAGED, "snapshots", "standbys")

    def standby_rows(self, name: str) -> Rows | None:
        found = self.standbys.get(name)
        return found and self.snapshots[name][found.snapshot_id].rows

    def directory(self, name: str) -> ReportedVolume | None:
        found = super().directory(name)
        return (
            replace(found, used=False, is_written=False)
            if found and self.volumes[name].is_promoted
            else found
        )

    def is_spare(self, name: str) -> bool:
        return name in self.standbys and self.volumes[name].is_promoted

    def is_as_sent(self, name: str) -> bool:
        volume = self.volumes[name]
        return [each[:2] for each in self.snapshots.get(name, {}).values()][-1:] == [
            (volume.data_id, volume.rows)
        ]

    def answer(self, request: NodeCallRequest) -> NodeCallResponse:
        kind = request.WhichOneof("kind")
        return getattr(self, f"_{kind}")(getattr(request, kind)) or NodeCallResponse()

    def send(self, volume: pb.SnapshotVolume) -> Rows:
        """Return the rows that the snapshot has, and its parent lacks."""
        held = self.snapshots.get(volume.name, {})
        if not {volume.snapshot_id, volume.parent_id or volume.snapshot_id} <= held.keys():
            raise NotFound("the snapshot or its parent is gone")
        return held[volume.snapshot_id].rows - (
            held[volume.parent_id].rows if volume.parent_id else frozenset()
        )

    def receive(self, volume: pb.SnapshotVolume, stream: Rows) -> None:
        self._require_room()
        held = self.snapshots.setdefault(volume.name, {})
        if volume.parent_id and volume.parent_id not in held:
            raise Corrupt("the parent is missing")
        base = held[volume.parent_id].rows if volume.parent_id else frozenset()
        held.setdefault(volume.snapshot_id, Snapshot(volume.data_id, base | stream, volume.stamp_ns))

    def _require_room(self) -> None:
        if self.is_full:
            raise ResourceExhausted("the disk is full")

    def _read_standbys(self, request: pb.ReadStandbys) -> NodeCallResponse:
        found = pb.StandbyList(missing_images=[each for each in request.images if each not in self.images])
        for name in sorted(request.names or (name for name, held in self.snapshots.items() if held)):
            held = found.standbys.add(name=name, held_ids=self.snapshots.get(name, {}))
            held.promoted = name in self.volumes and self.volumes[name].is_promoted
            held.volume_created_ns = self.volumes[name].created_ns if name in self.volumes else 0
            if standby := self.standbys.get(name):
                held.snapshot_id, held.equal_at_ns, held.source_node_id, _, mark = standby
                if mark is not None:
                    held.mark.CopyFrom(to_message(mark, objects_pb2.VolumeMark))
                held.stamp_ns = self.snapshots[name][standby.snapshot_id].stamp_ns
        return NodeCallResponse(standbys=found)

    def _pull_image(self, request: object) -> None:
        self.images.add(request.reference)

    def _take_snapshot(self, request: pb.TakeSnapshot) -> NodeCallResponse:
        for name, mark in sorted(request.expected.items()):
            self.require(name, from_message(mark, VolumeMark))
        if not set(request.names) <= self.volumes.keys():
            raise NotFound("there is no such volume")
        volumes, theirs = (
            {name: self.volumes[name] for name in request.names},
            {e.name: e for e in request.standbys},
        )
        self._require_room()
        for name, volume in volumes.items():
            volume.is_subvolume, volume.wants_subvolume = volume.is_subvolume or not self.in_use(name), True
        if folders := [name for name, volume in volumes.items() if not volume.is_subvolume]:
            return NodeCallResponse(taken_snapshot=pb.TakenSnapshot(needs_restart=folders))
        now = {name: (volume.data_id, volume.rows) for name, volume in volumes.items()}
        ids = {each.snapshot_id for each in theirs.values()}
        if len(ids) == 1 and all(self.snapshots.get(name, {}).get(*ids, ())[:2] == now[name] for name in now):
            return NodeCallResponse(taken_snapshot=pb.TakenSnapshot(id=ids.pop(), unchanged=True))
        taken = pb.TakenSnapshot(id=self.new_id())
        for name, files in now.items():
            snapshot = Snapshot(*files, self._stamp_to_send(name))
            self._keep_only(name, *theirs[name].held_ids)
            common = (e for e in self.snapshots[name].items() if e[0] in theirs[name].held_ids)
            parent_id = next((id for id, each in common if each.data_id == snapshot.data_id), "")
            self.snapshots[name][taken.id] = snapshot
            taken.volumes.add(
                name=name,
                snapshot_id=taken.id,
                parent_id=parent_id,
                data_id=snapshot.data_id,
                stamp_ns=snapshot.stamp_ns,
            )
        return NodeCallResponse(taken_snapshot=taken)

    def _compare_snapshots(self, request: pb.CompareSnapshots) -> NodeCallResponse:
        self._require_room()
        found = pb.UnchangedVolumes()
        for name, id in sorted(request.snapshot_ids.items()):
            with suppress(CoveyError):
                self.require(name, from_message(request.expected[name], VolumeMark))
                volume, snapshot = self.volumes.get(name), self.snapshots.get(name, {}).get(id, ())
                if volume and volume.is_subvolume and snapshot[:2] == (volume.data_id, volume.rows):
                    found.names.append(name)
        return NodeCallResponse(unchanged_volumes=found)

    def _confirm_standbys(self, request: pb.ConfirmStandbys) -> NodeCallResponse:
        found = pb.UnchangedVolumes(
            missing_images={i for e in request.commits for i in e.images} - self.images
        )
        for each in request.commits:
            if all(
                n in self.standbys and self.standbys[n].snapshot_id == each.snapshot_id for n in each.expected
            ):
                self._commit_standbys(each)
                found.names.extend(each.expected)
        return NodeCallResponse(unchanged_volumes=found)

    def _stamp_to_send(self, name: str) -> int:
        """Raise the stamp for a snapshot. That causes no report."""
        on_change, self.on_change = self.on_change, lambda: None
        try:
            return self.raise_stamp(name, snapshot_stamp(self.volumes[name].mark.stamp)).stamp
        finally:
            self.on_change = on_change

    def _keep_only(self, name: str, *ids: str) -> None:
        kept = {*ids, self.standbys[name].snapshot_id if name in self.standbys else ""}
        self.snapshots[name] = {id: e for id, e in self.snapshots.get(name, {}).items() if id in kept}

    def _commit_standbys(self, request: pb.CommitStandbys) -> None:
        id = request.snapshot_id
        for name, expected in sorted(request.expected.items()):
            if (self.standbys[name].snapshot_id if name in self.standbys else "") not in (expected, id):
                raise Conflict("the standby has changed")
            if id not in self.snapshots.get(name, {}):
                raise NotFound("the snapshot was not received")
        for name in sorted(request.expected):
            old, equal_at_ns = self.standbys.get(name), request.equal_at_ns
            if (
                old
                and (replaced := self.snapshots[name][old.snapshot_id]).data_id
                != self.snapshots[name][id].data_id
            ):
                self.put_in_trash(
                    TrashEntry(
                        name,
                        replaced.rows,
                        cause="replace-standby",
                        files_ns=old.equal_at_ns,
                        position=old.mark,
                    )
                )
            is_promoted = name in self.volumes and self.volumes[name].is_promoted
            mark = from_message(request.marks[name], VolumeMark) if name in request.marks else None
            self.standbys[name] = Committed(id, equal_at_ns, request.source_node_id, is_promoted, mark)
            self._keep_only(name)

    def _release_snapshots(self, request: pb.ReleaseSnapshots) -> NodeCallResponse:
        for name in request.names:
            is_used = name in self.volumes and not self.volumes[name].is_promoted
            if is_used and name in self.standbys and self.standbys[name].is_promoted:
                del self.standbys[name]
            self._keep_only(name, request.keep_id)
        return self._read_standbys(pb.ReadStandbys(names=request.names))

    def _promote_standbys(self, request: pb.PromoteStandbys) -> NodeCallResponse:
        if not set(request.names) <= self.standbys.keys():
            raise NotFound("there is no standby")
        found = [self.standbys[name] for name in request.names]
        id = request.snapshot_id or found[0].snapshot_id
        if any(each.snapshot_id != id or each.equal_at_ns < request.not_before_ns for each in found):
            raise Conflict("the standby is not of the expected moment")
        for name in request.names:
            is_taken = not self.make_way(name) or (name in self.volumes and self.directory(name).used)
            if is_taken and not self.volumes[name].is_promoted:
                raise AlreadyExists("the node has a volume of that name")
        for name in request.names:
            data_id, rows, stamp = self.snapshots[name][id]
            mark = from_message(request.marks[name], VolumeMark)
            mark = replace(mark, stamp=max(mark.stamp, stamp))
            self.volumes[name] = FakeVolume(
                data_id, rows, mark, self.now_ns(), is_subvolume=True, is_promoted=True
            )
            self.standbys[name] = self.standbys[name]._replace(is_promoted=True)
        self.on_change()
        return self._read_standbys(pb.ReadStandbys(names=request.names))

    def _remove_standbys(self, request: pb.RemoveStandbys) -> NodeCallResponse:
        kept = [each for each in self.trash if request.entry_id and each.id == request.entry_id]
        is_wanted = request.keep and not kept
        for name in request.names:
            if is_wanted and (rows := self.standby_rows(name)) is not None:
                entry = TrashEntry(
                    name, rows, id=request.entry_id, cause="remove-standby", is_pinned=request.pin
                )
                entry.files_ns, entry.position = self.standbys[name].equal_at_ns, self.standbys[name].mark
                kept += self.put_in_trash(entry)
            self.standbys.pop(name, None)
            self.snapshots.pop(name, None)
        return _removed(kept)

    def _pin_trash(self, request: trash_pb2.PinTrash) -> None:
        for each in self.trash:
            if each.id in request.pin:
                each.is_pinned = True
            elif each.id in request.unpin and each.is_pinned:
                each.is_pinned, each.kept_since_ns = False, self.now_ns()
        self.on_change()


def _removed(entries: list[TrashEntry]) -> NodeCallResponse:
    response = NodeCallResponse()
    response.removed.SetInParent()
    for each in entries:
        response.removed.trashed.add(
            id=each.id, kind="volume", name=each.name, removed_ns=each.removed_ns, cause=each.cause
        )
    return response
