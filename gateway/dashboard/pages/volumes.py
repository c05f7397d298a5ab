"""The volumes, and on which nodes their data is."""

# shell: asks the manager, because the change feed has no volumes

from collections import defaultdict
from collections.abc import Sequence
from typing import NamedTuple

from covey.client.backups import BackupClient
from covey.client.chosen_nodes import bound_slots
from covey.client.stored_volumes import read_volumes
from covey.derived.known_copies import BACKUP_KINDS, KnownCopy
from covey.errors import Unavailable
from covey.model.backups import series_by_copy
from covey.model.binding_owners import services_of
from covey.model.names import node_name
from covey.model.objects import Binding, Node, Volume
from covey.model.standbys import StandbyStatus
from covey.model.states import NodeState, OperationKind, VolumeState
from covey.model.volume_states import has_directory
from covey.model.volumes import is_folder
from covey.wording.backups import last_backup_text
from covey.wording.known_copies import copy_notes, data_owners
from covey.wording.standbys import fault_text, lag_text

from ..page import Html, Visit
from .states import TONES, Standing, by_name


class ShownCopy(NamedTuple):
    """A volume, or only a name. `slots` return to it, and the services `left_by` were started without it.

    Its size is None until its node has been measured.
    """

    volume: Volume
    node: str
    standing: Standing
    slots: Sequence[str] = ()
    left_by: Sequence[str] = ()
    size_bytes: int | None = None


class ShownStandby(NamedTuple):
    """The standby of a copy. It has no `node` while none can keep it."""

    node: Node | None
    standing: Standing
    fault: str


async def volumes(visit: Visit) -> Html:
    """List what the managers know, which includes nodes that are down. Nodes are asked only for `sizes`."""
    stored, slots = await read_volumes(visit.client()), await bound_slots(visit.client())
    known = [each for each in stored.all(Volume) if _is_listed(each, visit.query.get("node", ""))]
    sizes, left_by = await _sizes(visit, known), defaultdict[str, set[str]](set)
    for binding in stored.all(Binding):
        left_by[binding.replaced_id] |= services_of(binding)
    copies, unread_copies = await _only_copies_left(visit, known)
    for each in known:
        node, place, left = visit.tables.node.get(each.home), (each.home, each.name), sorted(left_by[each.id])
        name, standing = (
            node_name(node) if node else each.home_name,
            _standing(visit, each, is_lacked=bool(left)),
        )
        own = () if each.state is VolumeState.OLD else slots.get(place, ())
        copies.append(ShownCopy(each, name, standing, own, left, sizes.get(place)))
    found = [c for c in copies if visit.wants(c.volume.name, c.node, c.standing.word, *c.slots)]
    found.sort(key=lambda e: (by_name(e.volume.name), e.volume.state is VolumeState.OLD, by_name(e.node)))
    has_backups = known and any(each.backups.address for each in visit.tables.cluster.values())
    series = await BackupClient(visit.client().channel).known_series() if has_backups else []
    backups = {id: last_backup_text(each, visit.now_ns) for id, each in series_by_copy(series, known).items()}
    ordered = visit.ordered(
        found,
        name=lambda each: by_name(each.volume.name),
        node=lambda each: by_name(each.node),
        state=lambda each: TONES.index(each.standing.tone),
        size=lambda each: each.size_bytes,
    )
    standbys, unread = await _standbys(visit)
    return Html(
        "volumes.html",
        paged=visit.paged(ordered),
        disks=visit.readings.disks,
        backups=backups,
        standbys=standbys,
        unread=unread,
        unread_copies=unread_copies,
    )


async def volume(visit: Visit) -> Html:
    """List all known copies of one volume, also if no node has it any more."""
    name = visit.match["name"]
    copies, unread = await _known_copies(visit, name)
    has_backups = any(each.kind in BACKUP_KINDS for each in copies)
    series = await BackupClient(visit.client().channel).known_series() if has_backups else []
    return Html(
        "volume.html",
        name=name,
        paged=visit.paged(copies),
        owners=data_owners(copies),
        notes=copy_notes,
        failures={each.id: error for each in series if (error := each.error or each.check_error)},
        unread=unread,
    )


