"""Where copies are: on disks, and at the destination. Both tell the checks what they delete by themselves."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any, NamedTuple

from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from manager.backups.planner import BackupAttempt
from manager.backups.sources import BackupItem
from tests.fakes.fake_standbys import Committed, FakeStandbys, FakeVolume, Rows, Snapshot, TrashEntry
from tests.sim.manager import Manager
from tests.sim.operations.destination import Destination

RETENTION_NS = 12 * 10**9


class Copy(NamedTuple):
    """The writes of a volume in some place. `node` is empty for a backup."""

    volume: str
    kind: str
    node: str
    rows: Rows

    def __str__(self) -> str:
        return f"the {self.kind} of {self.volume}" + (f" on {self.node}" if self.node else "")


class Image(NamedTuple):
    volumes: dict[str, FakeVolume]
    snapshots: dict[str, dict[str, Snapshot]]
    standbys: dict[str, Committed]
    trash: list[TrashEntry]
    created_ns: dict[str, int]


class Disk(FakeStandbys):
    """`on_deleted` hears of each copy that a call of the managers has deleted or overwritten."""

    node = ""
    on_deleted: Callable[[Copy, str], None]

    def copies(self) -> Iterator[Copy]:
        yield from (Copy(name, "volume", self.node, each.rows) for name, each in self.volumes.items())
        yield from (Copy(name, "standby", self.node, self.standby_rows(name)) for name in self.standbys)
        yield from (Copy(each.name, "trash entry", self.node, each.rows) for each in self.trash)

    def answer(self, request: NodeCallRequest) -> NodeCallResponse:
        before, response = list(self.copies()), super().answer(request)
        after = list(self.copies())
        for each in (each for each in before if each not in after):
            self.on_deleted(each, request.WhichOneof("kind"))
        return response

    def due_entries(self) -> list[TrashEntry]:
        """List the entries that have expired, or that a full disk evicts."""
        unmarked = (each for each in self.trash if not (each.is_pinned or each.is_permanent))
        return [e for e in unmarked if self.is_full or self.now_ns() - e.kept_since_ns > RETENTION_NS]

    def give_up_snapshots(self) -> None:
        for name in self.snapshots:
            self._keep_only(name)

    def replace_files(self, name: str, rows: Rows, cause: str) -> None:
        """Do what a restore does."""
        if (old := self.volumes.get(name)) and old.rows:
            self.put_in_trash(TrashEntry(name, old.rows, cause=cause, created_ns=self.created_ns[name]))
        self.volumes[name] = FakeVolume(self.new_id(), rows, stamp_ns=old.stamp_ns if old else 0)
        self.raise_stamp(name)

    def image(self) -> Image:
        """Copy the disk."""
        return Image(
            {name: replace(each) for name, each in self.volumes.items()},
            {name: dict(held) for name, held in self.snapshots.items()},
            dict(self.standbys),
            [replace(each) for each in self.trash],
            {name: self.created_ns[name] for name in self.volumes},
        )

    def put_back(self, image: Image) -> None:
        self.volumes, self.snapshots, self.standbys, self.trash, created_ns = image
        self.created_ns.update(created_ns)


class Backups(Destination):
    """Saves the volumes of the disks. A dump has the writes of its database's volume. All clocks are right."""

    ahead_chances = (0.0,)

    def __init__(self, world: Any) -> None:
        super().__init__(world)
        self.volumes: dict[object, str] = {}  # by source
        self.restoring = list[str]()  # these series begin no attempt

    def _held(self) -> list[str]:
        return [*super()._held(), *self.restoring]

    def _begin(self, leader: Manager, attempt: BackupAttempt) -> None:
        is_heard = self.world.has_session(self.world.agent(attempt.item.node_id))
        super()._begin(leader, attempt if is_heard else attempt._replace(obstacle="its node does not answer"))

    def _files(self, item: BackupItem) -> tuple[Rows, int, str]:
        name = self.volumes[item.source] = item.copies[0].name
        volume = self.world.nodes[item.node_id].volumes.get(name)
        is_old = (item.node_id, name) in self.world.rows.on_old_disks
        return volume.rows if volume else frozenset(), 1, "an old disk" if is_old else ""

    def volume_of(self, series: str) -> str:
        return self.volumes[self.series[series][-1].source]

    def names(self) -> list[str]:
        return [name for name in self.series if self.whole(name)]

    def copies(self) -> Iterator[Copy]:
        for name in self.names():
            yield from (Copy(self.volume_of(name), "backup", "", each.rows) for each in self.whole(name))
