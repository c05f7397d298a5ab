"""Serves `AuditCluster`: asks the agents to audit their nodes, and audits what the managers keep."""

# shell: asks the agents, and waits a bounded time for their answers

import asyncio
import logging
import time
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import replace
from random import Random
from typing import Protocol

from covey import limits
from covey.errors import CoveyError, NotLeader, ResourceExhausted
from covey.ids import new_id
from covey.io.waiting import Poll
from covey.model.diagnosis.audit import AuditReport, Finding, counts, summary
from covey.model.nodes.conditions import ConditionInEffect, in_effect
from covey.model.objects import AuditSummary, Node, Task
from covey.model.states import NodeState
from covey.v1 import audit_pb2
from covey.v1 import control_pb2 as pb
from covey.v1.dispatcher_pb2 import AuditAnswer, AuditQuestion, ManagerMessage
from covey.wire.codec import from_message, to_message
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import ControlService
from manager.allocator.allocator import Allocator
from manager.dispatcher.sessions import Sessions
from manager.store.io.store_copy_worker import StoreCopyWorker
from manager.store.lookup import find_node
from manager.store.store import Store, Watch

from . import store_audit
from .store_audit import StoreAudit

log = logging.getLogger(__name__)

_CHECK_PERIOD_S = 1.0  # how often it is checked whether the nodes that were asked are still connected
_TABLE_CHECK_PERIOD_S = 0.2


class AuditedDispatcher(Protocol):
    """What an audit needs of the leader's dispatcher. It exists as long as the manager leads."""

    @property
    def core(self) -> Sessions:
        """The dispatcher's state machine."""
        ...

    def send_to_node(self, node_id: str, message: ManagerMessage) -> bool:
        """Send a message to a node's agent; False if it has no session here."""
        ...

    def session_id_of(self, node_id: str) -> str | None:
        """Return the id of a node's session, or None if it has none here."""
        ...


class _RunningAudit:
    """An audit in progress: the nodes that have yet to answer, with the sessions they were asked in, and the answers."""

    def __init__(self) -> None:
        self.sessions: dict[str, str] = {}
        self.answered: set[str] = set()  # only the first answer of each node counts
        self.answers: asyncio.Queue[tuple[str, AuditAnswer]] = asyncio.Queue()


