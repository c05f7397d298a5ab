"""Clusters of the planners whose services switch to the standby copies of their volumes."""

import pytest
from msgspec.structs import replace

from covey.derived.known_copies import KnownCopies
from covey.derived.recovery_plan import RecoveryPlan
from covey.errors import FailedPrecondition
from covey.model.backups import Backup, SeriesEntry
from covey.model.objects import Retirement, VolumeLocation
from covey.model.specs import Mount
from covey.model.standbys import standby_id
from covey.model.states import NodeState
from covey.model.volume_moves import PlannedMove
from manager.control.lost_nodes import find_lost_node, find_lost_service
from manager.control.node_recovery import lost_switches, plan_recovery, wanted_series
from manager.standbys.planner import StandbyPlanner
from manager.volumes import copies
from manager.volumes.standby_records import all_standbys
from tests.support.planners.backup_clusters import LosingCluster

SECOND_NS = 10**9


class SwitchingCluster(LosingCluster):
    """Its services begin on node c, and get their standbys on b. `equal_at` is what the disk of b says."""

    def __init__(self) -> None:
        super().__init__()
        self.equal_at = dict[str, int]()
        for name in "bc":
            self.describe(name, takes_snapshots=True)

    def covered(self, name: str, *mounts: Mount, words: str = "", saved: bool = False) -> str:
        self.only("c")
        id = self.add(name, *mounts, words=words, saved=saved)
        self.update(id, lambda spec: replace(spec, standby_ns=10 * SECOND_NS))
        self.only("a", "b", "c")
        self.run(1)
        self.write(lambda draft: StandbyPlanner().plan(draft, self.now_ms, self.now_ns()))
        self.send()
        return id

    def send(self, **state: bool) -> None:
        for row in all_standbys(self.tables):
            assert row.standby is not None
            self.equal_at[row.name] = self.now_ns()
            standby = replace(row.standby, equal_at_ns=self.now_ns(), **state)
            self.write(lambda draft, row=row, standby=standby: draft.put(copies.with_standby(row, standby)))

    def make_incomplete(self, name: str) -> None:
        row = self.tables.get(VolumeLocation, standby_id("c", name))
        self.write(lambda draft: draft.put(copies.with_standby(row, replace(row.standby, equal_at_ns=0))))

    def standbys(self) -> dict[str, tuple[str, str]]:
        return {e.name: (e.standby.source_node_id, e.node_id) for e in all_standbys(self.tables) if e.standby}

    def promote(self, move: PlannedMove) -> None:
        """Take the steps after the beginning of a switch."""
        self.run(1)
        assert self.renew(move) == ""
        with pytest.raises(FailedPrecondition, match=f"waits for node {move.to_node_id} to report"):
            self.end(move)
        for name in move.volumes:
            self.volume(move.to_node_id, name, used=True)
        assert self.end(move)
        self.run(2)

    def switch(self, planned: PlannedMove) -> None:
        moves = list[PlannedMove]()
        assert not self.risks_of(lambda: moves.append(self.begin_planned(planned)))
        self.promote(moves[0])

    def lose(self) -> None:
        self.set_node("c", NodeState.DOWN)
        self.run(2)

    def recover(self, service: str = "", unreadable: str = "") -> RecoveryPlan:
        lost = find_lost_service(self.tables, service) if service else find_lost_node(self.tables, "c")
        switches = lost_switches(self.tables, lost, self.equal_at)
        wanted = [] if unreadable else wanted_series(self.tables, lost, switches)
        listed = [each for each in self.listed if each.name in wanted]
        return plan_recovery(self.tables, lost, listed, (), switches, unreadable)

    def retirement(self, name: str) -> Retirement | None:
        old = self.location("c", name)
        assert old is not None
        assert old.superseded
        return old.retirement


class RenamingCluster(SwitchingCluster):
    def save(self) -> None:
        """Make all backups a minute later, and list them at the destination."""
        self.only("a", "b", "c")
        for _ in range(4):
            self.saved()
        made = {each.id: each for each in self.series() if each.good_id}
        self.listed = [each for each in self.listed if each.name not in made]
        for each in made.values():
            backup = Backup(each.good_id, each.good_at_ns, database="" if each.source.volume else "postgres")
            self.listed.append(SeriesEntry(each.id, each.source, backups=(backup,)))

    def drop(self, service_id: str) -> None:
        self.remove(service_id)
        self.run(2)
        self.begun()

    def kinds(self, name: str) -> list[str]:
        return [each.kind for each in KnownCopies(self.tables).of_volume(name)]

    def carry_out(self, service: str = "") -> None:
        plan = self.recover(service)
        for switch in plan.switches:
            self.switch(switch.move)
        for step in (each for each in plan.steps if not each.is_note):
            self.take(step)
