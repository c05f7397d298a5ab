"""The rules `node-removed` and `folder-left`: data stays behind on a node."""

from collections.abc import Iterator

from covey.derived.bindings import binding_for, bound_mounts, slots_of
from covey.derived.known_copies import KnownCopies, KnownCopy, is_out_of_reach
from covey.model.node_names import NodeNames
from covey.model.objects import Advice, Binding, Node, Task, Volume
from covey.model.released_texts import has_left
from covey.model.risks import Risk, RiskKind
from covey.model.specs import ServiceSpec
from covey.model.states import AdviceKind, NodeState
from covey.model.updates.stable_revision import stable_revision
from covey.model.volume_states import has_directory
from covey.model.volumes import is_folder
from covey.wording.advice import advice_text
from covey.wording.down_nodes import bring_back_text
from covey.wording.ways_back import copy_name, restore_text, way_back
from manager.store.draft import Draft
from manager.store.view import BY_BOUND, BY_NODE, View
from manager.volumes.homes import Indexed

from .comparison import is_written, may_be_lost, volume_text


def _users(view: View, volume: Volume) -> Iterator[tuple[ServiceSpec, Task]]:
    """Yield the slots that are bound to a volume, each as a task. Global services need only their nodes' own files."""
    for service, slot in slots_of(Indexed(view), volume):
        spec = stable_revision(view, service).spec
        if not (spec.mode.kind.everywhere or service.pending_delete):
            yield spec, Task(service_id=service.id, slot=slot, node_id=volume.home)


def node_removed(draft: Draft) -> Iterator[Risk]:
    """Yield the data that leaves the cluster with a node."""
    view, changes = draft.base, draft.changes()
    for node in (each.before for each in changes if isinstance(each.before, Node) and each.after is None):
        known = KnownCopies(view)
        for volume in sorted(view.find(Volume, BY_NODE, node.id), key=lambda each: each.name):
            has_data = is_written(view, volume) or (draft.get(Volume, volume.id) or volume).is_written
            if has_directory(volume) and not volume.is_remote and has_data:
                yield from _lost_volume(known, view, node, volume)
        for volume, best in _best_copies(known, view, node.id):
            remedy = way_back(known, best) if best.advice else "start the node again, and move the volume"
            text = (
                f"{copy_name(best)} may have the newest data of volume {volume.name}, and leaves the cluster with its "
                f"node; to keep that data, first {remedy}"
            )
            yield Risk(RiskKind.NODE_REMOVED, "", "", f"{volume.name} {node.id}", text)


def _lost_volume(known: KnownCopies, view: View, node: Node, volume: Volume) -> Iterator[Risk]:
    names = NodeNames(view.all(Node))
    for spec, task in {spec.name: (spec, task) for spec, task in _users(view, volume)}.values():
        if spec.one_off is not None or may_be_lost(
            view, volume, binding_for(view, spec, task, volume.name), spec
        ):
            continue
        remedy = f"{bring_back_text(node, names.shown(node.id))} instead, which loses nothing"
        if node.status.state is NodeState.READY:
            move = advice_text(Advice(AdviceKind.MOVE, volume=volume.name, source=node.id), names)
            remedy = f"first {'copy the folder to another node' if is_folder(volume.name) else move}"
        elif has_left(node) and (twin := known.twin_of(volume)) is not None:
            remedy = (
                f"first {advice_text(Advice(AdviceKind.USE, volume=volume.name, node_id=twin.home), names)}"
            )
        elif restore := restore_text(known, spec, task.slot, volume):
            remedy += f"; if it is lost for good, {restore}"
        empty = advice_text(Advice(AdviceKind.START_EMPTY, spec.name), names)
        text = (
            f"service {spec.name} has its data in {volume_text(view, volume)}, and will wait until you restore that or "
            f"let it {empty}; to keep the data, {remedy}"
        )
        yield Risk(RiskKind.NODE_REMOVED, spec.name, "", f"{volume.name} {node.id}", text)


def _best_copies(known: KnownCopies, view: View, node_id: str) -> Iterator[tuple[Volume, KnownCopy]]:
    """Yield the volumes that are out of reach on other nodes, and whose best copy this node has."""
    for volume in (each for each in view.all(Volume) if each.home != node_id and each.is_written):
        if view.find(Binding, BY_BOUND, volume.id) and is_out_of_reach(view, volume):
            best = next((each for each in known.beside(volume) if not each.is_removed), None)
            if best is not None and best.node_id == node_id:
                yield volume, best


def folder_left(draft: Draft) -> Iterator[Risk]:
    """Yield the written folders of the slots whose volumes go to another node."""
    view = draft.base
    for volume, node_id in _departures(draft):
        for spec, task in _users(view, volume):
            for mount, binding, folder in bound_mounts(Indexed(view), spec, task):
                if (
                    is_folder(folder.name)
                    and _home_of(draft, binding) != node_id
                    and is_written(view, folder)
                ):
                    text = (
                        f"service {spec.name} follows volume {volume.name} to node "
                        f"{NodeNames(view.all(Node)).shown(node_id)}, and leaves its data at {mount.target}, "
                        f"{volume_text(view, folder)}; to keep that, first stop the service and copy the folder"
                    )
                    source = f"{folder.name} {folder.home}"
                    yield Risk(RiskKind.FOLDER_LEFT, spec.name, mount.target, source, text, (binding.id,))


def _home_of(draft: Draft, binding: Binding) -> str:
    """Return where a binding leads after the change. `covey volume use` may take a folder back with the volume."""
    volume = draft.get(Volume, (draft.get(Binding, binding.id) or binding).volume_id)
    return "" if volume is None else volume.home


def _departures(draft: Draft) -> Iterator[tuple[Volume, str]]:
    """Yield the volumes, as they were, whose slots the draft sends to another node, each with that node."""
    for change in draft.changes():
        before, after = change.before, change.after
        if isinstance(before, Binding) and isinstance(after, Binding):
            before, after = draft.base.get(Volume, before.volume_id), draft.get(Volume, after.volume_id)
        if (
            isinstance(before, Volume)
            and isinstance(after, Volume)
            and _goal(after) not in (before.home, _goal(before))
        ):
            yield before, _goal(after)


def _goal(volume: Volume) -> str:
    return volume.operation.to_node_id if volume.operation else volume.home
