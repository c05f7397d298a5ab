"""Decides when a task is withdrawn: no node opens new connections to it any more, so it may stop.

A task leaves when it is told to stop and does not linger, or when it is found unhealthy. Its states are then:

    leaving ─ all its endpoints are DRAINING ─► blocked ─ no node lags ─► withdrawn ─► its agent was told

Other nodes may go on sending to a draining endpoint until they have applied the version of the network's table in which
it drains. That version is a *drain point*. Tasks that left together share their drain points, so the nodes they wait for
are kept once, in a *blocker* for each drain point.

Two rules hold:

* A blocker only loses nodes. The exception is a node whose agent opened a new session: nobody knows which tables it
  follows, so it counts as lagging again.
* An agent is told of each withdrawn task once in each of its sessions, and never before it was told to stop the task.

All of this is kept in memory and may be lost. A new leader finds the same tasks when their nodes' sessions start, and
asks all nodes again. A node that is up but has no session blocks tasks, too; the agent that runs the task bounds how
long it waits.
"""

from collections.abc import Callable, Iterable
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field
from typing import NamedTuple

from covey.model.objects import Endpoint, Node, Task
from covey.model.services.serving import is_given_up
from covey.model.states import EndpointState, TaskState
from covey.model.updates.lingering import desired_on_node
from manager.dispatcher.agent_session import SessionIdOf
from manager.store.transaction import Commit
from manager.store.view import BY_NODE, BY_TASK, View


class DrainPoint(NamedTuple):
    """The network, and the store index of its table, from which on an endpoint drains."""

    network_id: str
    since_index: int


MayLag = Callable[[str, DrainPoint], bool]
"""Tell whether a node may still follow a table that is older than the drain point."""


@dataclass(slots=True)
class _Blocker:
    """The nodes that may lag behind one drain point, and the tasks that wait for them."""

    nodes: set[str]
    tasks: set[str] = field(default_factory=set[str])


@dataclass(slots=True)
class _LeavingTask:
    """A task that leaves its node.

    `must_stop` is False while the task is only unhealthy. `drain_points` are those that still block it; there are none
    before all its endpoints drain, and none once it is withdrawn. `told_in_session` is the session in which its agent
    was told that it is withdrawn.
    """

    node_id: str
    must_stop: bool = False
    drain_points: set[DrainPoint] = field(default_factory=set[DrainPoint])
    told_in_session: str | None = None


def is_leaving(task: Task | None) -> bool:
    """Tell whether a task is, or may be, on its node, and is to get no new connections."""
    if task is None or not task.node_id or task.status.state.terminal:
        return False
    if task.status.state < TaskState.ASSIGNED:
        return False
    return not desired_on_node(task).wants_up or is_given_up(task)


