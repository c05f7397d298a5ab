"""How anonymous volumes outlive their tasks. Pure.

Compose keeps a container's anonymous volumes when it replaces the container. So managers give those of a project names,
one for each slot, and likewise those of database servers (`covey.derived.database_volumes`). From then on they are
volumes like any other, and no prune takes them. Those of a project have the id of the service, so `down` and `up` give it
new ones, as in Compose. A database server gets its own again.

If agents named the volumes, the scheduler would not know them. The marks are labels, because an update through Docker's
API would drop fields. No task is replaced only to name a volume: that would lose the files that the name is to keep.
Jobs and services with canaries get no names, as their tasks overlap.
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
_OF_IMAGE_LABEL = "covey.image-volume"
_OF_SLOT = "-{{.Task.Slot}}"
_NAMED_BY_MANAGERS = re.compile(r".+-[0-9a-f]{6}(-\{\{\.Service\.ID\}\})?" + re.escape(_OF_SLOT))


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
    return {mounted_at(each.target): each.source for each in spec.task.container.mounts if is_kept(each)}


def is_kept(mount: Mount) -> bool:
    """Tell whether a mount is of an anonymous volume that managers have named. A client may have edited the name."""
    return ANONYMOUS_LABEL in mount.labels and bool(_NAMED_BY_MANAGERS.fullmatch(mount.source))


def as_given(mounts: Iterable[Mount]) -> tuple[Mount, ...]:
    """Return the mounts of a database server as its user gave them, so that Docker's clients read back what they sent."""

    def given(mount: Mount) -> Mount:
        if not is_kept(mount) or maker_of(mount.labels) is StackMaker.COMPOSE:
            return mount
        return replace(
            mount, source="", labels={k: v for k, v in mount.labels.items() if k != ANONYMOUS_LABEL}
        )

    return tuple(given(each) for each in mounts if _OF_IMAGE_LABEL not in each.labels)


def kept_volume_name(service: str, target: str, generation: str, *, is_project: bool = True) -> str:
    """Return the template for the names of an anonymous volume: `shop_db-data-1f0c2a[-SERVICE_ID]-SLOT`."""
    word = re.sub("[^A-Za-z0-9_.-]", "", target.rpartition("/")[2])[:20]
    digest = hashlib.sha256(f"{generation}:{target}".encode()).hexdigest()[:6]
    return "-".join(filter(None, (service, word, digest, "{{.Service.ID}}" if is_project else ""))) + _OF_SLOT


def is_kept_name(service: str, name: str) -> bool:
    """Tell whether a volume is called like an anonymous one of a project's service with this name."""
    return bool(re.fullmatch(rf"{re.escape(service)}-(.+-)?[0-9a-f]{{6}}-[0-9a-z]{{20,}}-[0-9a-z]+", name))


def with_kept_volumes(spec: ServiceSpec, names: dict[str, str]) -> ServiceSpec:
    """Return a spec that mounts these volumes, by their targets, in place of anonymous ones."""
    labels, of_image = {ANONYMOUS_LABEL: ""}, {_OF_IMAGE_LABEL: ""}
    if maker_of(spec.labels) is StackMaker.COMPOSE:
        labels, of_image = (
            with_maker({NAMESPACE_LABEL: stack_of(spec.labels)} | labels, StackMaker.COMPOSE),
            {},
        )
    elif stack := stack_of(spec.labels):
        of_image[NAMESPACE_LABEL] = stack
    mounts, left = list[Mount](), dict(names)
    for each in spec.task.container.mounts:
        name = left.pop(mounted_at(each.target), "")
        mounts.append(replace(each, source=name, labels=each.labels | labels) if name else each)
    mounts += (
        Mount(MountKind.VOLUME, left[target], target, labels=labels | of_image) for target in sorted(left)
    )
    container = replace(spec.task.container, mounts=tuple(mounts))
    return replace(spec, task=replace(spec.task, container=container))


def with_label(spec: ServiceSpec, key: str, value: str) -> ServiceSpec:
    """Return a spec with a label; without it if the value is empty."""
    others = {each: text for each, text in spec.labels.items() if each != key}
    return replace(spec, labels={**others, key: value} if value else others)
