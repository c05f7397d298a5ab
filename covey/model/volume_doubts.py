"""Finds and describes the volumes that are in doubt after a restore of the cluster. Pure.

A volume is *in doubt* if the managers cannot tell which of its copies has the newest data, so a person must choose.
"""

from collections.abc import Iterable, Sequence

from .names import listed
from .node_names import NodeNames
from .objects import Cluster, Node, VolumeLocation
from .states import NodeRole, NodeState
from .stored_objects import StoredObjects


def awaited_nodes(view: StoredObjects) -> tuple[str, ...]:
    """List the ids of the unheard nodes. Empty if no slot claims a copy from the backup, and so would wait for them."""
    unheard = next((each.unheard_nodes for each in view.all(Cluster)), ())
    waits = unheard and any(each.from_backup and each.claims for each in view.all(VolumeLocation))
    return unheard if waits else ()


def is_gone(copy: VolumeLocation) -> bool:
    """Tell whether slots claim a copy whose data its node has lost since the backup."""
    return copy.unconfirmed and bool(copy.claims)


def copies_to_follow(copies: Sequence[VolumeLocation]) -> list[VolumeLocation]:
    """Select the copies of one volume that a task without a claim follows: the claimed ones, else those with data.

    Superseded and shared copies never count. Borrowed copies count only if there are no others.
    """
    filled = [each for each in copies if (each.claims or each.used) and not (each.superseded or each.shared)]
    first = [each for each in filled if not each.borrowed] or filled
    return [each for each in first if each.claims] or first


def copies_in_doubt(
    followed: Sequence[VolumeLocation], copies: Sequence[VolumeLocation]
) -> list[VolumeLocation]:
    """List the copies of a volume that a person must choose from. Empty if the volume is not in doubt.

    `followed` are the copies that a task would use, and `copies` are all copies of the volume. The result has the
    followed copies first, and then the unconfirmed ones.
    """
    others = [each for each in copies if each.unconfirmed and not each.claims and each not in followed]
    found = [*followed, *others]
    in_doubt = any(map(is_gone, found)) or (len(found) > 1 and any(each.unconfirmed for each in found))
    return found if in_doubt else []


def choice_text(copies: Sequence[VolumeLocation], nodes: Iterable[Node]) -> str:
    """Name the `copies_in_doubt` of a volume, and the command that chooses each."""
    name, names = copies[0].name, NodeNames(nodes)
    known = [names.shown(each.node_id) for each in copies if not each.unconfirmed]
    gone = [names.shown(each.node_id) for each in copies if is_gone(each)]
    newer = [names.shown(each.node_id) for each in copies if each.unconfirmed and not each.claims]
    facts = (
        f"the backup has it on node {listed(known)}" if known else "",
        f"the backup has it on node {listed(gone)}, where it is gone" if gone else "",
        f"a copy that may be newer is on node {listed(newer)}" if newer else "",
    )
    there = [each for each in copies if not is_gone(each)]
    there.sort(key=lambda each: not each.unconfirmed)
    commands = [f"covey volume use {name} --node {names.typed(each.node_id)}" for each in there]
    hint = f"choose which copy to use: {', or '.join(commands)}"
    if not there:
        hint = (
            f"join the node that has it and choose that (covey volume use {name} --node NODE), or start empty "
            f"(covey service start --empty {copies[0].claims[0].service})"
        )
    return (
        f"volume {name} may be out of date since the cluster was restored: "
        f"{', and '.join(filter(None, facts))}; hint: {hint}"
    )


def doubt_texts(volumes: Iterable[Sequence[VolumeLocation]], nodes: Iterable[Node]) -> list[str]:
    """Return the `choice_text` of each volume that is in doubt. A volume is given as all of its copies."""
    known = list(nodes)
    return [
        choice_text(found, known)
        for copies in volumes
        if (found := copies_in_doubt(copies_to_follow(copies), copies))
    ]


def unheard_text(node_ids: Sequence[str], nodes: Iterable[Node], copy: VolumeLocation | None = None) -> str:
    """Say which unheard nodes may have newer data, and what the user can do about it.

    With `copy`, the text is about that volume; otherwise it is about volumes in general.
    """
    known = list(nodes)
    names = NodeNames(known)
    managers = {
        each.id for each in known if each.role is NodeRole.MANAGER and each.status.state is not NodeState.DOWN
    }
    if not (absent := [each for each in node_ids if each not in managers]):
        return f"manager {listed(sorted(map(names.shown, node_ids)))} is about to report its volumes"
    what = "volumes" if copy is None else f"volume {copy.name}"
    word = names.typed(absent[0])
    hint = (
        f"start it, or if it is lost, restore its backups (covey node recover {word}) and remove it "
        f"(covey node rm {word})"
    )
    if copy is not None:
        hint += f", or continue with the backup's copy (covey volume use {copy.name} --node {names.typed(copy.node_id)})"
    who = listed(sorted(map(names.shown, absent)))
    return f"node {who} may have newer data for {what} than the restored backup records; hint: {hint}"
