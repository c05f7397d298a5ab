"""What a task needs of a node, and what it reserves on the node that it has."""

from collections import Counter

from msgspec import Struct

from covey.model.objects import Revision, Service, Task
from covey.model.placement_rules import full_names
from covey.model.specs import GenericResource
from covey.model.states import Protocol, PublishMode, TaskState
from manager.allocator.ports import with_numbers

_ASSIGNED, _COMPLETE = TaskState.ASSIGNED, TaskState.COMPLETE  # enum lookups are slow

HostPort = tuple[Protocol, int, str]
"""A port of a node: its protocol, its number, and the one address it is published on, or "" for all."""


class Demand(Struct, frozen=True, gc=False):
    """What each task of a revision reserves.

    `ports` are the node's own ports it publishes on, `generic` the kinds of generic resources and how many.
    `away_from` are the names of the services that it would rather not share a node with.
    """

    nano_cpus: int = 0
    memory_bytes: int = 0
    ports: tuple[HostPort, ...] = ()
    generic: tuple[tuple[str, int], ...] = ()
    away_from: tuple[str, ...] = ()


class Reservation(Struct, frozen=True, gc=False):
    """What one task has of its node. `active` tasks are meant to run; others still have to stop."""

    node_id: str
    service_id: str
    slot: int
    active: bool
    demand: Demand
    generic: tuple[GenericResource, ...] = ()


def demand_of(revision: Revision, service: Service | None) -> Demand:
    """Say what a task of `revision` needs. Ports without a number have the one the service was given."""
    reserved = revision.spec.task.resources.reservations
    ports = [
        (port.protocol, port.published_port, port.published_address)
        for port in with_numbers(revision.spec.endpoint.ports, service)
        if port.publish_mode is PublishMode.HOST and port.published_port
    ]
    generic = Counter[str]()
    for each in reserved.generic:
        generic[each.kind] += each.count
    rules = revision.spec.task.placement.rules
    away = tuple(each for name in rules.away for each in full_names(revision.spec, name)) if rules else ()
    return Demand(
        reserved.nano_cpus,
        reserved.memory_bytes,
        tuple(dict.fromkeys(ports)),
        tuple(sorted(generic.items())),
        away,
    )


def occupies_node(task: Task) -> bool:
    """Tell whether a task uses resources of its node: it was assigned, and has not ended."""
    return bool(task.node_id) and _ASSIGNED <= task.status.state < _COMPLETE
