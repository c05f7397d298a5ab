"""Finds the files that the slots of a service have now."""

import posixpath
from collections.abc import Iterable, Iterator, Mapping
from functools import cached_property
from typing import NamedTuple

from msgspec.structs import replace

from covey.derived.database_servers import database_server
from covey.model.objects import (
    MountedStorage,
    Node,
    Revision,
    Service,
    Storage,
    Task,
    VolumeLocation,
    location_id,
)
from covey.model.services.slot_key import SlotKey, slot_key
from covey.model.specs import Mount, ServiceSpec
from covey.model.stacks import stack_of
from covey.model.states import MountKind, ServiceModeKind, TaskState
from covey.model.storage import is_on_file_server, may_hold_data, mounted_storage, storage_of
from covey.model.updates.stable_revision import current_revision, stable_revision
from covey.model.volume_doubts import copies_to_follow
from covey.model.volumes import claimed_folders, is_folder, volume_name
from manager.store.view import BY_SERVICE, BY_SLOT, BY_VOLUME, View

from .claims import claimed_slots
from .inventory import may_have_run
from .sharing import placed


class HeldFiles(NamedTuple):
    """The data that a slot has at a `path`. `named` is its `storage` as the spec names it, with templates.

    `node_id` is empty if every node sees the files, or their node is not known. `copy` is None then, and for
    a folder that no slot claims.
    """

    path: str
    named: Storage
    storage: Storage
    node_id: str = ""
    copy: VolumeLocation | None = None

    def below(self, path: str) -> "HeldFiles":
        """Return the part of the files at a path within the mount."""
        rest = posixpath.relpath(path, self.path)
        named, storage = (replace(e, path=posixpath.join(e.path, rest)) for e in (self.named, self.storage))
        return self._replace(path=path, named=named, storage=storage)


