"""Names the anonymous volume of a database server, in its spec, so that its files outlast its tasks. Pure."""

from collections.abc import Sequence

from covey.derived.database_volumes import kept_server, unnamed_data
from covey.model.objects import Service
from covey.model.project_data import (
    FIRST_GENERATION,
    GENERATION_LABEL,
    kept_volume_name,
    kept_volumes,
    with_kept_volumes,
)
from covey.model.specs import ServiceSpec
from covey.model.stacks import StackMaker, maker_of
from covey.model.states import MountKind
from covey.model.templates.expansion import mounted_at
from covey.model.updates.stable_revision import current_revision
from covey.model.updates.task_changes import needs_new_tasks
from manager.store.draft import Draft
from manager.store.view import View

from .changes import requested_spec


def with_database_volumes(
    view: View, spec: ServiceSpec, service: Service | None, declared: Sequence[str], *, force: bool = False
) -> ServiceSpec:
    """Return the new spec of a service with those names. `declared` are the volumes of its image, as far as known.

    A volume keeps the name that it has. No task is replaced only to name one, as that would lose its files.
    """
    if not kept_server(spec):
        return spec
    generation = spec.labels.get(GENERATION_LABEL, FIRST_GENERATION)
    before = None if service is None else current_revision(view, service).spec
    if before is not None and before.labels.get(GENERATION_LABEL, FIRST_GENERATION) == generation:
        spec = with_kept_volumes(spec, _staying(spec, before))
    if not (targets := unnamed_data(spec, declared)) or (not force and keeps_tasks(view, service, spec)):
        return spec
    is_project = maker_of(spec.labels) is StackMaker.COMPOSE
    names = {each: kept_volume_name(spec.name, each, generation, is_project=is_project) for each in targets}
    return with_kept_volumes(spec, names)


def _staying(spec: ServiceSpec, before: ServiceSpec) -> dict[str, str]:
    """Stack files do not have these volumes, so a spec drops one only by mounting something else there."""
    mounts = spec.task.container.mounts
    anonymous = {
        mounted_at(each.target) for each in mounts if not each.source and each.kind is MountKind.VOLUME
    }
    taken = {mounted_at(each.target) for each in mounts} - anonymous
    return {target: name for target, name in kept_volumes(before).items() if target not in taken}


def keeps_tasks(view: View, service: Service | None, spec: ServiceSpec) -> bool:
    """Tell whether the running tasks of a service would go on with a new spec."""
    if service is None or service.stopped:
        return False
    before = current_revision(view, service)
    after = requested_spec(Draft(view), before, spec, force=False)
    stays = after.task.placement.constraints == before.spec.task.placement.constraints
    return stays and not needs_new_tasks(before.spec, after)
