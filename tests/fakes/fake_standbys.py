"""A node's side of `standbys.proto` and of `PinTrash`, in memory. The files of a volume are a set of rows."""

from collections import defaultdict
from collections.abc import Callable, Hashable
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from typing import NamedTuple

from covey.errors import AlreadyExists, Conflict, Corrupt, FailedPrecondition, NotFound, ResourceExhausted
from covey.model.assignments import ReportedTrash, TrashReport
from covey.trash.entries import OLD_COPY_CAUSE, UNSENT_CAUSE, entry_id
from covey.v1 import standbys_pb2 as pb
from covey.v1 import trash_pb2
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse

Rows = frozenset[Hashable]


@dataclass
class FakeVolume:
    data_id: str
    rows: Rows = frozenset()
    is_subvolume: bool = False
    is_promoted: bool = False
    wants_subvolume: bool = False
    stamp_ns: int = 0


class Snapshot(NamedTuple):
    data_id: str
    rows: Rows
    stamp_ns: int = 0


class Committed(NamedTuple):
    snapshot_id: str
    equal_at_ns: int
    source_node_id: str
    is_promoted: bool = False


@dataclass
class TrashEntry:
    """Its retention began at `kept_since_ns`."""

    name: str
    rows: Rows
    is_permanent: bool = False
    id: str = ""
    cause: str = "remove"
    created_ns: int = 0
    removed_ns: int = 0
    files_ns: int = 0
    is_pinned: bool = False
    kept_since_ns: int = 0


