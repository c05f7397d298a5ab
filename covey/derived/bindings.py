"""Reads which volumes a service has, and whether they have data. Pure.

The functions search the whole view unless it is a `Related`, so pass one to ask many questions.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import PurePosixPath
from typing import NamedTuple

from covey.model.binding_owners import (
    CLUSTER,
    is_of_node,
    node_owner,
    owning_service,
    owning_slot,
    services_of,
    slot_owner,
)
from covey.model.objects import Binding, Node, NodeDescription, Revision, Service, Task, Volume, binding_id
from covey.model.one_offs import follows_docker, starts_once
from covey.model.specs import Mount, ServiceSpec
from covey.model.states import MountKind, NodeState, TaskState
from covey.model.storage import is_on_file_server, may_hold_data
from covey.model.stored_objects import StoredObjects
from covey.model.updates.stable_revision import stable_revision
from covey.model.volume_sharing import SEPARATE
from covey.model.volumes import depends_on_node, is_folder, is_of_one_task, local_mounts, volume_name

from .database_servers import Evidence, database_server
from .related import Related, related

_PINNED = "node.id=="
_NO_NODE = Node()


class BoundVolume(NamedTuple):
    """A mount of a task, with what its name means for that task."""

    mount: Mount
    binding: Binding
    volume: Volume


class SlotWithBinding(NamedTuple):
    """An existing slot that gets a binding, with the spec by which its service works."""

    service: Service
    spec: ServiceSpec
    slot: int
    writes: bool


def is_separate(spec: ServiceSpec) -> bool:
    """Tell whether a service declares that each replica has files of its own."""
    return spec.task.placement.volume_sharing == SEPARATE


def is_database(spec: ServiceSpec, tasks: Iterable[Task] = ()) -> bool:
    """Tell whether a service is a database server with files. Files alone do not count: they may be an upload."""
    server = database_server(spec, tasks)
    return server is not None and bool(server.mounts) and server.evidence > Evidence.FILES


def uses_own_node(spec: ServiceSpec) -> bool:
    """Tell whether the tasks of a service get the directories of whichever node they run on."""
    return spec.mode.kind.everywhere or follows_docker(spec) or (spec.mode.kind.job and is_separate(spec))


def own_node(spec: ServiceSpec, task: Task) -> str:
    """Return the node of a task. A container of Docker's API has its node before it is assigned."""
    pins = (each for each in reversed(spec.task.placement.constraints) if each.startswith(_PINNED))
    return task.node_id or (next(pins, "").removeprefix(_PINNED) if follows_docker(spec) else "")


def data_folders(spec: ServiceSpec, task: Task | None = None) -> tuple[Mount, ...]:
    """Return the bind mounts that may keep data on a node's own disk. The node of `task` knows which do not."""
    return tuple(
        each
        for each in spec.task.container.mounts
        if each.kind is MountKind.BIND
        and may_hold_data(each, task)
        and not (is_of_one_task(each) or (task is not None and is_on_file_server(each, task)))
        and not any(PurePosixPath(path).is_relative_to("/var/log") for path in (each.source, each.target))
    )


def bound_folders(spec: ServiceSpec, task: Task | None = None) -> tuple[Mount, ...]:
    """Return the `data_folders` that the slots of a service are bound to."""
    folders = () if uses_own_node(spec) else data_folders(spec, task)
    is_dispensable = folders and is_separate(spec) and not is_database(spec, [task] if task else ())
    return () if is_dispensable else folders


def binding_for(view: StoredObjects, spec: ServiceSpec, task: Task, name: str) -> Binding | None:
    """Return the binding by which a task gets a name: its node's, or else its slot's, its service's or the cluster's.

    Only the slot and the node of `task` count. A `separate` service writes to the cluster's only if it did so before.
    """
    if uses_own_node(spec):
        return view.get(Binding, binding_id(node_owner(own_node(spec, task)), name))
    owners = (slot_owner(spec.name, task.slot), spec.name, CLUSTER)
    found = next(filter(None, (view.get(Binding, binding_id(each, name)) for each in owners)), None)
    if found is None or found.owner != CLUSTER or not is_separate(spec) or spec.name in services_of(found):
        return found
    return None if written_mounts(spec, task, _NO_NODE, name) else found


def home_of(view: StoredObjects, volume: Volume) -> Node:
    """Return the home of a volume. One that was removed has only its id and its name."""
    return view.get(Node, volume.home) or Node(
        volume.home, description=NodeDescription(hostname=volume.home_name)
    )


def binding_of_mount(view: StoredObjects, spec: ServiceSpec, task: Task, mount: Mount) -> Binding | None:
    """Return `binding_for` the name of a mount. If that depends on the node, it is the name on the volume's home."""
    if not depends_on_node(mount):
        return binding_for(view, spec, task, volume_name(mount, spec, task, _NO_NODE))
    if uses_own_node(spec):
        node = view.get(Node, own_node(spec, task)) or _NO_NODE
        return binding_for(view, spec, task, volume_name(mount, spec, task, node))
    owner = spec.name if spec.mode.kind.job else slot_owner(spec.name, task.slot)
    for each in related(view).owned_by(spec.name, owner):
        volume = view.get(Volume, each.volume_id)
        if volume is not None and each.name == volume_name(mount, spec, task, home_of(view, volume)):
            return view.get(Binding, each.id)
    return None


