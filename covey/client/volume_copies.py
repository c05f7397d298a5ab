"""The copies of volumes: what their nodes say, joined with what the managers know. Pure."""

from collections import defaultdict
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import cached_property

from msgspec.structs import replace

from covey.derived.doubts import rivals
from covey.errors import InvalidArgument, Unavailable
from covey.model.binding_owners import is_of_node
from covey.model.names import listed, node_name
from covey.model.node_names import NodeNames
from covey.model.nodes.conditions import DISK_UNMOUNTED, in_effect
from covey.model.objects import Binding, Node, Volume
from covey.model.quantity import first_few
from covey.model.states import OperationKind, VolumeState
from covey.model.stored_objects import StoredObjects
from covey.model.volume_states import GONE_BACK, RESTORING, has_directory, state_word
from covey.model.volumes import REPLACED, UNMOUNTED, VANISHED, is_folder

from .volumes import NodeAnswers, NodeVolume


@dataclass(frozen=True)
class VolumeCopies:
    """What some nodes have answered, and what the managers know of all. `slots` are by the id of a node, and a name."""

    answers: NodeAnswers
    stored: StoredObjects
    slots: Mapping[tuple[str, str], tuple[str, ...]]

    @cached_property
    def records(self) -> Mapping[tuple[str, str], Volume]:
        """The volume that each directory is, or is to be, by the id of its node and its name."""
        found = (e for e in self.stored.all(Volume) if e.state is not VolumeState.OLD or has_directory(e))
        ordered = sorted(found, key=lambda each: each.state is not VolumeState.OLD)
        return {(each.home, each.name): each for each in ordered if not is_folder(each.name)}

    @cached_property
    def volumes(self) -> list[NodeVolume]:
        """The volumes of the nodes that were asked, by name and node; also of those that did not answer."""
        names = {node.id: node_name(node) for node in self.stored.all(Node)}
        silent = {node.id: node for node, _ in self.answers.problems}
        remembered = (
            NodeVolume(
                name, node_name(node), id, unreachable=True, fault=UNMOUNTED if _lacks_disk(node) else ""
            )
            for (id, name), each in self.records.items()
            if (node := silent.get(id)) and not each.is_remote
        )
        moves = (e for e in self.records.values() if e.operation and e.operation.kind is OperationKind.MOVE)
        targets = {(each.home, each.name): each.operation.to_node_id for each in moves if each.operation}
        arriving = {(id, name): id for (home, name), id in targets.items() if id != home}
        found = list[NodeVolume]()
        for volume in (*self.answers.volumes, *remembered):
            place = volume.node_id, volume.name
            known, target = self.records.get(place), targets.get(place) or arriving.get(place, "")
            state = known.state if known else None
            found.append(
                replace(
                    volume,
                    claimed_by=self.slots.get(place, ()),
                    superseded=state is VolumeState.OLD or place in arriving,
                    unconfirmed=state is VolumeState.IN_DOUBT,
                    moving_to=names.get(target, target),
                    id=known.id if known else "",
                    state=state_word(known) if known else "",
                    home=", ".join(self._homes[volume.name]) if state is VolumeState.OLD else volume.node,
                )
            )
        return sorted(found, key=lambda each: (each.name, each.node))

    @cached_property
    def _homes(self) -> Mapping[str, list[str]]:
        found, names = defaultdict[str, list[str]](list), NodeNames(self.stored.all(Node))
        for each in (each for each in self.records.values() if each.id in self._bound):
            found[each.name].append(
                names.shown(each.home) if self.stored.get(Node, each.home) else each.home_name
            )
        return found

    def named(self, name: str) -> list[NodeVolume]:
        """List the copies of one volume."""
        return [each for each in self.volumes if each.name == name]

    def is_bound(self, copy: NodeVolume) -> bool:
        """Tell whether a binding names a copy."""
        return self.records.get((copy.node_id, copy.name), Volume()).id in self._bound

    @cached_property
    def _bound(self) -> set[str]:
        return {each.volume_id for each in self.stored.all(Binding)}

    def doubts(self, names: Collection[str]) -> list[str]:
        """Say which of these volumes have rivals since a restore of the cluster, and how to choose."""
        doubted, nodes = defaultdict[str, list[Volume]](list), NodeNames(self.stored.all(Node))
        for each in self.stored.all(Volume):
            if each.state is VolumeState.IN_DOUBT and each.name in names:
                doubted[each.name].append(each)
        return [
            f"volume {name} may be out of date since the cluster was restored; choose between its copies on "
            f"{listed([nodes.shown(each.home) for each in found])}: covey volume use {name} --node NODE"
            for name, volumes in sorted(doubted.items())
            if (found := rivals(volumes, (each for each in self.stored.all(Binding) if each.name == name)))
        ]

    def current(self, name: str) -> NodeVolume | None:
        """Choose the one copy of a volume that counts; None if there is no copy.

        That is the bound one, a node's own last, else the one with data that is not old.
        Raises an error if that is not exactly one, or
        its node does not answer: an old copy must never stand in for it.
        """
        copies = self.named(name)
        if not copies:
            return None
        for doubt in self.doubts([name]) if len(copies) > 1 else ():
            raise InvalidArgument(f"{doubt}; or name a node with --node")
        empty = {id for (id, other), each in self.records.items() if other == name and not each.is_written}
        filled = [each for each in copies if not (each.superseded or each.node_id in empty)]
        meant = {each.volume_id for each in self.stored.all(Binding) if not is_of_node(each)}
        of_services = [
            each for each in copies if self.records.get((each.node_id, name), Volume()).id in meant
        ]
        best = of_services or [each for each in copies if self.is_bound(each)] or filled or copies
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


def _lacks_disk(node: Node) -> bool:
    return any(each.condition.kind == DISK_UNMOUNTED for each in in_effect([node]))


def status(item: NodeVolume) -> str:
    """Say what the managers know of a copy."""
    parts = (
        f"data of {first_few(item.claimed_by)}" if item.claimed_by else "",
        item.superseded
        and "old copy" + (f", now on {item.home}" if item.home not in ("", item.node) else ""),
        item.state == RESTORING and "its restore has not finished",
        item.state == GONE_BACK and "files are older than they have been",
        item.unconfirmed
        and ("in doubt since the backup" if item.claimed_by else "may be newer than the backup"),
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
