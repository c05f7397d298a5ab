"""What the restore of a cluster changes about its backups. Its volumes are in doubt: see `manager.volumes.doubts`."""

from collections.abc import Sequence

from msgspec.structs import replace

from covey.backups.dumped_files import saved_mounts
from covey.model.backup_schedules import with_schedule
from covey.model.backups import has_dump
from covey.model.names import place_name
from covey.model.objects import BackupSeries, Cluster, Object, Revision, Service, Task
from covey.model.objects_by_id import ObjectsById
from covey.model.states import TaskState
from covey.model.updates.stable_revision import stable_revision


def with_restored_backups(cluster: Cluster, objects: Sequence[Object]) -> list[Object]:
    """Return the objects of a cluster's backup, as the restored cluster has them.

    A slot that is dumped and has no volume is unloaded, since nothing else keeps it from serving without its data.
    Series forget their stamps: later backups are to be expected, and the disks tell whether they have that data.
    """
    revisions = ObjectsById({Revision: {each.id: each for each in objects if isinstance(each, Revision)}})
    tasks = [e for e in objects if isinstance(e, Task) and e.node_id and e.desired_state < TaskState.REMOVE]

    def restored(item: Object) -> Object:
        if isinstance(item, BackupSeries):
            return replace(item, stamps=())
        if not isinstance(item, Service) or item.pending_delete:
            return item
        item = replace(item, restore=None)  # the disks have gone on since, so nothing may be undone
        spec = with_schedule(cluster, stable_revision(revisions, item).spec)
        if spec.backup is None or not has_dump(spec) or saved_mounts(spec) or spec.mode.kind.job:
            return item
        places = {place_name(spec.mode.kind, e) for e in tasks if e.service_id == item.id and not e.canary}
        return replace(item, unloaded=tuple(sorted({*item.unloaded, *places})))

    return [restored(each) for each in objects]