def bound_mounts(view: StoredObjects, spec: ServiceSpec, task: Task) -> Iterator[BoundVolume]:
    """Yield the mounts of a task whose names are bound: its local volumes, and its folders."""
    for mount in (*local_mounts(spec), *bound_folders(spec, task)):
        binding = binding_of_mount(view, spec, task, mount)
        volume = None if binding is None else view.get(Volume, binding.volume_id)
        if binding is not None and volume is not None and not volume.is_remote:
            yield BoundVolume(mount, binding, volume)


def bound_slots(view: StoredObjects, binding: Binding) -> Iterator[SlotWithBinding]:
    """Yield the existing slots that get a binding. `covey run` only borrows the cluster's."""
    view = related(view)
    services = [view.service_named(each) for each in sorted(services_of(binding))]
    services += view.services_mounting(binding.name) if binding.owner == CLUSTER else ()
    for service in {each.id: each for each in services if each is not None}.values():
        spec = stable_revision(view, service).spec
        if binding.owner == CLUSTER and starts_once(spec):
            continue
        for slot in _possible_slots(view, service, spec, binding):
            task = Task(
                service_id=service.id, slot=slot, node_id=binding.owner[1:] if is_of_node(binding) else ""
            )
            if mounts := [e.mount for e in bound_mounts(view, spec, task) if e.binding.id == binding.id]:
                yield SlotWithBinding(service, spec, slot, not all(each.read_only for each in mounts))


def _possible_slots(view: Related, service: Service, spec: ServiceSpec, binding: Binding) -> list[int]:
    slots, own = view.slots(service), owning_slot(binding)
    if own is not None:
        return [own] if own in slots else []
    is_numbered = all(".Task.Slot" in e.source for e in local_mounts(spec) if "{{" in e.source)
    if is_numbered and len(slots) > 1 and all(e.source != binding.name for e in spec.task.container.mounts):
        runs = re.findall("[0-9]{1,20}", binding.name)
        return sorted(slots & {int(e[i:j]) for e in runs for j in range(len(e) + 1) for i in range(j)})
    return sorted(slots)


def slots_of(view: StoredObjects, volume: Volume) -> list[tuple[Service, int]]:
    """List the existing slots that are bound to a volume. A global service has the slot 0."""
    view = related(view)
    return [(e.service, e.slot) for each in view.bindings_to(volume) for e in bound_slots(view, each)]


def split_names(view: StoredObjects, spec: ServiceSpec) -> list[str]:
    """List the names for which the slots of a service have several volumes, although it is not `separate`."""
    volumes = defaultdict[str, set[str]](set)
    for each in () if is_separate(spec) else related(view).bindings_of(spec.name):
        if owning_service(each) == spec.name and owning_slot(each) is not None and not is_folder(each.name):
            volumes[each.name].add(each.volume_id)
    several = sorted(name for name, ids in volumes.items() if len(ids) > 1)
    return [name for name in several if any(may_name(each, name) for each in local_mounts(spec))]


def is_split(view: StoredObjects, spec: ServiceSpec) -> bool:
    """Tell whether a service has `split_names`."""
    return bool(split_names(view, spec))


def may_name(mount: Mount, name: str) -> bool:
    """Tell whether a mount has this name in some task, as far as the text around its templates says."""
    if "{{" not in mount.source:
        return mount.source == name
    return name.startswith(mount.source.partition("{{")[0]) and name.endswith(
        mount.source.rpartition("}}")[2]
    )


def placed(tasks: Iterable[Task]) -> list[Task]:
    """Select the tasks that have a node, and run or are meant to."""
    return [t for t in tasks if t.node_id and t.desired_state.wants_up and not t.status.state.terminal]


def written_mounts(spec: ServiceSpec, task: Task, node: Node, name: str) -> list[Mount]:
    """List the mounts by which a task can write to the volume or folder of this name."""
    mounts = (each for each in spec.task.container.mounts if each.source and not each.read_only)
    return [each for each in mounts if volume_name(each, spec, task, node) == name]


def mounts_of(view: StoredObjects, volume: Volume, tasks: Iterable[Task]) -> Iterator[tuple[Task, Mount]]:
    """Yield the mounts that assigned tasks have of a volume, until they end. `tasks` are those of its home."""
    node = home_of(view, volume)
    for task in tasks:
        is_there = (
            task.node_id == volume.home and TaskState.ASSIGNED <= task.status.state < TaskState.COMPLETE
        )
        revision = view.get(Revision, task.revision_id) if is_there else None
        if revision is not None:
            mounts = (each for each in revision.spec.task.container.mounts if may_name(each, volume.name))
            yield from ((task, e) for e in mounts if volume_name(e, revision.spec, task, node) == volume.name)


def counts_as_written(view: StoredObjects, volume: Volume, tasks: Iterable[Task]) -> bool:
    """Tell whether a volume has data, or may have some. `tasks` are those of its home.

    It may while a writer is assigned whose status does not say otherwise. On a silent node any writer may have written,
    but a folder only counts if that was reported, or each service with a folder of settings would wait for a lost node.
    """
    if volume.is_written:
        return True
    is_silent, folder = home_of(view, volume).status.state is NodeState.DOWN, is_folder(volume.name)
    for task, mount in mounts_of(view, volume, tasks):
        seen = task.status.inspection
        if mount.read_only or (folder and is_silent and seen is None):
            continue
        if seen is None or (is_silent and not folder):
            return True
        if mount.target not in (*seen.unwritten_targets, *seen.file_targets, *seen.shared_targets):
            return True
    return False
