"""Keeps what an older client does not know of a service when it changes it. Pure.

Such a client reads a spec, drops the fields that it does not know, and sends the rest back. Even a scale would admit
everybody, end the backups, and make files of variables. A client that says no level may be somebody's own program, or
a command from before clients said it.
"""

from collections.abc import Callable, Sequence
from functools import cache
from typing import Any, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.model.containers.container_limits import with_limits
from covey.model.objects import Network, Service
from covey.model.specs import FileReference, HttpRoute, NetworkAttachmentSpec, ServiceSpec
from covey.model.updates.stable_revision import current_revision
from covey.option import DeclaredField, Option, fields_of
from manager.store.view import BY_NAME, View

S = TypeVar("S", bound=Struct)

_LAST_UNTOLD_LEVEL = 3
_FIRST_CHANGE_OF_ONE_OFFS = 5  # the level that brought that request
_IS_SAME_ENTRY: dict[type, Callable[[Any, Any], bool]] = {
    NetworkAttachmentSpec: lambda sent, had: sent.target.casefold() == had.target.casefold(),
    HttpRoute: lambda sent, had: (sent.host, sent.path) == (had.host, had.path),
    FileReference: lambda sent, had: sent.file in (had.file, had.name) and sent.target == had.target,
}
"""For the lists whose entries have new fields: whether an entry that was sent is one that the service has."""


def with_unknown_fields(view: View, sent: ServiceSpec, client_level: int) -> ServiceSpec:
    """Return a spec with what its client cannot have sent, as the service has it."""
    if client_level >= FEATURE_LEVEL:
        return sent
    known = max(client_level, _LAST_UNTOLD_LEVEL)
    services = view.find(Service, BY_NAME, sent.name)
    present = next((current_revision(view, each).spec for each in services), ServiceSpec())
    return _restored(
        sent, _with_network_names(view, present), fields_of(ServiceSpec, _newer_than(known)), known
    )


def with_unknown_one_off_fields(
    view: View, service_id: str, sent: ServiceSpec, client_level: int
) -> ServiceSpec:
    """The same for a change of a one-off task, which may be a new name."""
    if (service := view.get(Service, service_id)) is None:
        return sent
    known = max(client_level, _FIRST_CHANGE_OF_ONE_OFFS)
    spec = _restored(
        sent, current_revision(view, service).spec, fields_of(ServiceSpec, _newer_than(known)), known
    )
    return with_limits(spec) if spec != sent else spec  # swap goes with the memory limit


def _with_network_names(view: View, spec: ServiceSpec) -> ServiceSpec:
    """Return a spec that has each network by its name too, as the deploy of a stack sends it."""
    found = ((each, view.get(Network, each.target)) for each in spec.task.networks)
    named = (replace(each, target=network.spec.name) for each, network in found if network is not None)
    return replace(spec, task=replace(spec.task, networks=(*spec.task.networks, *named)))


@cache  # `fields_of` remembers its results by this function
def _newer_than(level: int) -> Callable[[Option], bool]:
    return lambda option: option.since > level


def _restored(sent: S, present: S, fields: Sequence[DeclaredField], known: int) -> S:
    changed = dict[str, object]()
    for field in fields:
        asked, had = getattr(sent, field.name), getattr(present, field.name)
        if field.option.since > known:
            changed[field.name] = had if asked == field.default else asked
        elif field.container is tuple:
            changed[field.name] = _restored_entries(asked, list(had), field, known)
        elif asked is not None and had is not None:
            changed[field.name] = _restored(asked, had, field.fields, known)
    return replace(sent, **changed)


def _restored_entries(
    sent: Sequence[S], unmatched: list[S], field: DeclaredField, known: int
) -> tuple[S, ...]:
    """Equal entries are matched in their order."""
    if any(getattr(entry, each.name) != each.default for entry in sent for each in field.fields):
        return tuple(sent)  # so the client knows them
    entries = list[S]()
    for entry in sent:
        had = next((each for each in unmatched if _IS_SAME_ENTRY[field.element](entry, each)), None)
        if had is not None:
            unmatched.remove(had)
        entries.append(entry if had is None else _restored(entry, had, field.fields, known))
    return tuple(entries)
