"""A simulated leader: drives the real planners, dispatcher and role planner on virtual time."""

from random import Random
from typing import TYPE_CHECKING

from msgspec.structs import replace

from agent.session import messages
from covey import errors
from covey.model.objects import Node
from covey.model.updates.error_limits import RouteAnswers
from covey.statemachine import Tick
from manager.control.stacks.follow_ups import FollowUps
from manager.dispatcher import events
from manager.dispatcher.node_writes import write_clones, write_node, write_statuses, write_volumes
from manager.dispatcher.sessions import Sessions
from manager.group.roles import quorum
from manager.group.roles.planner import PromoteLearner, RemoveMember, TransferLeadership, plan
from manager.group.roles.raft_group import GroupState
from manager.leader.leader import Changed, Leader, PlanCommitted, PlanRefused
from manager.leader.leader import CommitPlan as Propose
from manager.store.draft import Draft
from manager.store.transaction import Commit
from manager.timeline import AssignmentTimes
from tests.sim import volume_invariants

if TYPE_CHECKING:
    from tests.sim.agent import AgentStream
    from tests.sim.manager import Manager
from manager.group.leadership.leader_term import LEADERSHIP_CHECK_MS


class SimulatedLeader:
    """One term of leadership, from when its first entry is applied until the term ends."""

    def __init__(self, manager: "Manager", term: int) -> None:
        self.manager, self.world, self.term = manager, manager.world, term
        self.ended = False
        rng = Random(f"{self.world.seed} {self.world.new_name('term')}")  # it may restart within a term
        self.sessions = Sessions(manager.tables)
        self.times = AssignmentTimes()
        boot_id_of = self.sessions.boot_id_of
        self.planners = Leader(
            manager.tables,
            rng,
            self._now(),
            manager.wall_ns,
            boot_id_of=boot_id_of,
            samples=self.sessions.samples,
            route_counts=self.sessions.route_counts,
            follow_ups=FollowUps(rng),
        )
        self.streams: dict[str, AgentStream] = {}
        self._writes: list[
            events.WriteNode | events.WriteClones | events.WriteStatuses | events.WriteVolumes
        ] = []
        self._writing = False
        self._wake_ms: float | None = None

    def begin(self) -> None:
        """Start the timers."""
        self.world.trace(f"   {self.manager.name} leads in term {self.term}")
        self._tick_dispatcher()
        self._reconcile_roles()
        self._schedule_wake()

    def count_answers(self, answers: RouteAnswers) -> None:
        """Take the counts of a proxy, as its node's heartbeat would bring them."""
        self.sessions.route_counts.record([answers], self._now())

    def end(self) -> None:
        """Redirect the agents to other managers."""
        self.ended = True
        for stream in list(self.streams.values()):
            stream.send_to_agent(messages.Redirect("", self.world.addresses()))
            stream.close()

    def _now(self) -> int:
        return int(self.manager.now_ms)

    # --- planning ---

    def committed(self, commit: Commit) -> None:
        """Pass a commit to the planners and the dispatcher."""
        self.times.observe(commit, self.manager.wall_ns())
        self.planners.step(Changed(commit))
        self.perform(self.sessions.step(events.CommitApplied(commit)))
        self._schedule_wake()

    def _schedule_wake(self) -> None:
        """Set a timer for the planners' next deadline."""
        due = self.planners.wake_at_ms
        if due is not None and (self._wake_ms is None or due < self._wake_ms):
            self._wake_ms = max(due, self.manager.now_ms)
            wait = self._wake_ms - self.manager.now_ms + 0.01  # so rounding cannot make it fire early
            self.world.clock.after(wait, self._wake)

    def _wake(self) -> None:
        if self.ended:
            return
        self._wake_ms = None
        for effect in self.planners.step(Tick(self._now())):
            self._propose(effect)
        self._schedule_wake()

    def _propose(self, effect: Propose) -> None:
        def outcome(result: Commit | Exception) -> None:
            if self.ended:
                return
            if isinstance(result, Commit):
                self.planners.step(PlanCommitted())
            elif isinstance(result, errors.Refused):
                self.planners.step(PlanRefused(result))
            else:
                self._restart_later()
            self._schedule_wake()

        self.world.rollouts.planned(effect.transaction, self.manager.tables)
        volume_invariants.check_plan(effect.transaction, self.manager.tables)
        self.manager.commit(effect.transaction, outcome)

    def _restart_later(self) -> None:
        """After a write with unknown outcome, restart the leader's components unless leadership is lost by then."""

        def restart() -> None:
            if self.manager.leading is self:
                self.manager.stop_leading()
                self.manager.work()

        self.world.clock.after(LEADERSHIP_CHECK_MS, restart)

    # --- agents ---

    def handle(self, event: events.Event) -> None:
        """Pass an event from an agent to the dispatcher."""
        if not self.ended:
            self.perform(self.sessions.step(event))

    def _tick_dispatcher(self) -> None:
        if not self.ended:
            self.perform(self.sessions.step(Tick(self._now())))
            self.world.clock.after(self.world.periods.dispatcher_ms, self._tick_dispatcher)

    def perform(self, effects: object) -> None:
        """Carry out the dispatcher's effects, in order."""
        for effect in effects:  # type: ignore[attr-defined]
            match effect:
                case (
                    events.WriteNode() | events.WriteClones() | events.WriteStatuses() | events.WriteVolumes()
                ):
                    self._writes.append(effect)
                    self._write()
                case events.StartSession(id, period_ms, version, _):
                    managers = self.world.addresses()
                    self._send(
                        id, messages.SessionStarted(id, period_ms, version, managers, takes_volumes=True)
                    )
                case events.AnswerHeartbeat(id, sent_ns, common_ns):
                    self._send(id, messages.Alive(sent_ns, self.manager.wall_ns(), common_ns))
                case events.SendPace(id, period_ms, spread_ms):
                    self._send(id, messages.Pace(period_ms, spread_ms))
                case events.SendMembership(id, role, _):
                    self._send(id, messages.NodeMembership(role, self.world.addresses()))
                case events.SendUpdate(id, message):
                    self._send(id, message)
                case events.SendWithdrawn(id, task_ids):
                    self.world.containers.on_withdrawn(task_ids, self.manager.tables)
                    self._send(id, messages.Withdrawn(task_ids))
                case events.AcknowledgeStatuses(id, sequence):
                    self._send(id, messages.StatusAcknowledged(sequence))
                case events.EndSession(id, _):
                    if id in self.streams:
                        self.streams[id].close()

    def _send(self, session_id: str, message: messages.IncomingMessage) -> None:
        if session_id in self.streams:
            self.streams[session_id].send_to_agent(message)

    def _write(self) -> None:
        if self._writing or not self._writes or self.ended:
            return
        batch, self._writes = self._writes, []
        self._writing = True

        def change(draft: Draft) -> None:
            for item in batch:
                if isinstance(item, events.WriteNode):
                    write_node(draft, item)
                elif isinstance(item, events.WriteClones):
                    write_clones(draft, item)
                elif isinstance(item, events.WriteVolumes):
                    rest = write_volumes(draft, [item], self.manager.wall_ns())
                    assert not rest, "a few volumes fit into one commit"
                else:
                    write_statuses(draft, item.reports, self.times, self.manager.wall_ns())
            volume_invariants.check_report(draft.transaction(), self.manager.tables)

        def outcome(result: Commit | Exception) -> None:
            self._writing = False
            if self.ended:
                return
            if isinstance(result, errors.Unavailable):
                self._restart_later()
            elif isinstance(result, errors.Refused):
                self._writes = batch + self._writes
            elif isinstance(result, Commit):
                done = [
                    pair
                    for item in batch
                    if isinstance(item, events.WriteStatuses)
                    for pair in item.acknowledged
                ]
                if done:
                    self.perform(self.sessions.step(events.StatusesWritten(tuple(done))))
            self._write()

        self.manager.update(change, outcome)

    # --- node roles ---

    def _reconcile_roles(self) -> None:
        if self.ended or self.manager.core is None:
            return
        core = self.manager.core
        state = GroupState(core.membership, core.committed_membership, core.status())
        wanted = plan(self.manager.tables, state)
        for step in wanted.roles:

            def write(draft: Draft, step: object = step) -> None:
                node = draft.get(Node, step.node_id)  # type: ignore[attr-defined]
                if node is not None and node.spec.role is step.role:  # type: ignore[attr-defined]
                    draft.put(replace(node, role=step.role))  # type: ignore[attr-defined]

            self.manager.update(write, lambda _result: None)
        try:
            match wanted.change:
                case RemoveMember(id=id) if quorum.can_remove(
                    core.membership, id, quorum.present(core.status())
                ):
                    core.change(quorum.without(core.membership, id))
                    self.world.faults.on_membership_change(self.manager)
                case PromoteLearner(id=id):
                    member = core.membership.get(id)
                    if member is not None:
                        core.change(quorum.with_member(core.membership, replace(member, voter=True)))
                        self.world.faults.on_membership_change(self.manager)
                case TransferLeadership(to=to):
                    core.transfer(to)
        except (errors.FailedPrecondition, errors.NotLeader):
            pass
        self.manager.work()
        self.world.clock.after(self.world.periods.roles_ms, self._reconcile_roles)
