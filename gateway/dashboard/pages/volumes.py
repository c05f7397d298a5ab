"""The volumes, and on which nodes their data is."""

# shell: asks the manager, because the change feed has no volumes

from collections.abc import Sequence
from typing import NamedTuple

from covey.client.backups import BackupClient
from covey.client.volume_copies import claimants
from covey.derived.copy_state import OLD, CopyState, copy_state
from covey.derived.known_copies import KnownCopy
from covey.errors import Unavailable
from covey.model.backups import series_by_copy
from covey.model.names import node_name
from covey.model.objects import Node, VolumeLocation, location_id
from covey.model.standbys import StandbyStatus
from covey.model.states import NodeState
from covey.wording.backups import last_backup_text
from covey.wording.known_copies import copy_notes, data_owners
from covey.wording.standbys import fault_text, lag_text

from ..page import Html, Visit
from .states import TONES, Standing, by_name


class ShownCopy(NamedTuple):
    """A volume on one node, or on none. `slots` return to it. Its size is None until its node has been measured."""

    location: VolumeLocation
    node: str
    standing: Standing
    slots: tuple[str, ...]
    size_bytes: int | None


class ShownStandby(NamedTuple):
    """The standby of a copy. It has no `node` while none can keep it."""

    node: Node | None
    standing: Standing
    fault: str


async def volumes(visit: Visit) -> Html:
    """List what the managers know, which includes nodes that are down. Nodes are asked only for `sizes`."""
    locations = await visit.client().list_volume_locations(node_id=visit.query.get("node", ""))
    sizes = await _sizes(visit, locations)
    left, unread_copies = await _only_copies_left(visit, locations)
    copies = (*(_shown(visit, each, sizes.get((each.node_id, each.name))) for each in locations), *left)
    found = [c for c in copies if visit.wants(c.location.name, c.node, c.standing.word, *c.slots)]
    found.sort(
        key=lambda each: (by_name(each.location.name), copy_state(each.location) in OLD, by_name(each.node))
    )
    series = (
        await BackupClient(visit.client().channel).known_series()
        if any(each.lineage for each in locations)
        else []
    )
    backups = {
        id: last_backup_text(each, visit.now_ns) for id, each in series_by_copy(series, locations).items()
    }
    ordered = visit.ordered(
        found,
        name=lambda each: by_name(each.location.name),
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
    return Html(
        "volume.html",
        name=name,
        paged=visit.paged(copies),
        owners=data_owners(copies),
        notes=copy_notes,
        unread=unread,
    )


async def _sizes(visit: Visit, locations: Sequence[VolumeLocation]) -> dict[tuple[str, str], int]:
    """Return the known sizes by node and name. If the reader asks for it, the nodes measure them once."""
    if visit.query.get("sizes") and not visit.memory.get("measured"):
        visit.memory["measured"], ids = True, {each.node_id for each in locations}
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


async def _only_copies_left(visit: Visit, locations: Sequence[VolumeLocation]) -> tuple[list[ShownCopy], str]:
    """Return a row for each volume that has copies but is on no node, or else why they are not known."""
    if visit.query.get("node"):
        return [], ""
    copies, unread = await _known_copies(visit)
    names = {each.volume for each in copies} - {each.name for each in locations}
    standing = Standing("idle", "Only copies are left")
    return [ShownCopy(VolumeLocation(id=name, name=name), "", standing, (), None) for name in names], unread


async def _standbys(visit: Visit) -> tuple[dict[str, ShownStandby], str]:
    """Return the standbys by the ids of their copies, or else why the leader has not told them."""
    if not any(each.spec.standby_ns for each in visit.tables.revision.values()):
        return {}, ""
    if not visit.status.has_quorum:
        return {}, "the managers have no quorum"
    try:
        found = await visit.client().list_standbys()
    except Unavailable as error:
        return {}, str(error)
    return {location_id(each.source_node_id, each.volume): _shown_standby(visit, each) for each in found}, ""


def _shown_standby(visit: Visit, standby: StandbyStatus) -> ShownStandby:
    fault, word = fault_text(standby), lag_text(standby).capitalize()
    if not standby.node_id:
        standing = Standing("bad", "Missing")
    elif standby.is_late:
        standing = Standing("bad", word)
    else:
        standing = Standing("warn" if fault else "ok" if standby.equal_at_ns else "busy", word)
    return ShownStandby(visit.tables.node.get(standby.node_id), standing, fault)


def _shown(visit: Visit, location: VolumeLocation, size_bytes: int | None) -> ShownCopy:
    node = visit.tables.node.get(location.node_id, Node(location.node_id))
    if (state := copy_state(location)) is CopyState.GONE:
        standing = Standing("bad", "Missing since the backup")
    elif state is CopyState.UNCONFIRMED:
        standing = Standing("bad", "May be newer than the backup")
    elif state in OLD:
        standing = Standing("warn" if location.left_by else "idle", "Old copy")
    elif state is CopyState.SHARED:
        standing = Standing("idle", "Not on this node's disk")
    elif node.status.state is NodeState.DOWN:
        standing = Standing("bad", "Node is down")
    elif location.move is not None:
        target = visit.tables.node.get(location.move.to_node_id, Node(location.move.to_node_id))
        standing = Standing("busy", f"Moving to {node_name(target)}")
    else:
        standing = Standing("ok", "Has the data") if location.used else Standing("idle", "Empty")
    return ShownCopy(location, node_name(node), standing, claimants(location), size_bytes)
