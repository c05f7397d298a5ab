"""Checks what is special about the spec of a one-off task."""

from covey.errors import InvalidArgument
from covey.model.one_offs import mode_for, starts_once
from covey.model.specs import ServiceSpec


def check_one_off(spec: ServiceSpec) -> None:
    """Refuse what only a one-off task can have, and what it cannot have."""
    container = spec.task.container
    if spec.one_off is None:
        if container.stdin_once:
            raise InvalidArgument(
                "stdin-once: the input of a service is never closed; use `covey run -i`", field="stdin-once"
            )
        return
    if spec.mode != mode_for(spec.task.restart) or spec.autoscale is not None:
        raise InvalidArgument(
            "mode: a one-off task is a single task; for more, use `covey service create`", field="mode"
        )
    if unknown := set(spec.one_off.made_sources) - {each.source for each in container.mounts}:
        raise InvalidArgument(
            f"made-sources: {min(unknown)!r} is the source of no mount; leave it out", field="mount"
        )
    if spec.depends_on:
        raise InvalidArgument(
            "depends-on: a one-off task waits for no services; start those first", field="depends-on"
        )
    if spec.one_off.auto_remove and not starts_once(spec):
        raise InvalidArgument(
            "--rm and --restart: a task cannot be removed and restarted; leave out one of them",
            field="restart",
        )
