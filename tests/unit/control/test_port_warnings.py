"""A new service with published ports comes with a warning where a node's firewall drops their packets."""

from agent.network.host_problems import HostProblem, Severity
from covey.model.objects import Node, NodeDescription, NodeNetworking, NodeStatus
from covey.model.specs import EndpointSpec, PortConfig, ServiceSpec
from covey.model.states import NodeState
from manager.control.services.notes import port_warnings
from manager.store.tables import Tables
from tests.support.planners.cluster_objects import change

DROPS = HostProblem(
    Severity.ERROR, "firewall", "iptables chain FORWARD drops packets; iptables -I DOCKER-USER ..."
)
OTHER = HostProblem(Severity.ERROR, "vxlan", "UDP port 4789 is taken")


def node(id: str, state: NodeState, *problems: HostProblem) -> Node:
    networking = NodeNetworking(remarks=tuple(map(str, problems)))
    return Node(id, description=NodeDescription(hostname=id, networking=networking), status=NodeStatus(state))


def test_firewalls_are_named_once_with_their_nodes_and_the_remedy() -> None:
    tables = Tables()
    ready = NodeState.READY
    change(tables, node("a", ready, OTHER, DROPS), node("b", ready, DROPS), node("c", NodeState.DOWN, DROPS))
    spec = ServiceSpec("web", endpoint=EndpointSpec(ports=(PortConfig(target_port=80),)))
    assert port_warnings(tables, spec) == [f"on a, b: {DROPS.text}"]
    assert port_warnings(tables, ServiceSpec("web")) == []
