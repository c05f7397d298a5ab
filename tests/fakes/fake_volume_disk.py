"""A node's volumes, folders and trash, in memory. Files are a set of rows. The product's own rules judge the marks."""

from collections.abc import Callable, Collection, Hashable
from copy import deepcopy
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from typing import Any

from msgspec.structs import replace

from agent.volumes.told_volumes import ToldVolumes
from covey.model.assignments import ReportedTrash, ReportedVolume, TrashReport, VolumeReport
from covey.model.objects import Volume, VolumeMark
from covey.model.states import VolumeState
from covey.model.volume_marks import (
    AS_RESTORED,
    compared,
    fault_of,
    is_directory_of,
    mark_above,
    mark_of,
    next_mark,
    owner_of,
    retired_position,
    retiring,
)
from covey.model.volumes import is_folder
from covey.trash.entries import OLD_COPY_CAUSE, UNSENT_CAUSE, entry_id

Rows = frozenset[Hashable]
DiskImage = dict[str, Any]


@dataclass
class FakeVolume:
    """A directory. Snapshots can be sent as differences while its `data_id` stays."""

    data_id: str
    rows: Rows = frozenset()
    mark: VolumeMark = field(default_factory=VolumeMark)
    created_ns: int = 1
    restored_ns: int = 0
    stack: str = ""
    is_subvolume: bool = False
    is_promoted: bool = False
    wants_subvolume: bool = False
    source: VolumeMark | None = None
    saved: tuple[str, Rows] | None = None
    saved_stamp: int = 0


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
    mark: VolumeMark = field(default_factory=VolumeMark)
    volume_id: str = ""
    position: VolumeMark | None = None

    @property
    def files_mark(self) -> VolumeMark | None:
        return self.position or (self.mark if self.mark.id else None)


