"""Finds and changes the standbys of volumes. `manager.standbys` chooses their nodes."""

from collections.abc import Sequence

from msgspec.structs import replace

from covey.model.objects import Volume, VolumeMark, VolumeStandby
from covey.model.standbys import standby_node
from manager.store.draft import Draft
from manager.store.view import BY_STANDBY, View

from . import records

AT_ONCE = 1
"""As `VolumeStandby.leaves_at_ns`: an obstacle need not last."""


def with_standbys(view: View) -> Sequence[Volume]:
    """List the volumes that have a standby. It may have no node, or no snapshot yet."""
    return view.find(Volume, BY_STANDBY, True)


def place_standby(
    draft: Draft,
    volume: Volume,
    node_id: str,
    fault: str = "",
    equal_at_ns: int = 0,
    mark: VolumeMark | None = None,
) -> Volume:
    """Let the standby of a volume begin again on a node, or have none because of `fault`."""
    replaced_ns = volume.standby.replaced_ns if volume.standby else 0
    standby = VolumeStandby(node_id, equal_at_ns, fault=fault, replaced_ns=replaced_ns, mark=mark)
    return records.amend(draft, replace(volume, standby=standby))


def set_leaving(draft: Draft, volume: Volume, at_ns: int) -> None:
    """Have another node get the standby of a volume from that time on; 0: it stays."""
    assert volume.standby is not None, "it has a standby"
    records.amend(draft, replace(volume, standby=replace(volume.standby, leaves_at_ns=at_ns)))


def hasten_standbys_on(draft: Draft, node_id: str) -> None:
    """Have other nodes get the standbys of a node at once, if it has an obstacle."""
    for each in with_standbys(draft):
        if standby_node(each) == node_id:
            set_leaving(draft, each, AT_ONCE)


def drop_standbys_on(draft: Draft, node_id: str) -> None:
    """Take the standbys from a node that is removed. The leader chooses other nodes for them."""
    for each in with_standbys(draft):
        if standby_node(each) == node_id:
            place_standby(draft, each, "")
