"""Options that all nodes must know, and what a node of an older release is not sent. Pure.

Every node serves every route and published port. An older agent drops the fields that it does not know, and would serve
them without their options. So a field that changes how they are served declares which of them it `withholds`
(`covey.option.Option`), both in `EndpointSpec` and in `ServiceRow`, or in `HttpRoute`. From that follows:

* `require_upgraded_nodes` refuses it while an older node is in the cluster, even one that is down;
* `without_withheld` keeps the ports, and all routes of the host, from an older node that joins later;
* `withheld_texts` names such nodes.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL, WILDCARD_HOSTS, Feature, FeatureScope
from covey.model.names import listed, node_name
from covey.model.objects import Node
from covey.model.routes import is_wildcard
from covey.model.specs import EndpointSpec, HttpRoute, PortConfig
from covey.model.tables import ServiceRow
from covey.option import Option, fields_of
from covey.version_gate import refusal

Exposed = EndpointSpec | ServiceRow
"""What has the routes and ports of a service."""


class Withheld(NamedTuple):
    """A host or a port that an older node must not serve, and the name of the option that it does not know."""

    what: str | PortConfig
    option: str


def withheld(exposed: Exposed, level: int) -> list[Withheld]:
    """List the hosts and ports of a service that a node of this feature level must not serve."""
    found = [
        Withheld(route.host, option)
        for route in exposed.routes
        for option in (*_unknown(exposed, "routes", level), *_unknown(route, "routes", level))
    ]
    if level < WILDCARD_HOSTS.level:
        found += [
            Withheld(each.host, WILDCARD_HOSTS.name) for each in exposed.routes if is_wildcard(each.host)
        ]
    return found + [
        Withheld(port, option) for option in _unknown(exposed, "ports", level) for port in exposed.ports
    ]


def _withholds(option: Option) -> bool:
    return bool(option.withholds)


def _unknown(value: Exposed | HttpRoute, kind: str, level: int) -> list[str]:
    return [
        field.label
        for field in fields_of(type(value), _withholds)
        if kind in field.option.withholds
        and field.option.since > level
        and getattr(value, field.name) != field.default
    ]


def require_upgraded_nodes(nodes: Iterable[Node], wanted: EndpointSpec, before: EndpointSpec) -> None:
    """Raise `FailedPrecondition` if a change gives a host or port an option that a node does not know.

    A service that has such an option can be updated in other ways after an older node has joined.
    """
    if not set(withheld(wanted, 1)) - set(withheld(before, 1)):
        return
    options, names = set[str](), list[str]()
    for level, older in _older_by_level(nodes).items():
        if added := set(withheld(wanted, level)) - set(withheld(before, level)):
            options.update(each.option for each in added)
            names += older
    if names:
        raise refusal(Feature(FEATURE_LEVEL, " and ".join(sorted(options))), names, FeatureScope.ALL_NODES)


def without_withheld(rows: Sequence[ServiceRow], level: int) -> tuple[ServiceRow, ...]:
    """Return all services of a table as a node of this level gets them.

    It gets no route of a withheld host, whichever service has it: a shorter prefix would take the others' requests.
    """
    hosts = {each.what for row in rows for each in withheld(row, level) if isinstance(each.what, str)}

    def reduced(row: ServiceRow) -> ServiceRow:
        routes = tuple(route for route in row.routes if route.host not in hosts)
        ports = () if _unknown(row, "ports", level) else row.ports
        return row if (routes, ports) == (row.routes, row.ports) else replace(row, routes=routes, ports=ports)

    return tuple(map(reduced, rows))


def withheld_texts(nodes: Iterable[Node], services: Iterable[tuple[str, Exposed]]) -> list[str]:
    """Say which older nodes do not serve which hosts and ports of these services, each given with its name."""
    older, texts = _older_by_level(nodes), list[str]()
    services = list(services) if older else []
    for level, names in sorted(older.items()):
        found = [(name, each) for name, exposed in services for each in withheld(exposed, level)]
        whats = {each.what if isinstance(each.what, str) else f"the ports of {name}" for name, each in found}
        if found:
            texts.append(
                f"nodes with an older release do not serve {listed(sorted(whats))}, as they lack "
                f"{listed(sorted({each.option for _, each in found}))}; upgrade or remove {listed(sorted(names), 20)}"
            )
    return texts


def _older_by_level(nodes: Iterable[Node]) -> dict[int, list[str]]:
    names = defaultdict[int, list[str]](list)
    for node in nodes:
        if node.description.feature_level < FEATURE_LEVEL:
            names[node.description.feature_level].append(node_name(node))
    return names
