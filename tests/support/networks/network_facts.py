"""What a node knows of a network with one service."""

from dataclasses import replace as with_

from agent.network.desired import NetworkFacts
from agent.network.desired.facts import NetworkHostInfo
from agent.network.desired.gateway import choose
from agent.network.networks import Attachment, Sandbox
from covey.model.networks.tables import EndpointRow, NetworkTable, ServiceRow
from covey.model.objects import Endpoint, Network, Subnet
from covey.model.specs import NetworkSpec
from covey.model.states import EndpointState

NETWORK = Network("net", spec=NetworkSpec(name="net"), vni=4096, subnets=(Subnet("10.1.0.0/29"),))
VIP, ENDPOINT_ADDRESS = "10.1.0.6", "10.1.0.5"


def facts(known: NetworkFacts | None, id: str, state: EndpointState, node: str) -> NetworkFacts:
    """A node with a task, and a service with one endpoint, computed from an earlier table."""
    row = EndpointRow(id, 5, (ENDPOINT_ADDRESS,), node, "192.0.2.9", state, f"t-{id}", service_id="web")
    table = NetworkTable("net", endpoints=(row,), services=(ServiceRow("web", virtual_ips=(VIP,)),))
    boxes = {"me": Sandbox("me", (Attachment(NETWORK, Endpoint("e-me", addresses=("10.1.0.2",))),))}
    if node == "n1":
        own = Endpoint(id, number=5, addresses=(ENDPOINT_ADDRESS,))
        boxes[f"t-{id}"] = Sandbox(f"t-{id}", (Attachment(NETWORK, own),))
    first = known or NetworkFacts(NetworkHostInfo("n1", "192.0.2.1", 1500), choose([]), {"net": NETWORK})
    return with_(first, tables={"net": table}, sandboxes=boxes)
