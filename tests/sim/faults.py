"""Fault injection: which faults a run has, and when they happen, is drawn from its seed."""

from random import Random
from typing import TYPE_CHECKING

from msgspec.structs import replace

from agent.session.events import ConditionsChanged
from covey import errors
from covey.model.nodes import conditions
from covey.model.objects import NodeCondition, Task
from manager.store.view import View
from tests.sim.profiles import ORCHESTRATION, configure_operator, configure_orchestration, configure_slow
from tests.sim.rollouts import is_healthy

if TYPE_CHECKING:
    from tests.sim.agent import Agent
    from tests.sim.manager import Manager
    from tests.sim.world import World


class Faults:
    """Chooses the parameters and faults of a run, and injects the faults."""

    def __init__(self, world: "World") -> None:
        self.world = world
        rng = self.rng = Random(f"{world.seed} faults")
        self.managers = rng.choice((3, 3, 3, 5))
        self.duration_ms = rng.choice((6_000, 12_000, 20_000))
        self.interval_ms = rng.choice((200, 500, 1500))
        self.entries_between_snapshots = rng.choice((15, 40, 200))
        self.role_change_weight = rng.choice((0, 0, 1))  # of promotions and demotions among requests
        self.services_max, self.nodes, self.request_interval_ms = 6, 3, (20.0, 250.0)
        self.affect_agents = world.profile == "cluster" and rng.random() < 0.3
        self.started = False
        self.disks_sync = True
        self.torn = False
        self.kinds = [self.crash] * 4 + [self.isolate] * 2 + [self.partition_one_way] * 2 + [self.heal] * 3
        self.kinds += [self.slow_disk, self.stall, self.transfer_leadership, self.degrade_network]
        self.kinds += [self.lose_disk, self.full_disk, self.skew_clock]
        if self.affect_agents:
            self.kinds += [self.partition_agent] * 2
        else:  # otherwise a heartbeat that is seconds late would rightly get its node marked as down
            world.network.stream_delay_ms_max = 300.0
        if world.profile == "cluster":
            self.kinds += [self.partition_all_agents]
        self.normal_delay_ms = (0.3, 2.0)
        # Leaders crash soon after their election, and entries are sent one at a time. Then an entry of an old term can
        # reach a majority and still be overwritten (Raft paper, figure 8).
        self.short_terms = world.profile == "elections"
        if self.short_terms:
            self.managers, self.role_change_weight, self.interval_ms, self.duration_ms = 5, 0, 3000, 40_000
            self.normal_delay_ms = (1.0, 60.0)
            self.kinds = [self.crash, self.heal, self.isolate]
        # Clients promote and demote all the time, and leaders crash during membership changes.
        self.membership_churn = world.profile == "members"
        if self.membership_churn:
            self.managers, self.role_change_weight = rng.choice((4, 5)), 10
            self.interval_ms, self.duration_ms = 1500, 20_000
            self.kinds = [self.crash, self.heal, self.isolate, self.transfer_leadership]

        if world.profile == "slow":
            configure_slow(self)
        if world.profile in ORCHESTRATION:
            configure_orchestration(self)
        if world.profile == "operator":
            configure_operator(self)
        self._conditions_rng = Random(f"{world.seed} conditions")
        self._has_conditions = world.profile in ORCHESTRATION and self._conditions_rng.random() < 0.25

    def on_elected(self, manager: "Manager") -> None:
        """In the profile "elections", crash most leaders soon after their election."""
        if self.short_terms and self.rng.random() < 0.8:
            self._crash_soon(manager)

    def on_membership_change(self, manager: "Manager") -> None:
        """In the profile "members", crash some leaders before their membership change is replicated."""
        if self.membership_churn and self.rng.random() < 0.3:
            self._crash_soon(manager)

    def _crash_soon(self, manager: "Manager") -> None:
        if not self.started or self.world.faults_stopped:
            return
        others = [name for name in self.world.managers if name != manager.name]
        for peer in self.rng.sample(others, min(self.rng.choice((0, 2, 3, 3, 4)), len(others))):
            self.world.network.cut |= {(manager.name, peer), (peer, manager.name)}
        self.world.clock.after(self.rng.uniform(10, 250), lambda: self._heal_and_crash(manager))

    def _heal_and_crash(self, manager: "Manager") -> None:
        if manager.core is not None and not self.world.faults_stopped:
            self.heal()
            manager.power_off()
            self.world.clock.after(self.rng.choice((20, 500, 1500)), lambda: self._boot(manager))

    def inject(self) -> None:
        """Inject a random fault, and schedule the next."""
        self.started = True
        if not self.world.faults_stopped:
            self.rng.choice(self.kinds)()
            if self._has_conditions:
                self.change_condition()
            self.world.clock.after(self.rng.uniform(0.2, 1.8) * self.interval_ms, self.inject)

    def heal_all(self) -> None:
        """Undo all faults, and restart whatever is down."""
        self.heal()
        self.world.network.distance_ms, self.world.network.bytes_per_ms = {}, None
        for manager in self.world.managers.values():
            manager.disk_ms, manager.full_until_ms = 1.0, 0.0
            if manager.core is None:
                manager.boot()
        for agent in self.world.agents:
            if not agent.running:
                agent.boot()
            if self._has_conditions:
                agent.feed(ConditionsChanged(()))

    def leave_a_slow_majority(self) -> None:
        """Undo all faults but slow links and disks, and then power a minority off, which may be empty."""
        self.heal()
        self.world.clock.run(self.world.clock.now_ms + 5_000)  # those that have crashed are back by then
        for _ in range(self.rng.randint(0, self.managers // 2)):
            if (manager := self._victim()).core is not None:
                manager.power_off()

    def _victim(self) -> "Manager":
        leader = self.world.leader()
        if leader is not None and self.rng.random() < 0.5:
            return leader
        return self.rng.choice(list(self.world.managers.values()))

    # --- the faults ---

    def crash(self) -> None:
        """Power a manager off, and restart it later."""
        manager = self._victim()
        if manager.core is not None:
            manager.power_off()
            self.world.clock.after(self.rng.choice((5, 300, 2000, 5000)), lambda: self._boot(manager))

    def _boot(self, manager: "Manager") -> None:
        if manager.core is None:
            manager.boot()

    def lose_disk(self) -> None:
        """Wipe a follower's disk, if all members are up and have caught up.

        Otherwise committed entries could be lost. With membership changes this needs five members: of three, one may be
        leaving while one of the other two is wiped.
        """
        if self.role_change_weight and self.managers < 5:
            return
        others = [m for m in self.world.managers.values() if m.core is not None and not m.disk.unsynced]
        manager = self._victim()
        leader = self.world.leader()
        if (
            leader is None
            or leader.core is None
            or manager is leader
            or len(others) < len(self.world.managers)
        ):
            return
        members = [m for m in others if leader.core.membership.get(m.id) is not None]
        caught_up = all(m.applied >= leader.applied for m in members)
        if (
            not caught_up
            or len(members) < (5 if self.role_change_weight else 3)
            or len(leader.core.membership.members) != len(members)
        ):
            return
        manager.power_off()
        manager.lose_disk()
        self.world.clock.after(200, lambda: self._boot(manager))

    def isolate(self) -> None:
        """Partition a manager from all other managers."""
        name = self._victim().name
        for other in self.world.managers:
            self.world.network.cut |= {(name, other), (other, name)}
        if self.rng.random() < 0.5:
            self._break_connections(name)

    def _break_connections(self, name: str) -> None:
        isolated = self.world.managers[name]
        for other in self.world.managers.values():
            if other is not isolated:
                other.on_connection_lost(isolated.id)
                isolated.on_connection_lost(other.id)

    def partition_one_way(self) -> None:
        """Drop the messages from one manager to another, in one direction only."""
        one, other = self.rng.sample(list(self.world.managers), 2)
        self.world.network.cut.add((one, other))

    def partition_agent(self) -> None:
        """Partition an agent from one manager, or from all."""
        agent = self.rng.choice(self.world.agents).name
        for manager in self.rng.choice((list(self.world.managers), [self._victim().name])):
            self.world.network.cut |= {(agent, manager), (manager, agent)}

    def partition_all_agents(self) -> None:
        """Partition all agents from all managers, as a switch that fails does."""
        for agent in self.world.agents:
            for manager in self.world.managers:
                self.world.network.cut |= {(agent.name, manager), (manager, agent.name)}

    def crash_node(self) -> None:
        """Power a worker off, and restart it later."""
        agent = self.rng.choice(self.world.agents)
        if agent.running:
            agent.power_off()
            self._restart_after((500, 2000, 6000, 12000), agent)

    def restart_agent(self) -> None:
        """Crash an agent and restart it later, every other time at another address; its containers keep running."""
        agent = self.rng.choice(self.world.agents)
        if agent.running:
            agent.crash()
            if agent.incarnation % 2:
                address = f"198.18.{agent.incarnation % 256}.{agent.name[1:]}"
                agent.description = replace(agent.description, data_address=address)
            self._restart_after((10, 300, 5000), agent)

    def kill_conmon(self) -> None:
        """Kill the conmon of a running container, whether its agent runs or not."""
        host = self.rng.choice(self.world.agents).host
        if running := sorted(host.containers.keys() & self.world.containers.running.keys()):
            host.containers[self.rng.choice(running)].has_conmon = False

    def change_condition(self) -> None:
        """Have a node report a condition with some effect, as for a full disk, or none."""
        rng = self._conditions_rng
        effects = (conditions.EFFECT_EXCLUDE, conditions.EFFECT_UNREACHABLE, conditions.EFFECT_RANK_LAST)
        reported = (NodeCondition("trouble", "cause", "remedy", effect=rng.choice(effects)),)
        rng.choice(self.world.agents).feed(ConditionsChanged(rng.choice((reported, reported, ()))))

    def on_drain(self, node_id: str, view: View) -> None:
        """In a run with conditions, cut off the other tasks of a service that has one on the node to be drained."""
        if not self._has_conditions or self.world.faults_stopped:
            return
        running = [task for task in view.all(Task) if is_healthy(task)]
        services = sorted({task.service_id for task in running if task.node_id == node_id})
        chosen = self._conditions_rng.choice(services) if services else ""
        others = {task.node_id for task in running if task.service_id == chosen} - {node_id}
        reported = (NodeCondition("trouble", "cause", "remedy", effect=conditions.EFFECT_UNREACHABLE),)
        for agent in self.world.agents:
            agent.feed(ConditionsChanged(reported if agent.name in others else ()))

    def _restart_after(self, pauses_ms: tuple[int, ...], agent: "Agent") -> None:
        """Boot the agent after a pause, unless the faults have ended: a node that is off then is off on purpose."""
        self.world.clock.after(
            self.rng.choice(pauses_ms), lambda: self.world.faults_stopped or agent.running or agent.boot()
        )

    def heal(self) -> None:
        """Heal all partitions, and end message loss, duplication and long delays."""
        self.world.network.cut.clear()
        self.world.network.loss = self.world.network.duplication = 0.0
        self.world.network.delay_ms = self.normal_delay_ms

    def degrade_network(self) -> None:
        """Drop, duplicate and delay messages."""
        self.world.network.loss = self.rng.choice((0.02, 0.2))
        self.world.network.duplication = self.rng.choice((0.0, 0.1))
        self.world.network.delay_ms = self.rng.choice(((0.3, 2.0), (1.0, 80.0)))

    def slow_disk(self) -> None:
        """Change the latency of a manager's disk."""
        self._victim().disk_ms = self.rng.choice((1.0, 50.0, 400.0))

    def use_cheap_hosts(self) -> None:
        """Give one manager or all of them a slow disk, the same for a far link, and all links a bandwidth."""
        rng, network, everyone = self.rng, self.world.network, list(self.world.managers.values())
        disk_ms, distance_ms = rng.choice((1.0, 700.0, 3000.0, 3000.0)), rng.choice((0.0, 37.5, 250.0))
        for manager in rng.choice((everyone, everyone, [self._victim()])):
            manager.disk_ms = disk_ms
        for manager in rng.choice((everyone, [self._victim()])):
            network.distance_ms[manager.name] = distance_ms
        network.bytes_per_ms = rng.choice((20.0, 250.0))

    def full_disk(self) -> None:
        """Make a manager's disk full for a while."""
        self._victim().full_until_ms = self.world.clock.now_ms + self.rng.choice((200, 2000, 8000))

    def skew_clock(self) -> None:
        """Set a manager's wall clock forward or back, by an hour or by years."""
        days = self.rng.choice((0.04, 0.04, 1000))
        self._victim().clock_skew_ms = self.rng.choice((-1, 0, 1)) * days * 86_400_000

    def stall(self) -> None:
        """Pause a manager's process: it handles no ticks or messages until it resumes."""
        manager = self._victim()
        manager.stalled_until_ms = self.world.clock.now_ms + self.rng.choice((300, 1500, 4000))

    def transfer_leadership(self) -> None:
        """Ask the leader to transfer leadership to a random manager."""
        leader = self.world.leader()
        if leader is not None and leader.core is not None:
            try:
                leader.core.transfer(self.rng.choice(list(self.world.managers.values())).id)
                leader.work()
            except errors.FailedPrecondition:
                pass
