"""Keeps the services that have backups from starting empty in a restored cluster.

The restore notes where each of their slots had its data (`Cluster.awaited_backups`). Each of these slots then waits,
and gets no node. No timeout ends the wait, and neither does the removal of the old node. Only one of these does:

* The node returns, and its first report has the data.
* The data is on another node, by `covey backup restore` or `covey volume use`.
* Somebody starts the service empty.

A global service has one entry for each node that had data. Its task on a node waits until that node has received the
data of such an entry, or until no entry is left to restore.

Other services and one-off tasks that mount the same volume wait too, unless they claim a copy on another node.
"""

from collections.abc import Callable, Collection, Sequence

from msgspec.structs import replace

from covey.model.missing_data import backup_wait_text
from covey.model.node_names import NodeNames
from covey.model.objects import (
    AwaitedBackup,
    Cluster,
    MissingData,
    Node,
    Service,
    Task,
    VolumeLocation,
    location_id,
)
from covey.model.services.slot_key import is_global_place
from covey.model.specs import ServiceSpec
from covey.model.updates.stable_revision import stable_revision
from covey.model.volumes import local_mounts
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.view import BY_NAME, BY_VOLUME, View


def awaited_backups(view: View) -> tuple[AwaitedBackup, ...]:
    """Return `Cluster.awaited_backups`; empty if there is no cluster object."""
    return next((cluster.awaited_backups for cluster in view.all(Cluster)), ())


def awaited_by(view: View, service: Service, spec: ServiceSpec, task: Task) -> AwaitedBackup | None:
    """Find the awaited backup that keeps a task from starting: one of its own service, or else of another service."""
    if not (noted := awaited_backups(view)):
        return None
    sources, kind = {mount.source for mount in local_mounts(spec)}, spec.mode.kind
    own = [each for each in noted if each.service == service.name and each.source in (*sources, "")]
    if kind.everywhere:
        # `here` are the places that belong to the task's node: its own, and those whose data was restored to it. If
        # there are none, the task waits for any entry that is still open.
        here = {each.place for each in own if task.node_id in (each.now_on, each.place)}
        return next((each for each in own if not each.now_on and (each.place in here or not here)), None)
    slots = (each for each in own if kind.job or each.place == str(task.slot))
    others = (
        each
        for each in noted
        if each.source in sources and each.service != service.name and _follows(view, each, service, task)
    )
    return next(slots, None) or next(others, None)


def _follows(view: View, awaited: AwaitedBackup, service: Service, task: Task) -> bool:
    """Tell whether a task of `service` would follow the copy that another service awaits.

    It would, unless its slot claims a copy on another node, or the awaiting service is global or has been removed.
    """
    if is_global_place(awaited.place) or not view.find(Service, BY_NAME, awaited.service):
        return False
    return not any(
        (claim.service, claim.slot) == (service.name, task.slot)
        for copy in view.find(VolumeLocation, BY_VOLUME, awaited.volume)
        if copy.node_id != awaited.node_id
        for claim in copy.claims
    )


def describe_wait(view: View, awaited: AwaitedBackup, task: Task) -> tuple[str, MissingData]:
    """Say why a task waits, and for what."""
    owner = next(iter(view.find(Service, BY_NAME, awaited.service)))
    text = backup_wait_text(
        awaited,
        is_dump=bool(stable_revision(view, owner).spec.backup_command),
        to_node=NodeNames(view.all(Node)).typed(task.node_id) if is_global_place(awaited.place) else "",
    )
    return text, MissingData(awaited.volume, awaited.node_id, awaited.node_name)


def end_waits(
    draft: Draft, ends: Callable[[AwaitedBackup], bool], now_on: str = ""
) -> Sequence[AwaitedBackup]:
    """End the waits for which `ends` is true, and return them.

    `now_on` is the node that has the data now. It is empty if the user has given up the data.
    """
    noted = awaited_backups(draft)
    if not (ended := [each for each in noted if not each.now_on and ends(each)]):
        return ()
    rest = [each for each in noted if each.now_on or not ends(each)]
    # A global service keeps its ended entries for as long as it has open ones, so that `awaited_by` can tell which
    # nodes have their data.
    rest += [replace(each, now_on=now_on) for each in ended if now_on and is_global_place(each.place)]
    unfinished = {each.service for each in rest if not each.now_on}
    cluster = get_cluster(draft)
    draft.put(replace(cluster, awaited_backups=tuple(each for each in rest if each.service in unfinished)))
    return ended


def note_returned(draft: Draft, node_id: str, filled: Collection[str]) -> None:
    """End the waits for data that a node still has, when it first reports its volumes after the restore.

    `filled` are its volumes with files. A wait also ends if it names no volume, or the volume was already empty when
    the cluster's backup was made.
    """

    def is_there(awaited: AwaitedBackup) -> bool:
        known = draft.get(VolumeLocation, location_id(node_id, awaited.volume))
        was_empty = known is not None and not known.used and not known.unconfirmed and bool(known.claims)
        return not awaited.volume or awaited.volume in filled or was_empty

    if node_id in get_cluster(draft).unheard_nodes:
        end_waits(draft, lambda each: each.node_id == node_id and is_there(each), node_id)
