"""The destination of backups, and the leader's loop that writes to it, without restic.

It calls the product's pure functions as `manager/backups/runner/attempts.py` does. A backup has the rows of its volume.
"""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC
from functools import partial
from random import Random
from typing import TYPE_CHECKING

from msgspec.structs import replace

from covey.backups.retention import expired, in_order, next_backup
from covey.backups.tags import backup_of, tags_of
from covey.errors import CoveyError
from covey.model.backups import Backup, SeriesEntry
from covey.model.objects import BackupSource, VolumeMark
from covey.model.volume_marks import mark_of
from manager.backups.planner import (
    BackupAttempt,
    BackupPlanner,
    record_end,
    record_saved_marks,
    record_success,
    stamp_attempt,
)
from manager.backups.sources import BackupItem, was_replaced
from manager.store.draft import Draft
from manager.store.transaction import Commit
from tests.sim.clock import EPOCH_MS
from tests.sim.manager import Manager

if TYPE_CHECKING:
    from tests.sim.operations.world import OperatorWorld

ADDRESS = "s3:there"
_PLAN_MS = 700
_HOLD_MS = 300
_AHEAD_MS = 3 * 3_600_000  # of a clock that is wrong for one backup


@dataclass(eq=False)
class Snapshot:
    """What a node has written. It gets its `tags` once the leader has heard that the producer succeeded.

    `rows`, `origin` (see `Disks`) and `by_hand` are what has really happened. The product sees none of them.
    """

    id: str
    at_ns: int
    source: BackupSource
    size_bytes: int
    rows: frozenset[str]
    origin: str
    by_hand: bool
    tags: Sequence[str] = ()


