"""The list of networks and one network, with what the nodes' probes have found."""

# shell: asks the leader what the nodes of a network have applied

from collections import defaultdict
from collections.abc import Collection, Sequence
from typing import NamedTuple

from covey import limits
from covey.errors import NotFound
from covey.model.networks import network_options
from covey.model.nodes.conditions import TUNNEL_BLOCKED, TUNNEL_MTU, ConditionInEffect, in_effect
from covey.model.objects import Endpoint, Network
from covey.model.states import EndpointState, NodeState
from covey.wording.networks import follower_row, state_text

from ...read_model import StateTables
from ..page import Html, Visit
from .states import TONES, Standing, by_name

_BACKENDS = 20  # of one service


class ShownNetwork(NamedTuple):
    """A network, and the broken paths between its nodes."""

    network: Network
    standing: Standing
    encrypted: bool
    tasks: int
    node_ids: Collection[str]
    broken: Sequence[ConditionInEffect]


def _shown_networks(tables: StateTables, wanted: Sequence[Network]) -> list[ShownNetwork]:
    endpoints = defaultdict[str, list[Endpoint]](list)
    for endpoint in tables.endpoint.values():
        endpoints[endpoint.network_id].append(endpoint)
    paths = _broken_paths(tables)
    return [_shown(item, endpoints[item.id], paths) for item in wanted]


def _broken_paths(tables: StateTables) -> list[ConditionInEffect]:
    return [each for each in in_effect(tables.node.values()) if each.peer is not None]


def _shown(item: Network, endpoints: Sequence[Endpoint], paths: Sequence[ConditionInEffect]) -> ShownNetwork:
    node_ids = {each.node_id for each in endpoints if each.node_id}
    encrypted, tasks = network_options.encrypted(item.spec.options), sum(bool(e.task_id) for e in endpoints)
    broken = [
        each
        for each in paths
        if item.spec.driver == network_options.OVERLAY
        and {each.node.id, each.condition.peer_id} <= node_ids
        and (each.condition.kind in (TUNNEL_BLOCKED, TUNNEL_MTU)) == encrypted
    ]
    word = state_text(item, tasks).capitalize()
    if item.allocation_error:
        standing = Standing("bad", "Blocked")
    elif broken:
        standing = Standing("bad", "Broken paths")
    else:
        standing = Standing("ok" if word == "Ready" else "idle" if item.spec.config_only else "busy", word)
    return ShownNetwork(item, standing, encrypted, tasks, node_ids, broken)


def _probes(
    tables: StateTables, node_ids: Collection[str], broken: Sequence[ConditionInEffect]
) -> dict[str, object]:
    """Return the values of the macro `probes`. Nodes that are down, or of earlier releases, are not probed."""
    nodes = [tables.node[id] for id in node_ids if id in tables.node]
    ready = [node for node in nodes if node.status.state is NodeState.READY]
    return {
        "nodes": len(nodes),
        "probed": sum(node.description.networking.answers_probes for node in ready),
        "broken": broken[: limits.conditions_shown_max],
        "more": len(broken[limits.conditions_shown_max :]),
    }


def networks(visit: Visit) -> Html:
    """List the networks."""
    tables = visit.tables
    found = sorted(tables.network.values(), key=lambda each: by_name(each.spec.name))
    wanted = [each for each in found if visit.wants(each.spec.name, *(s.cidr for s in each.subnets))]
    ordered = visit.ordered(
        _shown_networks(tables, wanted),
        name=lambda each: by_name(each.network.spec.name),
        state=lambda each: TONES.index(each.standing.tone),
        tasks=lambda each: each.tasks,
        nodes=lambda each: len(each.node_ids),
    )
    paged = visit.paged(ordered)
    probes = _probes(tables, tables.node, _broken_paths(tables))
    return Html("networks.html", paged=paged, rows=paged.rows, probes=probes)


async def network(visit: Visit) -> Html:
    """Show a network as `covey network inspect --pretty` does. Nodes that are behind come first."""
    name = visit.match["name"]
    item = next((each for each in visit.tables.network.values() if each.spec.name == name), None)
    if item is None:
        raise NotFound(f"there is no network {name!r}")
    (shown,) = _shown_networks(visit.tables, [item])
    probes = _probes(visit.tables, shown.node_ids, shown.broken)
    truth = await visit.client().inspect_network(item.id)
    followers = sorted(
        truth.nodes, key=lambda n: (n.connected and not n.behind_entries, by_name(n.node_name))
    )
    services = sorted(truth.services, key=lambda each: by_name(each.name))
    return Html(
        "network.html",
        shown=shown,
        probes=probes if item.spec.driver == network_options.OVERLAY else None,
        removal=truth.removal,
        paged=visit.paged(services, limits.dashboard_page_rows // 4),
        backends=_BACKENDS,
        backend_tones={
            EndpointState.ACTIVE: "ok",
            EndpointState.JOINING: "busy",
            EndpointState.DRAINING: "idle",
        },
        followers=[(each, follower_row(each)) for each in followers[: limits.dashboard_page_rows]],
        more_followers=len(followers[limits.dashboard_page_rows :]),
    )
