"""Serves `GetClusterStatus`: collects what is known of all managers, and answers even if the others do not."""

# shell: asks the other managers, with short waits

import asyncio
import time
from collections.abc import Awaitable, Callable, Mapping
from contextlib import nullcontext

from msgspec.structs import replace

from covey import limits
from covey.client.views import Reachability
from covey.errors import CoveyError, Unavailable
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import AuditSummary, Node
from covey.model.problem import ClusterProblem
from covey.problems.facts import ProblemFacts
from covey.problems.listing import advice_texts
from covey.problems.manager_facts import ClusterFacts, ManagerInfo
from covey.problems.nodes import lost_log
from covey.v1 import control_pb2 as pb
from covey.v1 import objects_pb2
from covey.wire.channel import Channel, connect_control
from covey.wire.codec import from_message, to_message
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import ControlService
from covey.wire.tls import LoadIdentity
from manager.group.roles.raft_group import RaftGroup, group_state
from manager.notifications.io.delivery import lacks_apprise
from manager.store.lookup import find_cluster
from manager.store.store import Store

from .advice import (
    notes_on_autolock,
    notes_on_confinement,
    notes_on_moved_manager,
    notes_on_root,
)
from .cluster_facts import describe_managers, with_answers
from .current_problems import CurrentProblems, StoreView

STATUS_ASK_TIMEOUT_S = 2.0  # for another manager's answer; with a new connection it takes four round trips
HEARD_LATER_MS = 2_500  # above the wait for all answers, by which that of another manager may be outdated

AskStatus = Callable[[str, bool], Awaitable[pb.GetClusterStatusResponse]]
"""Ask the manager at an address; with True, for what it knows itself. Raises the errors of the wire."""


class StatusServer:
    """Serves `ControlService.GetClusterStatus`.

    `leader_silent_ms` returns how long ago this manager last heard from the leader (0 on the leader, -1: never), and
    `join_error` why it could not join the others yet. `last_audit` returns the result of the leader's last audit. Without
    a Raft group `group` is None, and `live_managers` returns the addresses of the managers that answer, by node id.
    """

    def __init__(
        self,
        store: Store,
        node_id: str,
        group: RaftGroup | None,
        ask: AskStatus,
        leader_silent_ms: Callable[[], int],
        join_error: Callable[[], str] = lambda: "",
        live_managers: Callable[[], Mapping[str, str]] = dict,
        last_audit: Callable[[], AuditSummary] = AuditSummary,
    ) -> None:
        self._store = store
        self._node_id = node_id
        self._group = group
        self._ask = ask
        self._leader_silent_ms = leader_silent_ms
        self._join_error = join_error
        self._live_managers = live_managers
        self._last_audit = last_audit
        self._problems = CurrentProblems(store)

    def bindings(self) -> list[BoundMethod]:
        """List the methods this serves."""
        return [bind(ControlService.get_cluster_status, self.status)]

    def problems(self, now_ns: int) -> list[ClusterProblem]:
        """List the cluster's problems as this manager knows them. The leader knows all; at rest this reads no task."""
        return self._problems.find(self._facts(self._managers()), self._last_audit(), now_ns)

    async def status(
        self, request: pb.GetClusterStatusRequest, caller: Caller
    ) -> pb.GetClusterStatusResponse:
        """Answer with the status of all managers, as far as it is known."""
        leader = self._store.leader_status
        facts = self._facts(self._managers())
        audit = to_message(self._last_audit(), objects_pb2.AuditSummary) if leader.leads else None
        if not request.local and self._group is not None and not leader.leads:
            facts, audit = await self._with_others(leader.address)
        now_ns = time.time_ns()
        cluster = find_cluster(self._store)
        stored = ProblemFacts(StoreView(self._store), now_ns, facts)
        summary = AuditSummary() if audit is None else from_message(audit, AuditSummary)
        problems = self._problems.find(facts, summary, now_ns) if request.problems else []
        return pb.GetClusterStatusResponse(
            managers=[_message(manager) for manager in facts.managers],
            answered_by=self._node_id,
            has_quorum=facts.has_quorum,
            term=leader.term,
            applied_index=self._store.index,
            leader_silent_ms=0 if leader.leads else self._leader_silent_ms(),
            epoch=cluster.epoch if cluster is not None else 0,
            store=facts.store,
            advice=advice_texts(stored),
            warnings=[each.text for each in lost_log(stored)],
            problems=[to_message(each, pb.ClusterProblem) for each in problems[: limits.problems_listed_max]],
            more_problems=len(problems[limits.problems_listed_max :]),
            notes=(
                *notes_on_confinement(self._store),
                *notes_on_root(self._store, now_ns),
                *notes_on_moved_manager(self._store.all(Node), facts),
                *notes_on_autolock(cluster, facts),
            ),
            audit=audit,
            feature_level=FEATURE_LEVEL,
            lacks_apprise=request.local and lacks_apprise(),
        )

    def _managers(self) -> tuple[ManagerInfo, ...]:
        group = group_state(self._group) if self._group is not None else None
        leader = self._store.leader_status
        return describe_managers(self._store, group, leader, self._node_id, self._live_managers())

    def _facts(self, managers: tuple[ManagerInfo, ...]) -> ClusterFacts:
        own, joining = self._node_id, self._join_error()
        if self._group is None:
            problem = self._store.leader_status.problem
            return ClusterFacts(managers, own, "etcd", problem=problem, join_error=joining)
        return ClusterFacts(managers, own, "raft", self._group.status().write_error, join_error=joining)

    async def _with_others(self, leader: str) -> tuple[ClusterFacts, objects_pb2.AuditSummary | None]:
        """Ask the leader how the other managers are. If it does not answer, ask each of them whom it follows."""
        answers = {leader: await self._answer_of(leader)} if leader else {}
        if not any(map(_is_of_leader, answers.values())):
            others = [
                m.address
                for m in self._managers()
                if m.node_id != self._node_id and m.address not in ("", leader)
            ]
            answers.update(zip(others, await asyncio.gather(*map(self._answer_of, others)), strict=True))
        term = self._store.leader_status.term
        current = [each for each in answers.values() if each is not None and each.term >= term]
        if told := next(filter(_is_of_leader, answers.values()), None):
            return self._facts(tuple(map(_manager, told.managers))), told.audit
        managers = self._managers()
        known = {m.node_id: answers[m.address] is not None for m in managers if m.address in answers}
        managers = tuple(with_answers(managers, known))
        if heard := next(filter(None, map(self._leader_heard_by, current)), ""):
            managers = tuple(replace(each, leader=each.node_id == heard) for each in managers)
        return replace(self._facts(managers), is_cut_off=not known.get(heard, True)), None

    async def _answer_of(self, address: str) -> pb.GetClusterStatusResponse | None:
        try:
            return await self._ask(address, True)
        except Unavailable:
            return None
        except CoveyError:
            return pb.GetClusterStatusResponse()  # it is up, and refuses the request

    def _leader_heard_by(self, other: pb.GetClusterStatusResponse) -> str:
        """Return the id of a leader that another manager has heard much later than this one. A dead one is none."""
        own_ms, other_ms = self._leader_silent_ms(), other.leader_silent_ms
        if other_ms < 0 or 0 <= own_ms < other_ms + HEARD_LATER_MS:
            return ""
        return next((each.node_id for each in other.managers if each.leader), "")


