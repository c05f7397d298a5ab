"""Removes volumes, and says what became of their files.

The rules for one node are that node's own, since workers remove volumes without a manager. Those for the copies of a
volume on several nodes are here.
"""

from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence

from msgspec import Struct

from covey import limits
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument, NotFound, ResourceExhausted
from covey.model.names import listed, node_name
from covey.model.objects import Node
from covey.model.quantity import first_few
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.v1.trash_pb2 import TrashEntry
from covey.v1.volumes_pb2 import Removed, RemoveVolumes

from .chosen_nodes import ChosenNodes, checked
from .cluster import ClusterClient
from .volume_changes import wait_for_removal
from .volume_copies import VolumeCopies, status, where
from .volumes import NodeAnswers, NodeVolume, ask_nodes, find_volumes

AskNode = Callable[[NodeCallRequest], Awaitable[NodeCallResponse]]
"""Sends a request to the agent of one node."""


class RemovedVolume(Struct, frozen=True, order=True):
    """A volume, and the name of the node that had it."""

    node: str
    name: str


class RemovedFiles(Struct, frozen=True):
    """What became of files: they are the entry `id` of the trash, unless `deleted_because` says why they are gone.

    `task_id` is set for the anonymous volume of a service's task. In a preview, `id` may not be known yet.
    """

    name: str = ""
    kind: str = ""
    id: str = ""
    cause: str = ""
    task_id: str = ""
    deleted_because: str = ""


class VolumeRemoval(Struct, frozen=True):
    """The outcome of a removal. `files` lacks the volumes that were empty, or have their files elsewhere.

    `errors` are the refusals and failures, each after the name of its node; that is empty if no node was asked.
    Only a prune has `freed_bytes`, and `set_aside`: the volumes that stay, but have lost their replaced files.
    """

    removed: tuple[RemovedVolume, ...] = ()
    files: tuple[RemovedFiles, ...] = ()
    errors: tuple[tuple[str, CoveyError], ...] = ()
    notes: tuple[str, ...] = ()
    set_aside: tuple[RemovedVolume, ...] = ()
    freed_bytes: int = 0

    @property
    def warnings(self) -> list[str]:
        """Say which files were deleted at once."""
        return deletion_warnings(self.files)


def deletion_warnings(files: Sequence[RemovedFiles]) -> list[str]:
    """Say in one line for each reason which files are gone for good."""
    return [
        f"the files of {names_of(e for e in files if e.deleted_because == why)} are permanently deleted: {why}"
        for why in sorted({each.deleted_because for each in files} - {""})
    ]


def names_of(files: Iterable[RemovedFiles]) -> str:
    """Name the first few."""
    return first_few(list(dict.fromkeys(each.name for each in files)))


def files_from(entry: TrashEntry) -> RemovedFiles:
    """Return what an agent says of removed files."""
    return RemovedFiles(entry.name, entry.kind, entry.id, entry.cause, entry.task_id, entry.deleted_because)


async def remove_volumes(
    cluster: ClusterClient,
    names: Collection[str],
    nodes: Sequence[Node] | None = None,
    *,
    force: bool = False,
    confirm: Callable[[Sequence[NodeVolume]], bool] | None = None,
    done: Callable[[VolumeRemoval], None] | None = None,
) -> VolumeRemoval:
    """Remove volumes from `nodes`, or from all nodes. One that is refused does not keep the others.

    `force` ignores volumes that do not exist, and tasks that have ended. Without `nodes`, a volume that is on several
    needs `force` or a yes from `confirm`, and is refused if a service has both its data and an old copy under that name.
    On `nodes`, an old copy that is pinned in the trash counts too; it then expires there.
    `done` gets each part of the outcome as it comes. Raises an error if no node answers.
    """
    if isinstance(names, str):
        raise InvalidArgument(f"names must be a list of volumes, such as [{names!r}]")
    chosen, parts = await ChosenNodes.of(cluster, nodes), list[VolumeRemoval]()
    copies = await chosen.copies()
    if len(names) == 1 and any(isinstance(error, ResourceExhausted) for _, error in copies.answers.problems):
        copies = await chosen.copies(*names)  # a node has too much to list
    for name in await removal_order(chosen, dict.fromkeys(names), checked(copies.answers)):
        found = copies.named(name)
        try:
            # A node that is named may have put its old copy into the trash already.
            retired = VolumeRemoval() if nodes is None else await _remove_retired(chosen, copies, name, force)
            if not (found or force or retired.removed or retired.errors):
                raise NotFound(f"there is no volume {name}; `covey volume ls` lists all volumes")
            is_unclear = nodes is None and len(found) > 1
            if is_unclear:
                await _refuse_different_copies(cluster, found)
            if is_unclear and not force and not _is_confirmed(found, confirm):
                continue
            removal = await _remove(chosen, found, force=force, names_copies=is_unclear and force)
            parts.append(_joined([retired, removal]))
        except (NotFound, FailedPrecondition) as error:
            parts.append(VolumeRemoval(errors=(("", error),)))
        if done is not None:
            done(parts[-1])
    silent = _outcome(NodeAnswers((), copies.answers.problems))  # they may have these volumes, too
    parts.append(_joined([silent, await _wait_for_reports(chosen, copies, parts)]))
    if done is not None:
        done(parts[-1])
    return _joined(parts)


