"""Turns changes of the cluster's state into events for people. Pure."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from msgspec import Struct

from covey.client.views import ObjectChange, StateChange, StoredObject
from covey.model.containers.limits_hit import limits_hit
from covey.model.data_reports import awaited_data, left_data, left_text
from covey.model.names import node_name
from covey.model.objects import MissingData, Network, Node, Revision, Service, StoredFile, Task
from covey.model.placement.rebalancing import ended_move
from covey.model.services.autoscaling import new_scaling
from covey.model.services.schedules import changed_runs
from covey.wording.text import date, enum_text

KINDS = ("service", "task", "node", "network", "secret", "config")


class ClusterEvent(Struct, frozen=True):
    """Something that happened to an object. `action` is create, update or remove; for a task, its new state.

    A task may also be `waiting-for-data`, have `started-without-data`, lose a process by `oom`, or end a `rebalance`;
    a service may `autoscale`, a job `run`, and a node have its `network-repaired`.
    """

    at_ns: int
    kind: str
    action: str
    id: str
    name: str
    attributes: Mapping[str, str] = {}

    def as_json(self) -> dict[str, Any]:
        """Return the event as it is printed with `--format json`."""
        return {
            "time": date(self.at_ns),
            "type": self.kind,
            "action": self.action,
            "id": self.id,
            "name": self.name,
            "attributes": dict(self.attributes),
        }

    def __str__(self) -> str:
        """Return the event as a line."""
        details = ", ".join(f"{key}={value}" for key, value in self.attributes.items())
        return f"{date(self.at_ns)} {self.kind} {self.action} {self.name}" + (
            f" ({details})" if details else ""
        )


class EventReader:
    """Reads events from changes. It knows the names of services and nodes, also of those that are gone since."""

    def __init__(self, services: Mapping[str, str], nodes: Mapping[str, str]) -> None:
        self._services = dict(services)
        self._nodes = dict(nodes)

    def read(self, change: StateChange) -> list[ClusterEvent]:
        """Return the events of a change, in the order in which its objects changed."""
        return [event for each in change.changes for event in self._events(change.at_ns, each)]

    def _events(self, at_ns: int, change: ObjectChange) -> Iterator[ClusterEvent]:
        before, after = _item(change.before), _item(change.after)
        present = after if after is not None else before
        match present:
            case Service():
                self._services[present.id] = present.name
                for run in changed_runs(before, after) if before is not None and after is not None else ():
                    told = {"run": str(run.number), "state": enum_text(run.state)}
                    yield ClusterEvent(at_ns, "service", "run", present.id, present.name, told)
            case Node():
                self._nodes[present.id] = node_name(present)
                yield from _repairs(at_ns, before, present)
            case Task():
                yield from self._task_events(at_ns, before, after) if after is not None else ()
                return
            case Revision() if scaling := new_scaling(before, after):
                told = {
                    "replicas": str(scaling.after),
                    "before": str(scaling.before),
                    "reason": scaling.reason,
                }
                yield ClusterEvent(at_ns, "service", "autoscale", present.service_id, present.spec.name, told)
                return
            case Network() | StoredFile():
                pass
            case _:
                return
        kind, name = _kind_and_name(present)
        if before is None or after is None:
            yield ClusterEvent(at_ns, kind, "create" if before is None else "remove", present.id, name)
        elif attributes := _differences(before, after):
            yield ClusterEvent(at_ns, kind, "update", present.id, name, attributes)

    def _task_events(self, at_ns: int, before: Task | None, task: Task) -> Iterator[ClusterEvent]:
        awaited, waited = awaited_data(task), before is not None and awaited_data(before) is not None
        goes_on = waited and task.node_id and task.missing_data is None  # its node has returned
        if before is None or before.status.state is not task.status.state or goes_on:
            yield self._task(at_ns, task)
        if before is not None and (kills := limits_hit(task).oom_kills - limits_hit(before).oom_kills) > 0:
            event = self._task(at_ns, task)
            told = {"node": event.attributes.get("node", ""), "killed-processes": str(kills)}
            yield ClusterEvent(at_ns, "task", "oom", task.id, event.name, told)
        if move := ended_move(before, task):
            told = {"node": move.to_node, "from": move.from_node} | (
                {"error": move.error} if move.error else {}
            )
            yield ClusterEvent(at_ns, "task", "rebalance", task.id, self._task(at_ns, task).name, told)
        if awaited is not None and not waited:
            yield self._of_data(at_ns, task, "waiting-for-data", awaited, task.status.err)
        if (left := left_data(task)) is not None and (before is None or left_data(before) is None):
            yield self._of_data(at_ns, task, "started-without-data", left, left_text(left))
        if task.files_left_on and (before is None or not before.files_left_on):
            event = self._task(at_ns, task)
            told = {
                "node": event.attributes.get("node", ""),
                "data-node": task.files_left_on,
                "message": f"the files and anonymous volumes of its last run remain on {task.files_left_on}",
            }
            yield ClusterEvent(at_ns, "task", "started-without-files", task.id, event.name, told)

    def _of_data(self, at_ns: int, task: Task, action: str, missing: MissingData, text: str) -> ClusterEvent:
        event = self._task(at_ns, task)
        node = event.attributes.get("node", missing.node_name)
        told = {"node": node, "volume": missing.volume, "data-node": missing.node_name, "message": text}
        return ClusterEvent(at_ns, "task", action, task.id, event.name, told)

    def _task(self, at_ns: int, task: Task) -> ClusterEvent:
        service = self._services.get(task.service_id, task.service_id)
        node = self._nodes.get(task.node_id, task.node_id)
        attributes = {"node": node, "error": "" if awaited_data(task) else task.status.err}
        if task.status.exit_code is not None:
            attributes["exit-code"] = str(task.status.exit_code)
        told = {key: value for key, value in attributes.items() if value}
        state = enum_text(task.status.state)
        return ClusterEvent(at_ns, "task", state, task.id, f"{service}.{task.slot or node}", told)


def _repairs(at_ns: int, before: Node | None, node: Node) -> Iterator[ClusterEvent]:
    repair = node.description.networking.last_repair
    if before is not None and repair and repair != before.description.networking.last_repair:
        yield ClusterEvent(
            at_ns, "node", "network-repaired", node.id, node_name(node), {"damage": repair.damage}
        )


def _item(stored: StoredObject | None) -> Any:
    """Return the one object that is set."""
    if stored is None:
        return None
    return next(
        (each for name in stored.__struct_fields__ if (each := getattr(stored, name)) is not None), None
    )


def _kind_and_name(item: Service | Node | Network | StoredFile) -> tuple[str, str]:
    match item:
        case Service():
            return "service", item.name
        case Node():
            return "node", node_name(item)
        case Network():
            return "network", item.spec.name
        case StoredFile():
            return item.spec.kind.name.lower(), item.spec.name


_NOTABLE: Mapping[type, Mapping[str, Callable[[Any], str]]] = {
    Service: {
        "revision": lambda service: str(service.last_revision_number),
        "update": lambda service: enum_text(service.update_status.state),
        "canaries": lambda service: (
            "none" if not service.trial else "ready" if service.trial.ready else "starting"
        ),
        "stopped": lambda service: str(service.stopped).lower(),
    },
    Node: {
        "state": lambda node: enum_text(node.status.state),
        "availability": lambda node: enum_text(node.spec.availability),
        "role": lambda node: enum_text(node.role),
        "labels": lambda node: " ".join(f"{key}={value}" for key, value in node.spec.labels.items()),
    },
    StoredFile: {"version": lambda file: str(file.versions[-1].number)},
    Network: {},
}
"""What makes a change an event: the attributes of a kind of object, by name."""


def _differences(before: Any, after: Any) -> dict[str, str]:
    """Return the new values of the notable attributes that have changed."""
    attributes = _NOTABLE[type(after)]
    return {name: value(after) for name, value in attributes.items() if value(before) != value(after)}


def matches(event: ClusterEvent, wanted: Sequence[tuple[str, str]]) -> bool:
    """Tell whether an event has, for each key of the filters, one of its values."""
    has = {
        "type": {event.kind},
        "event": {event.action},
        "id": {event.id},
        "name": {event.name, event.name.partition(".")[0]},
        "node": {event.name if event.kind == "node" else event.attributes.get("node", "")},
    }
    keys = {key for key, _ in wanted}
    return all(any(value in has[key] for other, value in wanted if other == key) for key in keys)


FILTERS = ("type", "event", "id", "name", "node")
"""The keys of filters."""
