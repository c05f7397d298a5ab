"""Finds errors in what the managers keep: the store, the allocator's cache and the network tables."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from random import Random

from covey.model.diagnosis.audit import AuditReport, Finding
from covey.model.networks.tables import NetworkTable
from covey.model.objects import KINDS, ClusterVersion, Network, Task
from covey.model.states import TaskState
from covey.v1.control_pb2 import StoredKind
from manager.allocator.allocator import Allocator
from manager.dispatcher.network_table import network_table
from manager.leader.invariants import validate
from manager.store.entry import encode_object
from manager.store.kinds import kind_name
from manager.store.lookup import name_of_node
from manager.store.transaction import Change
from manager.store.view import View

SentAndApplied = Mapping[tuple[str, str], tuple[ClusterVersion, ClusterVersion]]
"""By (node id, network id): the version of the table that the node was sent, and the one it has applied."""


@dataclass(frozen=True, slots=True)
class StoreAudit:
    """The result of comparing everything once.

    `accepted_tasks` are the ids of tasks that nodes have accepted and that have not ended, by node. `all_tasks` are those
    of all tasks. `allocator` is built from the store alone, to compare the leader's with.
    """

    findings: tuple[Finding, ...]
    compared: int
    accepted_tasks: Mapping[str, frozenset[str]]
    all_tasks: frozenset[str]
    allocator: Allocator
    lagging_tables: SentAndApplied = field(
        default_factory=dict[tuple[str, str], tuple[ClusterVersion, ClusterVersion]]
    )


def audit_store(
    view: View, tables: Mapping[str, NetworkTable], is_cancelled: Callable[[], bool], rng: Random
) -> StoreAudit:
    """Compare a copy of the store with its rules, and with the tables that the dispatcher has built. Takes a while."""
    findings = [Finding("store", "the managers", wrong) for wrong in validate(view)]
    allocator = Allocator(rng)
    compared = 0
    for kind in KINDS:
        changes = [Change(kind, None, item) for item in view.all(kind)]
        allocator.observe(changes)
        compared += len(changes)
    for table in tables.values():
        if is_cancelled():
            break
        findings += _table(view, table)
        compared += len(table.endpoints) + len(table.services)
    by_node: dict[str, set[str]] = {}
    for task in view.all(Task):
        if task.status.state >= TaskState.ACCEPTED and not task.status.state.terminal:
            by_node.setdefault(task.node_id, set()).add(task.id)
    return StoreAudit(
        tuple(findings),
        compared,
        {node_id: frozenset(ids) for node_id, ids in by_node.items()},
        frozenset(task.id for task in view.all(Task)),
        allocator,
    )


def measure_store(view: View, is_cancelled: Callable[[], bool]) -> tuple[StoredKind, ...]:
    """Say how many objects of each kind there are, and how large they are."""
    found = []
    for kind in KINDS:
        sizes = [] if is_cancelled() else [len(memoryview(encode_object(each)[1])) for each in view.all(kind)]
        found.append(StoredKind(kind=kind_name(kind), count=len(sizes), bytes=sum(sizes)))
    return tuple(found)


def _table(view: View, table: NetworkTable) -> Iterator[Finding]:
    """Compare the table that the dispatcher sends of a network with one built from the store."""
    network = view.get(Network, table.network_id)
    if network is None:
        yield Finding(
            "table", table.network_id, "the dispatcher has a table of this network, which was removed"
        )
        return
    expected = network_table(view, network, table.version)
    name = network.spec.name
    sent = {row.endpoint_id: row for row in table.endpoints}
    for row in expected.endpoints:
        if sent.pop(row.endpoint_id, None) != row:
            # With the state: two steps of one endpoint must not read like one difference that lasts.
            what = f"{row.state.name.lower()} endpoint {row.endpoint_id}"
            yield Finding("table", name, f"the row of {what} is missing or outdated")
    for id in sent:
        yield Finding("table", name, f"it has a row of endpoint {id}, which was removed")
    services = {each.service_id: each for each in table.services}
    for each in expected.services:
        if services.pop(each.service_id, None) != each:
            yield Finding("table", name, f"the row of service {each.name} is missing or outdated")
    for each in services.values():
        yield Finding("table", name, f"it has a row of service {each.name}, which is not on this network")


def persistent_findings(view: View, first: StoreAudit, second: StoreAudit) -> Iterator[Finding]:
    """Return what both audits found, and the nodes that have not applied a table since the first of them."""
    before = set(first.findings)
    yield from dict.fromkeys(each for each in second.findings if each in before)
    for (node_id, network_id), (sent, applied) in still_lagging(first, second.lagging_tables).items():
        network = view.get(Network, network_id)
        place = network.spec.name if network is not None else network_id
        words = f"node {name_of_node(view, node_id)} still uses {_text(applied)}, but was sent {_text(sent)}"
        yield Finding("table", place, words)


def still_lagging(first: StoreAudit, now: SentAndApplied) -> SentAndApplied:
    """Return the tables that nodes had been sent at the first audit, and have not applied yet."""
    return {
        key: (sent, now[key][1])
        for key, (sent, _) in first.lagging_tables.items()
        if key in now and now[key][1] < sent
    }


def task_findings(
    view: View,
    first: StoreAudit,
    second: StoreAudit,
    reports: Mapping[str, AuditReport],
    changed: Iterable[str] = (),
) -> Iterator[Finding]:
    """Compare the tasks that nodes say they have with those they were given.

    `changed` are the ids of the tasks that changed between the two audits: some came and went, so that neither saw them.
    """
    known = first.all_tasks.union(second.all_tasks, changed)
    for node_id, report in reports.items():
        node, has = name_of_node(view, node_id), set(report.task_ids)
        expected = first.accepted_tasks.get(node_id, frozenset()) & second.accepted_tasks.get(
            node_id, frozenset()
        )
        for task_id in sorted(expected - has) if not report.omitted_tasks else ():
            yield Finding("task", task_id, f"node {node} accepted it, but does not have it any more")
        for task_id in sorted(has - known):
            yield Finding("task", task_id, f"node {node} has it, but the managers have no record of it")


def _text(version: ClusterVersion) -> str:
    return f"version {version.epoch}.{version.index}" if version.index else "no version"