@dataclass
class FakeStandbys:
    """`in_use` tells whether a container has a volume; `on_volume` hears that one was made or removed.

    `on_trash` hears that the report of the trash has changed. `now_ns` is the node's clock, by default a counter. A disk
    that `is_full` takes no snapshot, and its trash only standbys and what does not expire.
    """

    new_id: Callable[[], str]
    in_use: Callable[[str], bool]
    on_volume: Callable[[str], None]
    on_trash: Callable[[], None] = lambda: None
    now_ns: Callable[[], int] = field(default_factory=lambda: partial(next, count(1)))
    is_full: bool = False
    removed: set[str] = field(default_factory=set)  # on request, since the agent has started
    volumes: dict[str, FakeVolume] = field(default_factory=dict)
    snapshots: dict[str, dict[str, Snapshot]] = field(default_factory=dict)  # by volume and id
    standbys: dict[str, Committed] = field(default_factory=dict)
    trash: list[TrashEntry] = field(default_factory=list)
    images: set[str] = field(default_factory=set)
    created_ns: dict[str, int] = field(default_factory=lambda: defaultdict(lambda: 1))  # by volume

    def mount(self, name: str, *, has_standby: bool) -> FakeVolume:
        """A container is about to get a volume."""
        volume = self.volumes.setdefault(name, FakeVolume(self.new_id()))
        volume.is_promoted = False
        volume.is_subvolume |= (has_standby or volume.wants_subvolume) and not self.in_use(name)
        return volume

    def standby_rows(self, name: str) -> Rows | None:
        found = self.standbys.get(name)
        return found and self.snapshots[name][found.snapshot_id].rows

    def raise_stamp(self, name: str) -> int:
        """A snapshot is taken, or a user creates the volume, or replaces, accepts or gives up its files."""
        volume = self.volumes[name]
        volume.stamp_ns = max(volume.stamp_ns + 1, self.now_ns())
        return volume.stamp_ns

    def put_in_trash(self, entry: TrashEntry) -> list[TrashEntry]:
        """Give an entry its id and times, and return it if the trash takes it."""
        if self.is_full and not (entry.is_pinned or entry.is_permanent or entry.cause.endswith("standby")):
            return []
        entry.id = entry.id or entry_id(self.new_id())
        entry.removed_ns = entry.kept_since_ns = self.now_ns()
        self.trash.append(entry)
        self.on_trash()
        return [entry]

    def remove_volume(
        self, name: str, cause: str = "remove", *, keep: bool = True, **marks: int
    ) -> list[TrashEntry]:
        """Remove a volume on request. `marks` are fields of its entry."""
        rows = self.volumes.pop(name).rows
        self.removed.add(name)
        entry = TrashEntry(name, rows, cause=cause, created_ns=self.created_ns[name], **marks)
        kept = self.put_in_trash(entry) if keep else []
        self.on_volume(name)
        return kept

    def trash_report(self) -> TrashReport:
        entries = (
            ReportedTrash(**{name: getattr(each, name) for name in ReportedTrash.__struct_fields__})
            for each in self.trash
        )
        return TrashReport(tuple(entries), tuple(sorted(self.removed)))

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
            held.volume_created_ns = self.created_ns[name] if name in self.volumes else 0
            if standby := self.standbys.get(name):
                held.snapshot_id, held.equal_at_ns, held.source_node_id, _ = standby
                held.stamp_ns = self.snapshots[name][standby.snapshot_id].stamp_ns
        return NodeCallResponse(standbys=found)

    def _pull_image(self, request: object) -> None:
        self.images.add(request.reference)

    def _take_snapshot(self, request: pb.TakeSnapshot) -> NodeCallResponse:
        if not set(request.names) <= self.volumes.keys():
            raise NotFound("there is no such volume")
        volumes, theirs = (
            {name: self.volumes[name] for name in request.names},
            {e.name: e for e in request.standbys},
        )
        gone_back = [name for name, each in volumes.items() if each.stamp_ns < request.sent_ns.get(name, 0)]
        if gone_back or request.only_check:
            return NodeCallResponse(taken_snapshot=pb.TakenSnapshot(gone_back=gone_back))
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
            snapshot = Snapshot(*files, self.raise_stamp(name))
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
                    TrashEntry(name, replaced.rows, cause="replace-standby", files_ns=old.equal_at_ns)
                )
            if old and old.snapshot_id == id:
                equal_at_ns = max(equal_at_ns, old.equal_at_ns)
            is_promoted = name in self.volumes and self.volumes[name].is_promoted
            self.standbys[name] = Committed(id, equal_at_ns, request.source_node_id, is_promoted)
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
        if any(name in self.volumes and not self.volumes[name].is_promoted for name in request.names):
            raise AlreadyExists("the node has a volume of that name")
        for name in request.names:
            data_id, rows, stamp_ns = self.snapshots[name][id]
            self.volumes[name] = FakeVolume(
                data_id, rows, is_subvolume=True, is_promoted=True, stamp_ns=stamp_ns
            )
            self.standbys[name] = self.standbys[name]._replace(is_promoted=True)
            self.created_ns[name] += 1
            self.on_volume(name)
        return self._read_standbys(pb.ReadStandbys(names=request.names))

    def _demote_volume(self, request: pb.DemoteVolume) -> NodeCallResponse:
        if (volume := self.volumes.get(request.name)) is None:
            return _removed([])
        if self.in_use(request.name):
            raise FailedPrecondition("a task uses the volume")
        if request.only_promoted and not volume.is_promoted:
            raise AlreadyExists("the volume has data of its own")
        cause = UNSENT_CAUSE if request.unsent else OLD_COPY_CAUSE
        marks = {"is_permanent": request.unsent, "files_ns": request.files_ns, "is_pinned": request.pin}
        return _removed(self.remove_volume(request.name, cause, keep=not volume.is_promoted, **marks))

    def _remove_standbys(self, request: pb.RemoveStandbys) -> NodeCallResponse:
        kept = [each for each in self.trash if request.entry_id and each.id == request.entry_id]
        is_wanted = request.keep and not kept
        for name in request.names:
            if is_wanted and (rows := self.standby_rows(name)) is not None:
                entry = TrashEntry(
                    name, rows, id=request.entry_id, cause="remove-standby", is_pinned=request.pin
                )
                entry.files_ns = self.standbys[name].equal_at_ns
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
        self.on_trash()


def _removed(entries: list[TrashEntry]) -> NodeCallResponse:
    response = NodeCallResponse()
    response.removed.SetInParent()
    for each in entries:
        response.removed.trashed.add(
            id=each.id, kind="volume", name=each.name, removed_ns=each.removed_ns, cause=each.cause
        )
    return response
