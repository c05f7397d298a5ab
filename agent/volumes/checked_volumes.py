"""Adds to `CopyingVolumes` what the managers have told: marks, verdicts, stamps, removals and retirements.

`covey.model.volume_marks` and `told_volumes.py` have the rules. Nothing is marked, stamped or retired unless the told
volumes are current.

* The node stores the id and generation beside the files. It creates a directory only for a `NEW` volume, and marks one
  only if `origin` and `created_ns` (unless 0) match.
* The node compares, and reports the `fault` with the generation and stamp that it was told. Managers ignore a verdict
  on earlier values. They take a higher generation or stamp from the home, and a higher stamp from the standby.
* It raises the stamp each minute while a task can write, when that ends, and before each backup, snapshot or move, but
  only after a successful comparison since the agent's start. It syncs the stamp before it reports it, so power cuts and
  `cp -a` raise no alarm. A full disk skips a raise.
* Whatever raises the generation sets it and the stamp above those of the disk, the record and the series.

A volume counts as *written* if it `is_written`, or an assigned writer's status does not list it as unwritten. A silent
node's list counts only for folders. Nodes look for changes since the first mount, within a bound, every ten seconds and
at a task's end. An incomplete scan, a writer's end without one, its node's silence, a restore, a database server, and a
named volume's earlier files set `is_written`.
"""

# shell: changes the records of volumes in threads

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Collection, Mapping
from contextlib import asynccontextmanager, nullcontext, suppress
from functools import partial

from msgspec.structs import replace

from covey.errors import CoveyError, NotFound, Unavailable
from covey.io.call_errors import uncancelled
from covey.io.host_mounts import HostMounts, NotMounted
from covey.io.logs import RepeatFilter
from covey.model.assignments import ReportedVolume, VolumeReport
from covey.model.objects import Volume, VolumeMark
from covey.model.states import VolumeState
from covey.model.volume_marks import (
    compared,
    fault_of,
    is_directory_of,
    mark_above,
    mark_of,
    next_mark,
    owner_of,
    retired_position,
    retiring,
    snapshot_stamp,
)
from covey.model.volumes import is_folder
from covey.trash.entries import OLD_COPY_CAUSE, UNSENT_CAUSE

from .copying_volumes import CopyingVolumes
from .holders import Holders
from .io.trash import Trash
from .io.volume_mounts import VolumeMounts
from .io.volume_trash import RemovalTerms
from .node_trash import Disposal
from .node_volumes import User, VolumeRecord, volume_names
from .removed_volumes import RemovedVolumes
from .stages import disk_errors
from .told_volumes import ToldVolumes
from .volume_errors import VolumeAwaited, VolumeLost
from .volume_records import VolumeRecords
from .volumes import Volumes

_log = logging.getLogger(__name__)