async def remove_copies(
    chosen: ChosenNodes, copies: Sequence[NodeVolume], done: Callable[[VolumeRemoval], None]
) -> VolumeRemoval:
    """Remove exactly these copies, as `remove_volumes` does with `force`."""
    node_ids, parts = {each.node_id for each in copies}, list[VolumeRemoval]()
    before = await ChosenNodes(
        chosen.channel, [each for each in chosen.nodes if each.id in node_ids]
    ).copies()
    for name in await removal_order(chosen, dict.fromkeys(each.name for each in copies), before.answers):
        parts.append(await _remove(chosen, [each for each in copies if each.name == name], force=True))
        done(parts[-1])
    parts.append(await _wait_for_reports(chosen, before, parts))
    done(parts[-1])
    return _joined(parts)


async def _wait_for_reports(
    chosen: ChosenNodes, before: VolumeCopies, parts: Sequence[VolumeRemoval]
) -> VolumeRemoval:
    """Wait until the managers know what was removed, so that the next command does not count on it. Returns notes."""
    removed, notes = set(_joined(parts).removed), list[str]()
    for node in chosen.nodes:
        had = [each for each in before.answers.volumes if each.node_id == node.id]
        names = [each.name for each in had if RemovedVolume(each.node, each.name) in removed]
        known = list(filter(None, (before.records.get((node.id, name)) for name in names)))
        if names and len(had) - len(names) > limits.volumes_reported_max:
            notes.append(
                f"the managers track only {limits.volumes_reported_max} volumes of node {node_name(node)}, and may "
                "miss this removal; remove more: covey volume prune"
            )
        elif known and (why := await wait_for_removal(ClusterClient(chosen.channel), known)):
            notes.append(
                f"the managers may still count on volume {first_few(names)} on {node_name(node)}: {why}; "
                "see `covey cluster status`"
            )
    return VolumeRemoval(notes=tuple(notes))


async def prune_volumes(
    cluster: ClusterClient,
    nodes: Sequence[Node] | None = None,
    *,
    named: bool = False,
    labels: Sequence[str] = (),
) -> VolumeRemoval:
    """Remove the anonymous volumes that no task or service needs. Raises an error if no node answers.

    `named` also removes those with names, and deletes the files that restores have set aside. A volume must have all
    `labels`: each is `KEY` or `KEY=VALUE`, after a `!` if the volume must lack it.
    """
    request = NodeCallRequest(remove_volumes=RemoveVolumes(named=named, labels=labels, set_aside=named))
    chosen = await ChosenNodes.of(cluster, nodes)
    return _outcome(await chosen.ask(request, limits.volume_node_answer_s + limits.volume_size_timeout_s))


async def remove_on_host(ask: AskNode, name: str, *, force: bool) -> VolumeRemoval:
    """Do as `remove_volumes` with the node of this host, which needs no manager. Raises its refusal."""
    answer = await ask(NodeCallRequest(remove_volumes=RemoveVolumes(names=[name], force=force)))
    return outcome_of(None, answer.removed)


async def prune_on_host(ask: AskNode, *, named: bool, labels: Sequence[str]) -> VolumeRemoval:
    """Do as `prune_volumes` with the node of this host. Files that are set aside stay: Docker lacks them."""
    answer = await ask(NodeCallRequest(remove_volumes=RemoveVolumes(named=named, labels=labels)))
    return outcome_of(None, answer.removed)


async def removal_order(chosen: ChosenNodes, names: Collection[str], listing: NodeAnswers) -> list[str]:
    """Put the largest volumes of short disks first: once they are deleted, the trash may have room for the others."""
    short = [node for node, answer in listing.answers if answer.volumes.disk_short]
    if len(names) < 2 or not short:
        return list(names)
    measured = (await find_volumes(chosen.channel, short, sizes=True)).volumes
    return sorted(names, key=lambda name: -max((e.size_bytes for e in measured if e.name == name), default=0))


