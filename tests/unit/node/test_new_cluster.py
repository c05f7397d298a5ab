from pathlib import Path
from random import Random

import pytest

from covey import limits
from covey.errors import Corrupt, InvalidArgument
from covey.identity import new_key, parse_token, root_digest
from covey.model.cluster import bootstrap
from covey.model.states import Availability, NodeRole
from manager.ca.admission import join_token
from node.new_cluster import NewCluster, cluster_spec, create_cluster, pools_beside

NOW_NS = 1_700_000_000_000_000_000


@pytest.fixture(scope="module")
def new_cluster() -> NewCluster:
    return create_cluster(cluster_spec((), 0, 0), new_key(), "m1", Availability.ACTIVE, Random(7), NOW_NS)


def test_the_objects_of_a_new_cluster_match(new_cluster: NewCluster) -> None:
    first, identity = new_cluster.bootstrap, new_cluster.identity.identity
    assert first.cluster.id == identity.cluster_id
    assert first.node.id == identity.node_id
    assert first.node.role is first.node.spec.role is identity.role is NodeRole.MANAGER
    assert first.node.description.hostname == "m1"
    assert first.cluster.root_ca.digest == root_digest(new_cluster.identity.root_pem)
    assert first.ingress.spec.ingress
    assert len({first.cluster.id, first.node.id, first.ingress.id}) == 3


def test_the_tokens_of_a_new_cluster_are_valid(new_cluster: NewCluster) -> None:
    cluster = new_cluster.bootstrap.cluster
    tokens = {str(join_token(cluster, role)) for role in NodeRole}
    assert len(tokens) == 2
    assert {parse_token(token).digest for token in tokens} == {cluster.root_ca.digest}


def test_the_manager_can_read_what_coveyd_writes(new_cluster: NewCluster, tmp_path: Path) -> None:
    path = bootstrap.path_in(tmp_path)
    assert bootstrap.load(path) is None
    path.parent.mkdir()
    path.write_bytes(bootstrap.encode(new_cluster.bootstrap))
    assert bootstrap.load(path) == new_cluster.bootstrap
    path.write_bytes(bootstrap.encode(new_cluster.bootstrap)[:-5])
    with pytest.raises(Corrupt, match=str(path)):
        bootstrap.load(path)


def test_the_ingress_network_uses_the_users_address_pools() -> None:
    spec = cluster_spec(("172.30.0.0/16",), 0, 0)
    made = create_cluster(spec, new_key(), "m1", Availability.ACTIVE, Random(7), NOW_NS)
    assert made.bootstrap.ingress.spec.ipam == ()


def test_address_pools_can_be_ipv4_and_ipv6() -> None:
    spec = cluster_spec(("fd00:5::/48", "172.30.0.0/16"), 0, 0)
    assert (spec.address_pools, spec.address_pools_ipv6) == (("172.30.0.0/16",), ("fd00:5::/48",))
    assert cluster_spec(("fd00:5::/48",), 0, 0).address_pools == (limits.address_pool_default,)


@pytest.mark.parametrize(
    ("pools", "length", "port", "says"),
    [
        (("10.0.0.0/8", "10.1.0.0/16"), 0, 0, "overlaps"),
        (("fd00::/97",), 0, 0, "fd00::/97 is too small for a network; use an IPv6 pool of /96 or larger"),
        (("fd00::/40", "fd00:0:7::/48"), 0, 0, "fd00:0:7::/48 overlaps fd00::/40"),
        (("10.0.0.1/8",), 0, 0, "host bits"),
        (("ten",), 0, 0, "'ten'"),
        (("10.0.0.0/16",), 8, 0, "mask-length 8"),
        (("10.0.0.0/16",), 31, 0, "mask-length 31"),
        ((), 0, 80, "data-path-port 80"),
        ((), 0, 70_000, "data-path-port 70000"),
        ((), -1, 0, "mask-length -1"),
    ],
)
def test_invalid_options_are_refused(pools: tuple[str, ...], length: int, port: int, says: str) -> None:
    with pytest.raises(InvalidArgument, match=says):
        cluster_spec(pools, length, port)


def test_settings_are_checked_before_there_is_a_cluster() -> None:
    assert (
        cluster_spec((), 0, 0, task_history_per_slot=0, heartbeat_period_ms=5000).task_history_per_slot == 0
    )
    with pytest.raises(InvalidArgument, match="dispatcher-heartbeat: '0s' is out of range"):
        cluster_spec((), 0, 0, heartbeat_period_ms=0)


@pytest.mark.parametrize(
    ("given", "own", "pool"),
    [
        ((), ("192.0.2.1", "10.77.1.1"), "10.0.0.0/8"),
        ((), ("192.0.2.1", "10.0.0.2"), "10.128.0.0/9"),
        (("fd00:5::/48",), ("10.1.0.2",), "10.128.0.0/9"),
        (("10.0.0.0/8",), ("10.0.0.2",), "10.0.0.0/8"),
    ],
)
def test_the_default_pool_avoids_the_hosts_network(given: tuple[str], own: tuple[str], pool: str) -> None:
    assert cluster_spec(pools_beside(given, own), 0, 0).address_pools == (pool,)
