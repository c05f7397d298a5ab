"""Finds the DNS names that services of a stack share with other services, where a task can see both.

A task gets the answer of its own stack (`agent.dns.view`). So a clash is no error, but people may have meant the other
service, and tasks of a third stack have no such rule.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator

from covey.model.names import listed
from covey.model.objects import Service
from covey.model.specs import ServiceSpec
from covey.model.stacks import stack_of
from covey.model.updates.stable_revision import current_revision
from manager.store.view import View


def clash_warnings(
    view: View, stack: str, before: Collection[ServiceSpec], after: Collection[ServiceSpec]
) -> Iterator[str]:
    """Warn of the clashes that a deploy creates. `before` and `after` are the stored specs of the stack's services."""
    specs = (current_revision(view, each).spec for each in view.all(Service) if not each.pending_delete)
    others = [each for each in specs if stack_of(each.labels) != stack and each.one_off is None]
    created = sorted(_clashes(after, others) - _clashes(before, others))
    by_name = defaultdict[str, list[str]](list)
    for name, service in created:
        by_name[name].append(service)
    for name, services in by_name.items():
        yield (
            f"the name {name} of stack {stack} is also a name of {listed(services)}, on a network that they share; "
            "a stack reaches its own service by it, so use a service's full name to reach another one"
        )


def _clashes(own: Collection[ServiceSpec], others: Collection[ServiceSpec]) -> set[tuple[str, str]]:
    """Return each name with the other service that has it, if a service of either's stack can see both."""
    networks_by_name = defaultdict[str, set[str]](set)
    for spec in own:
        for name, network in _names(spec):
            networks_by_name[name].add(network)
    seen = defaultdict[str, set[frozenset[str]]](set)  # the networks of each service, by stack
    for spec in others:
        if stack := stack_of(spec.labels):
            seen[stack].add(_networks(spec))
    seen_by_own = set(map(_networks, own))
    return {
        (name, other.name)
        for other in others
        for name, network in _names(other)
        if name in networks_by_name
        and any(
            network in networks and not networks.isdisjoint(networks_by_name[name])
            for networks in seen_by_own | seen[stack_of(other.labels)]
        )
    }


def _networks(spec: ServiceSpec) -> frozenset[str]:
    return frozenset(each.target for each in spec.task.networks)


def _names(spec: ServiceSpec) -> Iterable[tuple[str, str]]:
    """Return the names of a service, each with a network on which it has it. What a template gives is not known here."""
    hostname = spec.task.container.hostname
    return (
        (name.lower(), each.target)
        for each in spec.task.networks
        for name in (spec.name, *each.aliases, hostname)
        if name and "{{" not in name
    )