async def _refuse_different_copies(cluster: ClusterClient, copies: Sequence[NodeVolume]) -> None:
    """Whoever removes a volume that a service still has most likely means its old copy, or the one that is in doubt."""
    name = copies[0].name
    choose = f"volume {name} is on {listed([where(each) for each in copies])}; choose with --node"
    if any(each.unconfirmed for each in copies):
        raise FailedPrecondition(choose)
    if old := next((each.node for each in copies if each.superseded), ""):
        services = await cluster.service_names()
        if any(slot.rpartition(".")[0] in services for each in copies for slot in each.claimed_by):
            raise FailedPrecondition(
                f"{choose}, such as `covey volume rm --node {old} {name}` for the old copy"
            )


def _is_confirmed(
    copies: Sequence[NodeVolume], confirm: Callable[[Sequence[NodeVolume]], bool] | None
) -> bool:
    if confirm is None:
        raise FailedPrecondition(f"{several_copies_text(copies)}; choose the nodes, or force the removal")
    return any(not each.unreachable for each in copies) and confirm(copies)


def several_copies_text(copies: Sequence[NodeVolume]) -> str:
    """Say that several nodes have a volume."""
    places = listed([where(each) for each in copies])
    return f"{len(copies)} nodes have a volume {copies[0].name}, each with its own files: {places}"


async def _remove(
    chosen: ChosenNodes, copies: Sequence[NodeVolume], *, force: bool, names_copies: bool = False
) -> VolumeRemoval:
    """Remove those copies of one volume whose nodes answer. With `names_copies`, a note says what each one was."""
    if not (node_ids := {each.node_id for each in copies if not each.unreachable}):
        return VolumeRemoval()
    name, nodes = copies[0].name, [each for each in chosen.nodes if each.id in node_ids]
    request = NodeCallRequest(remove_volumes=RemoveVolumes(names=[name], force=force))
    answers = await ask_nodes(chosen.channel, nodes, request)
    gone = [each for each in copies if any(node.id == each.node_id for node, _ in answers.answers)]
    if names_copies and any(map(status, gone)):
        note = f"removed {name} on {listed([where(each) for each in gone])}"
        return _joined([_outcome(answers), VolumeRemoval(notes=(note,))])
    return _outcome(answers)


async def _remove_retired(chosen: ChosenNodes, copies: VolumeCopies, name: str, force: bool) -> VolumeRemoval:
    """Let the old copies of a volume expire that nodes keep in their trash, if they have no directory of that name."""
    having = {each.node_id for each in copies.named(name)}
    nodes = [node for node, _ in copies.answers.answers if node.id not in having]
    # Ended tasks keep no old copy, but they do keep a volume whose directory has only vanished.
    force = force or all((node.id, name) not in copies.records for node in nodes)
    request = NodeCallRequest(remove_volumes=RemoveVolumes(names=[name], force=force))
    asked = await ask_nodes(chosen.channel, nodes, request)
    return _outcome(NodeAnswers(asked.answers, [e for e in asked.problems if not isinstance(e[1], NotFound)]))


def _outcome(asked: NodeAnswers) -> VolumeRemoval:
    errors = VolumeRemoval(errors=tuple((node_name(node), error) for node, error in asked.problems))
    return _joined([*(outcome_of(node, answer.removed) for node, answer in asked.answers), errors])


def outcome_of(node: Node | None, removed: Removed) -> VolumeRemoval:
    """Return what the agent of `node` has answered. None is this host."""
    host, files = node_name(node) if node else "", tuple(map(files_from, removed.trashed))
    place = host or "this node"
    return VolumeRemoval(
        removed=tuple(RemovedVolume(host, name) for name in removed.names),
        files=files,
        notes=tuple(f"volume {name} on {place} is kept: {why}" for name, why in sorted(removed.kept.items())),
        set_aside=tuple(RemovedVolume(host, name) for name in removed.set_aside),
        freed_bytes=removed.bytes,
    )


def _joined(parts: Sequence[VolumeRemoval]) -> VolumeRemoval:
    return VolumeRemoval(
        tuple(each for part in parts for each in part.removed),
        tuple(each for part in parts for each in part.files),
        tuple(each for part in parts for each in part.errors),
        tuple(each for part in parts for each in part.notes),
        tuple(each for part in parts for each in part.set_aside),
        sum(part.freed_bytes for part in parts),
    )
