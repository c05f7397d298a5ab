"""Writes the first page of a report of a problem: what looks wrong, for somebody who was not there."""

import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import IntEnum
from typing import Any

import msgspec

from covey.client.views import (
    ClusterDescription,
    ClusterStatus,
    Explanation,
    ServiceDetail,
    StoredKind,
)
from covey.model.diagnosis.host_files import REMOVED
from covey.model.names import node_name
from covey.model.objects import Node, Task
from covey.model.quantity import size_text
from covey.model.states import NodeState, TaskState, UpdateState
from covey.wording.text import date, enum_text, first_few, table
from covey.wording.why import why_text

_RECENT_NS = 3600 * 1_000_000_000
_LOG_LINES = 40
_REASONS = 5
_ROLLOUT_PROBLEMS = {
    UpdateState.PAUSED: "its update is paused",
    UpdateState.ROLLBACK_STARTED: "its update failed and is being rolled back",
    UpdateState.ROLLBACK_PAUSED: "its rollback is paused",
    UpdateState.ROLLBACK_COMPLETED: "its last update failed and was rolled back",
}
_FAILED = (TaskState.FAILED, TaskState.REJECTED, TaskState.ORPHANED)
_DIGITS = re.compile(r"\d")
_PROBLEM_LINE = re.compile(r"\S+Z \S+ +(WARNING|ERROR|CRITICAL) ")
# The names of fields whose texts people do not use for secrets. All other texts are removed, also those of new fields.
_OPEN_FIELDS = frozenset(
    "name image image_digest user workdir kind mode order condition failure_action protocol publish_mode mesh affinity "
    "constraints spread os architecture source target service driver id service_id revision_id author".split()
)


class ReportFacts(msgspec.Struct, frozen=True, kw_only=True):
    """What the summary is made from. `tasks` are by the id of their service. `errors` says what had no answer."""

    now_ns: int
    version: str
    status: ClusterStatus | None = None
    nodes: Sequence[Node] = ()
    services: Sequence[ServiceDetail] = ()
    tasks: Mapping[str, Sequence[Task]] = {}
    explanations: Mapping[str, Explanation] = {}
    description: ClusterDescription = ClusterDescription()
    errors: Sequence[str] = ()


def service_problem(detail: ServiceDetail, tasks: Iterable[Task], now_ns: int) -> str:
    """Say what looks wrong with a service and its tasks, or nothing."""
    found = []
    if detail.running < detail.desired and not detail.service.stopped:
        found.append(f"{detail.running} of {detail.desired} tasks are running")
    if problem := _ROLLOUT_PROBLEMS.get(detail.service.update_status.state):
        found.append(problem)
    if failures := _recent_failures(tasks, now_ns):
        found.append(f"{len(failures)} of its tasks failed within the last hour")
    return ", ".join(found)


def _recent_failures(tasks: Iterable[Task], now_ns: int) -> list[Task]:
    """Return the tasks that failed not long ago, newest first."""
    failed = [
        task for task in tasks if task.status.state in _FAILED and now_ns - task.status.at_ns < _RECENT_NS
    ]
    return sorted(failed, key=lambda task: task.status.at_ns, reverse=True)


def summary_text(facts: ReportFacts) -> str:
    """Return the text of `summary.txt`."""
    made = f"Report of a Covey cluster, made at {date(facts.now_ns)} with Covey {facts.version}"
    problems = list(_problems(facts))
    known = len(facts.nodes)
    covered = sum(bool(files) for files in facts.description.files.values())
    covers = f"It covers {covered} of {known} nodes."
    if facts.status is None:
        covers = "No manager answers, so it covers only the host on which it was made. Make another one on a manager."
    elif covered < known:
        covers += " Run `covey system report` on the others, too: it works without a manager."
    lines = [made, covers, "", "WHAT LOOKS WRONG", *(problems or ["Nothing was found."])]
    if logged := _logged(facts):
        lines += ["", f"LAST WARNINGS AND ERRORS IN THE LOGS OF ALL NODES ({len(logged)})", *logged]
    return "\n".join(lines) + "\n"


