"""Keeps the services that have backups from starting empty in a restored cluster.

The restore notes where each of their slots had its data (`Cluster.awaited_backups`). No timer ends that, nor the removal
of the node. The slot gets no node until one of these happens:

* The node returns, and its first report has the data.
* The data is on another node, by `covey backup restore` or `covey volume use`.
* Somebody starts the service empty.

A global service waits on every node that has not got the data of a former one, until none is left to restore.
Other services and one-off tasks wait with the slot, unless they have a copy of their own.
"""

from collections.abc import Callable, Collection, Sequence

from msgspec.structs import replace

from covey.model.missing_data import backup_wait_text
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
from covey.model.specs import ServiceSpec
from covey.model.volume_doubts import NodeNames
from covey.model.volumes import local_mounts
from manager.store.draft import Draft
from manager.store.revisions import stable_revision
from manager.store.view import BY_NAME, BY_VOLUME, View


def awaited_backups(view: View) -> tuple[AwaitedBackup, ...]:
    """Return all that the cluster has noted."""
    return next((cluster.awaited_backups for cluster in view.all(Cluster)), ())


def awaited_by(view: View, service: Service, spec: ServiceSpec, task: Task) -> AwaitedBackup | None:
    """Find what keeps a task from starting."""
    if not (noted := awaited_backups(view)):
        return None
    sources, kind = {mount.source for mount in local_mounts(spec)}, spec.mode.kind
    own = [each for each in noted if each.service == service.name and each.source in (*sources, "")]
    if kind.everywhere:
        here = {each.place for each in own if task.node_id in (each.now_on, each.place)}
        return next((each for each in own if not each.now_on and (each.place in here or not here)), None)
    slots = (each for each in own if kind.job or each.place == str(task.slot))
    others = (
        each
        for each in noted
        if each.source in sources and each.service != service.name and _is_shared(view, each, service, task)
    )
    return next(slots, None) or next(others, None)


def _is_shared(view: View, awaited: AwaitedBackup, service: Service, task: Task) -> bool:
    """Tell whether another service's task would follow a copy. It does unless it has one of its own."""
    if not awaited.place.isdecimal() or not view.find(Service, BY_NAME, awaited.service):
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
        to_node="" if awaited.place.isdecimal() else NodeNames(view.all(Node)).typed(task.node_id),
    )
    return text, MissingData(awaited.volume, awaited.node_id, awaited.node_name)


def end_waits(
    draft: Draft, ends: Callable[[AwaitedBackup], bool], now_on: str = ""
) -> Sequence[AwaitedBackup]:
    """Stop waiting for some data, and return what was awaited. It is on the node `now_on`, or else given up."""
    noted = awaited_backups(draft)
    if not (ended := [each for each in noted if not each.now_on and ends(each)]):
        return ()
    rest = [each for each in noted if each.now_on or not ends(each)]
    rest += [replace(each, now_on=now_on) for each in ended if now_on and not each.place.isdecimal()]
    unfinished = {each.service for each in rest if not each.now_on}
    cluster = next(iter(draft.all(Cluster)))
    draft.put(replace(cluster, awaited_backups=tuple(each for each in rest if each.service in unfinished)))
    return ended


def note_returned(draft: Draft, node_id: str, filled: Collection[str]) -> None:
    """End the waits for the data that a node has in its first report since the restore: its `filled` volumes."""

    def is_there(awaited: AwaitedBackup) -> bool:
        known = draft.get(VolumeLocation, location_id(node_id, awaited.volume))
        was_empty = known is not None and not known.used and not known.unconfirmed and bool(known.claims)
        return not awaited.volume or awaited.volume in filled or was_empty

    if node_id in next(iter(draft.all(Cluster))).unheard_nodes:
        end_waits(draft, lambda each: each.node_id == node_id and is_there(each), node_id)
