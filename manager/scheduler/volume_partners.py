"""Chooses the node for new volumes that several services of a stack mount.

Services on a single node are *partners* if they mount the same volume, or are connected by a chain of such services. All
partners should start on the same node. If `app` and `certs` each created a volume on a different node, then `proxy`,
which mounts both volumes, could run nowhere.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import cached_property

from covey.model.objects import Node, Revision, Service, VolumeLocation
from covey.model.placement.constraint import parse_all
from covey.model.services.jobs import extent
from covey.model.specs import ServiceSpec
from covey.model.stacks import stack_of
from covey.model.volume_doubts import copies_to_follow
from covey.model.volumes import claimed_folders, local_mounts
from manager.store.view import BY_NAME, BY_VOLUME, View
from manager.volumes.sharing import VolumeSharing


class VolumePartners:
    """Finds the partners of services. It caches their specs, so an instance is valid for one planning pass."""

    def __init__(self, view: View) -> None:
        self._view = view

    def suitable_nodes(self, spec: ServiceSpec) -> Iterator[frozenset[str]]:
        """Yield sets of nodes that suit a service and its partners, the most important set first.

        First come the nodes with the data of each volume, then the nodes that satisfy each partner's constraints, then
        the nodes with any copy of each volume that is not superseded. Nothing is yielded for a service without
        partners.
        """
        partners, copies = self._find_partners(spec)
        if len(partners) < 2:
            return
        for each in copies:
            yield frozenset(copy.node_id for copy in copies_to_follow(each))
        nodes = list(self._view.all(Node))
        for constraints in dict.fromkeys(each.task.placement.constraints for each in partners):
            parsed = parse_all(constraints)
            yield frozenset(node.id for node in nodes if all(each.holds(node) for each in parsed))
        for each in copies:  # now empty copies count too: a user, or a task that only reads, has created them
            yield frozenset(copy.node_id for copy in each if not copy.superseded)

    def snapshot_nodes(self, spec: ServiceSpec) -> Iterator[frozenset[str]]:
        """Yield the nodes that take snapshots, if a service or one of its partners asks for a standby."""
        if any(each.standby_ns for each in self._find_partners(spec)[0]):
            yield frozenset(node.id for node in self._view.all(Node) if node.description.takes_snapshots)

    def _find_partners(self, spec: ServiceSpec) -> tuple[list[ServiceSpec], list[Sequence[VolumeLocation]]]:
        """Return a service's partners, including the service itself, and the copies of each volume that they mount.

        The search is breadth-first, so the service's own volumes come first. Volumes on file servers or in memory are
        skipped.
        """
        stack, names = stack_of(spec.labels), _shareable_volumes(self._view, spec)
        partners, copies, seen = {spec.name: spec}, list[Sequence[VolumeLocation]](), set(names)
        for name in names:  # the loop appends to `names`
            found = self._view.find(VolumeLocation, BY_VOLUME, name)
            if any(each.shared for each in found):
                continue
            copies.append(found)
            for other in self._specs_by_volume.get((stack, name), ()):
                if other.name not in partners:
                    partners[other.name] = other
                    more = [each for each in _shareable_volumes(self._view, other) if each not in seen]
                    seen.update(more)
                    names += more
        return list(partners.values()), copies

    @cached_property
    def _specs_by_volume(self) -> dict[tuple[str, str], list[ServiceSpec]]:
        """The specs of the services that mount a volume, by (stack, name of the volume)."""
        users = defaultdict[tuple[str, str], list[ServiceSpec]](list)
        for service in sorted(self._view.all(Service), key=lambda each: each.name):
            if not service.pending_delete and (revision := self._view.get(Revision, service.revision_id)):
                for name in _shareable_volumes(self._view, revision.spec):
                    users[stack_of(revision.spec.labels), name].append(revision.spec)
        return users


def _shareable_volumes(view: View, spec: ServiceSpec) -> list[str]:
    """List the volumes and folders that a service can have in common with partners: those without a template.

    The list is empty unless the service belongs to a stack and has exactly one replica, or its replicas are gathered.
    """
    if (
        not spec.task.container.mounts
        or not stack_of(spec.labels)
        or spec.one_off
        or spec.mode.kind.everywhere
    ):
        return []
    if (extent(spec.mode)[0] if spec.mode.kind.job else spec.mode.replicas) != 1:
        return [
            name
            for each in view.find(Service, BY_NAME, spec.name)
            for name in VolumeSharing(view, each).gathered
        ]
    mounts = (*local_mounts(spec), *claimed_folders(spec))
    return list(dict.fromkeys(each.source for each in mounts if "{{" not in each.source))
