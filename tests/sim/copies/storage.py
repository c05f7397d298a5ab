"""Where copies are: on disks, and at the destination. Both tell the checks what they delete by themselves."""

from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from covey.errors import NotFound
from covey.v1 import objects_pb2, volumes_pb2
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.wire.codec import to_message
from manager.backups.sources import BackupItem
from tests.fakes.fake_standbys import FakeStandbys
from tests.fakes.fake_volume_disk import Rows, TrashEntry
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


class Disk(FakeStandbys):
    """`on_deleted` hears of each copy that a call of the managers has deleted or overwritten."""

    node = ""
    on_deleted: Callable[[Copy, str], None]
    on_trashed: Callable[[TrashEntry], None]

    def copies(self) -> Iterator[Copy]:
        yield from (Copy(name, "volume", self.node, each.rows) for name, each in self.volumes.items())
        yield from (Copy(name, "standby", self.node, self.standby_rows(name)) for name in self.standbys)
        yield from (Copy(each.name, "trash entry", self.node, each.rows) for each in self.trash)

    def described(self, name: str) -> volumes_pb2.Volume:
        if (found := self.directory(name)) is None:
            raise NotFound(f"there is no volume {name} on this node")
        mark, source = (e and to_message(e, objects_pb2.VolumeMark) for e in (found.mark, found.source))
        return volumes_pb2.Volume(name=name, created_ns=found.created_ns, mark=mark, source=source)

    def drop(self, entry: TrashEntry) -> None:
        if entry in self.trash:
            self.trash.remove(entry)
        self.on_change()

    def answer(self, request: NodeCallRequest) -> NodeCallResponse:
        before, response = list(self.copies()), super().answer(request)
        after = list(self.copies())
        for each in (each for each in before if each not in after):
            self.on_deleted(each, request.WhichOneof("kind"))
        return response

    def _retire(self, *how: Any) -> None:
        before = list(self.copies())
        super()._retire(*how)
        for each in set(before).difference(self.copies()):
            self.on_deleted(each, "retirement")

    def due_entries(self) -> list[TrashEntry]:
        """List the entries that have expired, or that a full disk evicts."""
        unmarked = (each for each in self.trash if not (each.is_pinned or each.is_permanent))
        return [e for e in unmarked if self.is_full or self.now_ns() - e.kept_since_ns > RETENTION_NS]

    def give_up_snapshots(self) -> None:
        for name in self.snapshots:
            self._keep_only(name)

    def put_in_trash(self, entry: TrashEntry) -> list[TrashEntry]:
        self.on_trashed(entry)
        return super().put_in_trash(entry)


class Backups(Destination):
    """Saves the volumes of the disks. A dump has the writes of its database's volume."""

    def __init__(self, world: Any) -> None:
        super().__init__(world)
        self.volumes: dict[object, str] = {}  # by source
        self.restoring = list[str]()  # these series begin no attempt

    def skew_ms(self) -> float:
        return self.world.skew_ms

    def _held(self) -> list[str]:
        return [*super()._held(), *self.restoring]

    def _answers(self, node_id: str) -> bool:
        return super()._answers(node_id) and self.world.has_session(self.world.agent(node_id))

    def _files(self, item: BackupItem) -> tuple[Rows, int, str]:
        name = self.volumes[item.source] = item.volumes[0].name
        volume = self.world.nodes[item.node_id].volumes.get(name)
        is_old = (item.node_id, name) in self.world.rows.on_old_disks
        return volume.rows if volume else frozenset(), 1, "an old disk" if is_old else ""

    def volume_of(self, series: str) -> str:
        return self.volumes[self.entries[series].source]

    def names(self) -> list[str]:
        return [name for name in self.series if self.whole(name)]

    def copies(self) -> Iterator[Copy]:
        for name in self.names():
            yield from (Copy(self.volume_of(name), "backup", "", each.rows) for each in self.whole(name))
