"""A cluster of the planners in which a test takes the steps of `covey volume move` and `use`."""

from collections.abc import Callable, Iterable
from typing import TypeVar

from msgspec.structs import replace

from covey.ids import new_id
from covey.model.assignments import ReportedTrash, ReportedVolume, TrashReport
from covey.model.objects import VolumeMark
from covey.model.volume_moves import PlannedMove, moved_mark
from covey.model.volume_sharing import SEPARATE
from covey.trash.entries import entry_id
from manager.control.volumes.choices import Choice, InTrash, use_files
from manager.control.volumes.move_plan import plan_moves
from manager.control.volumes.moves import begin_move, end_move, renew_move, target_marks
from manager.store.draft import Draft
from manager.volumes.spares import record_trash
from tests.support.planners.data_cluster import DataCluster, mount, with_mounts
from tests.support.planners.scenario import FRESH, spec_with

T = TypeVar("T")


class MovingCluster(DataCluster):
    def call(self, change: Callable[[Draft], T]) -> T:
        results = list[T]()
        self.write(lambda draft: results.append(change(draft)))
        return results[0]

    def deploy_separate(self, words: str = "") -> str:
        """Deploy `db` with two replicas that have files of their own, on b and c."""
        spec = with_mounts(
            spec_with(replace(FRESH, name="db"), ["replicas=2", *words.split()]), mount("data")
        )
        placement = replace(spec.task.placement, volume_sharing=SEPARATE)
        self.only("b", "c")
        id = self.create(replace(spec, task=replace(spec.task, placement=placement)))
        self.run(1)
        self.only("a", "b", "c")
        return id

    def begin(self, to: str, *names: str, source: str = "") -> PlannedMove:
        (planned,) = plan_moves(self.tables, names or ["data"], to, source)
        return self.begin_planned(planned)

    def begin_planned(self, planned: PlannedMove) -> PlannedMove:
        move = replace(planned, id=new_id(self.rng))
        self.write(lambda draft: begin_move(draft, move))
        return move

    def renew(self, move: PlannedMove) -> str:
        return self.call(lambda draft: renew_move(draft, move))

    def copy(self, move: PlannedMove) -> None:
        """Wait as the command does, and give the target the files."""
        self.run(0.3)
        assert self.renew(move) == ""
        marks = target_marks(self.tables, move)
        for name, planned in zip(move.volumes, move.marks or move.volumes, strict=True):
            self.receive(move, name, marks[name] if name in move.standby_volumes else moved_mark(planned))
        self.report_volumes(move.to_node_id)

    def receive(self, move: PlannedMove, name: str, mark: VolumeMark) -> None:
        self.disks[move.to_node_id][name] = ReportedVolume(name, created_ns=self.now_ns(), mark=mark)

    def directories(self, node_id: str, names: Iterable[str]) -> list[ReportedVolume]:
        """Return what a node answers about these names."""
        return [self.disks[node_id].get(name, ReportedVolume(name, lost=True)) for name in names]

    def end(self, move: PlannedMove, *, verified: bool = True) -> bool:
        made = self.directories(move.to_node_id, move.volumes)
        return self.call(lambda d: end_move(d, move, verified=verified, made=made, now_ns=self.now_ns()))

    def complete(self, move: PlannedMove) -> None:
        self.copy(move)
        assert self.end(move)
        self.run(1)

    def move(self, to: str, *names: str, source: str = "") -> PlannedMove:
        move = self.begin(to, *names, source=source)
        self.complete(move)
        return move

    def use(self, node_id: str, name: str = "data", source: str = "", *, alone: bool = False) -> Choice:
        """Do as the command does: it takes from the trash what the managers ask for."""
        names = {name}

        def choose(draft: Draft) -> Choice:
            listed = self.directories(node_id, sorted(names))
            return use_files(
                draft, name, node_id, self.now_ns(), from_node_id=source, directories=listed, alone=alone
            )

        self.report_trash(node_id)
        try:
            done = self.call(choose)
        except InTrash as refusal:
            if not all(refusal.entries.values()):
                raise
            for each, id in refusal.entries.items():
                self.take_from_trash(node_id, id)
                names.add(each)
            done = self.call(choose)
        self.report_trash(node_id)
        self.run(1)
        return done

    def _trash_entries(self, node_id: str) -> dict[str, ReportedVolume]:
        """Return by id what a node has retired and pinned. A cancelled move leaves nothing that is written."""
        found = (each for each in self.node_disks.trash[node_id] if each.is_written)
        return {entry_id(f"{node_id} {each}"): each for each in found}

    def report_trash(self, node_id: str) -> None:
        entries = tuple(
            ReportedTrash(
                id,
                name=each.name,
                removed_ns=self.now_ns() - 1_000 + at,
                is_permanent=True,
                volume_id=each.mark.id,
            )
            for at, (id, each) in enumerate(self._trash_entries(node_id).items(), 1)
        )
        self.write(lambda draft: list(record_trash(draft, node_id, TrashReport(entries), self.now_ns())))

    def take_from_trash(self, node_id: str, id: str) -> None:
        directory = self._trash_entries(node_id)[id]
        self.node_disks.trash[node_id].remove(directory)
        self.disks[node_id][directory.name] = replace(directory, created_ns=self.now_ns())
