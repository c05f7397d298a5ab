"""Docker's events, from changes of the cluster's state. Pure."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from msgspec import Struct

from covey.client.views import ObjectChange, StateChange, StoredObject
from covey.docker_json.containers import image
from covey.errors import InvalidArgument
from covey.model.names import node_name
from covey.model.objects import Network, Node, Revision, Service, StoredFile
from covey.model.services.autoscaling import new_scaling
from covey.model.states import ServiceModeKind
from covey.parse.amounts import since_ns
from covey.v1.containers_pb2 import ContainerEvent

from ..read_model import Item, item_of
from .filters import DockerFilters, labelled, one_of

KINDS = ("service", "node", "network", "secret", "config")
NODE_KINDS = ("container", "image", "volume", "network")
_OTHER_KINDS = ("daemon", "plugin")  # Covey has no events for them
_UNSET_TIME = re.compile(r"|-62135596800(\.0*)?|0001-01-01T.*")  # Go's time without a value
FILTERS = ("type", "event", "scope", "label", *dict.fromkeys(KINDS + NODE_KINDS), *_OTHER_KINDS)


class DockerActor(Struct, frozen=True):
    """The object that an event is about."""

    ID: str
    Attributes: Mapping[str, str]


class DockerEvent(Struct, frozen=True, omit_defaults=True, rename={"time_ns": "timeNano", "image": "from"}):
    """An event in Docker's JSON. The last three fields are the older form, which containers and images have, too."""

    Type: str
    Action: str
    Actor: DockerActor
    scope: str
    time: int
    time_ns: int
    status: str = ""
    id: str = ""
    image: str = ""


def events_of(
    change: StateChange, filters: DockerFilters, revisions: Mapping[str, Revision] = {}
) -> Iterator[DockerEvent]:
    """Return the events of a change that the filters let through.

    A service only names its `revisions`, by id. Without them, its events do not say how its image and replicas changed.
    """
    for each in change.changes:
        event = _event(change.at_ns, each, revisions)
        if event is not None and _matches(event, filters):
            yield event


def node_event(event: ContainerEvent, filters: DockerFilters) -> DockerEvent | None:
    """Return an event of this node, unless the filters exclude it or it is only for Covey's own use."""
    if event.kind == "task":
        return None
    attributes = dict(event.attributes)
    older = ("", "", "")
    if event.kind in ("container", "image"):
        older = (event.action, event.id, attributes.get("image", ""))
    seconds = event.at_ns // 1_000_000_000
    actor = DockerActor(event.id, attributes)
    found = DockerEvent(event.kind, event.action, actor, "local", seconds, event.at_ns, *older)
    return found if _matches(found, filters) else None


def asks_for(filters: DockerFilters, scope: str, kinds: Sequence[str]) -> bool:
    """Return whether the filters can let through events of this scope, which are about these kinds of objects."""
    return one_of(filters, "scope", scope) and (
        "type" not in filters or not set(kinds).isdisjoint(filters["type"])
    )


def revisions_in(change: StateChange) -> dict[str, Revision]:
    """Return the revisions of services that a change has created or deleted, by id."""
    stored = (each.after or each.before for each in change.changes)
    return {each.revision.id: each.revision for each in stored if each and each.revision}


def _event(at_ns: int, change: ObjectChange, revisions: Mapping[str, Revision]) -> DockerEvent | None:
    before, after = _present(change.before), _present(change.after)
    item = after or before
    match item:
        case Service() if not _is_container(item, revisions):
            kind, name = "service", item.name
        case Node():
            kind, name = "node", node_name(item)
        case Revision() if scaling := new_scaling(before, after):
            told = {
                "name": item.spec.name,
                "replicas.old": str(scaling.before),
                "replicas.new": str(scaling.after),
            }
            return _cluster_event("service", "update", DockerActor(item.service_id, told), at_ns)
        case Network():
            kind, name = "network", item.spec.name
        case StoredFile():
            kind, name = item.spec.kind.name.lower(), item.spec.name
        case _:
            return None
    attributes = {"name": name}
    action = "create" if before is None else "remove"
    if before is not None and after is not None:
        differences = _differences(before, after, revisions)
        if differences is None:
            return None
        attributes |= differences
        action = "update"
    return _cluster_event(kind, action, DockerActor(item.id, attributes), at_ns)


