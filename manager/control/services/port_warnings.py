"""Warns of firewalls on nodes that keep the published ports of a new service from answering. Pure."""

from collections import defaultdict

from covey.model.names import node_name
from covey.model.objects import Node
from covey.model.specs import ServiceSpec
from covey.model.states import NodeState
from manager.store.view import BY_REMARK, View

_FIREWALL = ("error (firewall)", "warning (firewall)")
"""How remarks of nodes begin that are about a firewall (`agent.network.host_problems`)."""


def port_warnings(view: View, spec: ServiceSpec) -> list[str]:
    """List what nodes report of their firewalls, if the service publishes ports. Each text names the remedy."""
    if not spec.endpoint.ports:
        return []
    nodes = defaultdict[str, list[str]](list)
    found = {node.id: node for kind in _FIREWALL for node in view.find(Node, BY_REMARK, kind)}
    for _, node in sorted(found.items()):
        for remark in node.description.networking.remarks if node.status.state is NodeState.READY else ():
            kind, _, text = remark.partition(": ")
            if kind in _FIREWALL:
                nodes[text].append(node_name(node))
    return [f"on {', '.join(names)}: {text}" for text, names in nodes.items()]
