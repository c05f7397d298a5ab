"""A cluster of the planners with the leader's chores for standbys, whose calls fake nodes answer at once."""

from collections import Counter
from collections.abc import Callable, Coroutine, Iterable
from functools import partial
from typing import Any

from msgspec.structs import replace

from agent.volumes.told_volumes import ToldVolumes
from covey.derived.known_copies import KnownCopies
from covey.errors import CoveyError, ResourceExhausted
from covey.model.assignments import ReportedVolume, VolumeReport
from covey.model.objects import Node, Volume, VolumeMark
from covey.model.specs import Mount
from covey.model.standbys import StandbyStatus
from covey.model.states import NodeState, TaskState, VolumeState
from covey.model.volume_moves import PlannedMove
from covey.model.volume_states import has_directory
from covey.v1 import standbys_pb2 as pb
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from manager.control.lost_nodes import find_lost_node, find_lost_service
from manager.control.node_recovery import lost_switches, plan_recovery
from manager.control.nodes import remove_node
from manager.control.volumes.users import mounting_tasks
from manager.standbys.chores import Chores
from manager.standbys.passes import DiskFull
from manager.standbys.sets import node_fault
from manager.standbys.switches import promotion_request
from manager.store.draft import Draft
from manager.store.view import BY_NODE, View
from manager.volumes.reports import write_report
from tests.fakes.fake_standbys import FakeStandbys
from tests.support.planners.data_cluster import mount
from tests.support.planners.moving_cluster import MovingCluster
from tests.support.planners.problems import problems_of

INTERVAL_NS = 10 * 10**9


class _Leader:
    """Implements `ChoreLeader` and `Nodes`."""

    def __init__(self, cluster: "StandbyCluster") -> None:
        self._cluster = cluster

    @property
    def view(self) -> View:
        return self._cluster.tables

    def now_ms(self) -> int:
        return self._cluster.now_ms

    def now_ns(self) -> int:
        return self._cluster.now_ns()

    async def barrier(self) -> None:
        pass

    async def update(self, change: Callable[[Draft], None]) -> None:
        self._cluster.write(change)

    async def call(self, request: NodeCallRequest) -> NodeCallResponse:
        self._note(request.WhichOneof("kind"))
        try:
            return self._cluster.nodes[request.node_id].answer(request)
        except ResourceExhausted as error:
            raise DiskFull(str(error), request.node_id) from error

    async def transfer(self, volume: pb.SnapshotVolume, from_node_id: str, to_node_id: str) -> None:
        self._note("difference" if volume.parent_id else "whole")
        stream = self._cluster.nodes[from_node_id].send(volume)
        try:
            self._cluster.nodes[to_node_id].receive(volume, stream)
        except ResourceExhausted as error:
            raise DiskFull(str(error), to_node_id) from error

    def _note(self, kind: str) -> None:
        self._cluster.calls[kind] += 1
        if error := self._cluster.errors.get("take_snapshot" if kind == "compare_snapshots" else kind):
            raise error


def _finish(work: Coroutine[Any, Any, None]) -> None:
    try:
        work.send(None)
    except StopIteration:
        return
    raise AssertionError("nothing waits here")


class _Disks:
    """Takes the place of `NodeDisks`, with disks that also have snapshots and a trash."""

    def __init__(self, nodes: dict[str, FakeStandbys]) -> None:
        self._nodes, self._sent = nodes, dict[str, tuple[VolumeReport, object]]()

    def _told(self, view: View, node: Node) -> FakeStandbys:
        found = view.find(Volume, BY_NODE, node.id)
        told = (e for e in found if e.state is not VolumeState.OLD or e.retirement or has_directory(e))
        self._nodes[node.id].follow(ToldVolumes(told, is_current=True))
        return self._nodes[node.id]

    def has(self, view: View, node: Node, name: str, now_ns: int) -> bool:
        try:
            self._told(view, node).mount(name)
        except CoveyError:
            return False
        return True

    def write_to(self, node_id: str, name: str) -> None:
        """A task writes its first files. They are no rows, so that tests see only their own."""
        self._nodes[node_id].volumes[name].restored_ns = 1
        self._nodes[node_id].raise_stamp(name)

    def report(self, draft: Draft, node: Node, now_ns: int, *, always: bool = False) -> None:
        """As on a node, the stamp of a snapshot causes no report."""
        disk = self._told(draft, node)
        report, changes = disk.report(), self._sent.get(node.id)
        state = replace(
            report, volumes=tuple(replace(e, mark=replace(e.mark, stamp=0)) for e in report.volumes)
        )
        if always or changes != (state, disk.told.by_id):
            write_report(draft, node.id, report, now_ns=now_ns)
            self._sent[node.id] = state, disk.told.by_id


