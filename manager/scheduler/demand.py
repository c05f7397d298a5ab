"""What a task needs of a node, and what it reserves on the node that it has."""

from collections import Counter

from msgspec import Struct
from msgspec.structs import replace

from covey.model.objects import Revision, Service, Task
from covey.model.one_offs import follows_docker
from covey.model.placement.placement_rules import full_names
from covey.model.quantity import mebibytes_text, memory_text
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

    def plus(self, other: "Demand") -> "Demand":
        """Return this demand with the reservations of another added."""
        generic = Counter(dict(self.generic)) + Counter(dict(other.generic))
        return replace(
            self,
            nano_cpus=self.nano_cpus + other.nano_cpus,
            memory_bytes=self.memory_bytes + other.memory_bytes,
            generic=tuple(sorted(generic.items())),
        )


class Reservation(Struct, frozen=True, gc=False):
    """What one task has of its node. `active` tasks are meant to run; others still have to stop."""

    node_id: str
    service_id: str
    slot: int
    active: bool
    demand: Demand
    generic: tuple[GenericResource, ...] = ()


def demand_of(revision: Revision, service: Service | None) -> Demand:
    """Say what a task of `revision` needs. Ports without a number have the one the service was given.

    A container of Docker's clients takes its ports when it is started, which `check_host_ports` allows.
    """
    waits = service is not None and service.unstarted and follows_docker(revision.spec)
    reserved = revision.spec.task.resources.reservations
    ports = [
        (port.protocol, port.published_port, port.published_address)
        for port in with_numbers(revision.spec.endpoint.ports, service)
        if port.publish_mode is PublishMode.HOST and port.published_port and not waits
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


def format_cpus(nano_cpus: int) -> str:
    """Write a number of CPUs."""
    text = f"{nano_cpus / 1e9:.3f}".rstrip("0")
    return text + "0" if text.endswith(".") else text


def format_distinct(needed: int, free: int) -> tuple[str, str]:
    """Write two amounts of memory so exactly that they look different."""
    texts = memory_text(needed), memory_text(free)
    if texts[0] != texts[1]:
        return texts
    texts = mebibytes_text(needed), mebibytes_text(free)
    return texts if texts[0] != texts[1] else (f"{needed} bytes", f"{free} bytes")
