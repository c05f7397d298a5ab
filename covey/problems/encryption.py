"""Problems with the protection of the traffic between nodes."""

from collections.abc import Iterator

from covey.feature_level import ENCRYPTION_SWITCH
from covey.model.names import node_name
from covey.model.networks.encryption import ENCRYPT_COMMAND, PLAIN_COMMAND, cannot_encrypt
from covey.model.objects import Node
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity
from covey.model.states import NodeState
from covey.version_gate import older

from .facts import ProblemFacts


def plain_networks(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Say that a cluster of an earlier release sends plaintext between its nodes, once it can switch."""
    is_unchosen = facts.cluster.spec.encrypt_networks is None and len(facts.nodes) > 1
    if not is_unchosen or older(ENCRYPTION_SWITCH, facts.nodes):
        return
    if not all(each.description.networking.on_vpn for each in facts.nodes):
        yield ClusterProblem(
            ProblemKind.PLAIN_NETWORKS,
            ProblemKind.PLAIN_NETWORKS,
            ProblemSeverity.WARNING,
            "Traffic between nodes is not encrypted",
            "anybody on the path between two nodes can read and forge what tasks send, including HTTPS requests",
            f"`{ENCRYPT_COMMAND}` encrypts it without restarting a task. If you trust the network between the nodes, "
            f"`{PLAIN_COMMAND}` keeps it as it is",
        )


def unprotected_nodes(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the nodes that are cut off from the overlay networks, because they cannot protect them."""
    spec, nodes = facts.cluster.spec, facts.nodes if len(facts.nodes) > 1 else ()
    for node in (each for each in nodes if each.status.state is NodeState.READY):
        if spec.encrypt_networks and cannot_encrypt(node):
            remedy = (
                f"`covey node inspect --pretty {node.id}` shows why; correct that, and restart coveyd there"
            )
            yield _cut_off(node, "cannot encrypt", remedy)
        elif spec.over_vpn and not node.description.networking.on_vpn:
            remedy = "there, name the VPN's interface: `covey node set-address --data-path-addr INTERFACE`"
            yield _cut_off(
                node, f"sends from {node.description.data_address}, which is not in the VPN", remedy
            )


def _cut_off(node: Node, cause: str, remedy: str) -> ClusterProblem:
    return ClusterProblem(
        f"{ProblemKind.NODE_UNPROTECTED}:{node.id}",
        ProblemKind.NODE_UNPROTECTED,
        ProblemSeverity.CRITICAL,
        f"Node {node_name(node)} is cut off from the overlay networks",
        f"{node_name(node)} {cause}, and nothing is sent in plaintext instead",
        remedy,
        node_id=node.id,
    )