def _problems(facts: ReportFacts) -> Iterator[str]:
    yield from (f"- No answer: {error}" for error in facts.errors)
    if facts.status is not None:
        if not facts.status.has_quorum:
            yield "- The managers have no quorum, so nothing in the cluster can change."
        yield from (f"- Managers: {sentence}" for sentence in facts.status.advice)
    for node in facts.nodes:
        if node.status.state is not NodeState.READY:
            why = f": {node.status.message}" if node.status.message else ""
            yield f"- Node {node_name(node)} is {node.status.state.name.lower()}{why}"
    for each in facts.description.audit.nodes:
        if each.unanswered:
            yield f"- Node {each.hostname or each.node_id} was not audited: {each.unanswered}"
        elif each.report.counts:
            yield f"- Node {each.hostname}: the audit found problems; see cluster/audit.txt"
        yield from (
            f"- Node {each.hostname}: {remark}" for remark in (*each.report.remarks, *each.report.notes)
        )
    for detail in facts.services:
        tasks = facts.tasks.get(detail.service.id, ())
        if problem := service_problem(detail, tasks, facts.now_ns):
            yield f"- Service {detail.service.name}: {problem}"
            yield from _service_details(detail, tasks, facts)


def _service_details(detail: ServiceDetail, tasks: Sequence[Task], facts: ReportFacts) -> Iterator[str]:
    """Give the reasons: each once, however many tasks have it."""
    if message := detail.service.update_status.message:
        yield f"    last update: {message}"
    names = {node.id: node_name(node) for node in facts.nodes}
    failures = dict[str, list[Task]]()
    for task in _recent_failures(tasks, facts.now_ns):
        failures.setdefault(task.status.err or task.status.message, []).append(task)
    for reason, failed in list(failures.items())[:_REASONS]:
        where = first_few(sorted({names.get(task.node_id, "no node") for task in failed}))
        yield f"    {len(failed)} failed on {where}, the last at {date(failed[0].status.at_ns)}: {reason}"
    pending = [task for task in tasks if task.status.state is TaskState.PENDING]
    waiting = Counter(task.status.err for task in pending if task.status.err)
    yield from (f"    {count} cannot be placed: {reason}" for reason, count in waiting.most_common(_REASONS))
    if explanation := facts.explanations.get(detail.service.id):
        yield from (f"    to do: {advice}" for advice in explanation.advice)


def explanations_text(facts: ReportFacts) -> str:
    """Return what `covey service why` says of the services with a problem."""
    names = {each.service.id: each.service.name for each in facts.services}
    return "\n\n".join(
        f"$ covey service why {names[id]}\n{why_text(each)}" for id, each in facts.explanations.items()
    )


def _logged(facts: ReportFacts) -> list[str]:
    """Return the last warnings and errors of all nodes, in the order of time. What repeats on a node is there once."""
    names = {each.node_id: each.hostname or each.node_id for each in facts.description.audit.nodes}
    last = {
        (names.get(node_id, node_id), _DIGITS.sub("", line)): line
        for node_id, files in facts.description.files.items()
        for file in files
        if file.name.endswith(".log")
        for line in file.text.splitlines()
        if _PROBLEM_LINE.match(line)
    }
    found = sorted((line, name) for (name, _), line in last.items())
    return [f"{name}: {line}" for line, name in found[-_LOG_LINES:]]


def services_json(services: Iterable[ServiceDetail]) -> str:
    """Return the settings of services, without texts that could be secrets: variables, arguments, labels, options."""
    return json.dumps([_without_secrets(each) for each in services], indent=2, ensure_ascii=False) + "\n"


def _without_secrets(value: Any, field: str = "") -> Any:
    """Convert for JSON what differs from the defaults."""
    match value:
        case msgspec.Struct():
            fields = msgspec.structs.fields(value)
            items = {each.name: (getattr(value, each.name), each.default) for each in fields}
            return {
                name: _without_secrets(item, name)
                for name, (item, default) in items.items()
                if item not in (default, {}, ())
            }
        case IntEnum():
            return enum_text(value)
        case Mapping():
            return dict.fromkeys(value, REMOVED)
        case tuple() | list():
            return [_without_secrets(item, field) for item in value]
        case str() if field == "env":
            return f"{value.partition('=')[0]}={REMOVED}"
        case str() if field not in _OPEN_FIELDS:
            return REMOVED
        case _:
            return value


def store_text(store: Iterable[StoredKind]) -> str:
    """Return how much the managers keep."""
    rows = [(each.kind, str(each.count), size_text(each.bytes)) for each in store]
    return table(("KIND", "NUMBER", "SIZE"), rows) + "\n"
