"""Scheduled backups: the leader's loop without restic, the operator's commands, and the promises.

The planner, the choice of what to forget, and the plan of a restore are the product's. A backup has the rows of its copy.
"""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from random import Random
from typing import TYPE_CHECKING

from covey.backups.io import catalog
from covey.backups.io.restic import ResticSnapshot
from covey.backups.selection import ChosenBackup
from covey.model.backups import Backup, SeriesEntry
from covey.model.objects import BackupSource, VolumeLocation
from manager.backups.planner import BackupAttempt, BackupPlanner, record_end, record_success, request_backups
from manager.backups.restore_plan import note_written, plan_restore
from manager.control import clusters
from manager.control.volumes.empty_start import start_empty
from manager.store.draft import Draft
from manager.store.transaction import Commit
from tests.sim.checkers import InvariantViolation
from tests.sim.manager import Manager
from tests.sim.operations.promise import Promise
from tests.sim.operations.stack import KEEP_LAST, volume_of
from tests.sim.operations.told import Told, Typed

if TYPE_CHECKING:
    from tests.sim.operations.operator import Operator
    from tests.sim.operations.world import OperatorWorld

ADDRESS = "s3:there"
_PLAN_MS = 700


@dataclass
class Snapshot:
    """What a node has written. It is `whole` once the leader has heard that the producer succeeded."""

    id: str
    at_ns: int
    source: BackupSource
    rows: frozenset[str]
    whole: bool = False

    def in_restic(self) -> ResticSnapshot:
        return ResticSnapshot(self.id, datetime.fromtimestamp(self.at_ns / 1e9, UTC), ("whole",) * self.whole)


class Destination:
    """The series by name, and the loop that writes them. `made` has all whole backups that there ever were."""

    def __init__(self, world: "OperatorWorld") -> None:
        self.world = world
        self.series: dict[str, list[Snapshot]] = defaultdict(list)
        self.made: dict[str, list[Snapshot]] = defaultdict(list)
        self._rng = Random(f"{world.seed} backups")
        self._term: object = None
        self._planner = BackupPlanner(self._rng)
        self._busy: dict[str, BackupAttempt] = {}
        self._is_planning = False

    def newest(self, volume: str) -> tuple[str, Snapshot] | None:
        """Find the last whole backup of a volume, and its series."""
        found = ((name, each) for name, some in self.series.items() for each in some if each.whole)
        return max((e for e in found if e[1].source.volume == volume), key=lambda e: e[1].at_ns, default=None)

    def plan(self) -> None:
        """Plan now, and from now on."""
        world, leader = self.world, self.world.leader()
        world.clock.after(_PLAN_MS, self.plan)
        if leader is None or leader.leading is None or world.restoring:
            return
        if leader.leading is not self._term:
            self._term, self._planner, self._busy = leader.leading, BackupPlanner(self._rng), {}
        elif self._is_planning:
            return
        begun, term = list[BackupAttempt](), self._term

        def change(draft: Draft) -> None:
            busy = {name: each.feed for name, each in self._busy.items()}
            begun[:] = self._planner.plan(draft, busy, int(world.clock.now_ms), leader.wall_ns())

        def begin(result: Commit | Exception) -> None:
            if self._leads(leader, term):
                self._is_planning = False
                for attempt in begun if isinstance(result, Commit) else ():
                    self._begin(leader, attempt)

        self._is_planning = True
        leader.update(change, begin, retries=0)

    def _leads(self, leader: Manager, term: object) -> bool:
        return leader.core is not None and leader.leading is term is self._term and not self.world.restoring

    def _begin(self, leader: Manager, attempt: BackupAttempt) -> None:
        world, name, feed = self.world, attempt.series.id, attempt.feed
        self._busy[name], snapshot = attempt, None
        if not attempt.obstacle and world.agent(feed.node_id).running:
            rows = world.disks.rows[feed.node_id, feed.source.volume]
            at_ns = int(world.clock.now_ms * 1e6)
            snapshot = Snapshot(f"{self._rng.getrandbits(32):08x}", at_ns, feed.source, rows)
            world.trace(f"      backup of {name} on {feed.node_id} begins")
            for promise in world.promises:
                promise.on_backup(name, snapshot)
            self.series[name].append(snapshot)  # restic keeps what has come, whatever becomes of the producer
        end = partial(self._end, leader, self._term, attempt, snapshot)
        world.clock.after(self._rng.uniform(100, 1_500), end)

    def _end(self, leader: Manager, term: object, attempt: BackupAttempt, snapshot: Snapshot | None) -> None:
        world, name = self.world, attempt.series.id
        if not self._leads(leader, term):
            return
        has_failed = not world.faults_stopped and self._rng.random() < 0.25
        if snapshot is not None and world.agent(attempt.feed.node_id).running and not has_failed:
            snapshot.whole = True
            self.made[name].append(snapshot)
            listed = [each.in_restic() for each in self.series[name]]
            old = catalog.to_forget(listed, attempt.policy.keep, UTC, snapshot.id)
            self.series[name] = [each for each in self.series[name] if each.id not in old]

        # The pause after a failure is left out: it can be longer than a run.
        def record(draft: Draft) -> None:
            if is_good := snapshot is not None and snapshot.whole:
                record_success(draft, attempt, ADDRESS, Backup(snapshot.id, leader.wall_ns()))
            record_end(draft, attempt, "" if is_good else "it has failed", failed=not is_good)

        busy = self._busy
        leader.update(record, lambda _: busy.pop(name))