class Destination:
    """The series by name, and the loop that writes them. `made` has all whole backups that there ever were, in order."""

    ahead_chances = (0.0, 0.0, 0.15)

    def __init__(self, world: "OperatorWorld") -> None:
        self.world = world
        self.series: dict[str, list[Snapshot]] = defaultdict(list)
        self.made: dict[str, list[Snapshot]] = defaultdict(list)
        self.busy: dict[str, BackupAttempt] = {}
        self._rng = Random(f"{world.seed} backups")
        self._ahead_chance = self._rng.choice(self.ahead_chances)
        self._term: object = None
        self._planner = BackupPlanner()
        self._is_planning = False
        self._held_until_ms: dict[str, float] = {}
        self._last: dict[str, tuple[str, Snapshot]] = {}  # by volume

    def newest(self, volume: str) -> tuple[str, Snapshot] | None:
        """Find the last whole backup of a volume, and its series."""
        return self._last.get(volume)

    def whole(self, name: str) -> list[Snapshot]:
        return [each for each in self.series[name] if each.tags]

    def listed(self, name: str) -> SeriesEntry:
        """Return a series as the catalog lists it."""
        backups = (backup_of(each.id, each.at_ns, each.tags) for each in self.whole(name))
        return SeriesEntry(name, self.series[name][-1].source, backups=tuple(in_order(backups)))

    def _backups(self, name: str) -> Sequence[Backup]:
        return self.listed(name).backups if self.series.get(name) else ()

    def hold(self, name: str) -> None:
        """Cancel the attempt of a series, and begin none for a moment, as `DestinationAccess.holding` does."""
        self.busy.pop(name, None)
        self._held_until_ms[name] = self.world.clock.now_ms + _HOLD_MS

    def _held(self) -> list[str]:
        return [name for name, until_ms in self._held_until_ms.items() if until_ms > self.world.clock.now_ms]

    def plan(self) -> None:
        """Plan now, and from now on."""
        world, leader = self.world, self.world.leader()
        world.clock.after(_PLAN_MS, self.plan)
        if leader is None or leader.leading is None or world.restoring:
            return
        if leader.leading is not self._term:
            self._term, self._planner, self.busy = leader.leading, BackupPlanner(), {}
        elif self._is_planning:
            return
        begun, term = list[BackupAttempt](), self._term

        def change(draft: Draft) -> None:
            busy = dict.fromkeys(self._held()) | {name: each.item for name, each in self.busy.items()}
            begun[:] = self._planner.plan(draft, busy, int(world.clock.now_ms), leader.wall_ns())

        def begin(result: Commit | Exception) -> None:
            if self._leads(leader, term):
                self._is_planning = False
                for attempt in begun if isinstance(result, Commit) else ():
                    if attempt.series.id not in self._held():
                        self._begin(leader, attempt)

        self._is_planning = True
        leader.update(change, begin, retries=0)

    def _leads(self, leader: Manager, term: object) -> bool:
        return leader.core is not None and leader.leading is term is self._term and not self.world.restoring

    def _begin(self, leader: Manager, attempt: BackupAttempt) -> None:
        """Store the stamp of an attempt, and then call its node."""
        name, term, stamped = attempt.series.id, self._term, [attempt]
        self.busy[name] = attempt

        def stamp(draft: Draft) -> None:
            if not attempt.obstacle:
                stamped[0] = stamp_attempt(draft, attempt, self._backups(name), leader.wall_ns())

        def call(result: Commit | Exception) -> None:
            if self._leads(leader, term) and self.busy.get(name) is attempt:
                self.busy[name] = (
                    stamped[0] if isinstance(result, Commit) else attempt._replace(obstacle=str(result))
                )
                self._save(leader, self.busy[name])

        leader.update(stamp, call)

    def _save(self, leader: Manager, attempt: BackupAttempt) -> None:
        world, name, item = self.world, attempt.series.id, attempt.item
        snapshot, marks = None, None
        if not attempt.obstacle and world.agent(item.node_id).running:
            marks = self._raise_stamps(attempt)
        if marks is not None:
            snapshot = self._read(attempt)
            world.trace(f"      backup {snapshot.id} of {name} on {item.node_id} begins")
            for promise in world.promises:
                promise.on_backup(name, snapshot)
            self.series[name].append(snapshot)  # restic keeps what has come, whatever becomes of the producer
        end = partial(self._end, leader, self._term, attempt, snapshot, marks or ())
        world.clock.after(self._rng.uniform(100, self._rng.choice((1_500, 1_500, 4_000))), end)

    def _raise_stamps(self, attempt: BackupAttempt) -> list[VolumeMark] | None:
        """Do what the node does before it saves. None: it refuses."""
        disk, volumes = self.world.agent(attempt.item.node_id).host.disk, attempt.item.volumes
        try:
            for volume in volumes:
                disk.require(volume.name, mark_of(volume))
        except CoveyError as refusal:
            self.world.trace(f"      {attempt.item.node_id} refuses a backup: {refusal}")
            return None
        return [
            disk.raise_stamp(each.name, mark.stamp) for each, mark in zip(volumes, attempt.marks, strict=True)
        ]

    def _read(self, attempt: BackupAttempt) -> Snapshot:
        rows, size_bytes, origin = self._files(attempt.item)
        ahead_ms = _AHEAD_MS if self._rng.random() < self._ahead_chance else 0
        return Snapshot(
            id=f"{self._rng.getrandbits(32):08x}",
            at_ns=int((EPOCH_MS + self.world.clock.now_ms + ahead_ms) * 1e6),
            source=attempt.item.source,
            size_bytes=size_bytes,
            rows=rows,
            origin=origin,
            by_hand=attempt.series.wanted > attempt.series.finished,
        )

    def _files(self, item: BackupItem) -> tuple[frozenset[str], int, str]:
        """Return the rows, the size and the origin of what is to be saved."""
        disks, copy = self.world.disks, (item.node_id, item.source.volume)
        return disks.rows[copy], disks.size_of(disks.rows[copy]), disks.origins.get(copy, "")

    def _end(
        self,
        leader: Manager,
        term: object,
        attempt: BackupAttempt,
        snapshot: Snapshot | None,
        marks: Sequence[VolumeMark],
    ) -> None:
        """The node has answered, or not. Store its stamps before any backup expires."""
        world = self.world
        if not self._leads(leader, term) or self.busy.get(attempt.series.id) is not attempt:
            return
        has_failed = not world.faults_stopped and self._rng.random() < 0.2
        if snapshot is None or has_failed or not world.agent(attempt.item.node_id).running:
            self._record(leader, term, attempt, None)
            return
        leader.update(
            partial(record_saved_marks, item=attempt.item, marks=marks),
            lambda result: self._record(
                leader, term, attempt, snapshot if isinstance(result, Commit) else None
            ),
        )

    def _record(
        self, leader: Manager, term: object, attempt: BackupAttempt, snapshot: Snapshot | None
    ) -> None:
        name = attempt.series.id
        if not self._leads(leader, term) or self.busy.get(name) is not attempt:
            return
        made = snapshot and self._commit(leader, attempt, snapshot)

        # The pause after a failure is left out: it can be longer than a run.
        def record(draft: Draft) -> None:
            if made is not None:
                record_success(draft, attempt, ADDRESS, made)
            record_end(draft, attempt, "" if made else attempt.obstacle or "it has failed", failed=not made)

        busy = self.busy
        leader.update(record, lambda _: busy.get(name) is attempt and busy.pop(name))

    def _commit(self, leader: Manager, attempt: BackupAttempt, snapshot: Snapshot) -> Backup:
        """Mark a snapshot as whole, and forget what has expired or is not whole."""
        name, policy = attempt.series.id, attempt.policy
        database = "" if snapshot.source.volume else attempt.item.spec.backup_database
        saved = Backup(snapshot.id, snapshot.at_ns, snapshot.size_bytes, database=database)
        made = next_backup(
            replace(
                saved, by_hand=attempt.by_hand, generation=attempt.item.generation, marks=tuple(attempt.marks)
            ),
            self.listed(name).backups,
            guards_size=not policy.no_shrink_guard,
            was_replaced=was_replaced(leader.tables, attempt.item),
            gone_back=attempt.gone_back,
        )
        snapshot.tags = tags_of(made)
        self.made[name].append(snapshot)
        self._last[snapshot.source.volume] = name, snapshot
        old = {each.id for each in expired(self.listed(name).backups, policy.keep, UTC, made.id)}
        removed = [each for each in self.whole(name) if each.id in old]
        self.series[name] = [each for each in self.whole(name) if each.id not in old]
        self.world.trace(f"      backup {snapshot.id} is whole, and removes {[each.id for each in removed]}")
        for promise in self.world.promises:
            promise.on_retention(name, policy.keep, removed)
        return made