class StandbyCluster(MovingCluster):
    """`nodes` are the disks. `calls` counts the calls to nodes by kind, and those with `errors` fail.

    The error of `take_snapshot` is also that of `compare_snapshots`.
    """

    def __init__(self, btrfs: str = "abc") -> None:
        super().__init__()
        self.calls, self.errors = Counter[str](), dict[str, CoveyError]()
        self.nodes = {
            id: FakeStandbys(self._new_id, partial(self._in_use, id), now_ns=self.now_ns) for id in "abc"
        }
        self.node_disks, self.disks = _Disks(self.nodes), self.nodes
        for id in btrfs:
            self.describe(id, takes_snapshots=True)

    def _new_id(self) -> str:
        return f"{self.rng.getrandbits(48):012x}"

    def new_leader(self, *arguments: Any) -> None:
        super().new_leader(*arguments)
        self.chores = Chores(_Leader(self), _Leader(self))

    def _in_use(self, node_id: str, name: str) -> bool:
        tasks = mounting_tasks(self.tables, Volume(name=name, home=node_id))
        return any(each.may_run and each.task.status.state >= TaskState.READY for each in tasks)

    # --- what people and failures do to directories ---

    def volume(self, node_id: str, name: str, *, used: bool = False, lost: bool = False) -> None:
        if lost:
            self.lose_volume(node_id, name)
        else:
            self.nodes[node_id].create(name).restored_ns |= used
            self.report_volumes(node_id)

    def restore_volume(self, node_id: str, name: str, rows: Iterable[str] = ()) -> None:
        self.nodes[node_id].replace_files(name, frozenset(rows))
        self.report_volumes(node_id)

    def remove_volume(self, node_id: str, name: str) -> None:
        self.nodes[node_id].remove_volume(name)
        self.report_volumes(node_id)

    def lose_volume(self, node_id: str, name: str) -> None:
        del self.nodes[node_id].volumes[name]
        self.report_volumes(node_id)

    def receive(self, move: PlannedMove, name: str, mark: VolumeMark) -> None:
        target = self.nodes[move.to_node_id]
        if name in move.standby_volumes:
            target.answer(promotion_request(replace(move, standby_volumes=(name,)), {name: mark}, ""))
        else:
            target.receive_move(name, self.nodes[move.from_node_id].rows_of(name), mark)
            target.volumes[name].is_subvolume = self.nodes[move.from_node_id].volumes[name].is_subvolume

    def directories(self, node_id: str, names: Iterable[str]) -> list[ReportedVolume]:
        return [self.nodes[node_id].directory(name) or ReportedVolume(name, lost=True) for name in names]

    def report_trash(self, node_id: str) -> None:
        """The reports of these disks have it."""

    def take_from_trash(self, node_id: str, id: str) -> None:
        disk = self.nodes[node_id]
        disk.restore_entry(next(each for each in disk.trash if each.id == id))

    # --- standbys ---

    def add(
        self, name: str = "db", words: str = "", *mounts: Mount, on: str = "c", standby: bool = True
    ) -> str:
        """Deploy a service on a node. With `standby`, its volumes are subvolumes, and are sent."""
        self.only(on)
        id = self.deploy(name, words, *mounts)
        self.only("a", "b", "c")
        for each in mounts or [mount("data")]:
            if each.source in self.nodes[on].volumes:
                self.nodes[on].volumes[each.source].is_subvolume |= standby
        if standby:
            self.set_standby(id, INTERVAL_NS)
            self.keep(6)
        return id

    def set_standby(self, service_id: str, ns: int) -> None:
        self.update(service_id, lambda spec: replace(spec, standby_ns=ns))

    def keep(self, seconds: int, step_s: int = 1) -> None:
        """Run the planners and the chores."""
        for _ in range(seconds // step_s):
            _finish(self.chores.plan())
            self.run(step_s, step_ms=step_s * 500)
            for chore in list(self.chores.due()):
                _finish(chore.run())
        _finish(self.chores.plan())

    def plan_and_send(self) -> None:
        """Run the chores once, while no task changes."""
        _finish(self.chores.plan())
        for chore in list(self.chores.due()):
            _finish(chore.run())

    def pass_now(self) -> None:
        """Make the pass of a move."""
        _finish(self.chores.pass_now("c", "data", _Leader(self)))

    def add_row(self, row: str, node_id: str = "c", name: str = "data") -> None:
        self.nodes[node_id].volumes[name].rows |= {row}

    def statuses(self) -> list[StandbyStatus]:
        return self.chores.planner.statuses(self.tables, self.now_ns())

    def status(self) -> StandbyStatus:
        (only,) = self.statuses()
        return only

    def spare_node(self) -> str:
        """Return the node that has neither the only volume nor its standby."""
        taken = self.status().node_id, self.status().source_node_id
        return next(each.id for each in self.tables.all(Node) if each.id not in taken)


class TrashCluster(StandbyCluster):
    """`db` has the volume `data` on node c, with the row `first`, and its standby on `keeper`."""

    def __init__(self) -> None:
        super().__init__()
        self.id = self.add()
        self.add_row("first")
        self.keep(12)
        self.keeper, self.third = self.status().node_id, self.spare_node()

    def turn(self, node_id: str, state: NodeState) -> None:
        self.set_node(node_id, state)
        self.keep(4)

    def entry(self):
        (only,) = self.nodes[self.keeper].trash
        return only

    def listed(self) -> list[tuple[str, str]]:
        return [(each.kind, each.node_id) for each in KnownCopies(self.tables).of_volume("data")]

    def problem(self, kind: str) -> str:
        return " ".join(each.text for each in problems_of(self) if each.kind == kind)

    def recovery(self, service: str = ""):
        lost = find_lost_service(self.tables, service) if service else find_lost_node(self.tables, "c")
        readable = (each for each in self.statuses() if not node_fault(self.tables, each.node_id))
        times = {each.volume: each.equal_at_ns for each in readable}
        return plan_recovery(self.tables, lost, [], (), lost_switches(self.tables, lost, times))

    def remove_node(self, node_id: str) -> list[str]:
        risks = self.risks_of(lambda: self.write(lambda draft: remove_node(draft, node_id, force=False)))
        self.keep(4)
        return [each.text for each in risks]

    def remove_service(self) -> None:
        self.remove(self.id)
        self.keep(4)

    def deploy_again(self, name: str = "db") -> list[str]:
        return [each.text for each in self.risks_of(lambda: self.deploy(name))]

    def return_old_disk(self) -> None:
        """Have node c go back to before the row `newer`, which its standby has."""
        old = self.nodes["c"].image()
        self.add_row("newer")
        self.keep(12)
        self.report_volumes("c")
        self.nodes["c"].put_back(old)
