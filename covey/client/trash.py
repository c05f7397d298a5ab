"""Lists, restores and deletes the entries of the nodes' trash."""

import time
from collections.abc import Collection, Sequence

from msgspec import Struct

from covey import limits
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument, NotFound
from covey.model.names import listed, node_name
from covey.model.objects import Node, Volume
from covey.model.quantity import ago, first_few
from covey.model.states import VolumeState
from covey.model.volumes import is_volume_name
from covey.trash.entries import OLD_COPY_CAUSE, UNSENT_CAUSE, TrashKind
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.trash_pb2 import ListTrash, RemoveTrash, RestoreTrash, TrashEntry

from .chosen_nodes import ChosenNodes
from .cluster import ClusterClient
from .volume_changes import change_on_node
from .volume_copies import VolumeCopies
from .volume_restores import FoundCopy, PendingRestore, VolumeRestore, Warn
from .volumes import ask_nodes


class TrashItem(Struct, frozen=True):
    """An entry of a node's trash. `size_bytes` -1: not known. `expires_at_ns` 0: never."""

    id: str
    node: str
    node_id: str
    kind: str
    name: str
    size_bytes: int = -1
    removed_at_ns: int = 0
    cause: str = ""
    expires_at_ns: int = 0
    unwritten: bool = False
    path: str = ""
    task_id: str = ""
    ended_at_ns: int = 0


class TrashListing(Struct, frozen=True):
    """The entries of some nodes, newest first. `silent` names the nodes that did not answer."""

    items: tuple[TrashItem, ...] = ()
    silent: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()


class TrashRemoval(Struct, frozen=True):
    """The `ids` of the entries that were deleted, and the `errors` of nodes, each after the node's name."""

    ids: tuple[str, ...] = ()
    errors: tuple[tuple[str, CoveyError], ...] = ()


async def list_trash(
    cluster: ClusterClient, nodes: Sequence[Node] | None = None, *, sizes: bool = False
) -> TrashListing:
    """List the trash of `nodes`, or of all nodes. Raises an error if none answers."""
    timeout_s = limits.volume_node_answer_s + (limits.volume_size_timeout_s if sizes else 0)
    request = NodeCallRequest(list_trash=ListTrash(sizes=sizes))
    found = await (await ChosenNodes.of(cluster, nodes)).ask(request, timeout_s)
    items = [_item(node, each) for node, answer in found.answers for each in answer.trash.entries]
    return TrashListing(
        tuple(sorted(items, key=lambda each: -each.removed_at_ns)),
        tuple(node_name(node) for node, _ in found.problems),
        tuple(f"cannot read the trash of {node_name(node)}: {error}" for node, error in found.problems),
    )


def _item(node: Node, entry: TrashEntry) -> TrashItem:
    what = (entry.kind, entry.name, entry.bytes, entry.removed_ns, entry.cause, entry.expires_ns)
    return TrashItem(
        entry.id, node_name(node), node.id, *what, entry.unwritten, entry.path, entry.task_id, entry.ended_ns
    )


def find_entry(items: Sequence[TrashItem], wanted: str, silent: Sequence[str] = ()) -> TrashItem:
    """Find an entry by its whole id or its name. No prefix is taken, as a name such as `db` could be one."""
    found = by_id = [each for each in items if each.id == wanted]
    if not by_id and wanted:
        found = [each for each in items if each.name == wanted]
    if not found:
        raise NotFound(f"no such entry in the trash: {wanted!r}; see `covey trash ls`")
    if len(found) > 1 or (silent and not by_id):
        now_ns = time.time_ns()
        choices = [f"{e.id} ({e.kind} on {e.node}, {ago(e.removed_at_ns, now_ns)})" for e in found]
        problem = f"matches {len(found)} entries" if len(found) > 1 else f"may also be on {listed(silent)}"
        raise FailedPrecondition(f"{wanted!r} {problem}; use --node or an id: {first_few(choices)}")
    return found[0]


