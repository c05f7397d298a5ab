"""What people are warned of when a change concerns the backups of a service, a sentence each. Pure."""

from collections.abc import Iterable, Iterator

from covey.backups.dumped_files import dumped_mounts, dumps_folder, saved_mounts
from covey.model.backup_schedules import with_schedule
from covey.model.backups import has_dump
from covey.model.names import listed
from covey.model.objects import Cluster, Volume
from covey.model.project_data import anonymous_targets
from covey.model.specs import Mount, ServiceSpec
from manager.backups.destination import settings_of
from manager.store.lookup import find_cluster, name_of_node
from manager.store.view import BY_VOLUME, View


def backup_warnings(
    view: View, spec: ServiceSpec, before: ServiceSpec | None, image_volumes: Iterable[str]
) -> list[str]:
    """Say what a new spec does not save. `image_volumes` only count if `has_new_backups`."""
    if spec.backup is None:
        return _unscheduled_dump(view, spec, before)
    warnings = list[str]()
    if has_new_backups(spec, before):
        texts = [
            *(_of_dumps(view, spec, image_volumes) if has_dump(spec) else ()),
            *(() if spec.backup_command else _of_volumes(view, spec, image_volumes)),
        ]
        warnings += [f"service {spec.name}: {text}" for text in texts]
    if not settings_of(view).secret_id:
        warnings.append(
            "backup: nothing is saved until the cluster has a destination: covey backup destination SECRET"
        )
    return warnings


def _unscheduled_dump(view: View, spec: ServiceSpec, before: ServiceSpec | None) -> list[str]:
    """Warn of a way to dump that no schedule uses, when that begins."""
    cluster = find_cluster(view) or Cluster()

    def is_unused(each: ServiceSpec) -> bool:
        scheduled = with_schedule(cluster, each)
        return has_dump(each) and not (scheduled.backup and has_dump(scheduled))

    if not is_unused(spec) or (before is not None and is_unused(before)):
        return []
    label = "backup-database" if spec.backup_database else "backup-command"
    if spec.mode.kind.job:
        return [f"backup: {label} has no effect, since a dump needs a task that keeps running"]
    remedy = (
        "add --backup" if cluster.backups.secret_id else "set a destination: covey backup destination SECRET"
    )
    return [f"backup: {label} makes no backups without a schedule; {remedy}"]


def has_new_backups(spec: ServiceSpec, before: ServiceSpec | None) -> bool:
    """Tell whether a spec has backups, and they may leave out other files than before."""

    def basis(each: ServiceSpec) -> object:
        container = each.task.container
        is_external = each.backup is not None and each.backup.external_data
        return (
            container.image,
            container.image_digest,
            container.mounts,
            bool(each.backup_command),
            each.backup_database,
            is_external,
        )

    return spec.backup is not None and (
        before is None or before.backup is None or basis(before) != basis(spec)
    )


def _of_dumps(view: View, spec: ServiceSpec, image_volumes: Iterable[str]) -> Iterator[str]:
    if (spec.backup is not None and spec.backup.external_data) or dumps_folder(spec):
        return
    if all(_nodes_without_files(view, each) for each in dumped_mounts(spec)):
        yield (
            "it has no named local volume for its data, so each new task may start empty, and its dumps begin a new "
            "series, which stays until `covey backup rm`; keep the data in a named volume or, if it is in another "
            "service, on a file server or in a bind mount, add data=external to --backup"
        )
    elif spec.backup_command and (targets := anonymous_targets(spec, image_volumes)):
        yield (
            f"each new task starts without the files in {listed(targets)}; if its data is in those files, mount a "
            "named volume there"
        )


def _of_volumes(view: View, spec: ServiceSpec, image_volumes: Iterable[str]) -> Iterator[str]:
    """Name what is left out although the spec does not show it. `backup_risks` names the rest."""
    if of_image := sorted(set(anonymous_targets(spec, image_volumes)) - set(anonymous_targets(spec))):
        yield (
            f"its backups do not include {listed(of_image)}, where its image declares an "
            "anonymous volume; if the files matter, mount a named volume there"
        )
    for mount in saved_mounts(spec):
        if nodes := _nodes_without_files(view, mount):
            yield (
                f"its backups do not include {mount.target} on {listed(nodes)}, where volume {mount.source} is on a "
                "file server or in memory; if the files matter, save them at that server, or with --backup-command"
            )


def _nodes_without_files(view: View, mount: Mount) -> list[str]:
    """Name the nodes on which the volume of a mount was created for a file server, or in memory."""
    volumes = view.find(Volume, BY_VOLUME, mount.source)
    return sorted({name_of_node(view, each.home) for each in volumes if each.is_remote})
