"""The network `bridge` of this node, whose subnets and containers only its agent knows."""

# shell: asks the agent of this node

from aiohttp import web

from covey.client.node_containers import node_containers
from covey.errors import Unavailable

from ..http_answers import json_answer
from .local_request import LocalRequest, LocalRoute
from .node_state import bridge_network


async def _inspect(request: LocalRequest) -> web.StreamResponse:
    try:
        containers = await request.list_containers(waits=False)
    except Unavailable:  # clients also ask only to learn that the network exists
        containers = []
    return json_answer(200, bridge_network(node_containers(containers)))


ROUTES: tuple[LocalRoute, ...] = (("GET", "/networks/bridge", _inspect),)
