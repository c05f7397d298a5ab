"""Finds the object that is meant by an id, by the beginning of an id, or by a name; and the other way round, names.

With `in_spec`, the text is a reference in a spec. There the beginning of an id counts only if it `abbreviates` the id.
"""

from collections.abc import Iterable, Sequence
from typing import TypeVar

from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.ids import abbreviates, short_id_text
from covey.model.names import node_name
from covey.model.networks import predefined
from covey.model.objects import Cluster, Network, Node, Revision, Service, StoredFile, Task
from covey.model.states import FileKind
from manager.store.view import BY_NAME, BY_SERVICE, View, file_key

T = TypeVar("T", Node, Service, Network, StoredFile)


def find_cluster(view: View) -> Cluster | None:
    """Find the cluster; None while it is being created."""
    return next(iter(view.all(Cluster)), None)


def confines_strictly(view: View, revision_id: str) -> bool:
    """Tell whether new tasks of a revision get strict confinement. The cluster's choice, if it has one, wins."""
    cluster = find_cluster(view)
    if cluster is not None and cluster.spec.strict_confinement is not None:
        return cluster.spec.strict_confinement
    revision = view.get(Revision, revision_id)
    return revision is not None and revision.strict_confinement


def get_cluster(view: View) -> Cluster:
    """Return the cluster. Raises `FailedPrecondition` before there is one."""
    if (cluster := find_cluster(view)) is None:
        raise FailedPrecondition(
            "this manager has not received the cluster's state yet; try again in a moment"
        )
    return cluster


def find_service(view: View, text: str) -> Service:
    """Find a service by id, name or unambiguous prefix of an id."""
    return _find(view, Service, "service", text)


def find_network(view: View, text: str, *, in_spec: bool = False) -> Network:
    """Find a network by id, name or unambiguous prefix of an id, including those that every node has.

    Networks that are being removed are found by name, too: they are still listed, and nobody else can have their names.
    """
    if (own := predefined.find(text)) is not None:
        return own
    for network in view.all(Network) if not view.find(Network, BY_NAME, text) else ():
        if network.pending_delete and network.spec.name.casefold() == text.casefold():
            return network
    return _find(view, Network, "network", text, in_spec=in_spec)


def find_node(view: View, text: str) -> Node:
    """Find a node by id, hostname or unambiguous prefix of an id."""
    return _find(view, Node, "node", text)


def find_file(view: View, kind: FileKind, text: str, *, in_spec: bool = False) -> StoredFile:
    """Find a secret or config by id, name or unambiguous prefix of an id."""
    found = view.get(StoredFile, text)
    if found is not None and found.spec.kind is kind:
        return found
    noun, named = kind.name.lower(), view.find(StoredFile, BY_NAME, file_key(kind, text))
    files = (file for file in view.all(StoredFile) if file.spec.kind is kind)
    return _only(named or _by_prefix(files, noun, text, in_spec=in_spec), noun, text)


def name_of_node(view: View, node_id: str) -> str:
    """Return a node's name, or its id if it was removed."""
    node = view.get(Node, node_id)
    return node_name(node) if node is not None else node_id


def name_of_service(view: View, service_id: str) -> str:
    """Return a service's name, or its id if it was removed."""
    service = view.get(Service, service_id)
    return service.name if service is not None else service_id


def name_of_any(view: View, id: str) -> str:
    """Return the name of the node, network, file or service with an id; of a task, its service's. Empty: unknown."""
    task = view.get(Task, id)
    if service := view.get(Service, task.service_id if task else id):
        return service.name
    if node := view.get(Node, id):
        return node_name(node)
    found = view.get(Network, id) or view.get(StoredFile, id)
    return found.spec.name if found else ""


def _find(view: View, kind: type[T], noun: str, text: str, *, in_spec: bool = False) -> T:
    found = view.get(kind, text)
    if found is not None:
        return found
    named = view.find(kind, BY_NAME, text)
    return _only(named or _by_prefix(view.all(kind), noun, text, in_spec=in_spec), noun, text)


def _by_prefix(items: Iterable[T], noun: str, text: str, *, in_spec: bool) -> list[T]:
    found = [item for item in items if text and item.id.startswith(text)]
    if in_spec and found and not abbreviates(text, found[0].id):
        raise NotFound(short_id_text(noun, text))
    return found


def _only(candidates: Sequence[T], noun: str, text: str) -> T:
    if len(candidates) > 1:
        ids = ", ".join(item.id for item in candidates[:5])
        raise InvalidArgument(f"{noun} {text!r} is ambiguous: {ids}; use the full id")
    if not candidates:
        raise NotFound(f"there is no {noun} {text!r}; `covey {noun} ls` lists them")
    return candidates[0]


def history_of(view: View, service_id: str) -> dict[int, Revision]:
    """Return the revisions of a service by number."""
    return {each.number: each for each in view.find(Revision, BY_SERVICE, service_id)}


def is_single_node(view: View) -> bool:
    """Tell whether the cluster has only one node, so that no packet crosses between nodes."""
    return len(list(view.all(Node))) == 1
