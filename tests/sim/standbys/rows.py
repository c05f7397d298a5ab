"""The invariants of the profile "standbys", whatever managers and agents believe.

A container writes one row to all of its volumes at once. The row is *committed* if the volume is the current copy.

* A slot starts only on a complete snapshot: its volumes are of one moment, unless a switch has warned that it lacks one.
* It never starts on one that is older than reported. It finds all committed rows, except after a switch for a loss, and
  then all those from before the time that the operator was told.
* A standby has all committed rows from before the time that the leader reports for it.
* No row vanishes: one that a switch has given up stays in the old copy, or in the trash for good.
* The managers never take a claimed copy for removed while its node has it.
* The leader restarts the tasks of a volume once at most.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, NamedTuple

from covey.model.objects import Node, VolumeLocation
from covey.model.standbys import StandbyStatus, is_restarting
from covey.model.volume_moves import PlannedMove
from manager.store.transaction import Commit
from tests.fakes.fake_standbys import FakeVolume
from tests.sim.checkers import InvariantViolation

if TYPE_CHECKING:
    from tests.sim.standbys.world import StandbysWorld


class Row(NamedTuple):
    at_ns: int
    task_id: str
    volumes: frozenset[str]


class RowChecker:
    def __init__(self, world: "StandbysWorld") -> None:
        self.world = world
        self.reported_ns: dict[str, int] = {}  # by the id of a switch for a loss
        self.partial_ns = set[int]()  # the times of the switches that have warned so
        self._torn = set[Row]()  # what those have given up
        self._committed: dict[str, set[Row]] = defaultdict(set)  # by volume
        self._written: dict[str, set[Row]] = defaultdict(set)
        self._current: dict[str, str] = {}  # the node of each volume
        self._restarts = Counter[str]()

    def on_write(self, node_id: str, row: Row) -> None:
        if self.partial_ns and len({self._current[name] for name in row.volumes}) > 1:
            self._torn.add(row)  # its node was only cut off, and the switch has taken one of its volumes
        for name in row.volumes:
            self._written[name].add(row)
            if self._current[name] == node_id:
                self._committed[name].add(row)

    def on_switch(self, move: PlannedMove) -> None:
        self.reported_ns[move.id] = move.equal_at_ns

    def on_commit(self, commit: Commit) -> None:
        for change in commit.changes:
            before, copy = change.before, change.after
            if isinstance(before, VolumeLocation) and not (copy and copy.reported):
                self._check_removed(before)
            if not isinstance(copy, VolumeLocation) or not copy.claims:
                continue
            if self._current.setdefault(copy.name, copy.node_id) != copy.node_id:
                self._on_new_node(copy, copy.moved_by if before and before.move else "")
            if is_restarting(copy) and not is_restarting(before):
                self.world.seen["restart"] += 1
                self._restarts[copy.name] += 1
                if self._restarts[copy.name] > 1:
                    raise InvariantViolation(f"the tasks of volume {copy.name} are restarted again")

    def _check_removed(self, copy: VolumeLocation) -> None:
        is_active = copy.claims and copy.reported and self.world.tables.get(Node, copy.node_id)
        if is_active and copy.name in self.world.nodes[copy.node_id].volumes:
            raise InvariantViolation(
                f"the managers forget volume {copy.name}, which {copy.node_id} still has"
            )

    def _on_new_node(self, copy: VolumeLocation, move_id: str) -> None:
        name, self._current[copy.name] = copy.name, copy.node_id
        if at_ns := self.reported_ns.get(move_id):
            has = self.world.nodes[copy.node_id].volumes[name].rows
            kept = {row for row in self._committed[name] if row.at_ns < at_ns or row in has}
            self.world.seen["rows given up"] += kept != self._committed[name]
            self._committed[name] = kept
            if at_ns in self.partial_ns:
                self._torn |= self._written[name] - has
        elif not move_id and self.world.had_standby(name):
            raise InvariantViolation(f"the slots of volume {name} start empty, although it has a standby")
        elif not move_id:  # its data wait has ended
            self._committed[name], self._written[name], self._restarts[name] = set(), set(), 0

    def on_start(self, task_id: str, node_id: str, volumes: Mapping[str, FakeVolume]) -> None:
        for name, volume in volumes.items():
            if self._current[name] != node_id:
                continue  # it was told to stop, and its agent does not know yet
            if lost := self._committed[name] - volume.rows:
                raise InvariantViolation(f"task {task_id} starts without {len(lost)} rows of volume {name}")
            for other in volumes.keys() - {name}:
                if any(
                    other in row.volumes and row not in volumes[other].rows
                    for row in volume.rows - self._torn
                ):
                    raise InvariantViolation(
                        f"task {task_id} starts on {name} and {other} of different moments"
                    )

    def check_reported(self, statuses: Iterable[StandbyStatus]) -> None:
        """Check what a leader says, unless it lags behind the committed state."""
        for each in statuses:
            row = self.world.standby(each.source_node_id, each.volume)
            if (
                not each.equal_at_ns
                or row is None
                or row.node_id != each.node_id
                or not row.standby.equal_at_ns
            ):
                continue
            has = self.world.nodes[each.node_id].standby_rows(each.volume) or frozenset()
            if any(row.at_ns < each.equal_at_ns for row in self._committed[each.volume] - has):
                raise InvariantViolation(
                    f"the standby of {each.volume} on {each.node_id} is older than reported"
                )

    def check_nothing_has_vanished(self) -> None:
        for name, rows in self._written.items():
            for node in self.world.nodes.values():
                rows = rows - (node.volumes[name].rows if name in node.volumes else set())
                rows = rows.difference(*(e.rows for e in node.trash if e.name == name and e.is_permanent))
            if rows:
                raise InvariantViolation(f"{len(rows)} rows of volume {name} have vanished")
