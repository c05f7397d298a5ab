"""Finds the standby of a copy, and keeps it through a move. `manager.standbys` chooses their nodes.

A standby is a location with an id of its own, because its node keeps it apart from the volumes. Only the index
`BY_STANDBY` has it, so nothing that looks for a volume's copies or a node's volumes can take it for one.
"""

from covey.model.objects import Node, Retirement, VolumeLocation
from covey.model.standbys import is_complete, standby_id
from manager.store.draft import Draft
from manager.store.view import BY_STANDBY, View

from . import copies

AT_ONCE = 1
"""As `Standby.leaves_at_ns`: an obstacle need not last."""


def standby_of(view: View, source: VolumeLocation) -> VolumeLocation | None:
    """Return the standby of a copy. It may have no node, or no snapshot yet."""
    return view.get(VolumeLocation, standby_id(source.node_id, source.name))


def has_standby(view: View, source: VolumeLocation) -> bool:
    """Tell whether another node has a complete snapshot of a copy."""
    return is_complete(standby_of(view, source))


def binds_for_ever(view: View, source: VolumeLocation) -> bool:
    """Tell whether only a person can send slots away from a copy.

    That begins before its standby is complete: after each switch, the new one is empty at first.
    """
    standby = standby_of(view, source)
    return standby is not None and bool(standby.node_id)


def boot_of(node: Node) -> str:
    """Return what `Standby.checked_boot_id` has for a node's present boot."""
    return node.description.boot_id or node.id


def needs_check(view: View, source: VolumeLocation) -> bool:
    """Tell whether a copy may have gone back in time unnoticed: its node was down or has booted since the last check."""
    row, node = standby_of(view, source), view.get(Node, source.node_id)
    if row is None or row.standby is None or node is None or source.lost or source.gone_back:
        return False
    return (
        node.description.takes_snapshots
        and row.standby.sent_ns > 0
        and row.standby.checked_boot_id != boot_of(node)
    )


def all_standbys(view: View) -> list[VolumeLocation]:
    """List the standbys of all volumes."""
    return list(view.find(VolumeLocation, BY_STANDBY, True))


def follow_move(
    draft: Draft,
    source: VolumeLocation,
    to_node_id: str,
    *,
    leaves_node: bool = False,
    retirement: Retirement | None = None,
) -> None:
    """Give the standby of `source`, if it has one, to the copy that has taken its place.

    If that is on the standby's node, the two nodes swap roles. With `leaves_node`, the leader chooses another instead,
    and so it does after a loss if another one fits. A switch passes a `retirement` for `source`, which is superseded in
    the draft.
    """
    if retirement is not None and (left := draft.get(VolumeLocation, source.id)) is not None:
        draft.put(copies.retired(left, retirement))
    old = standby_of(draft, source)
    if old is None:
        return
    copies.delete(draft, old)
    new = copies.get_or_new_standby(draft, to_node_id, source.name)
    if old.node_id != to_node_id:
        draft.put(copies.standby_taken_over(new, old))
    else:
        new = copies.standby_placed(new, "" if leaves_node else source.node_id)
        is_loss = retirement is not None and retirement.unsent_since_ns > 0
        draft.put(copies.standby_leaving(new, AT_ONCE) if is_loss else new)


def hasten_standbys_on(draft: Draft, node_id: str) -> None:
    """Have other nodes get the standbys of a node at once, if it has an obstacle."""
    for each in all_standbys(draft):
        if each.node_id == node_id:
            draft.put(copies.standby_leaving(each, AT_ONCE))


def drop_standbys_on(draft: Draft, node_id: str) -> None:
    """Take the standbys from a node that is removed. The leader chooses other nodes for them."""
    for each in all_standbys(draft):
        if each.node_id == node_id:
            draft.put(copies.standby_placed(each, ""))
