"""How the data of a Compose project outlives its tasks (ADR 46). Pure.

Compose keeps a container's anonymous volumes when it replaces the container. So managers give those of a project names,
one for each slot. From then on they are volumes like any other: slots claim them, and no prune takes them. The names have
the id of the service, so a service that is removed and created again gets new ones.

A folder of the project that a service writes to is claimed like a volume, under its path.
"""

import hashlib
import re
from collections.abc import Iterable

from msgspec.structs import replace

from .specs import Mount, ServiceSpec
from .stacks import NAMESPACE_LABEL, StackMaker, maker_of, stack_of, with_maker
from .states import MountKind
from .templates.expansion import mounted_at
from .volumes import ANONYMOUS_LABEL

GENERATION_LABEL = "covey.stack.anonymous-volumes"
"""Is on a service whose anonymous volumes all have names. A deploy with another value gives it new volumes."""

FIRST_GENERATION = "1"
"""The value at first. A deploy with it names the volumes that have no names yet, even if that replaces tasks."""
_OF_SLOT = "-{{.Service.ID}}-{{.Task.Slot}}"


def can_keep_volumes(spec: ServiceSpec) -> bool:
    """Tell whether anonymous volumes can pass from task to task. Canaries and the runs of jobs overlap with others."""
    return spec.canary is None and not spec.mode.kind.job


def anonymous_targets(spec: ServiceSpec, image_volumes: Iterable[str] = ()) -> list[str]:
    """List where a task writes to volumes that go with its container: those of the spec, and those of its image."""
    mounts = spec.task.container.mounts
    own = {mounted_at(each.target) for each in mounts if _is_anonymous(each)}
    usable = (each for each in image_volumes if "{{" not in each and ".." not in each.split("/"))
    of_image = set(map(mounted_at, usable)) - {"/", *(mounted_at(each.target) for each in mounts)}
    return sorted(own | of_image)


def _is_anonymous(mount: Mount) -> bool:
    return mount.kind is MountKind.VOLUME and not mount.source and not mount.read_only


def kept_volumes(spec: ServiceSpec) -> dict[str, str]:
    """Return the names that a service's anonymous volumes were given, by their targets."""
    return {
        mounted_at(each.target): each.source
        for each in spec.task.container.mounts
        if ANONYMOUS_LABEL in each.labels and maker_of(each.labels) is StackMaker.COMPOSE
    }


def kept_volume_name(service: str, target: str, generation: str) -> str:
    """Return the template for the names of an anonymous volume: `shop_db-data-1f0c2a-SERVICE_ID-SLOT`."""
    word = re.sub("[^A-Za-z0-9_.-]", "", target.rpartition("/")[2])[:20]
    digest = hashlib.sha256(f"{generation}:{target}".encode()).hexdigest()[:6]
    return "-".join(filter(None, (service, word, digest))) + _OF_SLOT


def with_kept_volumes(spec: ServiceSpec, names: dict[str, str]) -> ServiceSpec:
    """Return a spec that mounts these volumes, by their targets, in place of anonymous ones."""
    labels = with_maker({NAMESPACE_LABEL: stack_of(spec.labels), ANONYMOUS_LABEL: ""}, StackMaker.COMPOSE)
    mounts, left = list[Mount](), dict(names)
    for each in spec.task.container.mounts:
        name = left.pop(mounted_at(each.target), "")
        mounts.append(replace(each, source=name, labels=each.labels | labels) if name else each)
    mounts += (Mount(MountKind.VOLUME, left[target], target, labels=labels) for target in sorted(left))
    container = replace(spec.task.container, mounts=tuple(mounts))
    return replace(spec, task=replace(spec.task, container=container))


def with_label(spec: ServiceSpec, key: str, value: str) -> ServiceSpec:
    """Return a spec with a label; without it if the value is empty."""
    others = {each: text for each, text in spec.labels.items() if each != key}
    return replace(spec, labels={**others, key: value} if value else others)
