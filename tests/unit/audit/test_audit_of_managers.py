"""The managers' part of an audit: what they compare, which nodes they ask, and what if some do not answer."""

import asyncio
import sys
from collections.abc import Callable, Coroutine
from itertools import chain, repeat
from random import Random
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import NotFound, NotLeader, ResourceExhausted
from covey.model.diagnosis.audit import AuditReport, Finding
from covey.model.objects import (
    KINDS,
    AuditCount,
    AuditSummary,
    Cluster,
    ClusterVersion,
    Endpoint,
    Network,
    Node,
    NodeDescription,
    NodeStatus,
    Service,
    Subnet,
    Task,
)
from covey.model.specs import NetworkSpec, PortConfig
from covey.model.states import EndpointState, NodeState, TaskState
from covey.v1 import audit_pb2
from covey.v1 import control_pb2 as pb
from covey.v1.dispatcher_pb2 import AuditAnswer, ManagerMessage
from covey.wire.codec import from_message, to_message
from covey.wire.method import Caller, Role
from manager.allocator.allocator import Allocator
from manager.audit import store_audit
from manager.audit.cluster_audit_server import ClusterAuditServer
from manager.dispatcher.network_table import network_table
from manager.dispatcher.sessions import Sessions
from manager.store.draft import Draft
from manager.store.store import Store
from manager.store.tables import Tables
from manager.store.transaction import Change
from tests.fakes.fake_log import FakeLog, FakeLogDisk
from tests.support.planners.cluster_objects import change, task, two_nodes_one_service
from tests.support.waiting import wait_until_async

ROOT = Caller(Role.LOCAL)


def look(tables: Tables, sent: Tables | None = None) -> store_audit.StoreAudit:
    """Look at a store; the dispatcher's table of `net` is that of the store `sent`."""
    view = sent or tables
    network = view.get(Network, "net")
    assert network is not None
    table = network_table(view, network, ClusterVersion(1, view.index))
    return store_audit.audit_store(tables, {"net": table}, lambda: False, Random(1))


def tables_found(found: store_audit.StoreAudit) -> list[str]:
    return [each.words for each in found.findings if each.kind == "table"]


def test_an_outdated_table_is_found() -> None:
    old, new = two_nodes_one_service(), two_nodes_one_service()
    assert tables_found(look(new)) == []
    e1 = new.get(Endpoint, "e1")
    assert e1 is not None
    change(new, replace(e1, state=EndpointState.DRAINING))
    assert tables_found(look(new, old)) == ["the row of draining endpoint e1 is missing or outdated"]
    draft = Draft(new)
    draft.delete(Endpoint, "e1")
    new.commit(draft.transaction())
    assert tables_found(look(new, old)) == ["it has a row of endpoint e1, which was removed"]


def test_violations_of_the_stores_rules_are_found() -> None:
    tables = two_nodes_one_service()
    change(tables, Network(id="other", spec=NetworkSpec(name="other"), vni=4096))
    assert "VNI 4096 is given 2 times" in [each.words for each in look(tables).findings]


def test_a_difference_found_only_once_is_not_reported() -> None:
    tables = two_nodes_one_service()
    first = look(tables)
    second = replace_findings(first, (Finding("store", "the managers", "passing"),))
    assert list(store_audit.persistent_findings(tables, replace_findings(first, ()), second)) == []
    assert list(store_audit.persistent_findings(tables, second, second)) == [
        Finding("store", "the managers", "passing")
    ]


def replace_findings(look: store_audit.StoreAudit, findings: tuple[Finding, ...]) -> store_audit.StoreAudit:
    return store_audit.StoreAudit(
        findings, look.compared, look.accepted_tasks, look.all_tasks, look.allocator, look.lagging_tables
    )


def behind(look: store_audit.StoreAudit, sent: int, applied: int) -> store_audit.StoreAudit:
    versions = {("n1", "net"): (ClusterVersion(1, sent), ClusterVersion(1, applied))}
    return store_audit.StoreAudit(
        (), look.compared, look.accepted_tasks, look.all_tasks, look.allocator, versions
    )


@pytest.mark.parametrize(
    ("before", "after", "lags"),
    [((9, 5), (9, 5), True), ((9, 5), (12, 9), False), ((9, 5), (12, 8), True), ((9, 0), (9, 0), True)],
)
def test_a_node_that_never_applies_its_table_is_reported(
    before: tuple[int, int], after: tuple[int, int], lags: bool
) -> None:
    tables = two_nodes_one_service()
    found = list(
        store_audit.persistent_findings(tables, behind(look(tables), *before), behind(look(tables), *after))
    )
    assert bool(found) is lags
    if lags:
        assert "node host1 still uses" in found[0].words


