"""Feature levels: what every manager must know before a cluster uses it.

An older manager cannot read stored objects with fields that it does not know. So each release has a level, and each
cluster has one: the lowest of its managers (`Cluster.feature_level`, raised by `manager.api.status.feature_levels`). What
needs a higher level is refused until all managers have been upgraded.

Raise `FEATURE_LEVEL` in the first release that stores new fields or kinds of objects:

* 1: the first release.
* 2: secrets, configs, client certificates, time lines of tasks, new tasks as columns in the log, and the fields of
  services in `new_in_level_2`.
"""

from collections.abc import Sequence
from operator import attrgetter

from covey.model.specs import ContainerSpec, Mount, ServiceSpec

FEATURE_LEVEL = 2
"""The level of this release."""

_CONTAINER = ("secrets", "configs", "tty", "log", "shm_bytes", "seccomp_profile", "apparmor_profile", "pull")
_MOUNT = ("volume_driver", "volume_options", "subpath", "not_recursive")
_options_of_container, _options_of_mount = attrgetter(*_CONTAINER), attrgetter(*_MOUNT)
_CONTAINER_DEFAULTS = _options_of_container(ContainerSpec())
_MOUNT_DEFAULTS = _options_of_mount(Mount())


def new_in_level_2(spec: ServiceSpec) -> str:
    """Name an option of a service that managers of level 1 do not know; empty if it has none."""
    return new_to_agents(spec) or ("depends-on" if spec.depends_on else "")


def new_to_agents(spec: ServiceSpec) -> str:
    """Name an option of a service that agents of level 1 do not know; empty if it has none."""
    container = spec.task.container
    if name := _first_different(_CONTAINER, _options_of_container(container), _CONTAINER_DEFAULTS):
        return name
    if not container.mounts:
        return ""
    options = (
        _first_different(_MOUNT, _options_of_mount(mount), _MOUNT_DEFAULTS) for mount in container.mounts
    )
    name = next(filter(None, options), "")
    return f"mount {name}" if name else ""


def _first_different(names: Sequence[str], values: Sequence[object], defaults: Sequence[object]) -> str:
    if values == defaults:
        return ""  # nearly always, and the scheduler asks for each service
    different = (
        name for name, value, default in zip(names, values, defaults, strict=True) if value != default
    )
    return next(different).replace("_", "-")
