"""What people are warned of when a change concerns the backups of a service, a sentence each. Pure."""

from collections.abc import Iterable

from covey.model.backups import policy_text
from covey.model.names import listed
from covey.model.project_data import anonymous_targets
from covey.model.specs import ServiceSpec
from covey.validation.backups import saved_mounts
from manager.backups.destination import settings_of
from manager.store.view import View


def backup_warnings(
    view: View, spec: ServiceSpec, before: ServiceSpec | None, image_volumes: Iterable[str]
) -> list[str]:
    """Say what a new spec does not save. `image_volumes` only count if `has_new_backups`."""
    if spec.backup is None:
        return [] if before is None else ended_backups_warnings(spec, before)
    warnings = _of_anonymous_volumes(spec, image_volumes) if has_new_backups(spec, before) else []
    if not settings_of(view).secret_id:
        warnings.append(
            "backup: nothing is saved until the cluster has a destination: covey backup destination SECRET"
        )
    return warnings


def ended_backups_warnings(spec: ServiceSpec, before: ServiceSpec) -> list[str]:
    """Warn if a change ends the backups. A deploy or a rollback does that in passing, and then none is ever overdue."""
    if before.backup is None or spec.backup is not None:
        return []
    return [f"service {spec.name}: this ends its backups ({policy_text(before.backup)}); the old ones stay"]


def has_new_backups(spec: ServiceSpec, before: ServiceSpec | None) -> bool:
    """Tell whether a spec has backups, and they may leave out other files than before."""

    def basis(each: ServiceSpec) -> object:
        container = each.task.container
        return container.image, container.image_digest, container.mounts, bool(each.backup_command)

    return spec.backup is not None and (
        before is None or before.backup is None or basis(before) != basis(spec)
    )


def _of_anonymous_volumes(spec: ServiceSpec, image_volumes: Iterable[str]) -> list[str]:
    targets, remedy = anonymous_targets(spec, image_volumes), "mount a named volume there"
    if spec.backup_command:
        if not targets or saved_mounts(spec):
            return []
        return [
            f"service {spec.name}: each new task starts without the files in {listed(targets)}, and its dumps push out "
            f"the older ones; if its data is in those files, {remedy}"
        ]
    if of_image := sorted(set(targets) - set(anonymous_targets(spec))):  # `backup_doubts` names the others
        return [
            f"service {spec.name}: its backups leave out {listed(of_image)}, where its image declares an anonymous "
            f"volume; if the files matter, {remedy}"
        ]
    return []
