"""Replaces the files of a volume, by an archive or by those that were set aside, and says what follows for tasks."""

import time
from collections.abc import AsyncIterator, Callable, Sequence
from typing import NamedTuple

from msgspec import Struct

from covey.derived.lost_data import choice_after_restore
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument, NotFound
from covey.model.names import listed, node_name
from covey.model.objects import Node, Volume
from covey.model.quantity import ago, data_size
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.volumes_pb2 import RestoreVolume, RevertVolume, VolumeList

from .chosen_nodes import ChosenNodes, checked
from .cluster import ClusterClient
from .node_calls import call_node
from .stored_volumes import read_volumes
from .volume_changes import change_on_node, wait_for_report
from .volume_choices import use_volume
from .volume_copies import VolumeCopies, where
from .volumes import NodeVolume, SetAsideCopy, volume_from

Warn = Callable[[Sequence[str]], None]
"""Gets the warnings that are known before any file is replaced. They are then left out of the outcome."""


class VolumeRestore(Struct, frozen=True):
    """The outcome of a restore: the volume as it is now. `notes` say how to undo it, and whether tasks use the volume."""

    volume: NodeVolume
    notes: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()


class FoundCopy(NamedTuple):
    """The `copies` of a volume, and the `current` one, if there is any."""

    copies: VolumeCopies
    current: NodeVolume | None
    notes: Sequence[str]


async def find_current(chosen: ChosenNodes, name: str) -> FoundCopy:
    """Find the copies of a volume, and the one that counts. Raises an error if that is not clear."""
    copies = await chosen.copies(name)
    current, all_copies = copies.current(name), copies.named(name)
    checked(copies.answers)
    notes = list[str]()
    if current is not None and len(all_copies) > 1:
        notes.append(f"{len(all_copies)} nodes have a volume {name}; this is the one on {where(current)}")
    return FoundCopy(copies, current, notes)


class PendingRestore:
    """One replacement of a volume's files on the node `node`, which collects what there is to say of it."""

    def __init__(
        self, chosen: ChosenNodes, name: str, found: FoundCopy, *, keep: bool, warn: Warn | None
    ) -> None:
        """Choose the node. Refuses a volume that is being moved."""
        self._cluster, self._before = ClusterClient(chosen.channel), found.copies
        self.node = restore_target(chosen, name, found.current)
        self._notes, self.warnings = list(found.notes), list[str]()
        if keep and found.current is not None:
            self.warnings += not_kept_warnings(found.current, self.node)
        if warn is not None:
            warn(self.warnings)
            self.warnings = []

    async def outcome(
        self, answer: VolumeList, *, force: bool, if_unbound: Sequence[str] = ()
    ) -> VolumeRestore:
        """Return the outcome, given the node's answer, once the managers know of the new files.

        If tasks wait for a volume of that name which is lost on another node, they get these files. The warnings
        `if_unbound` are left out if a note says what the tasks of the volume do now.
        """
        now = volume_from(answer.volumes[0], self.node)
        earlier = next((each for each in self._before.named(now.name) if each.node_id == now.node_id), None)
        notes, warnings = [*self._notes, *set_aside_notes(earlier, now)], [*answer.warnings, *self.warnings]
        try:
            if why := await self._wait_for_report(now.name, answer.volumes[0].mark.stamp):
                warnings.append(
                    f"volume {now.name} is restored, but tasks may not find it yet: {why}; "
                    "see `covey cluster status` before you start one"
                )
            of_tasks = await self._hand_over(now.name)
            notes, warnings = [*notes, *of_tasks], [*warnings, *(() if of_tasks else if_unbound)]
        except CoveyError as error:
            warnings.append(
                f"the volume is restored, but its tasks may not get it: {error}; then run: {self._use_command(now.name)}"
            )
        if force and now.used_by:  # without it, they came after the restore
            notes.append(
                f"{listed(now.used_by)} may still be using the old files; `covey service restart` replaces tasks"
            )
        return VolumeRestore(now, tuple(notes), tuple(warnings))

    async def _wait_for_report(self, name: str, stamp: int) -> str:
        """See `wait_for_report`. Under a manager of the last release there are no stamps, and only generations rise."""
        earlier = {(each.id, each.generation) for each in self._before.stored.all(Volume) if not stamp}

        def is_restored(volume: Volume) -> bool:
            is_new = volume.stamp >= stamp and (volume.id, volume.generation) not in earlier
            return is_new and volume.is_written and not volume.fault

        return await wait_for_report(self._cluster, name, self.node.id, is_restored)

    async def _hand_over(self, name: str) -> list[str]:
        """Give the files to the tasks whose own are lost. Say which files the tasks of other nodes have now."""
        node, slots = (
            self.node,
            {id: each for (id, other), each in self._before.slots.items() if other == name},
        )
        if choice := choice_after_restore(await read_volumes(self._cluster, name), name, node.id):
            await use_volume(self._cluster, name, node, choice.source, alone=True)
            who = slots.get(choice.source) or [slot for each in slots.values() for slot in each]
            return [
                f"{listed(who) if who else 'the next task'} gets the restored files on node {node_name(node)}"
            ]
        if slots.get(node.id) or not (others := sorted(slot for each in slots.values() for slot in each)):
            return []
        return [
            f"the active data of {listed(others)} is still the copy on another node; to switch to the restored copy: "
            f"{self._use_command(name)}"
        ]

    def _use_command(self, name: str) -> str:
        return f"covey volume use {name} --node {node_name(self.node)}"


