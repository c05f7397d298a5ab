"""What the cluster's setting of encryption does to its networks, to joins, and to the list of problems."""

import pytest
from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.feature_level import FEATURE_LEVEL
from covey.model.networks.network_options import encrypted
from covey.model.objects import (
    Cluster,
    JoinSecrets,
    Network,
    Node,
    NodeDescription,
    NodeNetworking,
    NodeStatus,
    RootCa,
)
from covey.model.specs import ClusterSpec, NetworkSpec
from covey.model.states import Availability, NodeRole, NodeState
from covey.problems import encryption
from covey.problems.facts import ProblemFacts
from manager.ca.admission import admit, join_token
from manager.control.networks.encryption import is_vpn_unnoticed, require_able_nodes, set_protection
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.tables import Tables
from node.new_cluster import with_default_encryption

NETWORKS = (
    Network(id="a", spec=NetworkSpec("app", options={"mtu": "1400"})),
    Network(id="l", spec=NetworkSpec("lan", driver="macvlan")),
    Network(id="v", spec=NetworkSpec("vault", options={"encrypted": ""})),
)
VPN = ClusterSpec(encrypt_networks=False, over_vpn=True)
ENCRYPTING = ClusterSpec(encrypt_networks=True)


def node(name: str, *, by: str = "kernel", on_vpn: bool = False, level: int = FEATURE_LEVEL) -> Node:
    networking = NodeNetworking(encryption=by, on_vpn=on_vpn)
    description = NodeDescription(
        hostname=name, data_address="192.0.2.1", networking=networking, feature_level=level
    )
    return Node(id=name, description=description, status=NodeStatus(state=NodeState.READY))


def cluster(spec: ClusterSpec, *nodes: Node) -> Draft:
    draft, secrets = Draft(Tables()), JoinSecrets(worker="w" * 25, manager="m" * 25)
    root = RootCa(digest="d" * 50)
    draft.put(Cluster(id="c", spec=spec, feature_level=FEATURE_LEVEL, root_ca=root, join_secrets=secrets))
    for each in (*nodes, *NETWORKS):
        draft.put(each)
    return draft


def problems(draft: Draft) -> list[str]:
    facts = ProblemFacts(draft, 0)
    return [each.key for each in (*encryption.plain_networks(facts), *encryption.unprotected_nodes(facts))]


def join(draft: Draft, level: int = FEATURE_LEVEL) -> None:
    token = str(join_token(get_cluster(draft), NodeRole.WORKER))
    admit(draft, token, "n" * 25, "new", Availability.ACTIVE, level)


def test_a_new_cluster_encrypts_unless_a_vpn_does_or_the_user_has_chosen() -> None:
    assert with_default_encryption(ClusterSpec(), on_vpn=False) == ENCRYPTING
    assert with_default_encryption(ClusterSpec(), on_vpn=True) == VPN
    for chosen in (ENCRYPTING, ClusterSpec(encrypt_networks=False)):
        assert with_default_encryption(chosen, on_vpn=True) == chosen


def test_the_way_back_takes_only_what_the_cluster_has_added() -> None:
    draft = cluster(ClusterSpec())
    set_protection(draft, encrypts=True)
    assert [encrypted(each.spec.options) for each in draft.all(Network)] == [True, False, True]
    set_protection(draft, encrypts=False, over_vpn=True)
    assert [each.protection for each in draft.all(Network)] == ["vpn", "", ""]
    set_protection(draft, encrypts=False)
    assert [(each.spec, each.protection) for each in draft.all(Network)] == [
        (each.spec, "") for each in NETWORKS
    ]


def test_a_switch_needs_all_nodes_up_and_able_unless_there_is_one() -> None:
    require_able_nodes([node("m1", by="")])
    with pytest.raises(FailedPrecondition, match="w1 cannot encrypt"):
        require_able_nodes([node("m1"), node("w1", by="")])
    with pytest.raises(FailedPrecondition, match="bring back or remove w1"):
        require_able_nodes([node("m1"), replace(node("w1"), status=NodeStatus(state=NodeState.DOWN))])


def test_no_host_joins_a_single_node_that_cannot_encrypt() -> None:
    with pytest.raises(FailedPrecondition, match="which m1 cannot do"):
        join(cluster(ENCRYPTING, node("m1", by="")))
    join(cluster(ENCRYPTING, node("m1")))
    join(cluster(ENCRYPTING, node("m1"), node("w1", by="")))
    join(cluster(VPN, node("m1", by="")))


def test_a_cluster_in_a_vpn_takes_no_host_that_would_not_check_its_data_path() -> None:
    with pytest.raises(FailedPrecondition, match="upgrade that host"):
        join(cluster(VPN, node("m1")), level=8)


def test_plaintext_between_nodes_is_a_problem_until_somebody_chooses() -> None:
    assert problems(cluster(ClusterSpec(), node("m1"), node("w1"))) == ["plain-networks"]
    assert problems(cluster(ClusterSpec(), node("m1"))) == []
    assert problems(cluster(ClusterSpec(encrypt_networks=False), node("m1"), node("w1"))) == []
    assert problems(cluster(ClusterSpec(), node("m1"), node("w1", level=8))) == [], "it cannot switch yet"


def test_a_node_that_cannot_protect_its_traffic_is_a_problem() -> None:
    assert problems(cluster(ENCRYPTING, node("m1"), node("w1", by=""))) == ["node-unprotected:w1"]
    assert problems(cluster(ENCRYPTING, node("m1", by=""))) == []
    assert problems(cluster(VPN, node("m1", on_vpn=True), node("w1"))) == ["node-unprotected:w1"]


def test_an_upgraded_cluster_relies_on_a_vpn_that_all_its_nodes_use() -> None:
    inside = node("m1", on_vpn=True), node("w1", on_vpn=True)
    assert is_vpn_unnoticed(cluster(ClusterSpec(), *inside))
    assert not is_vpn_unnoticed(cluster(ClusterSpec(), *inside, node("w2")))
    assert not is_vpn_unnoticed(cluster(ClusterSpec(encrypt_networks=False), *inside))
