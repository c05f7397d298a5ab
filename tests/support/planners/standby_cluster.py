"""A cluster of the planners with the leader's chores for standbys, whose calls fake nodes answer at once."""

from collections import Counter
from collections.abc import Callable, Coroutine
from functools import partial
from itertools import count
from typing import Any

from msgspec.structs import replace

from covey.errors import CoveyError, ResourceExhausted
from covey.model.objects import Node, VolumeLocation, location_id
from covey.model.specs import Mount
from covey.model.standbys import StandbyStatus
from covey.v1 import standbys_pb2 as pb
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from manager.control.volumes.users import mounting_tasks
from manager.standbys.chores import Chores
from manager.standbys.passes import DiskFull
from manager.store.draft import Draft
from manager.store.view import View
from tests.fakes.fake_standbys import FakeStandbys, FakeVolume
from tests.support.planners.moving_cluster import MovingCluster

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
        return self._cluster.nodes[request.node_id].answer(request)

    async def transfer(self, volume: pb.SnapshotVolume, from_node_id: str, to_node_id: str) -> None:
        self._note("difference" if volume.parent_id else "whole")
        stream = self._cluster.nodes[from_node_id].send(volume)
        try:
            self._cluster.nodes[to_node_id].receive(volume, stream)
        except ResourceExhausted as error:
            raise DiskFull(str(error), to_node_id) from error

    def _note(self, kind: str) -> None:
        self._cluster.calls[kind] += 1
        if kind in self._cluster.errors:
            raise self._cluster.errors[kind]


def _finish(work: Coroutine[Any, Any, None]) -> None:
    try:
        work.send(None)
    except StopIteration:
        return
    raise AssertionError("nothing waits here")


class StandbyCluster(MovingCluster):
    """`calls` counts the calls to nodes by kind, and those with `errors` fail."""

    def __init__(self, btrfs: str = "abc") -> None:
        super().__init__()
        self.calls, self.errors, ids = Counter[str](), dict[str, CoveyError](), map(str, count())
        self.nodes = {
            id: FakeStandbys(partial(next, ids), partial(self._in_use, id), lambda _: None) for id in "abc"
        }
        for id in btrfs:
            self.describe(id, takes_snapshots=True)

    def new_leader(self, *arguments: Any) -> None:
        super().new_leader(*arguments)
        self.chores = Chores(_Leader(self), _Leader(self))

    def _in_use(self, node_id: str, name: str) -> bool:
        copy = VolumeLocation(location_id(node_id, name), name=name, node_id=node_id)
        return any(each.may_run for each in mounting_tasks(self.tables, copy))

    def add(
        self, name: str = "db", words: str = "", *mounts: Mount, on: str = "c", standby: bool = True
    ) -> str:
        """Deploy a service on a node. With `standby`, its volumes are subvolumes, and are sent."""
        self.only(on)
        id = self.deploy(name, words, *mounts)
        self.only("a", "b", "c")
        for volume in self.disks[on]:
            self.nodes[on].volumes.setdefault(volume, FakeVolume(f"{volume} of {on}", is_subvolume=standby))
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
