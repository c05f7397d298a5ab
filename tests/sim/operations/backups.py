"""Promises about scheduled backups. `destination` makes the backups, and `backup_commands` has the commands."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from covey.model.specs import Retention
from tests.sim.checkers import InvariantViolation
from tests.sim.operations.destination import Snapshot
from tests.sim.operations.promise import Promise
from tests.sim.operations.stack import volume_of
from tests.sim.operations.told import Told

_MB = 1_000_000


class AdviceCostsNoBackup(Promise):
    """The backup that an error advises never removes the one that is to be restored."""

    def on_retention(self, name: str, keep: Retention, removed: Sequence[Snapshot]) -> None:
        if self.world.destination.made[name][-1].by_hand and self.world.to_restore in removed:
            raise InvariantViolation(f"the advised backup of {name} removes the one that is to be restored")


class NewerRowsStay(Promise):
    """A backup of newer rows is never pushed out by one of older rows, unless somebody chose those."""

    def on_retention(self, name: str, keep: Retention, removed: Sequence[Snapshot]) -> None:
        new = self.world.destination.made[name][-1]
        for old in removed:
            if lost := old.rows - new.rows - self.world.disks.given_up:
                raise InvariantViolation(
                    f"backup {old.id} of {name} is pushed out by {new.id}, which lacks {len(lost)} of its rows"
                )


class RulesCountApart(Promise):
    """The `keep-` rules count only whole backups, and those by hand apart from scheduled ones."""

    def on_retention(self, name: str, keep: Retention, removed: Sequence[Snapshot]) -> None:
        count = keep.last or 1  # a run is within one hour, whose last backup each other rule keeps
        for by_hand, kind in ((True, "by hand"), (False, "scheduled")):
            made = [each for each in self.world.destination.made[name] if each.by_hand is by_hand]
            if lost := [each.id for each in made[-count:] if each in removed]:
                raise InvariantViolation(f"series {name} has lost the good backups {lost}, the last {kind}")


class TheLastGoodBackupStays(Promise):
    """The last backup before a restore, a start on other data, or a shrinking to less than half stays for 30 days.

    A shrinking protects no backup below 1 MB. No run lasts until the first one's end.
    """

    def __init__(self, world) -> None:
        super().__init__(world)
        self._protected: dict[Snapshot, str] = {}

    def on_retention(self, name: str, keep: Retention, removed: Sequence[Snapshot]) -> None:
        *earlier, new = self.world.destination.made[name]
        for last in earlier[-1:]:
            if last.size_bytes >= _MB and 2 * new.size_bytes < last.size_bytes:
                self._protected[last] = "a shrinking"
            if last.rows and new.origin != last.origin:
                self._protected[last] = "a restore or a start on other data"
        for each in removed:
            if cause := self._protected.get(each):
                raise InvariantViolation(f"series {name} has lost {each.id}, its last backup before {cause}")


class ARunSavesItsMoment(Promise):
    """A `backup run` that succeeds names a backup with all rows that were committed when it was typed."""

    def on_backup_run(self, name: str, id: str, rows: frozenset[str]) -> None:
        made = next((each for each in self.world.destination.made[name] if each.id == id), None)
        if made is None:
            raise InvariantViolation(f"`backup run` succeeds with {id!r}, which is no backup of {name}")
        if lost := rows - made.rows - self.world.disks.given_up:
            raise InvariantViolation(
                f"`backup run` succeeds with {id}, which lacks {len(lost)} rows of its moment"
            )


class ASeriesHasOneHistory(Promise):
    """No superseded copy is saved, and a task that has left its data begins a new series."""

    def __init__(self, world) -> None:
        super().__init__(world)
        # By service. They are reported at the end, so that a run first shows which backups that costs.
        self._breaks: dict[str, list[str]] = defaultdict(list)

    def on_backup(self, name: str, snapshot: Snapshot) -> None:
        made, disks, source = self.world.destination.made[name], self.world.disks, snapshot.source
        if made and (lost := made[-1].rows - snapshot.rows - disks.given_up):
            self._breaks[source.service].append(
                f"goes on with a copy that lacks {len(lost)} rows of series {name}"
            )
        if disks.committed[source.volume] - snapshot.rows and source.service not in disks.may_leave:
            raise InvariantViolation(f"series {name} gets a backup of a superseded copy")

    def eventually(self, told: Told) -> Iterator[str]:
        return iter(self._breaks[told.name])


class DrillsTouchNoBackups(Promise):
    """After a restore of the cluster no backup is made, and so none is removed, until somebody resumes."""

    def on_backup(self, name: str, snapshot: Snapshot) -> None:
        if self.world.is_drill:
            raise InvariantViolation(f"series {name} is written to while the cluster is paused")


class RowsGetSaved(Promise):
    """The rows of a service get into a backup, by its schedule or the default, unless it says `none`."""

    def eventually(self, told: Told) -> Iterator[str]:
        world, volume = self.world, volume_of(told.asked)
        is_saved = told.asked.backup or (world.default_schedule and volume and not told.asked.no_backup)
        if is_saved and world.running(told) and not (world.is_drill or world.is_stuck(told)):
            found = world.destination.newest(volume)
            if found is None or world.disks.committed[volume] - found[1].rows:
                yield "has rows that are in no backup"
