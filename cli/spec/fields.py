"""Maps options to fields of a service spec, for `apply_options`.

An option sets the field that has its name as label (`covey.option`). A path names a field in nested structs. A list
field has a key, by which a new entry replaces an old one, and which `--...-rm` takes.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from covey.errors import Bug
from covey.model.placement import constraint
from covey.model.routing.client_rules import entry_path
from covey.model.routing.routes import route_key
from covey.model.specs import FileReference, ServiceSpec
from covey.option import fields_of, leaves

NO_ENTRIES = "none"

_SET_AS_A_WHOLE = ("backup.", "autoscale.", "schedule.", "canary.", "error_limit.", "task.placement.rules.")
_FIELDS = {
    field.label.replace("-", "_"): field
    for field in leaves(fields_of(ServiceSpec))
    if field.path
    not in ("mode.total_completions", "task.resources.limits.generic")  # another field has their label
    and not field.path.startswith(_SET_AS_A_WHOLE)
}
_COMMANDS = ("entrypoint", "args", "health_cmd")  # lists that one option sets as a whole
_OWN_RULES = (
    "force",
    "log_driver",
    "log_opt",
    "publish",
    "cap_add",
    "cap_drop",
    "data_wait",
    "volume_sharing",
    "drain_time",
    "linger",
    "time_limit",
    "unhealthy_action",
    "backup_command",
    "backup_database",
    "standby",
    "allow_from",
    "route_login",
)


def _paths(container: type | None) -> dict[str, str]:
    """Return the paths of the plain values (None), maps (`dict`) or lists (`tuple`), by option."""
    return {
        option: field.path
        for option, field in _FIELDS.items()
        if option not in _OWN_RULES and (None if option in _COMMANDS else field.container) is container
    }


def bounds_of(option: str) -> tuple[int, int]:
    """Return the least and the highest number that the field of an option declares."""
    bounds = _FIELDS[option].option.bounds
    if bounds is None or bounds.most is None:
        raise Bug(f"the field of {option} declares no range")
    return int(bounds.least), int(bounds.most)


def is_of_container(option: str) -> bool:
    """Tell whether an option sets a field of the container."""
    return option in _FIELDS and _FIELDS[option].path.startswith("task.container.")


SCALARS = _paths(None) | {"registry_auth": "task.container.registry_auth"}
MAPS = _paths(dict)


def _itself(entry: Any) -> Any:
    return entry


def _own_key(entry: Any) -> Any:
    return entry.key


def _plainest(text: str) -> str:
    return str(constraint.parse(text))


def _name_and_target(entry: FileReference) -> str:
    """Return the key of a secret or config, which a service can see at several paths. A variable has one secret."""
    if entry.env:
        return f"variable {entry.env}"
    name = entry.name or entry.file
    return name if entry.target in ("", name) else f"{name} ({entry.target})"


@dataclass(frozen=True, slots=True)
class ListField:
    """A field with several entries.

    `key` returns the key of an entry, `key_of_removal` that of an argument of `--...-rm`. Such an argument can also
    be what `group` returns, if there is one, for all entries that have it in common.
    """

    path: str
    key: Callable[[Any], Any] = _itself
    key_of_removal: Callable[[Any], Any] = _itself
    group: Callable[[Any], Any] | None = None
    may_be_emptied: bool = False  # by the entry `NO_ENTRIES`

    def removed_by(self, entry: Any) -> tuple[Any, ...]:
        """Return the keys by which an entry can be removed."""
        return (self.key(entry), *([self.group(entry)] if self.group else []))


_KEYS: dict[str, dict[str, Any]] = {
    "env": {"key": lambda entry: entry.partition("=")[0]},
    "mount": {"key": lambda entry: entry.target},
    "secret": {"key": _name_and_target, "group": lambda entry: entry.name},
    "config": {"key": _name_and_target, "group": lambda entry: entry.name},
    "host": {"group": lambda entry: entry.partition(":")[0]},
    "ulimit": {"key": lambda entry: entry.name},
    "device": {"key": _own_key, "key_of_removal": _own_key, "group": lambda entry: entry.source},
    **{
        f"device_{limit}": {"key": lambda entry: entry.path}
        for limit in ("read_bps", "write_bps", "read_iops", "write_iops")
    },
    "constraint": {"key": _plainest, "key_of_removal": _plainest},
    "placement_pref": {"key": lambda entry: entry.spread, "key_of_removal": lambda entry: entry.spread},
    "generic_resource": {"key": lambda entry: entry.kind},
    "network": {"key": lambda entry: entry.target},
    "route": {"key": route_key},
    "route_deny": {"may_be_emptied": True},
    "route_rate_limit": {"key": entry_path, "may_be_emptied": True},
    "depends_on": {"key": lambda entry: entry.service},
}
"""The arguments of `ListField` for the lists whose entries are not their own key."""

LISTS = {option: ListField(path, **_KEYS.get(option, {})) for option, path in _paths(tuple).items()}

PORTS = "endpoint.ports"
"""What `--publish` sets. Its entries have no key, because a port of the container can be published several times."""

CAPABILITIES = ("task.container.capability_add", "task.container.capability_drop")
"""What `--cap-add` adds, `--cap-drop` takes away: naming one in either list strikes it from the other."""