def test_missing_and_unknown_tasks_are_reported() -> None:
    tables = two_nodes_one_service()
    first = look(tables)
    change(tables, task("t2", "n1", TaskState.RUNNING), task("t3", "n1", TaskState.ASSIGNED))
    second = look(tables)
    report = AuditReport(task_ids=("t1", "ghost"))
    assert [each.place for each in store_audit.task_findings(tables, second, second, {"n1": report})] == [
        "t2",
        "ghost",
    ]
    assert [each.place for each in store_audit.task_findings(tables, first, second, {"n1": report})] == [
        "ghost"
    ], "t2 is new"
    short = AuditReport(task_ids=("t1",), omitted_tasks=1)
    assert list(store_audit.task_findings(tables, second, second, {"n1": short})) == []


def test_errors_in_the_allocators_cache_are_found() -> None:
    tables = two_nodes_one_service()
    right, wrong = Allocator(Random(1)), Allocator(Random(1))
    for allocator in (right, wrong):
        for kind in KINDS:
            allocator.observe([Change(kind, None, item) for item in tables.all(kind)])
    assert list(wrong.differences(right)) == []
    gone = Endpoint(id="gone", network_id="net", number=77)
    wrong.observe([Change(Endpoint, None, gone)])
    assert list(wrong.differences(right)) == [
        "gone has none, but the allocator believes number 77 of network net"
    ]


NETWORK = Network(id="net", vni=4096, subnets=(Subnet(cidr="10.0.0.0/24", gateway="10.0.0.1"),))
FIRST_NUMBER = 10 << 24


def allocator_of(*objects: Network | Endpoint | Service) -> Allocator:
    allocator = Allocator(Random(1))
    allocator.observe([Change(type(each), None, each) for each in objects])
    return allocator


def at(number: int) -> Endpoint:
    return Endpoint(id=f"e{number}", network_id="net", number=FIRST_NUMBER + number)


def publishing(id: str, number: int) -> Service:
    return Service(id=id, ports=(PortConfig(published_port=number, target_port=80),))


@pytest.mark.parametrize(
    ("first", "between", "second"),
    [
        ([NETWORK], [NETWORK, at(5)], [NETWORK, at(5), at(6)]),
        ([NETWORK], [NETWORK, at(5)], [NETWORK]),
        ([NETWORK, at(5)], [NETWORK], [NETWORK, replace(at(5), id="other")]),
        ([], [NETWORK], []),
        ([], [publishing("web", 8080)], []),
        ([publishing("web", 8080)], [publishing("web", 8081)], [publishing("web", 8082)]),
        ([], [publishing("web", 8080)], [publishing("shop", 8080)]),
    ],
)
def test_two_changes_in_progress_are_no_lasting_difference(first: list, between: list, second: list) -> None:
    """The leader's allocator is ahead of the copy of the store, in both audits."""
    found = set(allocator_of(*between).differences(allocator_of(*first)))
    again = set(allocator_of(*second).differences(allocator_of(*between)))
    assert found
    assert again
    assert not found & again


def test_an_address_that_nobody_holds_and_that_is_not_free_is_found() -> None:
    wrong = allocator_of(NETWORK, at(5), at(6))
    wrong._addresses._pools["net"][0].hold(FIRST_NUMBER + 9)
    assert list(wrong.differences(allocator_of(NETWORK, at(5))))[1:] == [
        f"the allocator has miscounted the users of number {FIRST_NUMBER + 9} of network net"
    ]


class AuditHarness:
    """A leader over a real store; agents are functions that answer what they are told."""

    def __init__(self, store: Store) -> None:
        self.store = store
        self.core = Sessions(store)
        self.sessions = {"n1": "s1", "n2": "s2"}
        self.asked: list[tuple[str, bool]] = []
        self.agents: dict[str, Callable[[AuditAnswer], None]] = {}
        self.leads = True
        self.server = ClusterAuditServer(store, lambda: self if self.leads else None, lambda: None, Random(1))
        self.server.settle_ms = 0

    def session_id_of(self, node_id: str) -> str | None:
        return self.sessions.get(node_id)

    def send_to_node(self, node_id: str, message: ManagerMessage) -> bool:
        if node_id not in self.sessions:
            return False
        question = message.audit_question
        self.asked.append((node_id, question.repair))
        answer = AuditAnswer(audit_id=question.audit_id, report=audit_pb2.AuditReport(compared=5))
        if node_id in self.agents:
            self.agents[node_id](answer)
        self.server.on_answer(node_id, answer)
        return True

    async def audit(self, *nodes: str, repair: bool = False) -> list[pb.AuditClusterResponse]:
        request = pb.AuditClusterRequest(nodes=nodes, repair=repair)
        return [each async for each in self.server.audit(request, ROOT)]