# --- commands ---


def _has_backups(_: object, spec) -> bool:
    return spec.backup is not None


def run(operator: "Operator", draft: Draft) -> Typed | None:
    if (service := operator.choose(draft, _has_backups)) is None:
        return None
    request_backups(draft, service, operator.rng, operator.now_ns)
    return Typed("backup run")


def resume(operator: "Operator", draft: Draft) -> Typed | None:
    if not operator.world.is_drill:
        return None
    clusters.resume(draft)
    return Typed("resume")


def lose_everything(operator: "Operator", draft: Draft) -> Typed | None:
    """Lose all managers and all volumes. The last state is restored, and the old nodes are removed."""
    world = operator.world
    if world.backup is None or any(manager.core is None for manager in world.managers.values()):
        return None
    if not all(agent.running for agent in world.agents):
        return None
    operator.follow_up(recover, chance=0.5, within_ms=15_000)
    return Typed("restore on blank hosts", then=partial(world.restore, blank=True))


def recover(operator: "Operator", draft: Draft) -> Typed | None:
    """Answer a task whose data is on no node: restore the last backup, or start empty if there is none."""
    world = operator.world

    def is_lost(service, spec) -> bool:
        return world.waits_for_data(world.told[service.name]) and not world.disks.newest(volume_of(spec))

    if (service := operator.choose(draft, is_lost)) is None:
        return None
    volume = volume_of(world.told[service.name].asked)
    if (found := world.destination.newest(volume)) is None:
        start_empty(draft, service.id)
        return Typed("start --empty", service.name)
    name, snapshot = found
    chosen = ChosenBackup(SeriesEntry(name, snapshot.source), Backup(snapshot.id))
    # A blank host keeps its id and its records here, so it may report that a task has run on a volume that it lacks.
    # The managers believe that, and ask for --force.
    believed = any(
        each.name == volume and each.used and not (each.reported or each.unconfirmed)
        for each in draft.all(VolumeLocation)
    )
    plan = plan_restore(draft, [chosen], "", "", force=believed)
    note_written(draft, plan, plan.volumes[0], is_whole=True)

    def write() -> None:
        world.disks.rows[plan.node.id, volume] = world.disks.committed[volume] = snapshot.rows
        (agent := world.agent(plan.node.id)).host.volumes.add(volume)
        if agent.running:
            agent.list_volumes()

    return Typed("backup restore", f"{name} on {plan.node.id}", then=write)


# --- promises ---


class OnlyWholeBackupsCount(Promise):
    """A backup whose producer has failed pushes out no good one: a series has the last whole ones that it is to keep."""

    def on_commit(self, commit: Commit) -> None:
        destination = self.world.destination
        for name, made in destination.made.items():
            if lost := [each.id for each in made[-KEEP_LAST:] if each not in destination.series[name]]:
                raise InvariantViolation(f"series {name} has lost the good backups {lost}")


class ASeriesHasOneHistory(Promise):
    """No superseded copy is saved, and a task that has left its data begins a new series."""

    def on_backup(self, name: str, snapshot: Snapshot) -> None:
        made = self.world.destination.made[name]
        if made and (lost := made[-1].rows - snapshot.rows):
            raise InvariantViolation(f"series {name} goes on with a copy that lacks {len(lost)} of its rows")
        disks, source = self.world.disks, snapshot.source
        if disks.committed[source.volume] - snapshot.rows and source.service not in disks.may_leave:
            raise InvariantViolation(f"series {name} gets a backup of a superseded copy")


class DrillsTouchNoBackups(Promise):
    """After a restore of the cluster no backup is made, and so none is removed, until somebody resumes."""

    def on_backup(self, name: str, snapshot: Snapshot) -> None:
        if self.world.is_drill:
            raise InvariantViolation(f"series {name} is written to while the cluster is paused")


class RowsGetSaved(Promise):
    """The rows of a service with backups get into one."""

    def eventually(self, told: Told) -> Iterator[str]:
        world, volume = self.world, volume_of(told.asked)
        if told.asked.backup and world.running(told) and not (world.is_drill or world.is_stuck(told)):
            found = world.destination.newest(volume)
            if found is None or world.disks.committed[volume] - found[1].rows:
                yield "has rows that are in no backup"
