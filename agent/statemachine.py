"""Connects the agent's three state machines: an effect of one can be an event for another.

The agent and the simulation in the tests share this, so both connect them in the same way. It is pure, but for the
callback that performs effects.
"""

from collections import deque
from collections.abc import Callable, Iterable, Sequence

import agent.session.events as session_events
import agent.tasks.events as task_events
from agent.session.manager_session import ManagerSession
from agent.tasks import table_queue
from agent.tasks.node_tasks import NodeTasks
from agent.tasks.table_queue import NetworkUpdate, TableQueue, UpdateRequested, only_adds_endpoints
from covey.statemachine import Tick

Event = session_events.Event | task_events.Event | table_queue.Event
Effect = session_events.Effect | task_events.Effect | table_queue.Effect
PerformEffect = Callable[[Effect], Sequence[Event]]
"""Do what an effect asks for outside the state machines; returns events that they must handle at once."""


class AgentStateMachine:
    """The session, the tasks and the queue of network tables. `perform_effect` is called with every effect, in order."""

    def __init__(self, session: ManagerSession, tasks: NodeTasks, perform_effect: PerformEffect) -> None:
        self.session = session
        self.tasks = tasks
        self.tables = TableQueue()
        self._perform_effect = perform_effect

    @property
    def wake_ms(self) -> int | None:
        """When the next timer is due; None if there is none."""
        wakes = (self.session.wake_ms, self.tasks.wake_ms, self.tables.wake_ms)
        return min((wake for wake in wakes if wake is not None), default=None)

    def advance_time(self, now_ms: int, clock_ns: int) -> None:
        """Set the monotonic and the wall clock. Call it before the events of a turn."""
        now = Tick(now_ms)
        self.handle(task_events.WallClock(clock_ns))
        self.handle(session_events.ClockRead(clock_ns))
        self.perform([*self.tasks.step(now), *self.tables.step(now), *self.session.step(now)])

    def handle(self, event: Event) -> None:
        """Pass an event to its state machine, and perform the effects."""
        self.perform(self._step(event))

    def perform(self, effects: Iterable[Effect]) -> None:
        """Perform effects in order, then those of the events that they cause."""
        waiting = deque(effects)
        while waiting:
            effect = waiting.popleft()
            for event in (*self._perform_effect(effect), *_events_for_others(effect)):
                waiting.extend(self._step(event))

    def _step(self, event: Event) -> Sequence[Effect]:
        if isinstance(event, session_events.Event):
            return self.session.step(event)
        if isinstance(event, task_events.Event):
            return self.tasks.step(event)
        return self.tables.step(event)


def _events_for_others(effect: Effect) -> Sequence[Event]:
    """The events that an effect of one state machine is for the others."""
    match effect:
        case session_events.ApplyAssignments(assignments):
            return [task_events.AssignmentsReceived(assignments)]
        case session_events.ApplyTable(table, change):
            update = NetworkUpdate(table=table, can_wait=only_adds_endpoints(change))
            return [UpdateRequested(table.network_id, update)]
        case session_events.NotifyWithdrawn(task_ids):
            return [task_events.TasksWithdrawn(task_ids)]
        case task_events.NetworkAssigned(network):
            return [UpdateRequested(network.id, NetworkUpdate(network=network))]
        case task_events.NetworkUnassigned(network_id):
            return [UpdateRequested(network_id, NetworkUpdate(removed=True))]
        case task_events.ReportStatus(report):
            return [session_events.StatusChanged(report)]
        case task_events.ForgetStatus(task_ids):
            return [session_events.TasksDropped(task_ids)]
        case table_queue.KernelTableApplied(network_id, _):
            return [task_events.NetworkReady(network_id)]
        case _:
            return ()