def run(work: Callable[[AuditHarness], Coroutine[None, None, None]]) -> None:
    async def whole() -> None:
        store = await Store.start(FakeLog(FakeLogDisk()))
        try:

            def write(draft: Draft) -> None:
                draft.put(Cluster(id="c"))
                for number in (1, 2):
                    description = NodeDescription(hostname=f"host{number}")
                    status = NodeStatus(state=NodeState.READY)
                    draft.put(Node(id=f"n{number}", description=description, status=status))

            await store.update(write)
            await work(AuditHarness(store))
        finally:
            await store.close()

    asyncio.run(whole())


def nodes_of(answers: list[pb.AuditClusterResponse]) -> dict[str, pb.AuditedNode]:
    return {node.node_id: node for answer in answers for node in answer.nodes}


def test_all_nodes_are_asked_and_the_managers_report_last() -> None:
    async def work(harness: AuditHarness) -> None:
        answers = await harness.audit(repair=True)
        assert sorted(harness.asked) == [("n1", True), ("n2", True)]
        found = nodes_of(answers)
        assert {id: node.hostname for id, node in found.items()} == {"n1": "host1", "n2": "host2"}
        assert all(node.report.compared == 5 for node in found.values())
        assert answers[-1].HasField("managers")
        assert from_message(answers[-1].managers, AuditReport).compared == 3

    run(work)


def test_a_report_has_files_of_each_node_and_the_size_of_the_store() -> None:
    async def work(harness: AuditHarness) -> None:
        def describes(answer: AuditAnswer) -> None:
            answer.files.add(name="agent.log", text="hello")
            answer.refusal = "the audit took longer than 40 s"

        harness.agents["n1"] = describes
        request = pb.AuditClusterRequest(describe=True)
        answers = [each async for each in harness.server.audit(request, ROOT)]
        found = nodes_of(answers)
        assert [(file.name, file.text) for file in found["n1"].files] == [("agent.log", "hello")]
        assert found["n1"].unanswered == "the audit took longer than 40 s"
        sizes = {each.kind: (each.count, each.bytes) for each in answers[-1].store}
        assert sizes["node"][0] == 2
        assert sizes["node"][1] > 0
        assert sizes["task"] == (0, 0)

    run(work)


@pytest.mark.parametrize(("is_stuck", "wait_s"), [(False, 60.0), (True, 0.01)])
def test_a_node_that_is_slow_with_a_table_is_waited_for(
    monkeypatch: pytest.MonkeyPatch, is_stuck: bool, wait_s: float
) -> None:
    monkeypatch.setattr(limits, "audit_table_wait_s", wait_s)
    lag = [(("n1", "net"), (ClusterVersion(1, 9), ClusterVersion(1, 5)))]
    looks = repeat(lag) if is_stuck else chain(repeat(lag, 2), repeat([]))

    async def work(harness: AuditHarness) -> None:
        harness.core = SimpleNamespace(confirmation_delay_ms=0, tables={}, lagging_tables=lambda: next(looks))
        report = from_message((await harness.audit())[-1].managers, AuditReport)
        assert [each.kind for each in report.findings] == (["table"] if is_stuck else [])

    run(work)


def test_a_task_that_comes_and_goes_during_an_audit_is_known() -> None:
    async def work(harness: AuditHarness) -> None:
        asked: asyncio.Queue[AuditAnswer] = asyncio.Queue()

        def answers_later(answer: AuditAnswer) -> None:
            asked.put_nowait(AuditAnswer(audit_id=answer.audit_id))
            answer.audit_id = "another"

        harness.agents["n1"] = answers_later
        audit = asyncio.create_task(harness.audit())
        answer = await asked.get()
        await harness.store.update(lambda draft: draft.put(task("brief", "n1", TaskState.ASSIGNED)))
        await harness.store.update(lambda draft: draft.delete(Task, "brief"))
        answer.report.task_ids.extend(["brief", "ghost"])
        harness.server.on_answer("n1", answer)
        report = from_message((await audit)[-1].managers, AuditReport)
        assert [each.place for each in report.findings] == ["ghost"]

    run(work)


def test_a_single_node_can_be_audited_by_name() -> None:
    async def work(harness: AuditHarness) -> None:
        await harness.audit("host2")
        assert harness.asked == [("n2", False)]
        with pytest.raises(NotFound, match="host9"):
            await harness.audit("host9")

    run(work)


def test_nodes_that_do_not_answer_are_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "audit_wait_s", 0.05)

    async def work(harness: AuditHarness) -> None:
        def silent(answer: AuditAnswer) -> None:
            answer.audit_id = "another"

        harness.agents["n1"] = silent
        del harness.sessions["n2"]
        found = nodes_of(await harness.audit())
        assert "did not answer within" in found["n1"].unanswered
        assert "is not connected" in found["n2"].unanswered

    run(work)


