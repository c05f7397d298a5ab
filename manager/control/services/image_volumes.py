"""Tells the volumes that an image declares for its data from those that its program leaves empty. Pure."""

from collections.abc import Sequence

from covey.model.project_data import anonymous_targets
from covey.model.specs import ServiceSpec

_MONGODB_DATA, _MONGODB_CONFIG = "/data/db", "/data/configdb"


def used_volumes(spec: ServiceSpec, declared: Sequence[str]) -> list[str]:
    """Return those of the `declared` paths to which a service may write."""
    container = spec.task.container
    words = " ".join((*container.command, *container.args))
    is_idle = _MONGODB_DATA in declared and "--configsvr" not in words and _MONGODB_CONFIG not in words
    return [each for each in declared if not (is_idle and each == _MONGODB_CONFIG)]


def unused_volume_notes(spec: ServiceSpec, declared: Sequence[str]) -> list[str]:
    """Say of a new service which anonymous volumes no warning will name."""
    if anonymous_targets(spec, declared) == anonymous_targets(spec, used_volumes(spec, declared)):
        return []
    return [
        f"service {spec.name}: the files in {_MONGODB_CONFIG} are not kept; only a config server of a sharded MongoDB "
        "needs a named volume there"
    ]
