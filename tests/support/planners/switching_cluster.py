"""Clusters of the planners whose services switch to the standby copies of their volumes."""

from msgspec.structs import replace

from covey.derived.known_copies import KnownCopies
from covey.derived.recovery_plan import RecoveryPlan
from covey.model.backups import Backup, SeriesEntry
from covey.model.objects import Retirement, Volume
from covey.model.specs import Mount
from covey.model.standbys import standby_node
from covey.model.states import NodeState
from covey.model.volume_moves import PlannedMove
from manager.control.lost_nodes import find_lost_node, find_lost_service
from manager.control.node_recovery import lost_switches, plan_recovery, wanted_series
from manager.standbys.planner import StandbyPlanner
from manager.volumes import records
from manager.volumes.standby_records import with_standbys
from tests.support.planners.backup_clusters import LosingCluster

SECOND_NS = 10**9


class SwitchingCluster(LosingCluster):
    """Its services begin on node c, and get their standbys on b. `equal_at` is what the disk of b says."""

    def __init__(self) -> None:
        super().__init__()
        self.equal_at = dict[str, int]()
        self.retirements = dict[str, Retirement]()  # by name, as the last switch has ordered them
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

    def set_standby_state(self, volume: Volume, **state: object) -> None:
        self.write(
            lambda draft: records.amend(draft, replace(volume, standby=replace(volume.standby, **state)))
        )

    def send(self, **state: bool) -> None:
        for each in with_standbys(self.tables):
            self.equal_at[each.name] = self.now_ns()
            self.set_standby_state(each, equal_at_ns=self.now_ns(), **state)

    def make_incomplete(self, name: str) -> None:
        self.set_standby_state(self.location("c", name), equal_at_ns=0)

    def standbys(self) -> dict[str, tuple[str, str]]:
        return {each.name: (each.home, standby_node(each)) for each in with_standbys(self.tables)}

    def promote(self, move: PlannedMove) -> None:
        """Take the steps after the beginning of a switch."""
        self.run(1)
        self.copy(move)
        assert self.end(move)
        self.retirements |= {e.name: e.retirement for e in self.tables.all(Volume) if e.retirement}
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

    def recover_all(self, service: str = "") -> None:
        plan = self.recover(service)
        for switch in plan.switches:
            self.switch(switch.move)
        for step in (each for each in plan.steps if not each.is_note):
            self.take(step)
