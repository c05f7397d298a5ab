"""What a service keeps when its stack is deployed again. Pure.

As with `docker stack deploy`, the files decide what they can say: a service that was scaled by hand gets the number of
replicas of its file again, or 1 if that has none. Fields with `Option(in_stack_files=False)` stay as somebody set them.
So does a drain time that was set by its flag, unless the files have one: they give it as a label.
For allow lists, logins, backups and standbys, see `manager.control.services.kept_protections`.
A service that scales itself keeps its number, also the 0 by which somebody has suspended that.
"""

from collections.abc import Callable, Hashable, Mapping, Sequence
from typing import Any, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from covey.model.objects import Service
from covey.model.services.autoscaling import scales_itself, with_replicas
from covey.model.specs import Mount, PortConfig, ServiceSpec
from covey.option import DeclaredField, Option, fields_of
from covey.parse.labelled_options import DRAIN_TIME
from covey.protections import BACKUPS

S = TypeVar("S", bound=Struct)

_KEYS: Mapping[type, Callable[[Any], Hashable]] = {
    PortConfig: lambda port: (port.protocol, port.target_port, port.published_port, port.publish_mode),
    Mount: lambda mount: (mount.kind, mount.target),
}
"""What identifies an entry of a list, for the lists whose entries have fields that are kept."""


def with_kept_settings(wanted: ServiceSpec, present: ServiceSpec) -> ServiceSpec:
    """Return the wanted spec with the settings of the present one for which stack files have no key."""
    if DRAIN_TIME.label in wanted.labels or DRAIN_TIME.label in present.labels:
        wanted = DRAIN_TIME.put(wanted, DRAIN_TIME.labelled(wanted.labels))
    else:
        wanted = DRAIN_TIME.put(wanted, present.endpoint.drain_ns)
    if BACKUPS.statement(wanted):  # the files have the last word on `--backup none`
        present = replace(present, no_backup=False)
    return _merged(wanted, present, fields_of(ServiceSpec, _is_kept))


def with_kept_replicas_of(service: Service, wanted: ServiceSpec, present: ServiceSpec) -> ServiceSpec:
    """Return a wanted spec that scales itself with the present number of replicas.

    The files' own number only counts if it is 0, or if the service has 0 that is no suspension by hand.
    """
    suspended_by_hand = present.autoscale is not None and not service.suspended_by_deploy
    if scales_itself(wanted) and (present.mode.replicas or suspended_by_hand):
        return with_replicas(wanted, present.mode.replicas)
    return wanted


def _is_kept(option: Option) -> bool:
    return not option.in_stack_files


def _merged(wanted: S, present: S, fields: Sequence[DeclaredField]) -> S:
    values = {
        each.name: _value(each, getattr(wanted, each.name), getattr(present, each.name)) for each in fields
    }
    return replace(wanted, **values)


def _value(field: DeclaredField, wanted: Any, present: Any) -> Any:
    if _is_kept(field.option):
        return present
    if field.container is None:
        return wanted if wanted is None or present is None else _merged(wanted, present, field.fields)
    key = _KEYS[field.element]
    known = {key(entry): entry for entry in present}
    return tuple(_merged(entry, known.get(key(entry), entry), field.fields) for entry in wanted)
