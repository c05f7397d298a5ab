"""Recognizes a host that has left the cluster and joined again: it is a new node, with the old one's name and disk."""

from covey.model.names import node_name
from covey.model.objects import MissingData, Node, Storage, VolumeLocation, location_id
from covey.model.states import NodeState
from covey.model.volumes import is_folder
from covey.supported_releases import is_refused
from manager.store.view import BY_SERVICE, BY_VOLUME, View


def rejoined_as(view: View, old: Node, storage: Storage) -> str:
    """Return the id of the node that has taken the place of `old`, if it has this volume; else nothing.

    Nodes do not report folders, so for one of those the name has to do.
    """
    for node in view.all(Node) if old.status.state is not NodeState.READY else ():
        if _follows(node, old):
            copy = view.get(VolumeLocation, location_id(node.id, storage.volume))
            if not storage.volume or (copy is not None and copy.used and not copy.superseded):
                return node.id
    return ""


def was_old_copy(view: View, copy: VolumeLocation) -> bool:
    """Tell whether a copy that a node reports first was superseded while its host was another node."""
    return not copy.superseded and any(each.superseded for each in earlier_records(view, copy))


def earlier_records(view: View, copy: VolumeLocation) -> list[VolumeLocation]:
    """List what is stored of this very copy from the times when its host was another node."""
    node = view.get(Node, copy.node_id)
    return [
        each
        for each in view.find(VolumeLocation, BY_VOLUME, copy.name)
        if node is not None and (old := view.get(Node, each.node_id)) is not None and _follows(node, old)
    ]


def _follows(node: Node, old: Node) -> bool:
    return node_name(node) == node_name(old) and node.meta.created_at_ns > old.meta.created_at_ns


def rejoined_text(view: View, service: str, missing: MissingData) -> str:
    """Say how a waiting task gets to its data on a host that runs, but has joined again or is refused; else empty."""
    old, name = view.get(Node, missing.node_id), missing.volume
    if old is not None and is_refused(old):
        return f"upgrade {missing.node_name}, whose release is too old"
    if old is None or not (new := rejoined_as(view, old, Storage() if is_folder(name) else Storage(name))):
        return ""
    fact = f"{missing.node_name} has joined again as node {new}"
    if any(is_folder(each.name) for each in view.find(VolumeLocation, BY_SERVICE, service)):
        command = f"covey service update --constraint-add node.id=={new} {service}"
        return f"{fact}; if it still has its old disk, run the task there ({command})"
    return f"{fact}; use its copy (covey volume use {name} --node {new})"
