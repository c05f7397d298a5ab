"""One simulated run: managers, agents and clients on one network, with injected faults, all from one seed.

    world = World(seed)
    world.run()            # raises InvariantViolation, or an assertion of the product

Profiles with managers and clients only: "raft" has all kinds of faults, "elections" crashes leaders soon after their
election, and "members" adds and removes managers all the time. "slow" has far and thin links, and slow disks.
"cluster" adds agents and services.

Orchestration profiles: "rollout" updates services while nodes crash, "drain" drains and labels nodes during partitions,
"jobs" runs jobs while leaders crash, "secrets" updates the secrets that services use, and "data" does all sorts of
things to services with volumes. The profiles "operator", "files", "standbys" and "copies" have their own worlds.
"""

import warnings
from collections.abc import Callable
from functools import partial
from random import Random

import pytest

from covey import errors
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Cluster, Network, Node, NodeDescription, NodeStatus, Revision, Service
from covey.model.specs import ClusterSpec, DataWait, NetworkSpec, NodeSpec
from covey.model.states import Availability, NodeRole
from covey.model.updates.stable_revision import current_revision
from manager.group.roles import quorum
from manager.group.roles.admission import next_step
from manager.leader.invariants import validate
from manager.raft.core import Raft
from manager.raft.entry import Member, PersistentState, RaftMembership
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.store.transaction import Commit
from tests.fakes.fake_volume_disk import FakeVolumeDisk
from tests.sim import volume_invariants
from tests.sim.acknowledged import AcknowledgedRequests
from tests.sim.agent import Agent, AgentStream
from tests.sim.autoscaling import Autoscaling
from tests.sim.canaries import CanaryChecker
from tests.sim.checkers import InvariantViolation, Register, SafetyChecker, digest_of
from tests.sim.client import REGISTERS, Client
from tests.sim.clock import Clock, Periods
from tests.sim.containers import ContainerChecker
from tests.sim.convergence import CONVERGENCE_TIMEOUT_MS, why_not_converged
from tests.sim.faults import Faults
from tests.sim.history import History
from tests.sim.lingering import LingerChecker
from tests.sim.logs import LogChecker
from tests.sim.manager import Manager
from tests.sim.members import MemberChecker
from tests.sim.network import Network as Net
from tests.sim.networks import ORPHAN_AFTER_MS, NetworkChecker
from tests.sim.profiles import ORCHESTRATION, WITH_AGENTS, requests_of
from tests.sim.rebalancing import AFTER_NS, RebalanceChecker
from tests.sim.rollouts import RolloutChecker
from tests.sim.schedules import ScheduleChecker
from tests.sim.stable_leader import check_leader_stays, check_timers_return
from tests.sim.volumes import VolumeChecker


