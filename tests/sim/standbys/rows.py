"""The invariants of the profile "standbys", whatever managers and agents believe. Those of ADR 79 are checked as well.

A container writes one numbered row to all of its volumes at once. The row is *committed* if its task has the bound
volume, at its home. A stale task may still write to an old directory there.

* A slot starts only on a complete snapshot: its volumes are of one moment, unless a switch has warned that it lacks one.
* It never starts on one that is older than reported. It finds all committed rows, except after a switch for a loss, and
  then all those from before the time that the operator was told.
* It gets another volume only by the operator's choice, or at the end of its wait if it has no standby.
* A standby has all committed rows from before the time that the leader reports for it.
* No row vanishes: one that is given up stays in the trash for good.
* No volume is taken for lost, since no disk fails. No stamp or generation falls.
* The leader restarts the tasks of a volume once at most, unless their node goes down meanwhile.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping
from typing import TYPE_CHECKING, NamedTuple

from covey.model.objects import Binding, Node, Volume
from covey.model.standbys import StandbyStatus, is_complete, is_restarting, standby_node
from covey.model.states import NodeState, VolumeFault, VolumeState
from covey.model.volume_moves import PlannedMove
from manager.store.transaction import Commit
from manager.volumes.records import at_place
from tests.fakes.fake_volume_disk import FakeVolume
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
        self._current: dict[str, Volume] = {}  # by name
        self._restarts = Counter[str]()
        self._chosen = set[tuple[str, str]]()  # the volumes and nodes that `volume use` has named
        self._discarded = set[
            str
        ]()  # the volumes that it has replaced: the manual lets them expire in the trash

    def on_write(self, node_id: str, row: Row, volume_ids: Collection[str]) -> None:
        if self.partial_ns and len({self._current[name].home for name in row.volumes}) > 1:
            self._torn.add(row)  # its node was only cut off, and the switch has taken one of its volumes
        for name in row.volumes:
            self._written[name].add(row)
            if self._is_current(name, node_id) and self._current[name].id in volume_ids:
                self._committed[name].add(row)

    def on_switch(self, move: PlannedMove) -> None:
        self.reported_ns[move.id] = move.equal_at_ns

    def on_choice(self, volume_id: str, node_id: str) -> None:
        self._chosen.add((volume_id, node_id))

    def _is_current(self, name: str, node_id: str) -> bool:
        return self._current[name].home == node_id

    def on_commit(self, commit: Commit) -> None:
        for change in commit.changes:
            if isinstance(change.after, Volume):
                self._check_change(change.before or change.after, change.after)
        for binding in self.world.tables.all(Binding):
            volume = self.world.tables.get(Volume, binding.volume_id)
            before, self._current[volume.name] = self._current.get(volume.name, volume), volume
            if (before.id, before.home) != (volume.id, volume.home):
                self._on_other_files(before, volume, binding)

    def _check_change(self, before: Volume, after: Volume) -> None:
        if after.state is not VolumeState.OLD and after.fault not in (
            VolumeFault.NONE,
            VolumeFault.NODE_REMOVED,
        ):
            raise InvariantViolation(f"the managers take volume {after.name} for lost: {after.fault.name}")
        if after.stamp < before.stamp or after.generation < before.generation:
            raise InvariantViolation(f"the stamp or generation of volume {after.name} falls")
        home = self.world.tables.get(Node, after.home)
        if (
            is_restarting(before)
            and not is_restarting(after)
            and home
            and home.status.state is NodeState.READY
        ):
            self.world.seen["restart"] += 1
            self._restarts[f"{after.id} {after.home}"] += 1
            if self._restarts[f"{after.id} {after.home}"] > 1:
                raise InvariantViolation(f"the tasks of volume {after.name} are restarted again")

    def _on_other_files(self, before: Volume, after: Volume, binding: Binding) -> None:
        name, has = after.name, self.world.nodes[after.home].rows_of(after.name)
        self._restarts.pop(f"{after.id} {after.home}", None)
        if before.id == after.id and before.operation is not None:
            if at_ns := self.reported_ns.get(before.operation.id):
                kept = {row for row in self._committed[name] if row.at_ns < at_ns or row in has}
                self.world.seen["rows given up"] += kept != self._committed[name]
                self._committed[name] = kept
                self._torn |= self._written[name] - has if at_ns in self.partial_ns else set()
        elif (after.id, after.home) in self._chosen:
            self._committed[name] = set(has)
            self._discarded.add(before.id)
        elif is_complete(before):
            raise InvariantViolation(f"the slots of volume {name} start empty, although it has a standby")
        elif self._committed[name] and (name != "notes" or binding.replaced_id != before.id):
            raise InvariantViolation(
                f"the slots of volume {name} start empty without a limited wait, or silently"
            )
        else:
            self._committed[name] = set()

    def on_start(self, task_id: str, node_id: str, volumes: Mapping[str, FakeVolume]) -> None:
        for name, volume in volumes.items():
            if not self._is_current(name, node_id):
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
            volume = at_place(self.world.tables, each.source_node_id, each.volume)
            if not (each.equal_at_ns and is_complete(volume) and standby_node(volume) == each.node_id):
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
                kept = (e for e in node.trash if e.is_permanent or e.volume_id in self._discarded)
                rows = rows.difference(*(each.rows for each in kept if each.name == name))
            if rows:
                raise InvariantViolation(f"{len(rows)} rows of volume {name} have vanished")
