"""What a deploy does with anonymous volumes: those of a Compose project get names, and of others it warns. Pure."""

from collections.abc import Callable, Sequence

from covey.model.names import listed
from covey.model.project_data import (
    FIRST_GENERATION,
    GENERATION_LABEL,
    anonymous_targets,
    can_keep_volumes,
    kept_volume_name,
    kept_volumes,
    with_kept_volumes,
    with_label,
)
from covey.model.specs import ServiceSpec
from manager.control.services.image_volumes import used_volumes

_NAMED = "mount a named volume there if the files matter"


def with_named_volumes(
    spec: ServiceSpec,
    before: ServiceSpec | None,
    image_volumes: Sequence[str] | None,
    keeps_tasks: Callable[[ServiceSpec], bool],
) -> ServiceSpec:
    """Name the anonymous volumes of a project's service. `image_volumes` is None if the image could not be read.

    A volume keeps the name that it had `before`. No task is replaced only to name one, as that would lose its files:
    `keeps_tasks` tells whether the running tasks would go on with a spec.
    """
    if spec.mode.kind.job:
        return spec
    had = "" if before is None else before.labels.get(GENERATION_LABEL, "")
    generation = spec.labels.get(GENERATION_LABEL, had)
    if not can_keep_volumes(spec):
        return with_label(spec, GENERATION_LABEL, generation)
    present = {} if before is None else kept_volumes(before)
    targets = anonymous_targets(spec, present if image_volumes is None else image_volumes)
    staying = {
        each: present[each] for each in targets if each in present and generation in (had, FIRST_GENERATION)
    }
    unchanged = with_kept_volumes(spec, staying)
    if generation == had and len(staying) < len(targets) and keeps_tasks(unchanged):
        return with_label(unchanged, GENERATION_LABEL, "")
    generation = generation or FIRST_GENERATION
    names = {each: kept_volume_name(spec.name, each, generation) for each in targets} | staying
    is_whole = image_volumes is not None or (had and before is not None and has_same_digest(before, spec))
    return with_label(with_kept_volumes(spec, names), GENERATION_LABEL, generation if is_whole else "")


def has_same_digest(before: ServiceSpec, spec: ServiceSpec) -> bool:
    """Tell whether two specs are known to have one image."""
    return before.task.container.image_digest == spec.task.container.image_digest != ""


def anonymous_warnings(
    spec: ServiceSpec, image_volumes: Sequence[str] | None, *, is_project: bool
) -> list[str]:
    """Warn of the volumes that a service which gets new tasks does not keep. Jobs are expected to start afresh."""
    if spec.mode.kind.job:
        return []
    if targets := anonymous_targets(spec, used_volumes(spec, image_volumes or ())):
        why = "as it has canaries" if is_project and spec.canary is not None else "as in Swarm"
        remedy = "remove the canaries if the files matter" if is_project and spec.canary else _NAMED
        return [
            f"service {spec.name}: each new task starts without the files in {listed(targets)}, because its anonymous "
            f"volumes belong to one container, {why}; {remedy}"
        ]
    return []