class World:
    """One run. All randomness comes from `seed`. `core` creates the Raft core of each member."""

    core: Callable[[PersistentState, Random, RaftMembership | None], Raft] = staticmethod(Raft)
    periods = Periods()
    has_btrfs = False

    def __init__(self, seed: int, profile: str = "raft") -> None:
        self.seed, self.profile = seed, profile
        self.rng = Random(seed)
        self.clock = Clock()
        self.network = Net(self.clock, Random(f"{seed} network"))
        self.safety, self.logs = SafetyChecker(), LogChecker()
        self.history, self.containers = History(), ContainerChecker(self)
        self.rollouts, self.acknowledged = RolloutChecker(self), AcknowledgedRequests()
        self.lingering = LingerChecker(self)
        self.autoscaling, self.schedules = Autoscaling(self), ScheduleChecker(self)
        self.canaries, self.rebalancing = CanaryChecker(self), RebalanceChecker(self)
        self.volumes = VolumeChecker(self)
        self.members, self.networks = MemberChecker(self), NetworkChecker(self)
        self.registers = [Register() for _ in range(REGISTERS)]
        self.faults = Faults(self)
        self.trace: Callable[[str], None] = lambda text: None  # set by `transcript`
        self.faults_stopped = False
        self.writes = self.reads = self.services_created = 0
        self.streams: list[AgentStream] = []
        self.agents: list[Agent] = []
        self._member_ids = Random(f"{seed} members")
        self._names = 0
        self.managers: dict[str, Manager] = {}
        for number in range(1, self.faults.managers + 1):
            self.managers[f"m{number}"] = Manager(self, f"m{number}", first=number == 1)
        self.requests = requests_of(profile, self.faults.role_change_weight)

    # --- names ---

    def new_member_id(self) -> int:
        return self._member_ids.getrandbits(30) + 1

    def new_proposal(self) -> int:
        self._names += 1
        return self._names

    def new_name(self, what: str) -> str:
        self._names += 1
        return f"{what}{self._names}"

    def addresses(self) -> tuple[str, ...]:
        return tuple(self.managers)

    def agent(self, name: str) -> Agent:
        return next(agent for agent in self.agents if agent.name == name)

    def by_id(self, id: int) -> Manager | None:
        return next((manager for manager in self.managers.values() if manager.id == id), None)

    def membership_of(self, manager: Manager) -> RaftMembership:
        return RaftMembership((Member(manager.id, manager.name, manager.name),))

    def leader(self) -> Manager | None:
        """Return the leader of the highest term."""
        leading = [manager for manager in self.managers.values() if manager.leads]
        return max(leading, key=lambda m: m.core.soft_state.term if m.core else 0, default=None)

    def new_disk(self, node: str) -> FakeVolumeDisk:
        """Return the disk of a new host. Its agent connects it to the host."""
        return FakeVolumeDisk(partial(self.new_name, "id"), is_on_server=self.is_on_server)

    def is_on_server(self, volume: str) -> bool:
        """Whether a volume is on a file server."""
        return False

    def database_targets(self, task_id: str) -> tuple[str, ...]:
        """Return the paths of a task's writable mounts that hold the files of a database."""
        return ("/data",) if self.volumes.database_of(task_id) else ()

    def on_power_off(self, manager: Manager) -> None:
        """Half of the time, let agents and peers notice at once that their connections to a crashed manager broke."""
        if self.rng.random() < 0.5:
            for stream in self.streams:
                if stream.manager is manager:
                    stream.connection.end()
            for other in self.managers.values():
                if other is not manager:
                    self.clock.after(2.0, lambda other=other: other.on_connection_lost(manager.id))  # type: ignore[misc]
        self.streams = [stream for stream in self.streams if not stream.connection.broken]

    # --- the phases of a run ---

    def run(self) -> None:
        """Start the cluster, inject faults and requests, heal everything, and check that the cluster converges."""
        with pytest.MonkeyPatch.context() as patch, warnings.catch_warnings():
            warnings.simplefilter("error", RuntimeWarning)  # such as a transition that its table lacks
            if self.faults.short_terms:
                patch.setattr("manager.raft.replication.RAFT_APPEND_BYTES_MAX", 1)
                patch.setattr("manager.raft.progress.RAFT_INFLIGHT_MESSAGES_MAX", 1)
            if self.profile == "networks" and self.seed % 2:
                patch.setattr("covey.limits.orphan_after_ms", ORPHAN_AFTER_MS)
            self._run()

    def start(self) -> None:
        """Start the cluster, without faults or requests."""
        self.clock.run(2_000)
        self._bootstrap()
        self.clock.run(6_000)

    def _run(self) -> None:
        self.start()
        if self.profile == "slow":
            self.faults.use_cheap_hosts()
        self.faults.inject()
        if self.profile == "automatic":
            self.autoscaling.sample()
        for number in range(3):
            Client(self, f"client{number}")
        self.clock.run(6_000 + self.faults.duration_ms)
        self.faults_stopped = True
        if self.profile == "slow":
            self.faults.leave_a_slow_majority()
            check_leader_stays(self)
        self.faults.heal_all()
        if self.profile == "slow":
            check_timers_return(self)
        if self.profile == "automatic":
            self.rebalancing.faults_stopped_ms = self.clock.now_ms
            self.clock.after(5_000, self.canaries.promote_all)
        self._converge()

    def _bootstrap(self) -> None:
        first = self.managers["m1"]
        assert first.leads, "the founding member is the leader"

        def content(draft: Draft) -> None:
            settings = ClusterSpec(
                encrypt_networks=False,
                rebalance_after_ns=AFTER_NS if self.profile == "automatic" else None,
                data_wait=DataWait(others_ns=2 * 10**9) if self.profile == "data" else None,
            )
            draft.put(Cluster(id="c", spec=settings, feature_level=FEATURE_LEVEL, volumes_migrated=True))
            for name in self.managers:
                spec = NodeSpec(role=NodeRole.MANAGER, availability=Availability.DRAIN)
                node = Node(
                    id=name, spec=spec, role=NodeRole.MANAGER, description=NodeDescription(hostname=name)
                )
                draft.put(node)
            if self.profile in WITH_AGENTS:
                draft.put(Network(id="net-a", spec=NetworkSpec(name="a", ipv6=True)))
                draft.put(Network(id="net-ingress", spec=NetworkSpec(name="ingress", ingress=True)))
                for number in range(self.faults.nodes):
                    draft.put(Node(id=f"w{number}", status=NodeStatus()))

        first.update(content, lambda _: None)
        self._admit_managers()
        if self.profile in WITH_AGENTS:
            self.agents = [Agent(self, f"w{number}") for number in range(self.faults.nodes)]

    def _admit_managers(self) -> None:
        """Simulate JoinRaft: nodes with the manager role that are not members retry until they are admitted."""
        leader = self.leader()
        if leader is not None and leader.core is not None:
            core = leader.core
            for manager in self.managers.values():
                node = leader.tables.get(Node, manager.name)
                if manager.core is None or node is None or core.membership.get(manager.id) is not None:
                    continue
                if manager.id in core.committed_membership.removed:
                    manager.power_off()
                    manager.lose_disk()
                    manager.boot()
                elif node.role is NodeRole.MANAGER and node.spec.role is NodeRole.MANAGER:
                    newcomer = Member(manager.id, manager.name, manager.name, voter=False)
                    try:
                        wanted = next_step(core.membership, newcomer, quorum.present(core.status()), core.id)
                        if wanted is not None:
                            core.change(wanted)
                            self.faults.on_membership_change(leader)
                            leader.work()
                    except (errors.FailedPrecondition, errors.NotLeader, errors.Unavailable):
                        continue  # retried in the next round
        self.clock.after(150 if not self.faults_stopped else 400, self._admit_managers)

    def _converge(self) -> None:
        until = self.clock.now_ms + CONVERGENCE_TIMEOUT_MS
        why = "nothing was checked"
        while self.clock.now_ms < until:
            self.clock.run(self.clock.now_ms + 500)
            why = self._group_problem()
            if not why:
                break
        else:
            raise InvariantViolation(f"{CONVERGENCE_TIMEOUT_MS / 1000:g} s after the last fault {why}")
        leader = self.leader()
        assert leader is not None
        self.safety.check_final(leader.applied)
        for register in self.registers:
            register.check_final()
        if self.profile == "cluster" and not self.faults.affect_agents:
            self.containers.check_no_restarts()
        self.acknowledged.check_final(leader.tables)

    def _group_problem(self) -> str:
        leader = self.leader()
        if leader is None or leader.core is None or leader.leading is None:
            return "there is no leader"
        members = {member.id for member in leader.core.membership.members}
        group = [manager for manager in self.managers.values() if manager.id in members]
        if len(group) < len(members):
            return "the group still has a member that no manager runs"
        if any(manager.applied != leader.applied for manager in group):
            return f"members have applied up to {sorted(manager.applied for manager in group)}"
        if len({digest_of(manager.tables.objects()) for manager in group}) > 1:
            raise InvariantViolation("members at the same index have different tables")
        return self._service_problem(leader)

    def _service_problem(self, leader: Manager) -> str:
        for agent in self.agents:
            for id in agent.host.containers.keys() & self.containers.running.keys():
                if not agent.host.containers[id].has_conmon:
                    return f"task {id} runs without its conmon"
            if agent.session.clock.conditions():
                return f"{agent.name} takes its clock for wrong, though all agents have the same"
        if self.profile in ORCHESTRATION:
            problem = self.rebalancing.problem(leader.tables) or why_not_converged(self, leader.tables)
            problem = problem or next(volume_invariants.tasks_to_stop(leader.tables), "")
            return problem or "; ".join(validate(leader.tables))
        wanted = 0
        for service in leader.tables.all(Service):
            wanted += current_revision(leader.tables, service).spec.mode.replicas
        if self.profile in WITH_AGENTS and len(self.containers.running) != wanted:
            return f"{len(self.containers.running)} tasks run, and {wanted} are wanted"
        return "; ".join(validate(leader.tables))

    def on_commit(self, commit: Commit, tables: Tables) -> None:
        """Check a commit when the first manager applies it."""
        for change in commit.changes:
            if isinstance(change.after, Revision) and change.after.restores:
                self.acknowledged.record_rollback(change.after)
        if self.profile in WITH_AGENTS and self.history.committed(commit, tables, self.clock.now_ms):
            read = self.rollouts.committed(commit, tables)
            self.members.committed(commit, read)
            self.networks.committed(commit, tables)
            self.lingering.committed(commit, tables)
            self.autoscaling.committed(commit)
            self.schedules.committed(commit, tables)
            self.canaries.committed(commit, read)
            self.rebalancing.committed(commit, tables)
            self.volumes.on_commit(commit)
            volume_invariants.check_commit(commit, tables)
