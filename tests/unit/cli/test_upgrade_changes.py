"""What `covey cluster upgrade` says will change: only what applies, with advice that works in time."""

from cli.hosts.remote_host import RemoteHost, parse_login
from cli.hosts.upgrade_changes import BeforeUpgrade, changes_text, upgrade_changes
from cli.hosts.upgrade_networks import why_not_encrypted
from covey.model.objects import BackupSettings, Cluster, Node, NodeDescription, NodeNetworking, NodeStatus
from covey.model.specs import ClusterSpec, EndpointSpec, OneOff, PortConfig, ServiceSpec
from covey.model.stacks import NAMESPACE_LABEL
from covey.model.states import NodeState, PublishMode

CHOSEN = ClusterSpec(encrypt_networks=False, closed_ingress=False, strict_confinement=False)
SET = {"forwarding_setting": "net.ipv4.ip_forward = 1", "block_subnet_setting": "block-subnet = []"}


def before(level: int, *specs: ServiceSpec, spec: ClusterSpec = CHOSEN, **settings: str) -> BeforeUpgrade:
    node = Node(description=NodeDescription(hostname="m1", feature_level=level))
    hosts = [(node, RemoteHost(parse_login("m1"), **settings))]
    return BeforeUpgrade(Cluster(spec=spec, feature_level=level), [node, Node()], hosts, specs)


def container(name: str, mode: PublishMode, *, as_docker: bool = True) -> ServiceSpec:
    endpoint = EndpointSpec(ports=(PortConfig(target_port=80, publish_mode=mode),))
    return ServiceSpec(name, endpoint=endpoint, one_off=OneOff(as_docker=as_docker))


def test_nothing_is_listed_that_was_chosen_or_has_changed_already() -> None:
    assert upgrade_changes(before(8, ServiceSpec("web"), **SET)) == []
    specs = container("a", PublishMode.INGRESS), ServiceSpec("b", labels={NAMESPACE_LABEL: "shop"})
    assert (
        upgrade_changes(before(9, *specs, spec=ClusterSpec(closed_ingress=True, encrypt_networks=True))) == []
    )


def test_the_advice_is_for_afterwards_if_the_release_does_not_know_the_setting() -> None:
    def times(level: int) -> list[bool]:
        changes = upgrade_changes(before(level, spec=ClusterSpec(encrypt_networks=True)))
        return ["before the upgrade" in each.to_keep for each in changes]

    assert (times(8), times(6), times(3)) == (
        [True] * 4,
        [True, False, True, False],
        [False, False, True, False],
    )


def test_a_cluster_with_a_destination_is_told_that_its_state_goes_there() -> None:
    cluster = Cluster(spec=CHOSEN, feature_level=8, backups=BackupSettings("secret", "s3:there"))
    (change,) = upgrade_changes(before(8, **SET)._replace(cluster=cluster))
    assert change.to_keep.endswith("after the upgrade: covey cluster update --backup none")


def test_a_host_that_blocks_other_subnets_keeps_its_list() -> None:
    (change,) = upgrade_changes(
        before(8, **SET | {"block_subnet_setting": 'block-subnet = ["192.0.2.0/24"]'})
    )
    assert ('add "none"' in change.to_keep, "after the upgrade" in change.to_keep) == (True, True)


def test_the_containers_and_stacks_concerned_are_named() -> None:
    specs = (
        container("everywhere", PublishMode.INGRESS),
        container("local", PublishMode.HOST),
        container("ours", PublishMode.INGRESS, as_docker=False),
        ServiceSpec("shop_web", labels={NAMESPACE_LABEL: "shop"}),
    )
    text = changes_text(upgrade_changes(before(8, *specs, **SET)))
    assert ("(everywhere)" in text, "(shop)" in text, text.count("To keep")) == (True, True, 2)


def test_encryption_is_announced_unless_somebody_has_chosen() -> None:
    plain = before(8, spec=ClusterSpec(closed_ingress=True, strict_confinement=True), **SET)
    (change,) = upgrade_changes(plain)
    assert ("4793/udp" in change.what, "--plain-networks" in change.to_keep) == (True, True)
    assert upgrade_changes(plain._replace(stays_plain=True)) == []
    (alone,) = upgrade_changes(plain._replace(nodes=plain.nodes[:1]))
    assert ("join later" in alone.what, "udp" in alone.what) == (True, False)
    slow = Node(
        description=NodeDescription(hostname="w1", networking=NodeNetworking(encryption="wireguard-go"))
    )
    (stays,) = upgrade_changes(plain._replace(nodes=[*plain.nodes, slow]))
    assert "stays plain: the kernel of w1 lacks WireGuard" in stays.what


def test_only_a_host_with_several_links_can_stop_routing() -> None:
    counts = [
        len(upgrade_changes(before(8, **SET | {"forwarding_setting": "", "own_links": n}))) for n in "12"
    ]
    assert counts == [0, 1]


def test_an_upgrade_does_not_switch_with_a_node_that_is_down_or_slow() -> None:
    def node(name: str, by: str = "kernel", state: NodeState = NodeState.READY) -> Node:
        description = NodeDescription(
            hostname=name, data_address="192.0.2.1", networking=NodeNetworking(encryption=by)
        )
        return Node(description=description, status=NodeStatus(state=state))

    assert why_not_encrypted([node("m1"), node("w1")]) == ""
    assert why_not_encrypted([node("m1", "wireguard-go")]) == ""
    assert "kernel of w1 lacks WireGuard" in why_not_encrypted([node("m1"), node("w1", "wireguard-go")])
    assert "w1 cannot encrypt" in why_not_encrypted([node("m1"), node("w1", "")])
    assert "bring back or remove w1" in why_not_encrypted([node("m1"), node("w1", state=NodeState.DOWN)])