class ClusterAuditServer:
    """Serves `AuditCluster`. `dispatcher` and `allocator` return those of the leader, while this manager leads."""

    def __init__(
        self,
        store: Store,
        dispatcher: Callable[[], AuditedDispatcher | None],
        allocator: Callable[[], Allocator | None],
        rng: Random,
    ) -> None:
        self._store = store
        self._dispatcher = dispatcher
        self._allocator = allocator
        self._rng = rng
        self._copy_worker = StoreCopyWorker(store)
        self._running: dict[str, _RunningAudit] = {}
        self.settle_ms = limits.audit_settle_ms
        self.last_summary = AuditSummary()

    def bindings(self) -> list[BoundMethod]:
        """List the methods this serves."""
        return [bind(ControlService.audit_cluster, self.audit)]

    def on_answer(self, node_id: str, answer: AuditAnswer) -> None:
        """Take an agent's answer. Ignores what its node was not asked for, and all answers after the first."""
        running = self._running.get(answer.audit_id)
        if running is not None and node_id in running.sessions and node_id not in running.answered:
            running.answered.add(node_id)
            running.answers.put_nowait((node_id, answer))

    async def audit(
        self, request: pb.AuditClusterRequest, caller: Caller
    ) -> AsyncIterator[pb.AuditClusterResponse]:
        """Audit the nodes, and then what the managers keep."""
        dispatcher = self._leader_dispatcher()
        nodes = [find_node(self._store, each) for each in request.nodes] or list(self._store.all(Node))
        if len(self._running) >= limits.audits_at_once:
            raise ResourceExhausted(
                f"{len(self._running)} audits are already running; try again when one of them has finished"
            )
        audit_id, running = new_id(self._rng), _RunningAudit()
        self._running[audit_id] = running
        reports: dict[str, AuditReport] = {}
        watch = self._store.watch()
        changed = asyncio.create_task(_changed_tasks(watch))
        try:
            first = await self._audit_store(dispatcher)
            first_at_s = time.monotonic()
            question = AuditQuestion(audit_id=audit_id, repair=request.repair)
            if request.describe:
                question.file_bytes = min(
                    limits.report_node_bytes_max, limits.report_bytes_max // max(1, len(nodes))
                )
            unreachable = self._ask(dispatcher, running, question, nodes)
            if unreachable:
                yield pb.AuditClusterResponse(nodes=unreachable)
            conditions = in_effect(self._store.all(Node))
            async for audited in self._answers(dispatcher, running):
                for node in audited:
                    if not node.unanswered:
                        _add_conditions(node, conditions)
                        reports[node.node_id] = from_message(node.report, AuditReport)
                yield pb.AuditClusterResponse(nodes=audited)
            second = await self._audit_store_again(first, first_at_s)
        finally:
            del self._running[audit_id]
            watch.close()
        findings = [
            *store_audit.persistent_findings(self._store, first, second),
            *store_audit.task_findings(self._store, first, second, reports, await changed),
        ]
        report = _report(findings, second)
        self.last_summary = summary(report)
        store = await self._copy_worker.run(store_audit.measure_store) if request.describe else ()
        yield pb.AuditClusterResponse(managers=to_message(report, audit_pb2.AuditReport), store=store)

    def _leader_dispatcher(self) -> AuditedDispatcher:
        dispatcher = self._dispatcher()
        if dispatcher is None:
            raise NotLeader("this manager is no longer the leader; try again")
        return dispatcher

    async def _audit_store(self, dispatcher: AuditedDispatcher) -> StoreAudit:
        tables = dict(dispatcher.core.tables)
        found = await self._copy_worker.run(
            lambda view, is_cancelled: store_audit.audit_store(view, tables, is_cancelled, self._rng)
        )
        allocator = self._allocator()
        wrong = allocator.differences(found.allocator) if allocator is not None else ()
        cached = (Finding("allocator", "the managers", words) for words in wrong)
        return replace(
            found, findings=(*found.findings, *cached), lagging_tables=dict(dispatcher.core.lagging_tables())
        )

    async def _audit_store_again(self, first: StoreAudit, first_at_s: float) -> StoreAudit:
        """Audit once what was being changed at the first audit has had time to settle.

        A node applies a table only between other changes of its networks, which takes seconds while many tasks start.
        In a large cluster it says so only with its next heartbeat.
        """
        await asyncio.sleep(max(0.0, first_at_s + self.settle_ms / 1000 - time.monotonic()))
        wait_s = limits.audit_table_wait_s + self._leader_dispatcher().core.confirmation_delay_ms / 1000
        poll = Poll(_TABLE_CHECK_PERIOD_S, first_at_s + wait_s - time.monotonic())
        while not poll.expired:
            if not store_audit.still_lagging(first, dict(self._leader_dispatcher().core.lagging_tables())):
                break
            await poll.pause()
        return await self._audit_store(self._leader_dispatcher())

    async def run_periodically(self) -> None:
        """Audit what the managers keep at intervals, for as long as this manager leads. `last_summary` has the result."""
        self.last_summary = AuditSummary()
        while True:
            await asyncio.sleep(limits.audit_period_s * self._rng.uniform(0.5, 1.5))
            try:
                report = await self._audit_managers()
            except CoveyError as error:
                log.warning("cannot audit the managers' data now: %s", error)
                continue
            except Exception:  # a bug in an audit must not end the leader's term
                log.exception("the audit of the managers' data failed because of a bug")
                continue
            self.last_summary = summary(report)
            for each in report.findings:
                log.warning("problem in %s %s: %s", each.kind, each.place, each.words)
            log.info(
                "audited the managers' data: %d problems, %d objects compared",
                len(report.findings),
                report.compared,
            )

    async def _audit_managers(self) -> AuditReport:
        first = await self._audit_store(self._leader_dispatcher())
        second = await self._audit_store_again(first, time.monotonic())
        return _report(list(store_audit.persistent_findings(self._store, first, second)), second)

    # --- asking ---

    def _ask(
        self,
        dispatcher: AuditedDispatcher,
        running: _RunningAudit,
        question: AuditQuestion,
        nodes: Sequence[Node],
    ) -> list[pb.AuditedNode]:
        """Ask the nodes to audit themselves. Returns those that are not connected."""
        unreachable = []
        for node in nodes:
            session_id = dispatcher.session_id_of(node.id)
            if session_id is None:
                state = "is down" if node.status.state is NodeState.DOWN else "is not connected"
                unreachable.append(
                    self._node(
                        node.id,
                        unanswered=f"it {state}; check that coveyd runs there and can reach the managers",
                    )
                )
            else:
                running.sessions[node.id] = session_id
                dispatcher.send_to_node(node.id, ManagerMessage(audit_question=question))
        return unreachable

    async def _answers(
        self, dispatcher: AuditedDispatcher, running: _RunningAudit
    ) -> AsyncIterator[list[pb.AuditedNode]]:
        """Wait for the nodes that were asked: for a bounded time, and only while they are connected."""
        until_s = time.monotonic() + limits.audit_wait_s
        while running.sessions:
            try:
                async with asyncio.timeout(min(_CHECK_PERIOD_S, max(0.0, until_s - time.monotonic()))):
                    node_id, answer = await running.answers.get()
            except TimeoutError:
                if silent := self._give_up(dispatcher, running, late=time.monotonic() >= until_s):
                    yield silent
                continue
            if running.sessions.pop(node_id, None) is not None:
                yield [self._answer(node_id, answer)]

    def _give_up(
        self, dispatcher: AuditedDispatcher, running: _RunningAudit, *, late: bool
    ) -> list[pb.AuditedNode]:
        """Stop waiting for nodes that have disconnected, or for all of them if it is too `late`; return those."""
        silent = []
        for node_id, session_id in list(running.sessions.items()):
            disconnected = dispatcher.session_id_of(node_id) != session_id
            if disconnected or late:
                del running.sessions[node_id]
                why = (
                    "it disconnected"
                    if disconnected
                    else f"it did not answer within {limits.audit_wait_s:g} s"
                )
                silent.append(self._node(node_id, unanswered=f"{why}; try again, or read its agent's log"))
        return silent

    def _answer(self, node_id: str, answer: AuditAnswer) -> pb.AuditedNode:
        """Check an answer, and pass it on as it came."""
        size, most = answer.ByteSize(), limits.audit_answer_bytes_max
        if size > most:
            return self._node(node_id, unanswered=f"its answer has {size} bytes, and the maximum is {most}")
        node = self._node(node_id, unanswered=answer.refusal[: limits.audit_finding_chars_max])
        node.files.extend(answer.files)
        if answer.refusal:
            return node
        try:
            from_message(answer.report, AuditReport)
        except CoveyError as error:
            node.unanswered = f"its answer cannot be read ({error}); is its agent newer than this manager?"
            return node
        node.report.CopyFrom(answer.report)
        return node

    def _node(self, node_id: str, unanswered: str = "") -> pb.AuditedNode:
        node = self._store.get(Node, node_id)
        name = node.description.hostname if node is not None else ""
        return pb.AuditedNode(node_id=node_id, hostname=name, unanswered=unanswered)


async def _changed_tasks(watch: Watch) -> set[str]:
    """Return the ids of the tasks that change until the watch is closed."""
    return {change.id async for commit in watch for change in commit.changes if change.kind is Task}


def _add_conditions(node: pb.AuditedNode, conditions: Sequence[ConditionInEffect]) -> None:
    """Add a node's conditions to its report. Its agent cannot: which of them count depends on other nodes."""
    found = [
        Finding(each.condition.kind, each.place, each.words)
        for each in conditions
        if each.node.id == node.node_id
    ]
    added = AuditReport(findings=tuple(found), counts=counts(found))
    node.report.MergeFrom(to_message(added, audit_pb2.AuditReport))


def _report(findings: Sequence[Finding], audit: StoreAudit) -> AuditReport:
    shown = tuple(findings[: limits.audit_findings_max])
    return AuditReport(
        at_ns=time.time_ns(),
        compared=audit.compared,
        findings=shown,
        counts=counts(findings),
        omitted=len(findings) - len(shown),
    )
