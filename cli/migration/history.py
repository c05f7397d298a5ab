"""Restores what a swarm forgets when a service is stopped for the move, and compares specs. Pure.

`docker service scale NAME=0` loses the number of replicas, and deletes the tasks, which alone say where the data is and
whether the service has ended. So each export and each import passes its `History` of a service on to the next.
"""

import json
from collections.abc import Collection, Iterator
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from .exported import Json, LastRun, MountedVolume, SwarmService

STOP_CONSTRAINT = "node.id==moved-to-covey"
"""A constraint that no node meets. It stops a global service, which cannot be scaled to 0."""

ENDED = ("complete", "shutdown", "failed", "rejected", "orphaned", "remove")
"""The states of a task that runs no more."""

_ORDERED = ("Command", "Args", "Test", "Preferences")  # the lists of a spec whose order matters


class History(Struct, frozen=True):
    """The fields of the same names of a `SwarmService`, as they were last seen.

    It is stored: add fields, but do not rename them.
    """

    replicas: int = 0
    nodes: tuple[str, ...] = ()
    volumes: tuple[MountedVolume, ...] = ()
    last_run: LastRun = LastRun()
    former_nodes: tuple[str, ...] = ()


def history_of(service: SwarmService) -> History:
    """Return what is to be remembered of a service."""
    return History(
        service.replicas or 0, service.nodes, service.volumes, service.last_run, service.former_nodes
    )


def has_stop_constraint(service: SwarmService) -> bool:
    """Tell whether a spec has the constraint with which the move stops a service."""
    return STOP_CONSTRAINT in service.constraints


def before_stop(service: SwarmService, earlier: History | None) -> SwarmService:
    """Return a service as it was before it was stopped for the move, with what is known of its earlier tasks.

    A service counts as stopped if it has `STOP_CONSTRAINT`, or has 0 replicas and had more `earlier`. One that is not
    stopped keeps its spec.
    """
    spec, is_stopped = service.spec, service.is_stopped
    if has_stop_constraint(service):
        task = spec["TaskTemplate"]
        placement = {
            **task["Placement"],
            "Constraints": [each for each in service.constraints if each != STOP_CONSTRAINT],
        }
        spec, is_stopped = {**spec, "TaskTemplate": {**task, "Placement": placement}}, True
    if earlier is None:
        return replace(service, spec=spec, is_stopped=is_stopped)
    service = replace(service, last_run=_newer_run(service.last_run, earlier.last_run))
    if service.replicas == 0 and earlier.replicas:
        mode = {"Replicated": {"Replicas": service.previous_replicas or earlier.replicas}}
        spec, is_stopped = {**spec, "Mode": mode}, True
    if is_stopped or not service.nodes:
        service = replace(
            service,
            nodes=_all_nodes(service.nodes, earlier.nodes),
            volumes=tuple(_with_earlier_volumes(service, earlier)),
        )
    former = {*service.former_nodes, *earlier.former_nodes, *earlier.nodes} - {*service.nodes}
    return replace(service, spec=spec, is_stopped=is_stopped, former_nodes=tuple(sorted(former)))


def _all_nodes(shown: tuple[str, ...], earlier: Collection[str]) -> tuple[str, ...]:
    """A service that is being stopped shows only some of its nodes. If it shows a new one, its tasks have moved."""
    return tuple(sorted(earlier)) if {*shown} <= {*earlier} else shown


def _newer_run(one: LastRun, other: LastRun) -> LastRun:
    """Return the state with the higher index, corrected by what the older state shows."""
    first, last = (other, one) if one.index >= other.index else (one, other)
    # Tasks that were seen running and were then shut down, as by a drain, are still meant to run.
    if last.was_interrupted and first.index and not first.has_ended:
        last = replace(last, has_ended=False)
    return replace(last, image=last.image or (first.image if first.index == last.index else ""))


def _with_earlier_volumes(service: SwarmService, earlier: History) -> Iterator[MountedVolume]:
    """Yield the volumes of a service, with the names and nodes that only its deleted tasks showed."""
    for mount in service.volumes:
        if "{{" in mount.name:  # a template that could not be filled in, as the tasks are gone
            yield from [each for each in earlier.volumes if each.target == mount.target] or [mount]
        else:
            nodes = {node for each in earlier.volumes if each.name == mount.name for node in each.nodes}
            yield replace(mount, nodes=_all_nodes(mount.nodes, nodes))
    targets = {each.target for each in service.volumes}
    yield from (each for each in earlier.volumes if each.anonymous and each.target not in targets)


def changed_settings(one: SwarmService, other: SwarmService) -> list[str]:
    """Name the settings in which two specs differ, such as `Image` and `Env`."""
    first, second = settings_of(one), settings_of(other)
    return sorted(name for name in first.keys() | second.keys() if first.get(name) != second.get(name))


def settings_of(service: SwarmService) -> Json:
    """Return the settings of a spec by name, in a form that can be compared across a `docker service update`.

    That command sorts lists and fills in empty objects, even in settings that it is not told to change.
    """
    task = dict(service.spec["TaskTemplate"])
    container = task.pop("ContainerSpec", {})
    found = {**service.spec, **task, **container, "Labels": service.spec.get("Labels"), "TaskTemplate": None}
    return dict(_normalized({**found, "ContainerLabels": container.get("Labels")}))


def _normalized(value: Any, name: str = "") -> Any:
    """Drop empty values and sort lists, at all depths. `name` is the key under which `value` stands."""
    if isinstance(value, dict):
        if name.endswith("Labels"):  # a label with an empty value still counts
            return value
        return {key: kept for key, each in value.items() if (kept := _normalized(each, key))}
    if isinstance(value, list):
        items = [_normalized(each) for each in value]
        return items if name in _ORDERED else sorted(items, key=lambda each: json.dumps(each, sort_keys=True))
    return value