def test_a_node_that_disconnects_is_not_waited_for() -> None:
    async def work(harness: AuditHarness) -> None:
        def restarts(answer: AuditAnswer) -> None:
            answer.audit_id = "another"
            harness.sessions["n1"] = "s9"

        harness.agents["n1"] = restarts
        assert "disconnected" in nodes_of(await harness.audit())["n1"].unanswered

    run(work)


def test_refusals_and_invalid_answers_are_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "audit_answer_bytes_max", 2_000)

    async def work(harness: AuditHarness) -> None:
        def refuses(answer: AuditAnswer) -> None:
            answer.refusal = "the audit took longer than 40 s"

        def floods(answer: AuditAnswer) -> None:
            finding = Finding("FDB", "x" * 3_000, "")
            answer.report.CopyFrom(to_message(AuditReport(findings=(finding,)), audit_pb2.AuditReport))

        harness.agents |= {"n1": refuses, "n2": floods}
        found = nodes_of(await harness.audit())
        assert found["n1"].unanswered == "the audit took longer than 40 s"
        assert "the maximum is 2000" in found["n2"].unanswered

    run(work)


def test_answers_of_nodes_that_were_not_asked_are_ignored() -> None:
    async def work(harness: AuditHarness) -> None:
        def forged(answer: AuditAnswer) -> None:
            other = AuditAnswer(audit_id=answer.audit_id, report=audit_pb2.AuditReport(compared=99))
            harness.server.on_answer("n3", other)

        harness.agents["n1"] = forged
        harness.server.on_answer("n1", AuditAnswer(audit_id="nobody asked"))
        found = nodes_of(await harness.audit("n1"))
        assert {id: node.report.compared for id, node in found.items()} == {"n1": 5}

    run(work)


def test_only_the_first_answer_of_a_node_counts() -> None:
    async def work(harness: AuditHarness) -> None:
        answers: list[AuditAnswer] = []
        harness.agents["n1"] = answers.append
        audit = harness.server.audit(pb.AuditClusterRequest(nodes=["n1", "n2"]), ROOT)
        first = await anext(audit)  # whoever asked takes his time to read on
        more = AuditAnswer(audit_id=answers[0].audit_id, report=audit_pb2.AuditReport(compared=99))
        before = sys.getrefcount(more)
        for _ in range(3):
            harness.server.on_answer("n2", more)
        assert sys.getrefcount(more) == before
        found = nodes_of([first, *[each async for each in audit]])
        assert {id: node.report.compared for id, node in found.items()} == {"n1": 5, "n2": 5}

    run(work)


def test_the_number_of_concurrent_audits_is_limited() -> None:
    async def work(harness: AuditHarness) -> None:
        def keeps(answer: AuditAnswer) -> None:
            answer.audit_id = "not yet"

        harness.agents = {"n1": keeps}
        audits = [
            harness.server.audit(pb.AuditClusterRequest(nodes=["n1", "n2"]), ROOT)
            for _ in range(limits.audits_at_once)
        ]
        for each in audits:
            await anext(each)
        with pytest.raises(ResourceExhausted, match="4 audits are already running"):
            await harness.audit()
        for each in audits:
            await each.aclose()
        harness.agents.clear()
        assert nodes_of(await harness.audit()).keys() == {"n1", "n2"}

    run(work)


def test_only_the_leader_audits() -> None:
    async def work(harness: AuditHarness) -> None:
        harness.leads = False
        with pytest.raises(NotLeader):
            await harness.audit()

    run(work)


def test_the_leader_audits_the_managers_data_periodically(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(limits, "audit_period_s", 0.001)

    async def work(harness: AuditHarness) -> None:
        def break_it(draft: Draft) -> None:
            draft.put(Network(id="a", spec=NetworkSpec(name="a"), vni=5001))
            draft.put(Network(id="b", spec=NetworkSpec(name="b"), vni=5001))

        async def until(counts: tuple[AuditCount, ...]) -> None:
            await wait_until_async(
                "an audit with these counts",
                lambda: harness.server.last_summary.at_ns and harness.server.last_summary.counts == counts,
            )

        assert harness.server.last_summary == AuditSummary()
        running = asyncio.create_task(harness.server.run_periodically())
        await until(())
        await harness.store.update(break_it)
        await until((AuditCount("store", 1),))
        assert harness.server.last_summary.compared == 5
        harness.leads = False  # for a moment: it goes on
        await asyncio.sleep(0.01)
        harness.leads = True
        await harness.store.update(lambda draft: draft.delete(Network, "b"))
        await until(())
        running.cancel()
        assert not harness.asked, "nodes audit themselves"

    run(work)
    assert "VNI 5001" in caplog.text


def test_an_audit_by_request_updates_the_summary() -> None:
    async def work(harness: AuditHarness) -> None:
        await harness.audit("n1")
        assert (harness.server.last_summary.compared, harness.server.last_summary.counts) == (3, ())

    run(work)
