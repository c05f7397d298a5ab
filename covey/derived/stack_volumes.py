"""The volumes that a deploy cannot mount: those of another stack, and external ones that do not exist. Pure."""

from collections.abc import Collection, Iterable, Iterator

from covey.model.objects import Volume
from covey.model.specs import ServiceSpec
from covey.model.stacks import stack_of
from covey.model.states import VolumeState


def stack_volumes(specs: Iterable[ServiceSpec]) -> set[str]:
    """Name the volumes that services take for their stack's own. External ones have no labels."""
    return {each.source for spec in specs for each in spec.task.container.mounts if stack_of(each.labels)}


def foreign_volume_texts(
    stack: str, names: Collection[str], volumes: Collection[Volume], specs: Collection[ServiceSpec]
) -> Iterator[str]:
    """Say which of the `names` that a stack takes for its own another existing stack has made.

    `specs` are those of all services before the deploy. What the stack mounts already stays allowed.
    """
    stacks = {stack_of(each.labels) for each in specs} - {""}
    mounts = [(stack_of(e.labels), m) for e in specs for m in e.task.container.mounts if m.source in names]
    had = {mount.source for owner, mount in mounts if owner == stack}
    for name in sorted(each for each in names if each and "{{" not in each and each not in had):
        makers = {e.stack for e in volumes if e.name == name and e.stack and e.state is not VolumeState.OLD}
        # Until a task of the other stack has a node, only its mount tells whose the volume is.
        makers = makers or {stack_of(mount.labels) for _, mount in mounts if mount.source == name}
        if stack not in makers and (others := makers & stacks):
            yield (
                f"volume {name} belongs to stack {min(others)}, so both stacks would have the same files; give it "
                "another `name` in the file, or write `external: true` to share it"
            )


def missing_volume_text(name: str) -> str:
    """Say that no node has an external volume."""
    return f"volume {name} is external and does not exist; create it: covey volume create {name}"
