"""Promises about data. Each task with a named volume stands for a database: when it starts, it commits a row."""

from collections import defaultdict
from typing import TYPE_CHECKING

from covey.model.objects import Task
from manager.store.transaction import Commit
from tests.sim.checkers import InvariantViolation
from tests.sim.containers import RunningContainer
from tests.sim.host import behavior_of
from tests.sim.operations.promise import Promise
from tests.sim.operations.stack import image_of, volume_of
from tests.sim.operations.told import Typed

if TYPE_CHECKING:
    from tests.sim.operations.world import OperatorWorld

_FIRST_BYTES = 3_000_000


class _Rows:
    """The rows on the disks of the hosts, by node and volume."""

    def __init__(self, world: "OperatorWorld") -> None:
        self._world = world

    def __getitem__(self, copy: tuple[str, str]) -> frozenset[str]:
        return self._world.agent(copy[0]).host.disk.rows_of(copy[1])


class Disks:
    """The rows in each copy of each volume, and those that the volume's service has committed.

    A row stands for a transaction, which may also delete data. The origin of a copy is its first row, or the restore
    that last wrote it. A move keeps the origin.
    """

    def __init__(self, world: "OperatorWorld") -> None:
        self._world, self.rows = world, _Rows(world)
        self.committed: dict[str, frozenset[str]] = defaultdict(frozenset)
        self.may_leave: set[str] = set()  # the services that were told to start empty
        self.origins: dict[tuple[str, str], str] = {}
        self.given_up: set[str] = set()  # the rows that somebody has chosen to do without
        self._written = dict[str, tuple[int, int]]()  # by row: its number, and its copy's size after it
        self._ever: dict[str, set[str]] = defaultdict(set)  # the rows of each volume

    def add_row(self, copy: tuple[str, str], row: str, growth: float = 1.0) -> None:
        if not self.rows[copy]:
            self.origins[copy] = row
        self._written[row] = len(self._written), int(self.size_of(self.rows[copy]) * growth)
        self._ever[copy[1]].add(row)
        self._world.agent(copy[0]).host.disk.write(copy[1], row)

    def size_of(self, rows: frozenset[str]) -> int:
        return max((self._written[row] for row in rows), default=(0, _FIRST_BYTES))[1]

    def choose(self, volume: str, rows: frozenset[str]) -> None:
        """Note that somebody wants the service to go on with these rows."""
        self.committed[volume] = rows
        self.given_up = (self.given_up | self._ever[volume]) - rows

    def newest(self, volume: str) -> list[str]:
        """List the nodes that have all rows of a volume."""
        copies = ((each.name, self.rows[each.name, volume]) for each in self._world.agents)
        return [node for node, rows in copies if rows and rows >= self.committed[volume]]


class DataHasOneHistory(Promise):
    """No task of a service or job starts on an older or empty copy of its volume, unless somebody has said so."""

    def on_command(self, typed: Typed, commit: Commit) -> None:
        if typed.verb == "start --empty":
            self.world.disks.may_leave.add(typed.name)

    def on_start(self, container: RunningContainer) -> None:
        spec, disks, task = container.revision.spec, self.world.disks, self.world.current(container.task)
        volume = volume_of(spec)
        if not volume or task is None or not task.desired_state.wants_up:
            return  # it was told to stop, and its agent does not know yet. No client reaches it
        copy = container.node, volume
        was_empty = not disks.rows[copy]
        if spec.one_off is None and (lost := disks.committed[volume] - disks.rows[copy]):
            if spec.name not in disks.may_leave:
                raise InvariantViolation(
                    f"{spec.name} starts on {'an empty' if was_empty else 'an old'} copy of {volume} on "
                    f"{container.node}, without {len(lost)} rows that {disks.newest(volume)} have"
                )
            disks.may_leave.discard(spec.name)
        disks.add_row(copy, self.world.new_name("row"))
        if spec.one_off is None:
            disks.committed[volume] = disks.rows[copy]


class RebalancingLeavesFiles(Promise):
    """Rebalancing moves no task with a volume, also if only its image declares one."""

    def on_commit(self, commit: Commit) -> None:
        for change in commit.changes:
            if isinstance(task := change.after, Task) and task.move is not None and change.before is None:
                old = self.world.history.tasks[task.move.task_id]
                spec = self.world.history.revisions[old.revision_id].spec
                if volume_of(spec) or behavior_of(image_of(spec)).volumes:
                    raise InvariantViolation(f"rebalancing moves {spec.name}.{old.slot}, which has a volume")