def _is_container(service: Service, revisions: Mapping[str, Revision]) -> bool:
    """Tell whether a service is a single container. In past events, its revision may be gone."""
    if revision := revisions.get(service.revision_id):
        return revision.spec.one_off is not None
    return service.one_off or service.unstarted or service.ended or service.leased


def _cluster_event(kind: str, action: str, actor: DockerActor, at_ns: int) -> DockerEvent:
    return DockerEvent(kind, action, actor, "swarm", at_ns // 1_000_000_000, at_ns)


def _present(stored: StoredObject | None) -> Item | None:
    """Return the object, unless it is being removed: clients have been told then that it is gone."""
    item = item_of(stored)[1] if stored else None
    return None if isinstance(item, Service | Network) and item.pending_delete else item


def _notable(item: object, revisions: Mapping[str, Revision]) -> Mapping[str, str]:
    """Return the attributes whose old and new values an event has, as with Docker."""
    match item:
        case Service():
            found = {"updatestate": _word(item.update_status.state)}
            if revision := revisions.get(item.revision_id):
                found["image"] = image(revision.spec.task.container)
                if revision.spec.mode.kind is ServiceModeKind.REPLICATED:
                    found["replicas"] = str(revision.spec.mode.replicas)
            return found
        case Node():
            return {
                "state": _word(item.status.state),
                "availability": _word(item.spec.availability),
                "role": _word(item.role),
            }
        case _:
            return {}


_SPECS: Mapping[type, Callable[[Any], object]] = {
    Service: lambda service: (service.revision_id, service.stopped),
    Node: lambda node: node.spec,
    StoredFile: lambda file: (file.spec, file.versions),
}
"""What else makes a change an event."""


def _differences(before: Any, after: Any, revisions: Mapping[str, Revision]) -> dict[str, str] | None:
    """Return the old and new values of what has changed, and None if nothing that people care for has."""
    found = dict[str, str]()
    old, new = _notable(before, revisions), _notable(after, revisions)
    for name in old.keys() & new.keys():
        if old[name] != new[name]:
            found |= {
                f"{name}.{when}": each[name] for when, each in (("old", old), ("new", new)) if each[name]
            }
    spec = _SPECS.get(type(after), lambda _: None)
    return found if found or spec(before) != spec(after) else None


def _word(state: Any) -> str:
    return "" if not state and state.name == "NONE" else str(state.name).lower()


def _matches(event: DockerEvent, filters: DockerFilters) -> bool:
    """Check the filters. An object is given by the beginning of its id or name, and `health_status` has more words."""
    attributes = event.Actor.Attributes
    names = (event.Actor.ID, attributes.get("name", ""))
    image = attributes.get("image", "") if event.Type == "container" else ""
    has: Mapping[str, tuple[str, ...]] = {
        "type": (event.Type,),
        "event": (event.Action, event.Action.partition(":")[0]),
        "scope": (event.scope,),
        "image": (image, image.partition("@")[0], image.partition("@")[0].rpartition(":")[0]),
    }
    return labelled(filters, "label", attributes) and all(
        any(name.startswith(tuple(values)) for name in names)
        if key == event.Type
        else any(value in has.get(key, ()) for value in values)
        for key, values in filters.items()
        if key != "label"
    )


def time_range(query: Mapping[str, str]) -> tuple[int, int]:
    """Return `since` and `until` of a request for events, or 0 for one that is not given.

    So the time 0 becomes 1 ns. As with Docker, `until` alone begins with the oldest event.
    """
    texts = (query.get(name, "") for name in ("since", "until"))
    since, until = (0 if _UNSET_TIME.fullmatch(text) else max(1, time_ns(text)) for text in texts)
    return since or min(1, until), until


def time_ns(text: str) -> int:
    """Parse a time such as `1795217021.000000005`, in seconds since 1970, or an RFC 3339 date. Nothing is 0.

    Times before 1970 mean the beginning, as with Docker.
    """
    if re.match(r"\d{4}-", text):
        return max(0, since_ns(text, 0))
    seconds, _, fraction = text.removeprefix("-").partition(".")
    digits_max = 19 if text.startswith("-") else 10  # Go's time without a value is in the year 1
    if not re.fullmatch(rf"\d{{0,{digits_max}}}", seconds) or not re.fullmatch(r"\d*", fraction):
        raise InvalidArgument(f"invalid time {text!r}; write seconds since 1970")
    return 0 if text.startswith("-") else int(seconds or 0) * 1_000_000_000 + int(f"{fraction:0<9}"[:9])
