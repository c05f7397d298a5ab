"""Formats a plan."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from covey.client.views import NodePlan, Plan, PlanAction, PlanStep
from covey.model.difference import FieldChange
from covey.model.quantity import counted, plural
from covey.model.states import ServiceModeKind

from .hints import split_shared_hints
from .text import first_few, short

_STEP_LINES = 60
_NOTHING = "No tasks would be created or stopped."


def change_text(change: FieldChange) -> str:
    """Return a change such as `replicas: 3 → 5`. A value that is added or removed is shown alone."""
    if not change.before:
        return f"{change.path}: {change.after} (new)"
    if not change.after:
        return f"{change.path}: {change.before} (removed)"
    return f"{change.path}: {change.before} → {change.after}"


def plan_text(plan: Plan, name: str, kind: ServiceModeKind) -> str:
    """Describe the steps of a plan in order. Tasks that do not change are only counted."""
    return "\n".join([*plan_lines(plan, name, kind), only_a_plan(name)])


def only_a_plan(name: str) -> str:
    """Return the last line of a plan in a terminal."""
    return f"This is only a plan for {name}. Nothing was changed."


def plan_lines(plan: Plan, name: str, kind: ServiceModeKind) -> Iterator[str]:
    """Describe which settings of a service would change, and what would happen to its tasks."""
    if plan.changes:
        yield "Changes:"
        yield from (f"  {change_text(change)}" for change in plan.changes)
    yield from task_lines(plan, name, kind)


def describe_node_plan(plan: NodePlan) -> tuple[list[str], list[str]]:
    """Return the warnings and the lines of a plan for a node. Remedies for several tasks are named once, at the end."""
    warnings = node_plan_warnings(plan)
    texts, hints = split_shared_hints([*warnings, *node_plan_lines(plan)])
    return texts[: len(warnings)], [*texts[len(warnings) :], *(f"Note: {hint}" for hint in hints)]


def node_plan_lines(plan: NodePlan) -> Iterator[str]:
    """Describe what a change of a node would do to the tasks of each service."""
    for each in plan.services:
        yield f"Service {each.name}:"
        yield from step_lines(each.tasks.steps, each.name, each.kind)
    if not plan.services:
        yield _NOTHING


def node_plan_warnings(plan: NodePlan) -> list[str]:
    """Return the warnings of a plan for a node, and those of its services. Harm comes first."""
    others = (text for each in plan.services for text in each.tasks.warnings)
    return list(dict.fromkeys([*node_plan_harms(plan), *plan.warnings, *others]))


def node_plan_harms(plan: NodePlan) -> list[str]:
    """Return the harm that a change of a node would do to services."""
    return [text for each in plan.services for text in each.tasks.harms]


def step_lines(steps: Sequence[PlanStep], name: str, kind: ServiceModeKind) -> Iterator[str]:
    """Describe the steps that change something, indented."""
    waits = [step for step in steps if step.action is PlanAction.WAIT]
    moves = [step for step in steps if step.action in (PlanAction.CREATE, PlanAction.STOP)]
    yield from (f"  {_step(step, name, kind)}" for step in moves[:_STEP_LINES])
    yield from (f"  {line}" for line in _rest(moves[_STEP_LINES:]))
    yield from (f"  {line}" for line in _waits(waits, name, kind))


def task_lines(plan: Plan, name: str, kind: ServiceModeKind) -> Iterator[str]:
    """Describe what would happen to the tasks of a service."""
    steps = [step for step in plan.steps if step.action is not PlanAction.KEEP]
    kept = len(plan.steps) - len(steps)
    if steps:
        yield "Steps:"
        yield from step_lines(steps, name, kind)
    if kept:
        yield f"{counted(kept, 'task')} would stay as {plural(kept, 'it is', 'they are')}."
    elif not steps:
        yield _NOTHING
    if plan.rollout:
        yield f"Rollout: {plan.rollout}"
    if plan.lingering:
        yield f"Lingering: {plan.lingering}"
    yield from (f"Note: {note}" for note in plan.notes)


def _rest(steps: Sequence[PlanStep]) -> Iterator[str]:
    """Summarize the steps that are not listed: how many tasks, and on which nodes."""
    for action, word in ((PlanAction.CREATE, "create"), (PlanAction.STOP, "stop  ")):
        mine = [step for step in steps if step.action is action]
        nodes = Counter(
            step.node_name or short(step.node_id) for step in mine if step.node_id or step.node_name
        )
        if mine:
            where = (
                f" on {first_few([f'{node} ({count})' for node, count in nodes.items()])}" if nodes else ""
            )
            yield f"{word} {len(mine)} more{where}"


def _waits(steps: Sequence[PlanStep], name: str, kind: ServiceModeKind) -> Iterator[str]:
    """List the tasks that would stay pending, grouped by reason, because hundreds may have the same."""
    by_reason: dict[str, list[str]] = {}
    for step in steps:
        by_reason.setdefault(step.reason, []).append(_place(step, name, kind))
    lines = [
        f"wait   {first_few(places)} would stay pending{f': {reason}' if reason else ''}"
        for reason, places in by_reason.items()
    ]
    yield from lines[:_STEP_LINES]
    if more := sum(len(places) for places in list(by_reason.values())[_STEP_LINES:]):
        yield f"wait   {more} more, for other reasons"


def _place(step: PlanStep, name: str, kind: ServiceModeKind) -> str:
    return f"{name}.{step.node_name or short(step.node_id) if kind.everywhere else step.slot}"


def _step(step: PlanStep, name: str, kind: ServiceModeKind) -> str:
    place = _place(step, name, kind)
    where = f" on {step.node_name or short(step.node_id)}" if step.node_name or step.node_id else ""
    why = f": {step.reason}" if step.reason else ""
    match step.action:
        case PlanAction.CREATE:
            instead = f", in place of {short(step.replaces)}" if step.replaces else ""
            return f"create {place}{where}{instead}{why}"
        case PlanAction.STOP:
            return f"stop   {place}{where}{_task(step)}{why}"
        case PlanAction.WAIT | PlanAction.KEEP:
            raise AssertionError("pending tasks are grouped by reason, and unchanged tasks are only counted")


def _task(step: PlanStep) -> str:
    return f" (task {short(step.task_id)})" if step.task_id else ""


def changes_text(changes: Iterable[FieldChange]) -> list[str]:
    """Return one line per change."""
    return [change_text(change) for change in changes]
