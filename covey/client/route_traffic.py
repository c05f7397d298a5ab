"""Asks the nodes what their proxies have served."""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from covey.errors import CoveyError
from covey.model.nodes.conditions import should_serve_routes
from covey.model.objects import Node
from covey.model.states import NodeState
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.route_traffic_pb2 import ReadRouteTraffic, RouteTraffic, RouteTrafficList
from covey.wire.channel import Channel

from .all_nodes import ask_nodes


class NodeTraffic(NamedTuple):
    """The figures of one node by host and path, or why it gave none. They begin at 0 when its proxy starts."""

    node: Node
    at_ns: int
    routes: Mapping[str, RouteTraffic]
    error: CoveyError | None


async def read_route_traffic(
    channel: Channel, nodes: Iterable[Node], most_s: float = 2.0
) -> list[NodeTraffic]:
    """Ask those of the nodes that are ready and serve routes; each has `most_s` to answer."""
    asked = (node for node in nodes if node.status.state is NodeState.READY and should_serve_routes(node))
    found = list[NodeTraffic]()
    for answer in await ask_nodes(
        channel, asked, NodeCallRequest(read_route_traffic=ReadRouteTraffic()), most_s=most_s
    ):
        traffic = answer.responses[-1].route_traffic if answer.responses else RouteTrafficList()
        routes = {each.host + each.path: each for each in traffic.routes}
        found.append(NodeTraffic(answer.node, traffic.at_ns, routes, answer.error))
    return found
