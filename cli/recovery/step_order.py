"""Says which restores of a recovery may run side by side. Pure."""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from covey.derived.recovery_plan import RecoveryStep
from covey.model.specs import ServiceSpec
from covey.model.states import MountKind


class _Reach(NamedTuple):
    """The services that a step restores or stops, these and all that they need, and its volumes."""

    changed: set[str]
    needed: set[str]
    volumes: set[str]

    def meets(self, other: "_Reach") -> bool:
        return bool(
            self.changed & other.needed or self.needed & other.changed or self.volumes & other.volumes
        )


def steps_before(steps: Sequence[RecoveryStep], specs: Iterable[ServiceSpec]) -> list[list[int]]:
    """Return, for each step, the indexes of the earlier ones that must have ended when it begins.

    Two steps keep the plan's order if one restores or stops a service that the other needs, or if they share a volume.
    """
    by_name, found = {each.name: each for each in specs}, list[_Reach]()
    for step in steps:
        changed, spec = {step.service, *step.stop}, by_name.get(step.service, ServiceSpec())
        found.append(_Reach(changed, with_dependencies(changed, by_name), volume_names(spec)))
    return [[at for at in range(own) if found[at].meets(each)] for own, each in enumerate(found)]


def with_dependencies(names: Iterable[str], specs: Mapping[str, ServiceSpec]) -> set[str]:
    """Name some services and all that they depend on, also indirectly. A sidecar depends on its main service."""
    found, to_visit = set[str](), list(names)
    while to_visit:
        if (name := to_visit.pop()) and name not in found:
            found.add(name)
            spec = specs.get(name, ServiceSpec())
            to_visit += [spec.task.network_of, *(each.service for each in spec.depends_on)]
    return found


def volume_names(spec: ServiceSpec) -> set[str]:
    """Name the volumes that a service may share. A name with a template is its own."""
    mounts = (each for each in spec.task.container.mounts if each.kind is MountKind.VOLUME)
    return {each.source for each in mounts if each.source and "{{" not in each.source}