async def _sizes(visit: Visit, known: Sequence[Volume]) -> dict[tuple[str, str], int]:
    """Return the known sizes by node and name. If the reader asks for it, the nodes measure them once."""
    if visit.query.get("sizes") and not visit.memory.get("measured"):
        visit.memory["measured"], ids = True, {each.home for each in known}
        nodes = [node for node in visit.tables.node.values() if node.id in ids]
        await visit.readings.measure_disks(visit.client, nodes, visit.now_ns)
    return {
        (id, each.name): each.bytes
        for id, disk in visit.readings.disks.items()
        for each in (disk.usage.measured_volumes if disk.usage else ())
        if each.bytes >= 0
    }


async def _known_copies(visit: Visit, *names: str) -> tuple[Sequence[KnownCopy], str]:
    """Return the copies of these volumes, or of all; or else why the leader has not told them."""
    if not visit.status.has_quorum:
        return (), "the managers have no quorum"
    try:
        return await visit.client().list_known_copies(names), ""
    except Unavailable as error:
        return (), str(error)


async def _only_copies_left(visit: Visit, known: Sequence[Volume]) -> tuple[list[ShownCopy], str]:
    """Return a row for each volume that has copies but is on no node, or else why they are not known."""
    if visit.query.get("node"):
        return [], ""
    copies, unread = await _known_copies(visit)
    names = {each.volume for each in copies} - {each.name for each in known}
    standing = Standing("idle", "Only copies are left")
    return [ShownCopy(Volume(name, name=name), "", standing) for name in names], unread


async def _standbys(visit: Visit) -> tuple[dict[tuple[str, str], ShownStandby], str]:
    """Return the standbys by the homes and names of their volumes, or else why the leader has not told them."""
    if not any(each.spec.standby_ns for each in visit.tables.revision.values()):
        return {}, ""
    if not visit.status.has_quorum:
        return {}, "the managers have no quorum"
    try:
        found = await visit.client().list_standbys()
    except Unavailable as error:
        return {}, str(error)
    return {(each.source_node_id, each.volume): _shown_standby(visit, each) for each in found}, ""


def _shown_standby(visit: Visit, standby: StandbyStatus) -> ShownStandby:
    fault, word = fault_text(standby), lag_text(standby).capitalize()
    if not standby.node_id:
        standing = Standing("bad", "Missing")
    elif standby.is_late:
        standing = Standing("bad", word)
    else:
        standing = Standing("warn" if fault else "ok" if standby.equal_at_ns else "busy", word)
    return ShownStandby(visit.tables.node.get(standby.node_id), standing, fault)


def _is_listed(volume: Volume, node_id: str) -> bool:
    is_gone = volume.state is VolumeState.OLD and not has_directory(volume)
    return node_id in ("", volume.home) and not (is_gone or is_folder(volume.name))


def _standing(visit: Visit, volume: Volume, *, is_lacked: bool) -> Standing:
    node, work = visit.tables.node.get(volume.home), volume.operation
    if volume.state is VolumeState.OLD:
        return Standing("warn" if is_lacked else "idle", "Old copy")
    if volume.state is VolumeState.IN_DOUBT:
        return Standing("bad", "Missing since the backup" if volume.fault else "In doubt since the backup")
    if volume.is_remote:
        return Standing("idle", "Not on this node's disk")
    if node is None or node.status.state is NodeState.DOWN:
        return Standing("bad", "Node is down" if node else "Node was removed")
    if work is not None and work.kind is OperationKind.MOVE:
        target = visit.tables.node.get(work.to_node_id, Node(work.to_node_id))
        return Standing("busy", f"Moving to {node_name(target)}")
    if work is not None:
        return Standing("busy", "Being restored")
    if volume.fault:
        return Standing(
            "bad", "Files are older than before" if has_directory(volume) else "Files are missing"
        )
    return Standing("ok", "Has the data") if volume.is_written else Standing("idle", "Empty")
