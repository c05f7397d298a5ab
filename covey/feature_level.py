"""Feature levels: what every manager must know before a cluster uses it.

An older manager cannot read stored objects with fields that it does not know. So each release has a level, and each
cluster has one: the lowest of its managers (`Cluster.feature_level`, raised by `manager.feature_levels`). What
needs a higher level is refused until all managers have been upgraded. A field that has its default is not stored, and
needs no level.

Fields declare their level (`covey.option.Option.since`). Raise `FEATURE_LEVEL` in the first release that stores a new
field, member of an enumeration, kind of object, or format of the log. Release 0.N.0 has level N.

Only the newest level has gates. No host or command below `OLDEST_LEVEL` is served, and no leader writes below it, so
what that level has is always there. A gate refuses a new `Feature`; it never leads to a second implementation.
"""

from collections.abc import Iterable, Sequence
from enum import Flag, auto
from typing import NamedTuple, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from covey.model.objects import (
    BackupSeries,
    Binding,
    Cluster,
    ClusterImage,
    FileContent,
    Network,
    NotificationReceiver,
    Release,
    Revision,
    RouteAuthority,
    RouteCertificate,
    Service,
    SpareCopy,
    StoredFile,
    SwitchRecord,
    Volume,
    VolumeLocation,
)
from covey.model.specs import EndpointSpec
from covey.option import DeclaredField, Option, fields_of, option_of

S = TypeVar("S", bound=Struct)

FEATURE_LEVEL = 9
"""The level of this release."""

OLDEST_LEVEL = FEATURE_LEVEL - 1
"""That of the release before it. Hosts and commands of a lower level are refused."""

KINDS_SINCE: dict[type[Struct], int] = {
    StoredFile: 2,
    FileContent: 2,
    VolumeLocation: 3,
    ClusterImage: 3,
    RouteAuthority: 3,
    RouteCertificate: 3,
    NotificationReceiver: 4,
    BackupSeries: 4,
    Release: 7,
    SpareCopy: 8,
    SwitchRecord: 8,
    Volume: 9,
    Binding: 9,
}
"""The levels of the kinds of objects that the first release did not have."""


class FeatureScope(Flag):
    """Who must be upgraded for a feature. NODE is the one that acts on it. `covey.version_gate` checks that."""

    MANAGERS = auto()
    ALL_NODES = auto()
    NODE = auto()


class Feature(NamedTuple):
    """Something that needs a feature level, its name in messages, and what users can do `instead`."""

    level: int
    name: str
    scope: FeatureScope = FeatureScope.MANAGERS
    instead: str = ""


def _feature(
    kind: type[Struct], field: str, name: str, also: FeatureScope = FeatureScope.MANAGERS
) -> Feature:
    return Feature(option_of(kind, field).since, name, FeatureScope.MANAGERS | also)


BASELINE = Feature(0, "")
"""What every supported release has."""

STRICT_REVISIONS = _feature(Revision, "strict_confinement", "strict confinement from the next update")
ENCRYPTION_SWITCH = _feature(
    Network, "protection", "switching the encryption of networks", FeatureScope.ALL_NODES
)
MAINTENANCE = _feature(Service, "maintenance", "maintenance", FeatureScope.ALL_NODES)
CLIENT_RULES = _feature(EndpointSpec, "route_deny", "a deny list or a rate limit", FeatureScope.ALL_NODES)


def cluster_level(clusters: Iterable[Cluster]) -> int:
    """Return the level of the cluster in a store; 1 while it is being created."""
    return next((cluster.feature_level for cluster in clusters), 1)


def newest(features: Iterable[Feature]) -> Feature:
    """Return the first of the features with the highest level."""
    return max(features, key=lambda feature: feature.level, default=BASELINE)


def needed_by_managers(value: Struct) -> Feature:
    """Return the newest option that is set in a spec; `BASELINE` if all supported releases know them all."""
    return _newest_option(value, fields_of(type(value), _is_new), BASELINE, for_agents=False)


def needed_by_agents(value: Struct) -> Feature:
    """Return the newest option in a spec that agents act on. An older agent would ignore it."""
    return _newest_option(value, fields_of(type(value), _is_new), BASELINE, for_agents=True)


def storable(value: S, level: int) -> S:
    """Return an object as a cluster of `level` may store it. It loses nothing that all supported releases know."""
    return _reset(value, fields_of(type(value), _is_new), max(level, OLDEST_LEVEL))


def _is_new(option: Option) -> bool:
    return option.since > OLDEST_LEVEL or any(level > OLDEST_LEVEL for _, level in option.members_since)


def _level(field: DeclaredField, value: object) -> int:
    """Return the level of a field with a value other than its default, without the fields within it."""
    values = value if isinstance(value, tuple) else (value,)
    members = (level for member, level in field.option.members_since if member in values)
    return max((field.option.since, *members))


def _newest_option(
    value: Struct, fields: Sequence[DeclaredField], found: Feature, *, for_agents: bool
) -> Feature:
    for field in fields:
        item = getattr(value, field.name)
        if item == field.default or (for_agents and field.option.managers_only):
            continue
        if _is_new(field.option) and (level := _level(field, item)) > max(found.level, OLDEST_LEVEL):
            # The label of a list is that of one entry: `secret`.
            name = field.name.replace("_", "-") if field.container else field.label
            is_new_text = field.element is str and field.option.members_since
            found = Feature(level, f"{name} {item}" if is_new_text else name)
        if field.fields:
            for part in field.values(value):
                found = _newest_option(part, field.fields, found, for_agents=for_agents)
    return found


def _reset(value: S, fields: Sequence[DeclaredField], level: int) -> S:
    changed = dict[str, object]()
    for field in fields:
        item = getattr(value, field.name)
        if item == field.default:
            continue
        if _level(field, item) > level:
            changed[field.name] = field.default
        elif field.fields and (parts := [_reset(part, field.fields, level) for part in field.values(value)]):
            entries = dict(zip(item, parts, strict=True)) if field.container is dict else tuple(parts)
            changed[field.name] = entries if field.container else parts[0]
    return replace(value, **changed) if changed else value