@dataclass
class FakeVolumeDisk:
    """`in_use` tells whether a container has a volume, and `on_change` hears that the node's report has changed.

    `now_ns` is the node's clock, by default a counter. A disk that `is_full` raises no stamp, and its trash takes only
    standbys and what does not expire. `told` are the volumes of the node's assignments.
    """

    new_id: Callable[[], str]
    in_use: Callable[[str], bool] = lambda name: False
    on_change: Callable[[], None] = lambda: None
    now_ns: Callable[[], int] = field(default_factory=lambda: partial(next, count(1)))
    is_on_server: Callable[[str], bool] = lambda name: False
    is_full: bool = False
    told: ToldVolumes = field(default_factory=ToldVolumes)
    volumes: dict[str, FakeVolume] = field(default_factory=dict)
    folders: dict[str, Rows] = field(default_factory=dict)
    folders_changed_ns: dict[str, int] = field(default_factory=dict)
    trash: list[TrashEntry] = field(default_factory=list)
    removed: set[str] = field(default_factory=set)  # the names, since the agent has started
    removed_ids: set[str] = field(default_factory=set)
    retired_ids: set[str] = field(default_factory=set)

    IMAGED = ("volumes", "trash", "removed_ids")
    """What goes back with an old disk."""

    # --- tasks ---

    def create(self, name: str, stack: str = "") -> FakeVolume:
        if self.make_way(name) and name not in self.volumes:
            self.volumes[name] = FakeVolume(self.new_id(), created_ns=self.now_ns(), stack=stack)
            self.on_change()
        return self.volumes[name]

    def mount(
        self, name: str, *, has_standby: bool = False, volume_ids: Collection[str] = (), stack: str = ""
    ) -> FakeVolume:
        """A container is about to get a volume. Raises as the node does if its task has to wait."""
        self.make_way(name)
        told = self.told.without(self.retired_ids).for_mount(name, volume_ids, self.directory(name))
        is_new, volume = name not in self.volumes, self.create(name, stack)
        if told and is_new:
            volume.mark = mark_of(told)
        self._mark(name)
        volume.is_promoted = False
        volume.is_subvolume |= (has_standby or volume.wants_subvolume) and not self.in_use(name)
        return volume

    def rows_of(self, name: str) -> Rows:
        """Return the files of a volume or folder."""
        return self.volumes[name].rows if name in self.volumes else self.folders.get(name, frozenset())

    def write(self, name: str, row: Hashable) -> None:
        if is_folder(name):
            self.folders[name], self.folders_changed_ns[name] = self.rows_of(name) | {row}, self.now_ns()
        else:
            self.volumes[name].rows |= {row}

    # --- marks ---

    def on_agent_start(self, told: ToldVolumes) -> None:
        self.told, self.removed, self.retired_ids = told, set(), set()

    def follow(self, told: ToldVolumes) -> None:
        """Mark and retire directories as the assignments say."""
        self.told = told
        self.retired_ids &= {each.id for each in told.by_id.values() if each.retirement}
        for name in sorted(self.volumes):
            self.make_way(name)
            self._mark(name)

    def make_way(self, name: str) -> bool:
        """Retire the directory of a name if the node was told to. Tell whether none is left to retire."""
        told = self._told(name)
        if not self.told.is_current or all(each.retirement is None for each in told):
            return True
        if name in self.volumes and (old := retiring(told, self.directory(name))):
            if self.in_use(name):
                return False
            self._retire(old)
        self.retired_ids |= {each.id for each in told if each.retirement}
        self.on_change()
        return True

    def _told(self, name: str) -> list[Volume]:
        return [each for each in self.told.named(name) if each.id not in self.retired_ids]

    def _mark(self, name: str) -> None:
        directory = self.directory(name)
        if directory and self.told.is_current and (mark := next_mark(self._told(name), directory)):
            self.volumes[name].mark = mark
            self.on_change()

    def _retire(self, old: Volume) -> None:
        how, name = old.retirement, old.name
        if not is_directory_of(self.directory(name), old):
            self.put_in_trash(self._entry(name, OLD_COPY_CAUSE, is_permanent=True))
        elif how.is_permanent or how.unsent_since_ns or how.pinned_for or not self.is_spare(name):
            marks = {
                "is_permanent": how.is_permanent or how.unsent_since_ns > 0,
                "is_pinned": bool(how.pinned_for),
            }
            cause = UNSENT_CAUSE if how.unsent_since_ns else OLD_COPY_CAUSE
            volume = self.volumes[name]
            saved_stamp = volume.saved_stamp if volume.saved == (volume.data_id, volume.rows) else 0
            marks["position"] = retired_position(
                old, volume.mark, is_as_sent=self.is_as_sent(name), saved_stamp=saved_stamp
            )
            self.put_in_trash(self._entry(name, cause, **marks, files_ns=old.left_ns, volume_id=old.id))
        del self.volumes[name]

    def is_as_sent(self, name: str) -> bool:
        """Tell whether the files of a volume equal its last snapshot."""
        return False

    def is_spare(self, name: str) -> bool:
        """Tell whether a standby on this node has all files of a volume."""
        return False

    def require(self, name: str, expected: VolumeMark, *, stamp: int | None = None) -> VolumeMark:
        """Refuse a call that expects another directory. With `stamp`, raise the directory's to at least that."""
        self.told.without(self.retired_ids).require_expected(name, expected, self.directory(name))
        self._mark(name)
        return self.volumes[name].mark if stamp is None else self._stamp(name, expected.id, stamp)

    def raise_stamp(self, name: str, at_least: int = 0) -> VolumeMark:
        """Raise the stamp of a directory that is the volume which the node was told, and return its mark."""
        volume = self.told.in_use(name) if self.told.is_current else None
        if volume is None or volume.is_remote or fault_of(volume, self.directory(name)):
            return self.volumes[name].mark
        self._mark(name)
        return self._stamp(name, volume.id, at_least)

    def stamp_to_save(self, name: str, at_least: int) -> VolumeMark:
        """Raise the stamp for a backup, and remember the files."""
        mark, volume = self.raise_stamp(name, at_least), self.volumes[name]
        if not self.is_full and volume.saved != (files := (volume.data_id, volume.rows)):
            volume.saved, volume.saved_stamp = files, max(at_least, mark.stamp)
        return mark

    def _stamp(self, name: str, id: str, at_least: int) -> VolumeMark:
        volume = self.volumes[name]
        if volume.mark.id == id and not self.is_full:
            volume.mark = replace(volume.mark, stamp=max(volume.mark.stamp + 1, at_least))
            self.on_change()
        return volume.mark

    # --- what people do ---

    def replace_files(
        self,
        name: str,
        rows: Rows,
        mark: VolumeMark | None = None,
        cause: str = "restore",
        entry: TrashEntry | None = None,
    ) -> ReportedVolume:
        """Restore files. They get the id of `mark`, or else of the told volume, and a higher generation and stamp."""
        self.make_way(name)
        restored = self._restored_mark(name, mark, None)
        if self.rows_of(name):
            self.put_in_trash(self._entry(name, cause))
        volume = self.create(name)
        volume.data_id, volume.rows, volume.restored_ns = self.new_id(), rows, self.now_ns()
        volume.mark, volume.source = restored, entry and entry.files_mark
        volume.saved, volume.saved_stamp = (volume.data_id, rows), AS_RESTORED
        self.on_change()
        return self.directory(name)

    def _restored_mark(self, name: str, wanted: VolumeMark | None, trashed: VolumeMark | None) -> VolumeMark:
        told, volume = self.told.in_use(name), self.volumes.get(name)
        marks = [each for each in (wanted, told and mark_of(told), volume and volume.mark) if each]
        if wanted is None and told is None and trashed is not None:
            return trashed
        return mark_above(marks[0].id, marks) if marks and marks[0].id else VolumeMark()

    def receive_move(self, name: str, rows: Rows, mark: VolumeMark) -> ReportedVolume:
        volume = self.create(name)
        volume.data_id, volume.rows, volume.mark = self.new_id(), rows, mark
        self.on_change()
        return self.directory(name)

    def remove_volume(
        self, name: str, cause: str = "remove", *, keep: bool = True, **marks: Any
    ) -> list[TrashEntry]:
        """Remove a volume on request. `marks` are fields of its entry."""
        kept = self.put_in_trash(self._entry(name, cause, **marks)) if keep else []
        owner = owner_of(told := self.told.named(name), self.directory(name))
        self.removed_ids |= {owner.id} if owner else {e.id for e in told if e.state is not VolumeState.NEW}
        self.removed.add(name)
        del self.volumes[name]
        self.on_change()
        return kept

    # --- the trash ---

    def _entry(self, name: str, cause: str, **marks: Any) -> TrashEntry:
        volume = self.volumes[name]
        marks = {"volume_id": volume.mark.id, **marks}
        return TrashEntry(
            name, volume.rows, cause=cause, created_ns=volume.created_ns, mark=volume.mark, **marks
        )

    def put_in_trash(self, entry: TrashEntry) -> list[TrashEntry]:
        """Give an entry its id and times, and return it if the trash takes it."""
        if self.is_full and not (entry.is_pinned or entry.is_permanent or entry.cause.endswith("standby")):
            return []
        entry.id = entry.id or entry_id(self.new_id())
        entry.removed_ns = entry.kept_since_ns = self.now_ns()
        self.trash.append(entry)
        self.on_change()
        return [entry]

    def restore_entry(self, entry: TrashEntry) -> None:
        """Take a volume out of the trash. The node has no directory of its name."""
        self.trash.remove(entry)
        mark, now_ns = self._restored_mark(entry.name, None, entry.mark), self.now_ns()
        self.volumes[entry.name] = FakeVolume(
            self.new_id(), entry.rows, mark, now_ns, now_ns, source=entry.files_mark
        )
        self.on_change()

    # --- reports ---

    def directory(self, name: str) -> ReportedVolume | None:
        if (volume := self.volumes.get(name)) is None:
            return None
        return ReportedVolume(
            name,
            used=bool(volume.rows),
            shared=self.is_on_server(name),
            restored_ns=volume.restored_ns,
            created_ns=volume.created_ns,
            mark=volume.mark,
            is_written=bool(volume.rows or volume.restored_ns),
            stack=volume.stack,
            source=volume.source,
        )

    def trash_report(self) -> TrashReport:
        entries = (
            ReportedTrash(
                **{name: getattr(each, name) for name in ReportedTrash.__struct_fields__}
                | {"mark": each.files_mark}
            )
            for each in self.trash
        )
        return TrashReport(tuple(entries), tuple(sorted(self.removed)))

    def report(self) -> VolumeReport:
        report = VolumeReport(tuple(map(self.directory, sorted(self.volumes))), trash=self.trash_report())
        if not self.told.is_current:
            return report
        report = compared(report, self.told.by_id.values(), self.removed_ids, self.retired_ids)
        self.removed_ids = set(report.removed_ids)
        self.retired_ids |= {*report.retired_ids}
        return report

    # --- old disks ---

    def image(self) -> DiskImage:
        return {name: deepcopy(getattr(self, name)) for name in self.IMAGED}

    def put_back(self, image: DiskImage) -> None:
        vars(self).update(image)
