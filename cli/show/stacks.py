"""Formats what deploying a stack does, or would do. Pure."""

from collections.abc import Iterator, Mapping, Sequence

from covey.client.views import ServiceDetail, StackAction, StackDeployment, StackStep
from covey.model.services.dependencies import run_once
from covey.model.specs import ServiceSpec
from covey.model.stacks import IMAGE_LABEL, StackSpecs, stack_of
from covey.model.updates.history import AUTOMATIC
from covey.model.updates.paused_releases import is_kept_for_data, paused_stack, without_remedies
from covey.wording import tasks
from covey.wording.plan import changes_text, task_lines
from covey.wording.text import first_few, table

_DONE = {StackAction.CREATE: "Created", StackAction.UPDATE: "Updated", StackAction.REMOVE: "Removed"}
_PLANNED = {StackAction.CREATE: "create", StackAction.UPDATE: "update", StackAction.REMOVE: "remove"}


def left_over(deployment: StackDeployment, specs: StackSpecs) -> list[StackStep]:
    """Return the steps of services that the stack has, but its files have not."""
    named = {spec.name for spec in specs.services}
    return [step for step in deployment.steps if step.kind == "service" and step.name not in named]


def done_lines(name: str, deployment: StackDeployment) -> list[str]:
    """Return a line for everything that was changed, such as `Updated service shop_web: its tasks are replaced`."""
    lines = [
        f"{_DONE[step.action]} {step.kind} {step.name}{': its tasks are replaced' if step.replaces_tasks else ''}"
        for step in deployment.steps
        if step.action is not StackAction.KEEP
    ]
    return lines or [f"No changes: stack {name} is up to date."]


def stack_plan_text(name: str, deployment: StackDeployment, specs: StackSpecs) -> str:
    """Describe what deploying a stack would create, change and remove, and on which nodes."""
    services = {spec.name: spec for spec in specs.services}
    lines = [f"Warning: {text}" for step in deployment.steps for text in step.tasks.harms]
    lines += (line for step in deployment.steps for line in _step_lines(step, services))
    kept = [f"{step.kind} {step.name}" for step in deployment.steps if step.action is StackAction.KEEP]
    if kept:
        lines.append(f"Unchanged: {first_few(kept)}")
    return "\n".join([*lines, f"This is only a plan for stack {name}. Nothing was changed."])


def _step_lines(step: StackStep, services: Mapping[str, ServiceSpec]) -> Iterator[str]:
    if step.action is StackAction.KEEP:
        return
    spec = services.get(step.name) if step.kind == "service" else None
    image = f" ({spec.task.container.image})" if spec and step.action is StackAction.CREATE else ""
    yield f"{_PLANNED[step.action]} {step.kind} {step.name}{image}"
    yield from detail_lines(step, spec)


def detail_lines(step: StackStep, spec: ServiceSpec | None) -> Iterator[str]:
    """Yield the indented lines of a step in a plan: its changes and, for a service, what happens to its tasks."""
    # The change of the image says the same as that of its label.
    own = (change for change in step.changes if change.path != f"label {IMAGE_LABEL}")
    yield from (f"    {line}" for line in changes_text(own))
    if spec is not None:
        yield from (f"    {line}" for line in task_lines(step.tasks, step.name, spec.mode.kind))
        yield from (f"    Warning: {text}" for text in step.tasks.warnings if text not in step.tasks.harms)


def paused_members(name: str, services: Sequence[ServiceDetail]) -> set[str]:
    """Name the services of a stack whose paused updates its rollback undoes."""
    members = [each for each in services if stack_of(each.revision.spec.labels) == name]
    paused = {each.service.name for each in members if paused_stack(each.service, each.revision)}
    return paused - set(run_once([each.revision.spec for each in members]))


def _paused_alone(services: Sequence[ServiceDetail]) -> set[str]:
    """Name the services whose rollout is still paused, and which no automatic rollback has tried to take back."""
    return {
        each.service.name
        for each in services
        if each.service.update_status.state.paused
        and not (is_kept_for_data(each.service) or each.revision.author == AUTOMATIC)
    }


def summary_text(
    name: str, services: Sequence[ServiceDetail], missing: Mapping[str, str], ending: str = ""
) -> str:
    """Say what runs, which ports answer, and what is missing and why. `missing` has reasons by name of a service.

    If nothing is, `ending` is said in place of that the stack is complete.
    """
    rows = [
        (
            item.service.name,
            tasks.replicas(item),
            tasks.ports_of(item) if item.running else "",
        )
        for item in sorted(services, key=lambda item: item.service.name)
    ]
    lines = [table(("SERVICE", "REPLICAS", "ANSWERS ON"), rows)]
    if stopped := " ".join(item.service.name for item in services if item.service.stopped):
        lines.append(
            f"Some services were already stopped, and remain stopped; to start them: covey service start {stopped}"
        )
    waiting = [
        item.service
        for item in services
        if (item.service.trial is not None or item.awaited_promotions) and item.service.name not in missing
    ]
    lines += [
        f"{each.name} {'' if each.hold else 'is running canaries: '}{each.update_status.message}"
        for each in waiting
    ]
    if missing:
        count = len({*missing, *(item.service.name for item in services)})  # some may be gone
        lines.append(f"{len(missing)} of {count} services of stack {name} are not in their desired state:")
        advised = _paused_alone(services) - paused_members(name, services)  # for these it follows, once
        lines += (
            f"  {each}: {why if each in advised else without_remedies(why, each)}"
            for each, why in missing.items()
        )
    elif not waiting:
        lines.append(ending or f"Stack {name} is complete.")
    return "\n".join(lines)
