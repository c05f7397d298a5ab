"""Formats what rolling back a stack does, and when it is needed. Pure."""

from collections.abc import Sequence

from covey.client.views import ServiceDetail, StackAction, StackRollback
from covey.derived.paused_releases import stack_remedy
from covey.model.dependencies import run_once
from covey.model.stacks import stack_of

from .stacks import detail_lines, paused_members


def rollback_lines(name: str, done: StackRollback) -> list[str]:
    """Return a line for each service that is rolled back, and the notes."""
    changed = (step for step in done.steps if step.action is StackAction.UPDATE)
    return [
        *(f"Rolling back service {step.name}" for step in changed),
        *_rest(name, done),
    ]


def rollback_plan_text(name: str, plan: StackRollback, services: Sequence[ServiceDetail]) -> str:
    """Describe what a rollback would change, and on which nodes."""
    specs = {each.service.id: each.revision.spec for each in services}
    lines = [f"Warning: {text}" for step in plan.steps for text in step.tasks.harms]
    for step in plan.steps:
        if step.action is StackAction.UPDATE:
            lines.append(f"roll back service {step.name}")
            lines += detail_lines(step, specs.get(step.id))
    return "\n".join(
        [*lines, *_rest(name, plan), f"This is only a plan for stack {name}. Nothing was changed."]
    )


def _rest(name: str, done: StackRollback) -> list[str]:
    back = [
        f"Service {step.name} was already rolled back"
        for step in done.steps
        if step.action is StackAction.KEEP
    ]
    nothing = f"No changes: stack {name} has nothing left to roll back."
    return [*back, *done.notes, *([nothing] if len(back) == len(done.steps) and not done.skipped else [])]


def mixed_releases_text(name: str, services: Sequence[ServiceDetail]) -> str:
    """Say which services the last deploy has updated and which not, and what to do; empty if no rollback is needed."""
    remedy = f"To recover, {stack_remedy(name)}."
    members = [each for each in services if stack_of(each.revision.spec.labels) == name]
    jobs = run_once([each.revision.spec for each in members])
    groups = dict[str, list[str]]()
    for each in sorted(members, key=lambda each: each.service.name):
        record = each.service.last_deploy
        if record and record.revision_before and not record.rolled_back and each.service.name not in jobs:
            groups.setdefault(_progress(each, record.revision_before), []).append(each.service.name)
    last = max((each.revision.deploy for each in members), default=0)
    failed = sorted(each.service.name for each in members if _is_missing(each, last))
    if "updated" in groups and failed:
        groups["not ready"] = failed
    if len(groups) < 2 and len(groups.get(_PARTLY, ())) < 2:
        return remedy if paused_members(name, services) else ""
    found = "; ".join(f"{state}: {', '.join(names)}" for state, names in sorted(groups.items(), reverse=True))
    return f"The services of stack {name} are on different releases ({found}).\n{remedy}"


_PARTLY = "update unfinished"


def _is_missing(detail: ServiceDetail, last: int) -> bool:
    """Tell whether a job or a new service of the `last` deploy lacks tasks. Neither has an update that could fail."""
    record, spec = detail.service.last_deploy, detail.revision.spec
    if record is None or not record.changed or spec.schedule:
        return False
    if spec.mode.kind.job:
        return detail.running < detail.desired
    is_new = not record.revision_before and detail.revision.deploy == last
    return is_new and detail.running + detail.completed < detail.desired


def _progress(detail: ServiceDetail, revision_before: int) -> str:
    service = detail.service
    restores = 0 if detail.revision.deploy else detail.revision.restores
    if restores > revision_before:
        return "on an earlier failed deploy"
    if service.hold or restores:
        return "not updated"
    return _PARTLY if service.trial or service.update_status.state.unfinished else "updated"
