"""How the agent's state machines are connected: which effects become events, in which order, and the timers."""

from collections.abc import Sequence
from random import Random

import agent.session.events as talk
import agent.tasks.events as work
from agent.session.manager_session import ManagerSession
from agent.statemachine import AgentStateMachine, Effect, Event
from agent.tasks import table_queue
from agent.tasks.container_files import NodeFacts
from agent.tasks.node_tasks import NodeTasks
from agent.tasks.table_queue import NetworkUpdate
from covey.model.networks.tables import NetworkTable
from covey.model.objects import ClusterVersion, NodeDescription

TABLE = NetworkTable("net", ClusterVersion(1, 1))


class AgentParts:
    """The state machines, and every effect in the order in which it was performed."""

    def __init__(self) -> None:
        self.done: list[Effect] = []
        session = ManagerSession(NodeDescription(hostname="n1"), ("192.0.2.1:2377",), Random(1))
        self.machines = AgentStateMachine(session, NodeTasks(NodeFacts("n1", "n1")), self.do)
        self.machines.advance_time(0, 0)

    def do(self, effect: Effect) -> Sequence[Event]:
        self.done.append(effect)
        return ()


def test_a_table_from_the_session_goes_to_the_table_queue() -> None:
    agent = AgentParts()
    agent.machines.perform([talk.ApplyTable(TABLE)])
    assert agent.done[-2:] == [
        talk.ApplyTable(TABLE),
        table_queue.ApplyUpdate("net", NetworkUpdate(table=TABLE)),
    ]


def test_effects_caused_by_an_effect_come_after_earlier_ones() -> None:
    agent = AgentParts()
    agent.done.clear()
    agent.machines.perform([talk.ApplyTable(TABLE), talk.DropTable("other")])
    assert agent.done == [
        talk.ApplyTable(TABLE),
        talk.DropTable("other"),
        table_queue.ApplyUpdate("net", NetworkUpdate(table=TABLE)),
    ]


def test_an_unassigned_network_is_removed_by_the_table_queue() -> None:
    agent = AgentParts()
    agent.machines.perform([work.NetworkUnassigned("net")])
    assert agent.done[-1] == table_queue.ApplyUpdate("net", NetworkUpdate(removed=True))


def test_the_next_timer_is_the_earliest_of_all_state_machines() -> None:
    agent = AgentParts()
    wakes = (agent.machines.session.wake_ms, agent.machines.tasks.wake_ms, agent.machines.tables.wake_ms)
    assert agent.machines.wake_ms == min(wake for wake in wakes if wake is not None)
