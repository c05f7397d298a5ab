"""The copies of volumes: what their nodes say, joined with what the managers know. Pure."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from difflib import get_close_matches
from functools import cached_property

from msgspec.structs import replace

from covey.derived.copy_state import IN_DOUBT, OLD, copy_state
from covey.errors import InvalidArgument, Unavailable
from covey.model.names import listed, node_name
from covey.model.nodes.conditions import DISK_UNMOUNTED, in_effect
from covey.model.objects import Node, VolumeLocation
from covey.model.quantity import first_few
from covey.model.volume_doubts import copies_to_follow, doubt_texts
from covey.model.volumes import REPLACED, UNMOUNTED, VANISHED

from .volumes import NodeAnswers, NodeVolume


@dataclass(frozen=True)
class VolumeCopies:
    """What some nodes have answered, and what the managers know of all."""

    answers: NodeAnswers
    locations: Sequence[VolumeLocation]
    nodes: Sequence[Node]

    @cached_property
    def volumes(self) -> list[NodeVolume]:
        """The volumes of the nodes that were asked, by name and node; also of those that did not answer."""
        names = {node.id: node_name(node) for node in self.nodes}
        known = {(each.name, each.node_id): each for each in self.locations}
        silent = {node.id: node_name(node) for node, _ in self.answers.problems}
        faults = {node.id: UNMOUNTED if _lacks_disk(node) else "" for node, _ in self.answers.problems}
        remembered = (
            NodeVolume(
                each.name, silent[each.node_id], each.node_id, unreachable=True, fault=faults[each.node_id]
            )
            for each in known.values()
            if each.node_id in silent and not each.shared
        )
        found = list[NodeVolume]()
        for volume in (*self.answers.volumes, *remembered):
            location = known.get((volume.name, volume.node_id), VolumeLocation())
            target = location.move.to_node_id if location.move else ""
            found.append(
                replace(
                    volume,
                    claimed_by=claimants(location),
                    superseded=copy_state(location) in OLD,
                    unconfirmed=copy_state(location) in IN_DOUBT,
                    moving_to=names.get(target, target),
                )
            )
        return sorted(found, key=lambda each: (each.name, each.node))

    def named(self, name: str) -> list[NodeVolume]:
        """List the copies of one volume."""
        return [each for each in self.volumes if each.name == name]

    def doubts(self, names: Collection[str]) -> list[str]:
        """Say which of these volumes are in doubt since a restore of the cluster, and how to choose a copy."""
        known = self.locations
        doubted = sorted({each.name for each in known if copy_state(each) in IN_DOUBT and each.name in names})
        return doubt_texts(([each for each in known if each.name == name] for name in doubted), self.nodes)

    def current(self, name: str) -> NodeVolume | None:
        """Choose the one copy of a volume that counts; None if there is no copy.

        That is the one that slots claim, else the one with data that is not old. Raises an error if that is
        not exactly one, or its node does not answer: an old copy must never stand in for it.
        """
        copies = self.named(name)
        if not copies:
            return None
        for doubt in self.doubts([name]) if len(copies) > 1 else ():
            raise InvalidArgument(f"{doubt}; or name a node with --node")
        known = [each for each in self.locations if each.name == name]
        passed = {each.node_id for each in known} - {each.node_id for each in copies_to_follow(known)}
        filled = [each for each in copies if each.node_id not in passed]
        best = [each for each in copies if each.claimed_by] or filled or copies
        if len(best) > 1:
            nodes = listed([each.node for each in copies])
            raise InvalidArgument(
                f"{len(copies)} nodes have a volume {name}: {nodes}; choose one with --node"
            )
        if best[0].unreachable and best[0].fault == UNMOUNTED:
            raise Unavailable(
                f"volume {name} is on node {best[0].node}, where its disk is not mounted; mount it, or choose "
                "another node with --node"
            )
        if best[0].unreachable:
            raise Unavailable(
                f"volume {name} is on node {best[0].node}, which does not answer; bring that node back, or choose "
                "another one with --node"
            )
        return best[0]

    def absence_warnings(self, wanted: Collection[str]) -> list[str]:
        """Warn of each external volume that no node has."""
        present = {each.name for each in self.answers.volumes} | {each.name for each in self.locations}
        warnings = list[str]()
        for name in sorted(set(wanted) - present):
            close = get_close_matches(name, present, 1)
            remedy = f"did you mean {close[0]}?" if close else "`covey volume ls` lists all volumes"
            warnings.append(
                f"volume {name} is external, but no node has it, so tasks get an empty one; {remedy}"
            )
        return warnings


def _lacks_disk(node: Node) -> bool:
    return any(each.condition.kind == DISK_UNMOUNTED for each in in_effect([node]))


def claimants(location: VolumeLocation) -> tuple[str, ...]:
    """Name the slots that return to a volume, like `db.1`."""
    return tuple(f"{claim.service}.{claim.slot}" for claim in location.claims)


def status(item: NodeVolume) -> str:
    """Say what the managers know of a copy."""
    parts = (
        f"data of {first_few(item.claimed_by)}" if item.claimed_by else "",
        item.superseded and "old copy",
        item.unconfirmed
        and ("emptied since the backup" if item.claimed_by else "may be newer than the backup"),
        item.moving_to and f"moving to {item.moving_to}",
        item.fault == VANISHED and "files have vanished",
        item.fault == REPLACED and "directory was replaced",
        item.fault == UNMOUNTED and "disk is not mounted",
        item.unreachable and not item.fault and "node is down or does not answer",
    )
    return "; ".join(part for part in parts if part)


def where(item: NodeVolume) -> str:
    """Name the node of a copy, with its status."""
    return f"{item.node} ({status(item)})" if status(item) else item.node