class SlotHistory:
    """What the slots of the service with one name have used. `service` is None if there is none now."""

    def __init__(self, view: View, name: str, service: Service | None) -> None:
        self._view, self._name, self._service = view, name, service
        self._spec = None if service is None else stable_revision(view, service).spec
        self.last_tasks: Mapping[SlotKey, Task] = {}
        """The task that runs in each slot, or else the newest that has started. The slots of a job share files."""
        if service is not None and self._spec is not None:
            kind = self._spec.mode.kind
            ran = (t for t in view.find(Task, BY_SERVICE, service.id) if t.node_id and may_have_run(t))
            if kind is ServiceModeKind.REPLICATED and not service.pending_delete:
                # Of a slot that was scaled away, an old task on a silent node outlasts the later ones.
                ran = (each for each in ran if each.desired_state < TaskState.REMOVE)
            in_order = sorted(ran, key=lambda each: (bool(placed([each])), each.meta.created_at_ns, each.id))
            self.last_tasks = {slot_key(kind, t): t for t in (in_order[-1:] if kind.job else in_order)}

    @cached_property
    def slots_without_tasks(self) -> list[SlotKey]:
        """The slots that have data whether or not they have a task, the lowest first."""
        numbers = claimed_slots(self._view, self._service or Service(name=self._name))
        return [SlotKey(each) for each in numbers or ([1] if self.spec_before_zero else [])]

    @cached_property
    def spec_before_zero(self) -> ServiceSpec | None:
        """The last spec with replicas of a service that was scaled to zero, and has run no task since.

        Nothing says where its folders were then.
        """
        spec, service = self._spec, self._service
        if spec is None or service is None or spec.mode.kind is not ServiceModeKind.REPLICATED:
            return None
        if spec.mode.replicas and self.last_tasks:
            return None
        revisions = self._view.find(Revision, BY_SERVICE, service.id)
        zero = max((each.number for each in revisions if not each.spec.mode.replicas), default=0)
        with_replicas = (each for each in revisions if each.spec.mode.replicas and each.number < zero)
        last = max(with_replicas, key=lambda each: each.number, default=None)
        return None if last is None else last.spec

    def spec_of(self, slot: SlotKey) -> ServiceSpec | None:
        """Return the spec with which a slot has last run, as far as that is known."""
        task = self.last_tasks.get(slot)
        revision = None if task is None else self._view.get(Revision, task.revision_id)
        return (self.spec_before_zero or self._spec) if revision is None else revision.spec

    def files(self, slot: SlotKey) -> Iterator[HeldFiles]:
        """Yield the data of a slot: by its last task, or else by its claims."""
        task, spec = self.last_tasks.get(slot), self.spec_of(slot)
        claimed = self._claimed(slot)
        if task is None:
            own = (
                (c, each) for each in claimed for c in each.claims if self._is_own(c.service, c.slot, slot)
            )
            if recorded := [(mounted, copy) for claim, copy in own for mounted in claim.mounts]:
                yield from filter(None, (_of_copy(mounted, copy) for mounted, copy in recorded))
                return
        for mount in spec.task.container.mounts if spec else ():
            if spec and may_hold_data(mount, task) and (held := self._held(mount, spec, slot, claimed)):
                yield held

    def _is_own(self, service: str, number: int, slot: SlotKey) -> bool:
        is_job = self._spec is not None and self._spec.mode.kind.job
        return service == self._name and (is_job or number == slot.number)

    def _claimed(self, slot: SlotKey) -> list[VolumeLocation]:
        if self._spec is not None and self._spec.mode.kind.job:
            return list(self._view.find(VolumeLocation, BY_SERVICE, self._name))
        return list(self._view.find(VolumeLocation, BY_SLOT, (self._name, slot.number)))

    def _is_untied_folder(self, mount: Mount, spec: ServiceSpec) -> bool:
        if mount.kind is not MountKind.BIND or self._service is None:
            return False
        return mount not in claimed_folders(spec, current_revision(self._view, self._service).spec)

    def _held(
        self, mount: Mount, spec: ServiceSpec, slot: SlotKey, claimed: list[VolumeLocation]
    ) -> HeldFiles | None:
        task, mounted = self.last_tasks.get(slot), mounted_storage(mount)
        assert mounted is not None, "it may hold data"

        def source_on(node_id: str) -> str:
            node = self._view.get(Node, node_id) or Node(id=node_id)
            return volume_name(mount, spec, task or Task(slot=slot.number), node)

        if task is not None and self._is_untied_folder(mount, spec):  # a claim stays when the slot leaves
            claimed = [each for each in claimed if each.node_id == task.node_id]
        # A claim follows moves and restores, which the last task does not know of.
        if copy := next((each for each in claimed if each.name == source_on(each.node_id)), None):
            return _of_copy(mounted, copy)
        if task is None and not self.spec_before_zero:
            return None
        source = source_on("" if task is None else task.node_id)
        held = HeldFiles(mounted.path, mounted.storage, storage_of(mount, source) or mounted.storage)
        copies = self._view.find(VolumeLocation, BY_VOLUME, source)
        if held.storage.server or any(each.shared for each in copies):
            return held
        if task is None:
            return (
                held
                if mount.kind is MountKind.BIND or (mount.read_only and copies_to_follow(copies))
                else None
            )
        if is_on_file_server(mount, task):
            return held
        if mount.kind is MountKind.BIND:
            return held._replace(node_id=task.node_id) if self._view.get(Node, task.node_id) else None
        copy = self._view.get(VolumeLocation, location_id(task.node_id, source))
        if copy is not None and copy.superseded and not (mount.read_only and placed([task])):
            copy = next((e for e in copies_to_follow(copies) if e.used), copy) if mount.read_only else None
        return None if copy is None else _of_copy(mounted, copy)


def nodes_of_database(view: View, spec: ServiceSpec, folder: Storage) -> frozenset[str]:
    """Find the nodes on which other services of a stack have a database in a folder. One may have been renamed.

    What its slots have last run with counts too, because an update to other mounts may not have replaced them.
    """
    found = set[str]()
    for other in view.all(Service):
        theirs = stable_revision(view, other).spec
        if other.name == spec.name or stack_of(theirs.labels) != stack_of(spec.labels) or theirs.one_off:
            continue
        history, tasks = SlotHistory(view, other.name, other), view.find(Task, BY_SERVICE, other.id)
        specs = (theirs, *specs_of(view, history.last_tasks.values()))
        servers = filter(None, (database_server(each, tasks) for each in specs))
        if any(storage_of(each, each.source) == folder for server in servers for each in server.mounts):
            held = (each for slot in history.last_tasks for each in history.files(slot))
            found.update(each.node_id for each in held if each.storage == folder and each.node_id)
    return frozenset(found)


def specs_of(view: View, tasks: Iterable[Task]) -> list[ServiceSpec]:
    """List the specs that these tasks have, one for each revision."""
    revisions = (view.get(Revision, id) for id in dict.fromkeys(each.revision_id for each in tasks))
    return [each.spec for each in revisions if each is not None]


def _of_copy(mounted: MountedStorage, copy: VolumeLocation) -> HeldFiles | None:
    """Describe a copy as data, unless it has no files. Nodes do not report those of folders."""
    named = mounted.storage
    storage = replace(named, volume=copy.name) if named.volume else named
    has_files = is_folder(copy.name) or (copy.used and not copy.lost)
    return HeldFiles(mounted.path, named, storage, copy.node_id, copy) if has_files else None
