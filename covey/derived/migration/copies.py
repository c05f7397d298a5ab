"""Collects the directories that the old records know, and who uses each. A *copy* is one name on one node."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from msgspec.structs import replace

from covey.derived.bindings import bound_folders, uses_own_node
from covey.model.names import node_name
from covey.model.objects import (
    AwaitedBackup,
    BackupSeries,
    Cluster,
    LostData,
    Meta,
    Node,
    Revision,
    Service,
    Task,
    VolumeClaim,
    VolumeLocation,
    location_id,
)
from covey.model.services.slot_key import slot_number
from covey.model.services.timeline import may_have_run
from covey.model.specs import Mount, ServiceSpec
from covey.model.states import NodeState
from covey.model.stored_objects import StoredObjects
from covey.model.volumes import is_folder, local_mounts, volume_name

DERIVED = Meta(version=1)
"""Of a record that stands for no stored one."""


@dataclass(eq=False)
class Copy:
    """A stored location, or one that other records imply. A restored cluster may still wait for it (`is_awaited`)."""

    old: VolumeLocation
    node_name: str
    is_awaited: bool = False
    is_assumed: bool = False  # only a task's history says that it exists
    left_by: list[VolumeClaim] = field(default_factory=list[VolumeClaim])  # the slots that went on without it


class Use(NamedTuple):
    """A slot has a copy by a claim, or its last `task` has mounted it. One that `holds` it returns to it."""

    copy: Copy
    claim: VolumeClaim
    mounts: tuple[Mount, ...] = ()
    holds: bool = True
    task: Task | None = None


def is_live(task: Task) -> bool:
    """Tell whether a task runs, or is about to."""
    return task.desired_state.wants_up and not task.status.state.terminal


class Copies:
    """All copies by the ids of their locations, all their `uses`, and the current `specs` of services by name."""

    def __init__(self, view: StoredObjects) -> None:
        self._view = view
        rows = (each for each in view.all(VolumeLocation) if each.standby is None)
        self.by_id = {each.id: Copy(each, self._node_name(each.node_id)) for each in rows}
        self._has_locations = bool(self.by_id)
        services = sorted((each for each in view.all(Service) if not each.pending_delete), key=lambda e: e.id)
        self._service_ids = {each.name: each.id for each in services}
        self.specs = {e.name: found.spec for e in services if (found := view.get(Revision, e.revision_id))}
        for copy in self.by_id.values():
            copy.left_by += (each for each in copy.old.former_claims if each.service in copy.old.left_by)
        for awaited in (each for cluster in view.all(Cluster) for each in cluster.awaited_backups):
            if awaited.volume and not awaited.now_on:
                self._add_awaited(awaited)
        for service in services:
            for loss in service.lost_data:
                self._add_loss(service, loss)
        mounted = [use for task in self._last_tasks() for use in self._mounted(task)]
        claimed = [self._claimed(copy, each) for copy in self.by_id.values() for each in copy.old.claims]
        self.uses = [each for each in (*claimed, *mounted) if not each.copy.old.superseded]

    def _node_name(self, node_id: str, known: str = "") -> str:
        node = self._view.get(Node, node_id)
        return (known or node_id) if node is None else node_name(node)

    def _add(self, node_id: str, name: str, known_node_name: str = "") -> Copy:
        old = VolumeLocation(location_id(node_id, name), DERIVED, name=name, node_id=node_id)
        return self.by_id.setdefault(old.id, Copy(old, self._node_name(node_id, known_node_name)))

    def _add_lost(self, node_id: str, known_node_name: str, name: str, lineage: str) -> Copy:
        """Return a copy whose backups have this lineage. If its record was deleted, its files are lost."""
        is_known = location_id(node_id, name) in self.by_id
        copy = self._add(node_id, name, known_node_name)
        copy.old = replace(copy.old, lineage=copy.old.lineage or lineage, lost=copy.old.lost or not is_known)
        return copy

    def _has_claim(self, claim: VolumeClaim, name: str) -> bool:
        found = (each for copy in self.by_id.values() if copy.old.name == name for each in copy.old.claims)
        return any((each.service, each.slot) == (claim.service, claim.slot) for each in found)

    def _add_awaited(self, awaited: AwaitedBackup) -> None:
        copy = self._add_lost(awaited.node_id, awaited.node_name, awaited.volume, awaited.lineage)
        copy.is_awaited = True
        claim, spec = (
            VolumeClaim(awaited.service, slot_number(awaited.place)),
            self.specs.get(awaited.service),
        )
        if (spec is not None and uses_own_node(spec)) or not self._has_claim(claim, awaited.volume):
            copy.old = replace(copy.old, claims=(*copy.old.claims, claim), superseded=False)

    def _add_loss(self, service: Service, loss: LostData) -> None:
        claim = VolumeClaim(service.name, loss.slot)
        for name in loss.volumes:
            known = self.by_id.get(location_id(loss.node_id, name))
            if loss.is_accepted:
                if known is not None:
                    known.left_by = [
                        e for e in known.left_by if (e.service, e.slot) != (service.name, loss.slot)
                    ]
                continue
            copy = self._add_lost(loss.node_id, loss.node_name, name, self._lineage_in(loss.series, name))
            if not self._has_claim(claim, name):  # it has not started since, and so it waits
                copy.old = replace(copy.old, claims=(*copy.old.claims, claim), superseded=False)
                continue
            copy.left_by.append(claim)
            if known is None:
                copy.old = replace(copy.old, superseded=True)

    def _lineage_in(self, series_ids: Iterable[str], name: str) -> str:
        """Return the lineage by which one of these series knows a volume."""
        for series in filter(None, (self._view.get(BackupSeries, id) for id in series_ids)):
            names = (series.source.volume,) if series.source.volume else series.volumes or (name,)
            if name in names and len(names) == len(series.source.lineages):
                return series.source.lineages[names.index(name)]
        return ""

    def _claimed(self, copy: Copy, claim: VolumeClaim) -> Use:
        spec, node = self.specs.get(claim.service), self._view.get(Node, copy.old.node_id) or Node()
        if spec is None:
            return Use(copy, claim)
        mounts = (each for each in spec.task.container.mounts if each.source)
        task = Task(service_id=self._service_ids[claim.service], slot=claim.slot)
        return Use(copy, claim, tuple(e for e in mounts if volume_name(e, spec, task, node) == copy.old.name))

    def _last_tasks(self) -> list[Task]:
        """Find the task that shows where each slot is: one that runs, or else the last that has. The oldest is first."""
        revisions = {each.id: each.spec for each in self._view.all(Revision) if _has_sources(each.spec)}
        slots = defaultdict[tuple[str, int, str], list[Task]](list)
        for task in self._view.all(Task) if revisions else ():
            spec = revisions.get(task.revision_id)
            if spec is not None and task.node_id and (is_live(task) or may_have_run(task)):
                slots[task.service_id, task.slot, task.node_id if uses_own_node(spec) else ""].append(task)
        found = (max(each, key=_rank) for each in slots.values())
        return sorted(found, key=lambda each: (each.meta.created_at_ns, each.id))

    def _mounted(self, task: Task) -> Iterator[Use]:
        view = self._view
        service, revision = view.get(Service, task.service_id), view.get(Revision, task.revision_id)
        node = view.get(Node, task.node_id)
        if service is None or service.pending_delete or revision is None or node is None:
            return
        spec, by_name = revision.spec, defaultdict[str, list[Mount]](list)
        for mount in (*local_mounts(spec), *bound_folders(spec, task)):
            by_name[volume_name(mount, spec, task, node)].append(mount)
        borrows = spec.one_off is not None and spec.mode.kind.job and not uses_own_node(spec)
        for name, mounts in by_name.items():
            writes = not all(each.read_only for each in mounts)
            copy = self.by_id.get(location_id(node.id, name))
            if copy is None and self._was_removed(task, name):
                continue
            if copy is None:
                copy = self._add(node.id, name)
                copy.is_assumed = True
            if copy.is_assumed and is_folder(name):
                copy.old = replace(copy.old, created_ns=copy.old.created_ns or service.meta.created_at_ns)
            elif copy.is_assumed:
                copy.old = replace(copy.old, used=copy.old.used or (writes and may_have_run(task)))
            if copy.old.superseded and _keeps_old_copy(spec, task, node):
                copy.old = replace(copy.old, superseded=False)
            holds = writes and not borrows and not copy.old.shared
            yield Use(copy, VolumeClaim(service.name, task.slot), tuple(mounts), holds, task)

    def _was_removed(self, task: Task, name: str) -> bool:
        """Tell whether a volume without a location is gone. Only the first two releases recorded none."""
        is_recorded = self._has_locations or task.status.image_volumes is not None
        return is_recorded and not is_folder(name) and not is_live(task)


def _has_sources(spec: ServiceSpec) -> bool:
    return any(each.source for each in spec.task.container.mounts)


def _rank(task: Task) -> tuple[bool, bool, bool, int, str]:
    return (
        may_have_run(task),
        is_live(task) and not task.silence,
        not task.canary,
        task.meta.created_at_ns,
        task.id,
    )


def _keeps_old_copy(spec: ServiceSpec, task: Task, node: Node) -> bool:
    """Tell whether a task goes on with a copy that others have left. It would be stopped if that were an old volume."""
    if uses_own_node(spec):
        return is_live(task) or spec.one_off is not None
    return is_live(task) and may_have_run(task) and node.status.state is not NodeState.DOWN