def status_client(identity: LoadIdentity, kept_to: Callable[[str], Channel | None]) -> AskStatus:
    """Return a function that asks another manager for its status. `kept_to` finds an open connection to an address."""

    async def ask(address: str, local: bool) -> pb.GetClusterStatusResponse:
        request, kept = pb.GetClusterStatusRequest(local=local), kept_to(address)
        async with nullcontext(kept) if kept else connect_control(address, identity()) as channel:
            return await channel.call(ControlService.get_cluster_status, request, STATUS_ASK_TIMEOUT_S)

    return ask


def _is_of_leader(told: pb.GetClusterStatusResponse | None) -> bool:
    return told is not None and any(
        each.leader and each.node_id == told.answered_by for each in told.managers
    )


def _message(manager: ManagerInfo) -> pb.ManagerStatus:
    return pb.ManagerStatus(
        node_id=manager.node_id,
        hostname=manager.hostname,
        address=manager.address,
        leader=manager.leader,
        voter=manager.voter,
        reachability=pb.Reachability.Name(manager.reachability),
        behind_entries=manager.behind_entries,
        raft_id=manager.raft_id,
        silent_ms=manager.silent_ms,
        departs=manager.departs,
        round_trip_us=manager.round_trip_us,
        election_timeout_ms=manager.election_timeout_ms,
    )


def _manager(message: pb.ManagerStatus) -> ManagerInfo:
    return ManagerInfo(
        message.node_id,
        message.hostname,
        message.address,
        message.raft_id,
        message.leader,
        message.voter,
        Reachability(message.reachability),
        message.silent_ms,
        message.behind_entries,
        message.departs,
        round_trip_us=message.round_trip_us,
        election_timeout_ms=message.election_timeout_ms,
    )
