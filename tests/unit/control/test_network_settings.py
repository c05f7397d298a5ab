"""Config-only networks, and networks that use their settings."""

from random import Random

import pytest

from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.model.networks.network_options import encrypted
from covey.model.objects import Cluster, Network, Object
from covey.model.specs import (
    ClusterSpec,
    ContainerSpec,
    IpamConfig,
    NetworkAttachmentSpec,
    NetworkSpec,
    ServiceSpec,
    TaskSpec,
)
from covey.validation.networks import check_network
from manager.control.clusters import update_cluster
from manager.control.networks import create_network, finish_removal, remove_network
from manager.control.networks.settings import check_settings
from manager.control.services import create_service
from manager.store.draft import Draft
from manager.store.tables import Tables
from tests.support.planners.planner_cluster import PlannerCluster

BASE = NetworkSpec(
    name="base", config_only=True, internal=True, ipam=(IpamConfig("10.7.0.0/24"),), options={"mtu": "1400"}
)


def stored(*objects: Object) -> Tables:
    tables, draft = Tables(), Draft(Tables())
    for item in objects:
        draft.put(item)
    tables.commit(draft.transaction())
    return tables


def created(tables: Tables, spec: NetworkSpec) -> Network:
    check_settings(spec)
    draft = Draft(tables)
    network = create_network(draft, spec, Random(spec.name))
    tables.commit(draft.transaction())
    return network


def test_a_config_only_network_only_provides_settings() -> None:
    tables = Tables()
    base = created(tables, BASE)
    assert base.spec == BASE
    net = created(tables, NetworkSpec(name="net", attachable=True, config_from="Base"))
    assert (net.spec.internal, net.spec.ipam, net.spec.options) == (True, BASE.ipam, BASE.options)
    assert (net.spec.config_from, net.spec.config_only, net.spec.attachable) == ("base", False, True)
    with pytest.raises(
        FailedPrecondition,
        match=r"subnet: 10\.7\.0\.0/24 overlaps .* of network net; base has this subnet",
    ):
        created(tables, NetworkSpec(name="other", config_from="base"))


def test_a_config_only_network_in_use_cannot_be_removed() -> None:
    tables = Tables()
    base, net = created(tables, BASE), created(tables, NetworkSpec(name="net", config_from="base"))
    for network, says in (
        (base, "network base provides the settings of net; remove those networks first"),
        (net, ""),
    ):
        draft = Draft(tables)
        if says:
            with pytest.raises(FailedPrecondition, match=says):
                remove_network(draft, network.id)
            continue
        for each in (network.id, base.id):
            remove_network(draft, each)
            assert finish_removal(draft, each) is None
        tables.commit(draft.transaction())
    assert not list(tables.all(Network))


@pytest.mark.parametrize(
    ("spec", "says"),
    [
        (
            NetworkSpec(name="n", config_only=True, attachable=True),
            "attachable: 'n' cannot have this option, as it is config-only",
        ),
        (
            NetworkSpec(name="n", config_only=True, driver="macvlan", options={"parent": "e"}),
            "driver: 'n' cannot have this option",
        ),
        (
            NetworkSpec(name="n", config_only=True, ingress=True),
            "ingress: 'n' cannot have this option, as it is config-only",
        ),
        (
            NetworkSpec(name="n", config_only=True, config_from="base"),
            "config-from: 'base' cannot be used by a config-only network",
        ),
        (
            NetworkSpec(name="n", config_from="base", ipv6=True),
            "config-from: 'base' already provides subnets",
        ),
        (
            NetworkSpec(name="n", config_from="base", options={"mtu": "1400"}),
            "config-from: 'base' already provides subnets",
        ),
        (NetworkSpec(name="n", config_from="plain"), "config-from: 'plain' is not config-only"),
        (
            NetworkSpec(name="n", config_from="base", ingress=True),
            "internal: 'n' cannot be an internal network and the ingress network",
        ),
    ],
)
def test_contradicting_options_are_refused(spec: NetworkSpec, says: str) -> None:
    tables = stored(Network(id="b", spec=BASE), Network(id="p", spec=NetworkSpec(name="plain")))
    with pytest.raises(InvalidArgument, match=says):
        created(tables, spec)


def test_a_missing_config_only_network_is_named() -> None:
    with pytest.raises(NotFound, match="there is no network 'base'"):
        created(Tables(), NetworkSpec(name="n", config_from="base"))


def test_services_cannot_join_a_config_only_network() -> None:
    networks = (NetworkAttachmentSpec("base"),)
    spec = ServiceSpec(name="web", task=TaskSpec(container=ContainerSpec(image="web:1"), networks=networks))
    with pytest.raises(
        InvalidArgument, match="network: 'base' is config-only; create a network with its settings"
    ):
        create_service(Draft(stored(Network(id="b", spec=BASE))), spec, Random(1))
    cluster = PlannerCluster()
    cluster.network("base", "10.7.0.0/24", config_only=True)
    cluster.run(1)
    (network,) = cluster.tables.all(Network)
    assert (network.vni, network.subnets, network.allocation_error) == (0, (), "")


def test_copied_settings_must_suit_the_driver() -> None:
    lan = NetworkSpec(name="lan", config_only=True, options={"parent": "eth1", "macvlan_mode": "private"})
    check_network(lan)
    tables = stored(Network(id="b", spec=lan))
    net = created(tables, NetworkSpec(name="net", driver="macvlan", config_from="lan"))
    assert net.spec.options == lan.options
    with pytest.raises(InvalidArgument, match="opt: 'parent' is not an option of overlay networks"):
        created(tables, NetworkSpec(name="other", config_from="lan"))


ENCRYPTING = Cluster(id="c", spec=ClusterSpec(encrypt_networks=True))


def test_a_cluster_that_encrypts_does_so_for_every_overlay_network() -> None:
    tables = stored(ENCRYPTING)
    assert created(tables, BASE).spec == BASE
    for spec in (
        NetworkSpec("plain"),
        NetworkSpec("in", ingress=True),
        NetworkSpec("copy", config_from="base"),
    ):
        assert encrypted(created(tables, spec).spec.options)
    lan = NetworkSpec("lan", driver="macvlan", ipam=(IpamConfig("192.0.2.0/24"),), options={"parent": "eth0"})
    assert created(tables, lan).spec == lan
    assert encrypted(created(tables, NetworkSpec("off", options={"encrypted": "false"})).spec.options)


def test_no_update_of_the_cluster_ends_its_encryption() -> None:
    tables = stored(ENCRYPTING)
    version = tables.get(Cluster, "c").meta.version
    assert update_cluster(Draft(tables), version, ClusterSpec()).spec.encrypt_networks, (
        "as from an older client"
    )
    with pytest.raises(FailedPrecondition, match="covey cluster update --plain-networks"):
        update_cluster(Draft(tables), version, ClusterSpec(encrypt_networks=False))
