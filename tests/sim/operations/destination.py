"""The destination of backups, the nodes that write to it, and the loop of the leader.

The product's planner and its `Attempts` decide everything; `catalog` has what they call.
A backup has the rows of its volume.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Coroutine, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from functools import partial
from random import Random
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest
from msgspec.structs import replace

from covey import limits
from covey.backups.retention import in_order
from covey.backups.tags import backup_of, tags_of
from covey.errors import CoveyError, Unavailable
from covey.io import call_errors
from covey.model.backups import Backup, SeriesEntry
from covey.model.objects import BackupSource, VolumeMark
from covey.v1 import backups_pb2 as pb
from covey.v1 import objects_pb2
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.wire.codec import from_message, to_message
from manager.backups.planner import BackupAttempt, BackupPlanner
from manager.backups.runner import attempts
from manager.backups.sources import BackupItem
from manager.store.draft import Draft
from manager.store.transaction import Commit
from tests.sim.clock import EPOCH_MS
from tests.sim.manager import Manager
from tests.sim.operations.catalog import Access, Catalog, LeaderStore, NodeAnswer, Restic
from tests.sim.standbys.coroutines import Resume, Suspension, spawn

if TYPE_CHECKING:
    from tests.sim.operations.world import OperatorWorld

_PLAN_MS = 700
_HOLD_MS = 300
_AHEAD_MS = 3 * 3_600_000  # of a clock that is wrong for one backup
_LIMITS = {
    "backup_retry_first_ms": 200,
    "backup_retry_most_ms": 1_000,
}  # the real pauses are longer than a run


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
    """The series by name, and the loop that writes them. `made` has all whole backups that there ever were, in order.

    `busy` has the running attempts, and None for a check.
    """

    ahead_chances = (0.0, 0.0, 0.15)

    def __init__(self, world: "OperatorWorld") -> None:
        self.world = world
        self.entries: dict[str, SeriesEntry] = {}
        self.series: dict[str, list[Snapshot]] = defaultdict(list)
        self.made: dict[str, list[Snapshot]] = defaultdict(list)
        self.busy: dict[str, BackupAttempt | None] = {}
        self._rng = Random(f"{world.seed} backups")
        self._ahead_chance, self._ahead_ms = self._rng.choice(self.ahead_chances), 0
        self._term: object = None
        self._planner = BackupPlanner()
        self._attempts: Any = None
        self._is_planning = False
        self._work: dict[str, object] = {}  # by series: the coroutine that may go on
        self._held_until_ms: dict[str, float] = {}
        self._last: dict[str, tuple[str, Snapshot]] = {}  # by volume

    @contextmanager
    def on_virtual_time(self) -> Iterator[None]:
        """Give the product's attempts this world's clock and restic. An unexpected error in them ends the run."""

        def now_ns() -> int:
            return int((EPOCH_MS + self.world.clock.now_ms + self.skew_ms() + self._ahead_ms) * 1e6)

        def end_run(what: str, error: Exception) -> None:
            raise error

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(attempts, "time", SimpleNamespace(time_ns=now_ns))
            patch.setattr(attempts, "asyncio", SimpleNamespace(timeout=nullcontext))
            patch.setattr(attempts, "Restic", Restic)
            patch.setattr(attempts.log, "disabled", True)
            patch.setattr(call_errors, "report", end_run)
            for name, value in _LIMITS.items():
                patch.setattr(limits, name, value)
            yield

    def skew_ms(self) -> float:
        """Return how far the leader's clock is off, apart from what is drawn for a single backup."""
        return 0.0

    # --- the storage ---

    def newest(self, volume: str) -> tuple[str, Snapshot] | None:
        """Find the last whole backup of a volume, and its series."""
        return self._last.get(volume)

    def whole(self, name: str) -> list[Snapshot]:
        return [each for each in self.series[name] if each.tags]

    def listed(self, name: str) -> SeriesEntry:
        """Return a series as the catalog lists it."""
        backups = (backup_of(each.id, each.at_ns, each.tags) for each in self.whole(name))
        return replace(self.entries[name], backups=tuple(in_order(backups)))

    def step(self, act: Callable[[], object]) -> Suspension:
        """Act on the storage, and answer after a moment. Now and then the request or its answer is lost."""

        def begin(resume: Resume) -> None:
            luck = 1.0 if self.world.faults_stopped else self._rng.random()
            result = act() if luck >= 0.01 else None
            result = result if luck >= 0.02 else Unavailable("the storage does not answer")
            self.world.clock.after(self._rng.uniform(1, 60), lambda: resume(result))

        return Suspension(begin)

    def tag(self, name: str, made: Backup) -> None:
        """Mark a snapshot as whole."""
        snapshot = next(each for each in self.series[name] if each.id == made.id)
        snapshot.tags = tags_of(made)
        self.made[name].append(snapshot)
        self._last[snapshot.source.volume] = name, snapshot
        self.world.trace(f"      backup {snapshot.id} is whole")
        self._tell_of_removal(name, [])

    def forget(self, name: str, ids: Collection[str]) -> None:
        """Remove these backups, and the snapshots that are not whole."""
        removed = [each for each in self.whole(name) if each.id in ids]
        self.series[name] = [each for each in self.whole(name) if each.id not in ids]
        if removed:
            self.world.trace(f"      series {name} loses {[each.id for each in removed]}")
            self._tell_of_removal(name, removed)

    def _tell_of_removal(self, name: str, removed: Sequence[Snapshot]) -> None:
        for promise in self.world.promises:
            promise.on_retention(name, self.busy[name].policy.keep, removed)

    # --- the leader: `BackupLoop`, without an event loop ---

    def hold(self, name: str) -> None:
        """Cancel the attempt of a series, and begin none for a moment, as `DestinationAccess.holding` does."""
        self.busy.pop(name, None)
        self._work.pop(name, None)
        self._held_until_ms[name] = self.world.clock.now_ms + _HOLD_MS

    def _held(self) -> list[str]:
        return [name for name, until_ms in self._held_until_ms.items() if until_ms > self.world.clock.now_ms]

    def _items(self) -> dict[str, BackupItem | None]:
        return dict.fromkeys(self._held()) | {name: each and each.item for name, each in self.busy.items()}

    def plan(self) -> None:
        """Plan now, and from now on."""
        world, leader = self.world, self.world.leader()
        world.clock.after(_PLAN_MS, self.plan)
        if leader is None or leader.leading is None or world.restoring:
            return
        if leader.leading is not self._term:
            self._term, self._planner, self.busy, self._work = leader.leading, BackupPlanner(), {}, {}
            store: Any = LeaderStore(leader)
            self._attempts = attempts.Attempts(store, Access(store, Catalog(self)), self._call_node, None)
        elif self._is_planning:
            return
        begun, term, now_ms = list[BackupAttempt](), self._term, int(world.clock.now_ms)
        if None not in self.busy.values() and (
            due := self._planner.begin_check(leader.tables, self._items(), now_ms, leader.wall_ns())
        ):
            self._start(leader, due[0].id, None, partial(self._attempts.check, *due))

        def change(draft: Draft) -> None:
            begun[:] = self._planner.plan(draft, self._items(), now_ms, leader.wall_ns())

        def begin(result: Commit | Exception) -> None:
            if self._leads(leader, term):
                self._is_planning = False
                for attempt in begun if isinstance(result, Commit) else ():
                    if attempt.series.id not in self._items():
                        self._start(leader, attempt.series.id, attempt, partial(self._back_up, attempt))

        self._is_planning = True
        leader.update(change, begin, retries=0)

    def _leads(self, leader: Manager, term: object) -> bool:
        return leader.core is not None and leader.leading is term is self._term and not self.world.restoring

    def _start(
        self,
        leader: Manager,
        name: str,
        attempt: BackupAttempt | None,
        work: Callable[[], Coroutine[Any, Any, None]],
    ) -> None:
        async def run() -> None:
            await work()
            del self.busy[name], self._work[name]

        term, running = self._term, run()
        self.busy[name], self._work[name] = attempt, running
        spawn(
            self.world.clock,
            running,
            lambda: not self._leads(leader, term) or self._work.get(name) is not running,
        )

    async def _back_up(self, attempt: BackupAttempt) -> None:
        self._ahead_ms = _AHEAD_MS if self._rng.random() < self._ahead_chance else 0
        if not await self._attempts.back_up(attempt):
            self._planner.note_failure(attempt, int(self.world.clock.now_ms))

    # --- the nodes ---

    def _call_node(self, request: NodeCallRequest) -> Any:
        return NodeAnswer(Suspension(partial(self._save, request)))

    def _answers(self, node_id: str) -> bool:
        return self.world.agent(node_id).running

    def _save(self, request: NodeCallRequest, resume: Resume) -> None:
        world, node, save = self.world, request.node_id, request.save_backup
        if not self._answers(node):
            resume(Unavailable("it does not answer"))
            return
        try:
            marks = self._raise_stamps(node, save)
        except CoveyError as refusal:
            world.trace(f"      {node} refuses a backup: {refusal}")
            resume(refusal)
            return
        snapshot = self._read(name := save.repository.address, save.at_ns)
        world.trace(f"      backup {snapshot.id} of {name} on {node} begins")
        for promise in world.promises:
            promise.on_backup(name, snapshot)
        self.series[name].append(snapshot)  # restic keeps what has come, whatever becomes of the producer
        saved = pb.SavedBackup(snapshot_id=snapshot.id, size_bytes=snapshot.size_bytes, marks=marks)

        def end() -> None:
            has_failed = (not world.faults_stopped and self._rng.random() < 0.2) or not world.agent(
                node
            ).running
            resume(Unavailable("it has failed") if has_failed else NodeCallResponse(saved_backup=saved))

        world.clock.after(self._rng.uniform(100, self._rng.choice((1_500, 1_500, 4_000))), end)

    def _raise_stamps(self, node: str, save: pb.SaveBackup) -> list[objects_pb2.VolumeMark]:
        """Do what the node does before it saves."""
        disk, names = self.world.agent(node).host.disk, sorted(save.expected)
        for name in names:
            disk.require(name, from_message(save.expected[name], VolumeMark))
        return [to_message(disk.stamp_to_save(name, save.stamp), objects_pb2.VolumeMark) for name in names]

    def _read(self, name: str, at_ns: int) -> Snapshot:
        attempt = self.busy[name]
        rows, size_bytes, origin = self._files(attempt.item)
        return Snapshot(
            id=f"{self._rng.getrandbits(32):08x}",
            at_ns=at_ns,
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
