"""Formats what rolling back a stack does, and when it is needed. Pure."""

from collections.abc import Sequence

from covey.client.views import ServiceDetail, StackAction, StackRollback
from covey.model.objects import Release
from covey.model.services.dependencies import run_once
from covey.model.stacks import StackMaker, maker_of, stack_of
from covey.model.states import ReleaseKind, ReleaseOutcome
from covey.model.updates.history import AUTOMATIC
from covey.model.updates.paused_releases import is_kept_for_data, keeping_remedy, stack_remedy
from covey.model.updates.releases import changed_services, numbered
from covey.wording.releases import outcome_text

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


def without_release_text(releases: Sequence[Release], *, restores: bool) -> str:
    """Say what is rolled back after a failed deploy that made no release. With `restores`, it has asked for that."""
    last = releases[-1] if releases else Release()
    if last.follow_up is not None:
        return f"Release {last.number} has these files and --rollback-on-failure: the leader rolls it back if it fails."
    if last.kind is ReleaseKind.ROLLBACK and last.author == AUTOMATIC:
        return f"The leader has rolled the stack back, as release {last.number} ({outcome_text(last)})."
    why = "--rollback-on-failure undoes only the deploy's own release, and the same files make none"
    return f"Nothing was rolled back: {why}." if restores else ""


def is_left_to_others(history: Sequence[Release], number: int) -> bool:
    """Tell whether the failed command that has made release `number`, or none, must not advise a rollback.

    That would undo somebody else's later change, or cancel the rollback that the leader is about to make.
    """
    releases = numbered(history)
    if releases and releases[-1].follow_up is not None:
        return True
    own = next((each for each in releases if each.number == number), None)
    if own is None:
        return False
    later = [each for each in history[history.index(own) + 1 :] if each.author != AUTOMATIC]
    if own.outcome is ReleaseOutcome.FAILED:
        return bool(numbered(later))
    overtaken = (ReleaseOutcome.REPLACED, ReleaseOutcome.ABANDONED)  # also by a change that the history lacks
    return bool(later) or any(each.outcome in overtaken for each in changed_services(own))


def _remedy(name: str, members: Sequence[ServiceDetail]) -> str:
    if kept := sorted(each.service.name for each in members if is_kept_for_data(each.service)):
        return keeping_remedy(kept[0])
    is_project = any(maker_of(each.revision.spec.labels) is StackMaker.COMPOSE for each in members)
    return (
        f"go back with `covey compose -p {name} rollback`, or deploy a fix"
        if is_project
        else stack_remedy(name)
    )


def mixed_releases_text(name: str, services: Sequence[ServiceDetail], release: Release | None = None) -> str:
    """Say which services the last deploy has updated and which not, and what to do; empty if no rollback is needed."""
    members = [each for each in services if stack_of(each.revision.spec.labels) == name]
    remedy = f"To recover, {_remedy(name, members)}."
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
    release = release or Release()
    judged = {each.name for each in release.services if each.outcome is ReleaseOutcome.FAILED}
    if judged and release.pruned and not groups:
        gone = ", ".join(release.pruned)
        return f"No rollback brings back {gone}. To recover, deploy a fix, or the earlier files with --prune."
    if len(groups) < 2 and len(groups.get(_PARTLY, ())) < 2:
        is_kept = any(is_kept_for_data(each.service) for each in members)
        has_harmed = judged.intersection(groups.get("updated", ()))
        return remedy if is_kept or has_harmed or paused_members(name, services) else ""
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
