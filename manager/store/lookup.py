"""Finds the object that is meant by an id, by the beginning of an id, or by a name; and the other way round, names."""

from collections.abc import Sequence
from typing import TypeVar

from covey.errors import InvalidArgument, NotFound
from covey.model import predefined
from covey.model.names import node_name
from covey.model.objects import Network, Node, Service, StoredFile
from covey.model.states import FileKind
from manager.store.view import BY_NAME, View, file_key

T = TypeVar("T", Node, Service, Network)


def find_service(view: View, text: str) -> Service:
    """Find a service by id, name or unambiguous prefix of an id."""
    return _find(view, Service, "service", text)


def find_network(view: View, text: str) -> Network:
    """Find a network by id, name or unambiguous prefix of an id, including those that every node has.

    Networks that are being removed are found by name, too: they are still listed, and nobody else can have their names.
    """
    if (own := predefined.find(text)) is not None:
        return own
    for network in view.all(Network) if not view.find(Network, BY_NAME, text) else ():
        if network.pending_delete and network.spec.name.casefold() == text.casefold():
            return network
    return _find(view, Network, "network", text)


def find_node(view: View, text: str) -> Node:
    """Find a node by id, hostname or unambiguous prefix of an id."""
    return _find(view, Node, "node", text)


def find_file(view: View, kind: FileKind, text: str) -> StoredFile:
    """Find a secret or config by id, name or unambiguous prefix of an id."""
    noun = kind.name.lower()
    found = view.get(StoredFile, text)
    candidates = [found] if found is not None else list(view.find(StoredFile, BY_NAME, file_key(kind, text)))
    if not candidates and text:
        candidates = [file for file in view.all(StoredFile) if file.id.startswith(text)]
    candidates = [file for file in candidates if file.spec.kind is kind]
    if len(candidates) > 1:
        raise InvalidArgument(f"{noun} {text!r} is ambiguous: {_ids(candidates)}; use the full id")
    if not candidates:
        raise NotFound(f"there is no {noun} {text!r}; `covey {noun} ls` lists them")
    return candidates[0]


def name_of_node(view: View, node_id: str) -> str:
    """Return a node's name, or its id if it was removed."""
    node = view.get(Node, node_id)
    return node_name(node) if node is not None else node_id


def name_of_service(view: View, service_id: str) -> str:
    """Return a service's name, or its id if it was removed."""
    service = view.get(Service, service_id)
    return service.name if service is not None else service_id


def _find(view: View, kind: type[T], noun: str, text: str) -> T:
    found = view.get(kind, text)
    if found is not None:
        return found
    named = view.find(kind, BY_NAME, text)
    candidates = named or [item for item in view.all(kind) if text and item.id.startswith(text)]
    if len(candidates) > 1:
        raise InvalidArgument(f"{noun} {text!r} is ambiguous: {_ids(candidates)}; use the full id")
    if not candidates:
        raise NotFound(f"there is no {noun} {text!r}; `covey {noun} ls` lists them")
    return candidates[0]


def _ids(candidates: Sequence[Node | Service | Network | StoredFile]) -> str:
    return ", ".join(item.id for item in candidates[:5])