def find_to_restore(items: Sequence[TrashItem], wanted: str, silent: Sequence[str] = ()) -> TrashItem:
    """As `find_entry`, but the name of a removed volume means that volume, not the files that it had earlier.

    An old copy that a user has given up does not compete with it either.
    """
    removed = {e.node_id: e.removed_at_ns for e in items if (e.kind, e.name) == (TrashKind.VOLUME, wanted)}

    def is_earlier(item: TrashItem) -> bool:
        if item.cause == OLD_COPY_CAUSE and item.expires_at_ns:
            return any(
                (e.kind, e.name) == (TrashKind.VOLUME, wanted) and e.cause != OLD_COPY_CAUSE for e in items
            )
        return item.kind == TrashKind.REPLACED and item.removed_at_ns < removed.get(item.node_id, 0)

    return find_entry([each for each in items if not is_earlier(each)], wanted, silent)


def plan_restores(items: Sequence[TrashItem], into: str | None) -> dict[TrashItem, str]:
    """Name the volume for each entry. Refuses if one has none, or would replace another."""
    if into is not None and not is_volume_name(into):
        raise InvalidArgument(f"{into!r} is not a valid volume name; use letters, digits, '_', '.' and '-'")
    targets = dict[tuple[str, str], TrashItem]()
    for item in items:
        if not into and item.kind not in (TrashKind.VOLUME, TrashKind.REPLACED):
            raise InvalidArgument(
                f"{item.id} was not a named volume; name a volume for its files with --into"
            )
        if (other := targets.setdefault((item.node_id, into or item.name), item)) != item:
            raise InvalidArgument(
                f"{other.id} and {item.id} would both go into volume {into or item.name}; restore one of them"
            )
    return {item: name for (_, name), item in targets.items()}


async def restore_trash(
    cluster: ClusterClient, item: TrashItem, into: str | None = None, *, warn: Warn | None = None
) -> VolumeRestore:
    """Restore an entry on its node: into the volume that it was of, or `into` another, whose files go to the trash.

    Returns once the managers know of the files, so that a new service finds them. After `Interrupted`, the restore may
    have succeeded.
    """
    name = plan_restores([item], into)[item]
    chosen = ChosenNodes(cluster.channel, [await cluster.get_node(item.node_id)])
    copies = await chosen.copies(name)
    current = next((each for each in copies.named(name) if each.node_id == item.node_id), None)
    keep = current is not None and not current.options  # the node refuses one with options
    pending = PendingRestore(chosen, name, FoundCopy(copies, current, ()), keep=keep, warn=warn)
    request = NodeCallRequest(node_id=item.node_id, restore_trash=RestoreTrash(id=item.id, name=name))
    remedy = "repeat it only if `covey trash ls` still lists the entry"
    response = await change_on_node(chosen.channel, request, f"the restore of {item.id}", remedy)
    return await pending.outcome(response.volumes, force=False, if_unbound=_copy_warnings(item, name, copies))


def _copy_warnings(item: TrashItem, name: str, before: VolumeCopies) -> list[str]:
    """Warn if a new service may not get the restored files, or may get them by mistake."""
    there = before.records.get((item.node_id, name))
    if there is not None and there.state is not VolumeState.OLD:
        return []
    others = (each for each in before.stored.all(Volume) if each.home != item.node_id and each.is_written)
    if any(each.state is not VolumeState.OLD for each in others):
        problem = f"volume {name} also has data on another node, and a new service may start on that copy"
    elif item.cause in (OLD_COPY_CAUSE, UNSENT_CAUSE) and name == item.name:
        problem = f"volume {name} on {item.node} was an old copy"
    else:
        return []
    return [f"{problem}; to choose a copy: covey volume use {name} --node NODE"]


async def remove_trash(cluster: ClusterClient, items: Collection[TrashItem]) -> TrashRemoval:
    """Delete entries for good. One that is gone already is neither in the result nor an error."""
    nodes = [node for node in await cluster.nodes() if any(each.node_id == node.id for each in items)]
    request = NodeCallRequest(remove_trash=RemoveTrash(ids=[each.id for each in items]))
    done = await ask_nodes(cluster.channel, nodes, request, limits.volume_work_timeout_s)
    return TrashRemoval(
        tuple(id for _, answer in done.answers for id in answer.removed.names),
        tuple((node_name(node), error) for node, error in done.problems),
    )