class CheckedVolumes(CopyingVolumes):
    """See `NodeVolumes`.

    `is_spare` tells whether a standby on this node has all files of a volume, and `is_as_sent` whether they equal its
    last snapshot. Both may block.
    """

    def __init__(
        self, volumes: Volumes, records: VolumeRecords, mounts: VolumeMounts, trash: Trash, holders: Holders
    ) -> None:
        super().__init__(volumes, records, mounts, trash)
        self.holders = holders
        self.told: Callable[[], ToldVolumes] = ToldVolumes
        trash.is_needed = lambda note: self.told().may_go_back_to(note.name, note.mark)
        self.is_spare: Callable[[str], bool] = lambda _name: False
        self.is_as_sent: Callable[[str], bool] = lambda _name: False
        self._removed = RemovedVolumes(records.directory.with_name("agent") / "removed-volumes.json")
        self._removing = list[str]()  # ids
        self._retired = frozenset[str]()  # ids: calls can overtake the assignments that end their retirement
        self._retiring = asyncio.Lock()
        self._unstamped = set[str]()  # names
        self._failures = RepeatFilter()

    def _told(self) -> ToldVolumes:
        return self.told().without(self._retired)

    # --- reports ---

    async def report(self) -> VolumeReport:
        """See `NodeVolumes.report`."""
        told = self.told()
        if not told.is_current:
            return await super().report()
        self._retired &= {each.id for each in told.by_id.values() if each.retirement is not None}
        names, self._unstamped, host = self._unstamped, set(), HostMounts()
        for name in sorted(names):
            async with self._logged(name, "stamped"):
                await self.raise_stamp(name, host=host)
        earlier = await asyncio.to_thread(self._removed.ids)
        if await self._follow(report := await super().report()):
            report = await super().report()
        removing = {*self._removing}
        removed = removing | await asyncio.to_thread(self._removed.ids)
        report = compared(report, told.by_id.values(), removed, self._retired)
        self._retired |= {*report.retired_ids}
        await asyncio.to_thread(self._removed.update, dropped=earlier.difference(report.removed_ids))
        return report

    async def _follow(self, report: VolumeReport) -> bool:
        """Retire and mark the directories that need it. Returns whether any record has changed."""
        before, told = self._records.changes, self._told()
        for each in report.volumes:
            async with self._logged(each.name, "retired or marked"):
                if retiring(told.named(each.name), each):
                    await self.make_way(each.name)
                elif next_mark(told.named(each.name), each):
                    await self._change(partial(self._records.change_mark, each.name, self._next_mark))
        return self._records.changes != before

    def _next_mark(self, directory: ReportedVolume | None) -> VolumeMark | None:
        told = self._told()
        return next_mark(told.named(directory.name), directory) if directory and told.is_current else None

    @asynccontextmanager
    async def _logged(self, name: str, what: str) -> AsyncIterator[None]:
        try:
            yield
        except (CoveyError, OSError) as error:  # the next report tries again
            if self._failures.is_new(line := f"volume {name} cannot be {what} now: {error}"):
                _log.warning("%s", line)

    # --- tasks ---

    async def use(self, container: User) -> User:
        """See `VolumeRecords.use`."""

        def admit(name: str, directory: ReportedVolume | None) -> VolumeMark | None:
            volume = self._told().for_mount(name, container.volume_ids, directory)
            return mark_of(volume) if volume and directory is None else self._next_mark(directory)

        await self._resume(*volume_names(container.mounts))
        return await self._change(partial(self._records.use, container, admit))

    async def find_unwritten(self, names: Collection[str], host: HostMounts) -> Collection[str]:
        """See `NodeVolumes.find_unwritten`. Unlike a change, it can be cancelled while the disk hangs."""
        found = await asyncio.to_thread(
            lambda: [name for name in names if self._records.is_unwritten(name, host)]
        )
        if len(found) < len(names):
            self.changed.set()
        return found

    # --- stamps ---

    def note_writers(self, names: Collection[str]) -> None:
        """See `NodeVolumes.note_writers`."""
        told = self._told()
        self._unstamped.update(filter(told.in_use, names))
        if self._unstamped or any(each.retirement for name in names for each in told.named(name)):
            self.changed.set()

    async def raise_stamp(
        self, name: str, *, for_snapshot: bool = False, host: HostMounts | None = None
    ) -> VolumeMark:
        """Raise the stamp of a directory if it has no fault, and return its mark. The next report has it."""

        def raised(directory: ReportedVolume | None) -> VolumeMark | None:
            told = self._told()
            volume = told.in_use(name) if told.is_current else None
            if volume is None or volume.is_remote or directory is None or fault_of(volume, directory):
                return None
            mark = self._next_mark(directory) or directory.mark
            if mark is None or mark.id != volume.id:
                return None
            return replace(mark, stamp=snapshot_stamp(mark.stamp) if for_snapshot else mark.stamp + 1)

        return await asyncio.to_thread(self._records.change_mark, name, raised, host)

    async def require_marks(
        self, expected: Mapping[str, VolumeMark], *, stamp: int | None = None
    ) -> list[VolumeMark]:
        """See `NodeVolumes.require_marks`."""

        def choose(name: str, directory: ReportedVolume | None) -> VolumeMark | None:
            self._told().require_expected(name, expected[name], directory)
            mark = self._next_mark(directory) or (directory.mark if directory else None)
            if stamp is None or mark is None or mark.id != expected[name].id:
                return None
            return replace(mark, stamp=max(mark.stamp + 1, stamp))

        marks = list[VolumeMark]()
        for name in sorted(expected):
            await self._resume(name)
            files_now = "" if stamp is None else await asyncio.to_thread(self._volumes.fingerprint, name)
            try:
                with disk_errors(name, "compared"):
                    await self._change(
                        partial(self._records.require_data, name)
                    )  # its error names the remedies
                    marks.append(
                        await self._change(partial(self._records.change_mark, name, partial(choose, name)))
                    )
            except VolumeLost:
                self.changed.set()
                raise
            if stamp is not None:
                await asyncio.to_thread(
                    self._records.note_saving, name, files_now, max(stamp, marks[-1].stamp)
                )
        return marks

    # --- new files ---

    async def create(self, volume: VolumeRecord) -> VolumeRecord:
        """See `NodeVolumes.create`."""
        if not self._busy.get(volume.name):  # a restore has made way before
            await self.make_way(volume.name)
        return await super().create(volume)

    async def _prepare_restore(self, name: str) -> None:
        await self.make_way(name)

    def _restored_mark(
        self, name: str, wanted: VolumeMark | None, trashed: VolumeMark | None
    ) -> VolumeMark | None:
        volume, directory = self._told().in_use(name), self._records.identify(name)
        marks = [each for each in (wanted, volume and mark_of(volume), directory and directory.mark) if each]
        if wanted is None and volume is None and trashed is not None:
            return trashed
        return mark_above(marks[0].id, marks) if marks and marks[0].id else None

    # --- removals and retirements ---

    async def remove(
        self, name: str, uses: int, cause: str = "remove", *, keep: bool = True
    ) -> Disposal | None:
        """See `NodeVolumes.remove`. A volume of which nothing is left here is removed by telling the managers."""
        with disk_errors(name, "removed"):
            directory = await asyncio.to_thread(self._records.identify, name)
        told = self.told().named(name)
        if directory is not None and (owner := owner_of(told, directory)) is not None:
            ids = [owner.id]
        else:
            ids = [each.id for each in told if each.state is not VolumeState.NEW]
        if directory is None and self.told().in_use(name) is None:
            ids = []
        return await uncancelled(self._remove_told(name, uses, cause if keep else None, ids))

    async def _remove_told(self, name: str, uses: int, cause: str | None, ids: list[str]) -> Disposal | None:
        disposal = None
        self._removing += ids  # a report must not find the directory gone without them
        try:
            with suppress(NotFound) if ids else nullcontext():
                disposal = await self.remove_as(name, uses, RemovalTerms(cause, is_requested=bool(cause)))
            await self._change(partial(self._removed.update, ids))
        finally:
            for id in ids:
                self._removing.remove(id)
            self.changed.set()
        return disposal

    async def make_way(self, name: str) -> None:
        """Retire the directory of a name, if this node was told to. Raises `VolumeAwaited` if it cannot do so now."""
        told = self._told()
        if (
            is_folder(name)
            or not told.is_current
            or all(each.retirement is None for each in told.named(name))
        ):
            return
        async with self._retiring:
            try:
                with disk_errors(name, "retired"):
                    await self._resume(name)
                    await self._retire(name)
            except NotMounted:
                raise
            except CoveyError as error:
                raise VolumeAwaited(
                    f"the old files of volume {name} must go to the trash first: {error}"
                ) from error

    async def _retire(self, name: str) -> None:
        uses, directory = self.uses(name), await asyncio.to_thread(self._records.identify, name)
        told = self._told().named(name)
        if directory is not None and (volume := retiring(told, directory)) is not None:
            record = await asyncio.to_thread(self._records.read, name)
            if record is not None and record.options:  # its files are elsewhere, and only this leads to them
                own = replace(directory.mark or VolumeMark(), id=volume.id)
                await self._change(partial(self._records.change_mark, name, lambda _: own))
            elif await self.holders.is_held(name, self._volumes.named(name)):
                raise Unavailable("a container still has them")
            else:
                await self.remove_as(name, uses, await asyncio.to_thread(self._terms, volume, directory))
        self._retired |= {each.id for each in told if each.retirement is not None}
        self.changed.set()

    def _terms(self, volume: Volume, directory: ReportedVolume) -> RemovalTerms:
        """Say how the trash is to keep a directory that goes for the retirement of `volume`."""
        how = volume.retirement
        assert how is not None, "`retiring` has chosen it"
        if directory.lost or not is_directory_of(directory, volume):  # nobody knows what these files are
            return RemovalTerms(OLD_COPY_CAUSE, is_permanent=True)
        is_permanent = how.is_permanent or how.unsent_since_ns > 0
        if not (is_permanent or how.pinned_for) and self.is_spare(volume.name):
            return RemovalTerms()
        return RemovalTerms(
            UNSENT_CAUSE if how.unsent_since_ns else OLD_COPY_CAUSE,
            files_ns=volume.left_ns,
            is_marked=bool(how.pinned_for),
            is_permanent=is_permanent,
            volume_id=volume.id,
            position=retired_position(
                volume,
                directory.mark,
                is_as_sent=self.is_as_sent(volume.name),
                saved_stamp=self._saved_stamp(volume.name),
            ),
        )

    def _saved_stamp(self, name: str) -> int:
        """Return the stamp from which on copies have all the present files of a volume; 0 if there may be none."""
        record = self._records.read(name)
        return (
            record.saved_stamp
            if record and record.saved and record.saved == self._volumes.fingerprint(name)
            else 0
        )