@dataclass(slots=True)
class Withdrawals:
    """The tasks that leave, and which nodes block them. `view` is the store's; it is only read.

    `nodes_on` lists, by the id of a network, at least the nodes that may lag behind on it.
    """

    view: View
    nodes_on: Callable[[str], Iterable[str]]
    leaving: dict[str, _LeavingTask] = field(default_factory=dict[str, _LeavingTask])
    blockers: dict[DrainPoint, _Blocker] = field(default_factory=dict[DrainPoint, _Blocker])
    changed_tasks: set[str] = field(default_factory=set[str])
    changed_nodes: set[str] = field(default_factory=set[str])  # may follow a newer table, or be gone
    withdrawn: set[str] = field(default_factory=set[str])  # tasks whose agents are yet to be told

    @property
    def has_work(self) -> bool:
        """Tell whether `take_withdrawn` has something to do."""
        return bool(self.changed_tasks or self.withdrawn or self.changed_nodes)

    def node_changed(self, node_id: str) -> None:
        """Take note that a node may have stopped lagging."""
        if self.blockers:
            self.changed_nodes.add(node_id)

    def committed(self, commit: Commit) -> None:
        """Note which tasks a commit concerns. It has been applied to the view."""
        for change in commit.changes:
            for item in (change.before, change.after):
                match item:
                    case Task(id=id) if id in self.leaving or is_leaving(item):
                        self.changed_tasks.add(id)
                    case Endpoint(task_id=id) if id in self.leaving:
                        self.changed_tasks.add(id)
                        self.node_changed(item.node_id)
                    case Endpoint(node_id=id) | Node(id=id):
                        self.node_changed(id)
                    case _:
                        pass

    def session_started(self, node_id: str, network_ids: Iterable[str]) -> None:
        """A node's session has started: tell its agent again, and count the node as lagging until it reports."""
        for task in self.view.find(Task, BY_NODE, node_id):
            if is_leaving(task):
                self.changed_tasks.add(task.id)
        joined = set(network_ids)
        for point, blocker in self.blockers.items():
            if point.network_id in joined:
                blocker.nodes.add(node_id)
        self.node_changed(node_id)

    def take_withdrawn(
        self, may_lag: MayLag, session_id_of: SessionIdOf, outdated_nodes: AbstractSet[str]
    ) -> list[tuple[str, tuple[str, ...]]]:
        """Return whom to tell of which withdrawn tasks, as (session id, task ids).

        `outdated_nodes` are those whose agents do not know their newest assignments yet. They are told later: they must
        hear first that a task is to stop.
        """
        for task_id in sorted(self.changed_tasks):
            self._check_task(task_id, may_lag, session_id_of)
        self.changed_tasks.clear()
        for point in list(self.blockers) if self.changed_nodes else ():
            if point in self.blockers:  # else it was deleted with the last of its tasks
                self._check_blocker(point, may_lag)
        self.changed_nodes.clear()
        return self._announce(session_id_of, outdated_nodes)

    def _check_task(self, task_id: str, may_lag: MayLag, session_id_of: SessionIdOf) -> None:
        """Find out anew whether a task leaves, and what blocks it.

        Not while there is no agent to tell: for the tasks of many dead nodes, that would stall the leader for seconds.
        """
        self._unblock(task_id)
        self.withdrawn.discard(task_id)
        task = self.view.get(Task, task_id)
        if task is None or not is_leaving(task) or session_id_of(task.node_id) is None:
            self.leaving.pop(task_id, None)
            return
        leaving = self.leaving.setdefault(task_id, _LeavingTask(task.node_id))
        must_stop = not desired_on_node(task).wants_up
        if leaving.must_stop != must_stop:  # an unhealthy task is to stop now: its agent waits for word again
            leaving.must_stop, leaving.told_in_session = must_stop, None
        endpoints = self.view.find(Endpoint, BY_TASK, task_id)
        if all(endpoint.state is EndpointState.DRAINING for endpoint in endpoints):
            leaving.drain_points = {DrainPoint(each.network_id, each.meta.version) for each in endpoints}
            for point in leaving.drain_points:
                self._blocker_at(point, may_lag).tasks.add(task_id)
            self._withdraw_if_unblocked(task_id)

    def _blocker_at(self, point: DrainPoint, may_lag: MayLag) -> _Blocker:
        if point not in self.blockers:
            lagging = {id for id in self.nodes_on(point.network_id) if may_lag(id, point)}
            self.blockers[point] = _Blocker(lagging)
        return self.blockers[point]

    def _check_blocker(self, point: DrainPoint, may_lag: MayLag) -> None:
        """Drop the nodes that have caught up, and withdraw the tasks that waited for the last of them."""
        blocker = self.blockers[point]
        caught_up = {id for id in blocker.nodes & self.changed_nodes if not may_lag(id, point)}
        blocker.nodes -= caught_up
        if caught_up and not blocker.nodes:
            for task_id in list(blocker.tasks):
                self._withdraw_if_unblocked(task_id)

    def _withdraw_if_unblocked(self, task_id: str) -> None:
        """Withdraw a task if no node lags behind any of its drain points.

        Until then all its blockers stay, empty ones too: a node that comes back may still send to the task.
        """
        if not any(self.blockers[point].nodes for point in self.leaving[task_id].drain_points):
            self._unblock(task_id)
            self.withdrawn.add(task_id)

    def _unblock(self, task_id: str) -> None:
        """Take a task out of its blockers, and delete those that no other task needs."""
        leaving = self.leaving.get(task_id)
        if leaving is None:
            return
        for point in leaving.drain_points:
            blocker = self.blockers[point]
            blocker.tasks.discard(task_id)
            if not blocker.tasks:
                del self.blockers[point]
        leaving.drain_points = set()

    def _announce(
        self, session_id_of: SessionIdOf, outdated_nodes: AbstractSet[str]
    ) -> list[tuple[str, tuple[str, ...]]]:
        """Choose the withdrawn tasks whose agents can be told now."""
        by_session: dict[str, list[str]] = {}
        for task_id in sorted(self.withdrawn):
            leaving = self.leaving[task_id]
            if leaving.node_id in outdated_nodes:
                continue
            self.withdrawn.discard(task_id)
            session_id = session_id_of(leaving.node_id)
            if session_id is None:  # `session_started` brings the task back
                continue
            if leaving.told_in_session != session_id:
                leaving.told_in_session = session_id
                by_session.setdefault(session_id, []).append(task_id)
        return [(session_id, tuple(task_ids)) for session_id, task_ids in by_session.items()]
