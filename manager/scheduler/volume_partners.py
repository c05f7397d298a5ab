"""Chooses the node for new volumes that services of a stack share, directly or through others.

If `app` and `certs` each began a volume on a node of their own, `proxy`, which mounts both, could run nowhere.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import cached_property

from covey.model.constraint import parse_all
from covey.model.jobs import extent
from covey.model.objects import Node, Revision, Service, VolumeLocation
from covey.model.specs import ServiceSpec
from covey.model.stacks import stack_of
from covey.model.volume_doubts import counting
from covey.model.volumes import claimed_folders, local_mounts
from manager.store.view import BY_VOLUME, View


class VolumePartners:
    """The services of one replica that share volumes. It caches their specs, so it serves for one planning pass."""

    def __init__(self, view: View) -> None:
        self._view = view

    def wishes(self, spec: ServiceSpec) -> Iterator[frozenset[str]]:
        """Yield the sets of nodes that suit a service's partners, the most important first; none if it has none."""
        partners, copies = self._joined(spec)
        if len(partners) < 2:
            return
        for each in copies:
            yield frozenset(copy.node_id for copy in counting(each))
        nodes = list(self._view.all(Node))
        for constraints in dict.fromkeys(each.task.placement.constraints for each in partners):
            parsed = parse_all(constraints)
            yield frozenset(node.id for node in nodes if all(each.holds(node) for each in parsed))
        for each in copies:  # still empty: somebody has created it there, or a task that only reads it
            yield frozenset(copy.node_id for copy in each if not copy.superseded)

    def _joined(self, spec: ServiceSpec) -> tuple[list[ServiceSpec], list[Sequence[VolumeLocation]]]:
        """Find a service's partners, itself included, and the copies of each of their volumes, the nearest first."""
        stack, names = stack_of(spec.labels), _shareable(spec)
        partners, copies, seen = {spec.name: spec}, list[Sequence[VolumeLocation]](), set(names)
        for name in names:  # which grows
            found = self._view.find(VolumeLocation, BY_VOLUME, name)
            if any(each.shared for each in found):
                continue
            copies.append(found)
            for other in self._users.get((stack, name), ()):
                if other.name not in partners:
                    partners[other.name] = other
                    more = [each for each in _shareable(other) if each not in seen]
                    seen.update(more)
                    names += more
        return list(partners.values()), copies

    @cached_property
    def _users(self) -> dict[tuple[str, str], list[ServiceSpec]]:
        """The services by their stack and the name of a volume."""
        users = defaultdict[tuple[str, str], list[ServiceSpec]](list)
        for service in sorted(self._view.all(Service), key=lambda each: each.name):
            if not service.pending_delete and (revision := self._view.get(Revision, service.revision_id)):
                for name in _shareable(revision.spec):
                    users[stack_of(revision.spec.labels), name].append(revision.spec)
        return users


def _shareable(spec: ServiceSpec) -> list[str]:
    """Name the volumes and folders of a stack's service of one replica that others can mount under the same name."""
    if (
        not spec.task.container.mounts
        or not stack_of(spec.labels)
        or spec.one_off
        or spec.mode.kind.everywhere
    ):
        return []
    if (extent(spec.mode)[0] if spec.mode.kind.job else spec.mode.replicas) != 1:
        return []
    mounts = (*local_mounts(spec), *claimed_folders(spec))
    return list(dict.fromkeys(each.source for each in mounts if "{{" not in each.source))