async def restore_volume(
    cluster: ClusterClient,
    name: str,
    archive: AsyncIterator[bytes],
    nodes: Sequence[Node] | None = None,
    *,
    force: bool = False,
    keep: bool = True,
    size_bytes: int = 0,
    warn: Warn | None = None,
) -> VolumeRestore:
    """Replace all files of a volume by those of a tar archive, which may be compressed.

    Of the copies on `nodes`, or on all nodes, that is the one which tasks use. A new volume needs exactly one node.
    If the one that tasks use is lost on another node, they get the restored one.
    `force` does it while tasks use the volume. Without `keep`, the old files are deleted instead of being set aside.
    With the archive's `size_bytes`, one that cannot fit is refused at once.
    """
    chosen = await ChosenNodes.of(cluster, nodes)
    pending = PendingRestore(chosen, name, await find_current(chosen, name), keep=keep, warn=warn)
    wanted = RestoreVolume(name=name, force=force, no_keep=not keep, bytes=size_bytes)
    request = NodeCallRequest(node_id=pending.node.id, restore_volume=wanted)
    async with call_node(chosen.channel, request) as call:
        response = await call.upload(archive)
    return await pending.outcome(response.volumes, force=force)


async def revert_volume(
    cluster: ClusterClient,
    name: str,
    nodes: Sequence[Node] | None = None,
    *,
    oldest: bool = False,
    newest: bool = False,
    force: bool = False,
    keep: bool = True,
    warn: Warn | None = None,
) -> VolumeRestore:
    """Bring back the files that a restore has set aside; of several, the `oldest` or the `newest`.

    The other arguments are those of `restore_volume`.
    """
    if oldest and newest:
        raise InvalidArgument("oldest and newest cannot be combined; choose one")
    chosen = await ChosenNodes.of(cluster, nodes)
    found = await find_current(chosen, name)
    if found.current is None:
        raise NotFound(f"there is no volume {name}; `covey volume ls` lists all volumes")
    node = restore_target(chosen, name, found.current)
    aside = choose_set_aside(found.copies, found.current, oldest=oldest, newest=newest)
    pending = PendingRestore(chosen, name, found, keep=keep, warn=warn)
    wanted = RevertVolume(name=name, set_aside_id=int(aside.id), force=force, no_keep=not keep)
    request = NodeCallRequest(node_id=node.id, revert_volume=wanted)
    response = await change_on_node(
        chosen.channel, request, f"the revert of volume {name}", "see `covey volume ls`"
    )
    return await pending.outcome(response.volumes, force=force)


def choose_set_aside(copies: VolumeCopies, found: NodeVolume, *, oldest: bool, newest: bool) -> SetAsideCopy:
    """Choose the files to bring back to the volume `found`. Raises an error if there are none, or it is not clear."""
    name, aside = found.name, list(found.set_aside)
    if not aside:
        others = [each.node for each in copies.named(name) if each.set_aside]
        remedy = (
            f"there are some on {listed(others)}: choose with --node"
            if others
            else "see `covey trash ls`, or restore a backup of it"
        )
        raise NotFound(f"no files of volume {name} are set aside on node {found.node}; {remedy}")
    if len(aside) > 1 and not (oldest or newest):
        first, last = (set_aside_text(each, time.time_ns()) for each in (aside[0], aside[-1]))
        raise FailedPrecondition(
            f"volume {name} has {len(aside)} copies; choose --oldest, set aside {first}, or --newest, set aside {last}"
            + ("; for the others, see `covey trash ls`" if len(aside) > 2 else "")
        )
    return aside[0] if oldest else aside[-1]


def restore_target(chosen: ChosenNodes, name: str, found: NodeVolume | None) -> Node:
    """Choose the node for a restore of the volume `found`. Refuses a volume that is being moved."""
    if found is None:
        if len(chosen.nodes) != 1:
            raise NotFound(f"no node has a volume {name}; use --node to choose where to create it")
        return chosen.nodes[0]
    if found.moving_to:
        raise FailedPrecondition(
            f"volume {name} is being moved to node {found.moving_to}; restore it afterwards"
        )
    return next(node for node in chosen.nodes if node.id == found.node_id)


def set_aside_text(copy: SetAsideCopy, now_ns: int) -> str:
    """Say when files were set aside and by what, and their size if it is known."""
    known = (copy.cause, data_size(copy.size_bytes, 4) if copy.size_bytes >= 0 else "")
    about = ", ".join(each for each in known if each)
    return ago(copy.at_ns, now_ns) + (f" ({about})" if about else "")


def set_aside_notes(before: NodeVolume | None, after: NodeVolume) -> list[str]:
    """Say how to get back the files that a command has just replaced, if it has set them aside."""
    # A volume that did not exist had no files. Those of an earlier one of its name may still be in the trash.
    if before is None or {each.id for each in after.set_aside} <= {each.id for each in before.set_aside}:
        return []
    choice = " --newest" if len(after.set_aside) > 1 else ""
    return [
        "its previous files are set aside in the trash; to get them back: covey volume revert "
        f"--node {after.node}{choice} {after.name}",
    ]


def not_kept_warnings(item: NodeVolume, node: Node) -> list[str]:
    """Warn, before the files of a volume are replaced, if they cannot be set aside."""
    if item.options:
        why = "it has options"
    elif item.trash_off:
        why = f"the trash of node {node_name(node)} is turned off"
    else:
        return []
    return [
        f"the files that volume {item.name} has now will be deleted, not set aside: {why}; this cannot be undone"
    ]
