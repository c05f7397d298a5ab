"""Reads which volumes a service has, and whether they have data. Pure."""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from covey.model.binding_owners import CLUSTER, node_owner, slot_owner
from covey.model.objects import Binding, Node, Revision, Task, Volume, binding_id
from covey.model.specs import Mount, ServiceSpec
from covey.model.states import NodeState
from covey.model.stored_objects import StoredObjects
from covey.model.volumes import is_folder, local_mounts, volume_name


class BoundMount(NamedTuple):
    """A mount of a task, with what its name means for that task."""

    mount: Mount
    binding: Binding
    volume: Volume


def uses_own_node(spec: ServiceSpec) -> bool:
    """Tell whether the tasks of a service get the directories of whichever node they run on."""
    return spec.mode.kind.everywhere


def binding_for(view: StoredObjects, spec: ServiceSpec, task: Task, name: str) -> Binding | None:
    """Return the binding by which a task gets a name: its node's, or else its slot's, its service's or the cluster's.

    Only the slot and the node of `task` count.
    """
    owners = (slot_owner(spec.name, task.slot), spec.name, CLUSTER)
    ids = (
        binding_id(each, name) for each in ((node_owner(task.node_id),) if uses_own_node(spec) else owners)
    )
    return next(filter(None, (view.get(Binding, id) for id in ids)), None)


def bound_mounts(view: StoredObjects, spec: ServiceSpec, task: Task) -> Iterator[BoundMount]:
    """Yield the mounts of a task whose names are bound: its local volumes, and its folders."""
    node = view.get(Node, task.node_id) or Node()
    for mount in local_mounts(spec):
        binding = binding_for(view, spec, task, volume_name(mount, spec, task, node))
        if binding is not None and (volume := view.get(Volume, binding.volume_id)) is not None:
            yield BoundMount(mount, binding, volume)


def written_mounts(spec: ServiceSpec, task: Task, node: Node, name: str) -> list[Mount]:
    """List the mounts by which a task can write to the volume or folder of this name."""
    mounts = (each for each in spec.task.container.mounts if each.source and not each.read_only)
    return [each for each in mounts if volume_name(each, spec, task, node) == name]


def counts_as_written(view: StoredObjects, volume: Volume, tasks: Iterable[Task]) -> bool:
    """Tell whether a volume has data, or may have some. `tasks` are those of its home.

    It may while a writer is assigned whose status does not say otherwise. What a silent node has last said counts only
    for folders, or each service with a folder of settings would wait for a lost node.
    """
    if volume.is_written:
        return True
    node = view.get(Node, volume.home) or Node()
    is_believed = is_folder(volume.name) or node.status.state is not NodeState.DOWN
    for task in tasks:
        revision, seen = view.get(Revision, task.revision_id), task.status.inspection
        if revision is None or task.status.state.terminal or task.node_id != volume.home:
            continue
        unwritten = seen.unwritten_targets if seen and is_believed else ()
        if any(e.target not in unwritten for e in written_mounts(revision.spec, task, node, volume.name)):
            return True
    return False
