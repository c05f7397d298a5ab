"""A node that is down blocks no removal, and keeps the VNIs and addresses that it may still use."""

from typing import Any

import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import FailedPrecondition
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Endpoint, Network, NetworkReservation, Node, Service
from covey.model.specs import (
    ClusterSpec,
    ContainerSpec,
    DataWait,
    EndpointSpec,
    IpamConfig,
    NetworkSpec,
    OneOff,
    Placement,
    PortConfig,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import NodeState, PublishMode, TaskState
from covey.parse.addresses import attachment
from manager.control.networks import create_network, finish_removal, remove_network
from manager.control.services import changes
from manager.orchestrator.deletion import awaits_only_down_nodes
from manager.store.view import BY_NAME, BY_NODE
from tests.support.planners.planner_cluster import PlannerCluster
from tests.support.planners.stack_file import StackFile

SUBNET = "10.5.0.0/29"  # five addresses
LAN: dict[str, Any] = {"driver": "macvlan", "options": {"parent": "eth0"}}
PORT = PortConfig(target_port=80, published_port=8080)
MARGIN_S = limits.reservation_margin_ms / 1000


def two_nodes() -> PlannerCluster:
    cluster = PlannerCluster(ingress=True, spec=ClusterSpec(data_wait=DataWait()))
    for name in ("a", "b"):
        cluster.describe(cluster.node(name).id, feature_level=FEATURE_LEVEL)
    return cluster


@pytest.fixture
def cluster() -> PlannerCluster:
    return two_nodes()


def network(cluster: PlannerCluster, name: str = "back", **fields: Any) -> Network:
    spec = NetworkSpec(name=name, **{"ipam": (IpamConfig(SUBNET),), **fields})
    cluster.write(lambda draft: create_network(draft, spec, cluster.rng))
    cluster.plan()
    (made,) = cluster.tables.find(Network, BY_NAME, name)
    return made


def web(node: str, on: str = "back", *ports: PortConfig, replicas: int = 1, grace_s: int = 1) -> ServiceSpec:
    task = TaskSpec(
        ContainerSpec(image="web:1", stop_grace_ns=grace_s * 10**9),
        networks=(attachment(on),),
        placement=Placement(constraints=(f"node.hostname=={node}",)),
    )
    return ServiceSpec(
        "web", task=task, mode=ServiceMode(replicas=replicas), endpoint=EndpointSpec(ports=ports)
    )


def create(cluster: PlannerCluster, spec: ServiceSpec) -> str:
    ids = list[str]()
    cluster.write(lambda draft: ids.append(changes.create_service(draft, spec, cluster.rng).id))
    cluster.run()
    return ids[0]


def remove(cluster: PlannerCluster, service_id: str, removed: Network | None = None) -> None:
    cluster.remove(service_id)
    if removed is not None:
        cluster.write(lambda draft: remove_network(draft, removed.id))
        cluster.write(lambda draft: finish_removal(draft, removed.id))
    cluster.run()


def lose_a(cluster: PlannerCluster) -> set[str]:
    """Mark node a as down, and return the addresses of its tasks."""
    cluster.set_node("a", NodeState.DOWN)
    cluster.run()
    return addresses(cluster, "a")


def addresses(cluster: PlannerCluster, node: str) -> set[str]:
    found = cluster.tables.find(Endpoint, BY_NODE, node)
    return {address for each in found if each.task_id and not each.standby for address in each.addresses}


def reservation(cluster: PlannerCluster) -> NetworkReservation | None:
    return cluster.tables.get(Node, "a").network_reservation


def pass_a_day(cluster: PlannerCluster) -> None:
    cluster.now_ms += limits.orphan_after_ms
    cluster.run()


def wait(cluster: PlannerCluster, seconds: float) -> None:
    cluster.run(seconds, step_ms=1_000)


@pytest.mark.parametrize("late", [False, True])
def test_names_subnet_and_port_are_free_at_once_but_not_the_vni(cluster: PlannerCluster, late: bool) -> None:
    old = network(cluster)
    id = create(cluster, web("a", "back", PORT))
    lose_a(cluster)
    if late:
        pass_a_day(cluster)
    remove(cluster, id, old)
    assert cluster.tables.get(Network, old.id) is None
    cluster.new_leader()
    new = network(cluster)
    assert new.subnets == old.subnets
    assert new.vni not in (0, old.vni)
    assert len(cluster.running(create(cluster, web("b", "back", PORT)))) == 1


def test_a_removal_waits_for_the_tasks_of_other_nodes_until_these_are_down_too(
    cluster: PlannerCluster,
) -> None:
    old = network(cluster)
    id = create(
        cluster,
        replace(web("a"), task=replace(web("a").task, placement=Placement()), mode=ServiceMode(replicas=2)),
    )
    cluster.silent.add("b")
    cluster.remove(id)
    lose_a(cluster)
    remove(cluster, id, old)
    assert cluster.tables.get(Network, old.id).pending_delete
    assert not awaits_only_down_nodes(cluster.tables, cluster.service(id))
    cluster.set_node("b", NodeState.DOWN)
    cluster.run()
    assert cluster.tables.get(Network, old.id) is None
    assert awaits_only_down_nodes(cluster.tables, cluster.service(id))
    assert [each.network_reservation for each in cluster.tables.all(Node)] == [
        NetworkReservation((old.vni,))
    ] * 2


def test_a_refused_plan_loses_no_reservation(cluster: PlannerCluster) -> None:
    old = network(cluster)
    id = create(cluster, web("a"))
    lose_a(cluster)

    def label_once() -> None:
        cluster.interfere = None
        cluster.set_node("a", rack="1")

    remove(cluster, id)
    cluster.interfere = label_once
    cluster.write(lambda draft: remove_network(draft, old.id))
    cluster.run()
    assert cluster.refusals
    assert cluster.tables.get(Network, old.id) is None
    assert reservation(cluster) == NetworkReservation((old.vni,))


def test_a_network_that_a_service_has_left_is_removed(cluster: PlannerCluster) -> None:
    old = network(cluster)
    id = create(cluster, web("a"))
    lose_a(cluster)
    cluster.update(
        id, lambda spec: replace(spec, task=replace(spec.task, networks=(), placement=Placement()))
    )
    wait(cluster, 10)
    cluster.write(lambda draft: remove_network(draft, old.id))
    cluster.run()
    assert cluster.tables.get(Network, old.id) is None
    assert not cluster.service(id).virtual_ips
    assert reservation(cluster) == NetworkReservation((old.vni,))


def test_the_vni_of_an_ingress_network_is_reserved_for_a_node_without_tasks(cluster: PlannerCluster) -> None:
    cluster.run()
    lose_a(cluster)
    old = cluster.tables.get(Network, "net-ingress")
    cluster.write(lambda draft: remove_network(draft, old.id))
    cluster.run()
    assert network(cluster, "ingress", ingress=True).vni not in (0, old.vni)


def test_the_vni_is_free_once_the_node_is_back_and_its_tasks_have_ended(cluster: PlannerCluster) -> None:
    chosen = {"vni": "70000"}
    old = network(cluster, options=chosen)
    id = create(cluster, web("a"))
    lose_a(cluster)
    remove(cluster, id, old)
    wait(cluster, 2 * MARGIN_S)
    cluster.silent.add("a")
    cluster.set_node("a", NodeState.READY)
    wait(cluster, 2 * MARGIN_S)
    with pytest.raises(FailedPrecondition, match="node a may still use 70000 for a removed network"):
        network(cluster, options=chosen)
    cluster.silent.clear()
    wait(cluster, 5)
    assert cluster.tables.get(Service, id) is None
    assert network(cluster, options=chosen).vni == 70000


def test_a_network_that_waits_for_a_vni_gets_it_when_the_node_is_removed(cluster: PlannerCluster) -> None:
    old = network(cluster)
    id = create(cluster, web("a"))
    lose_a(cluster)
    remove(cluster, id, old)
    waiting = cluster.network("next", options={"vni": str(old.vni)})
    cluster.run()
    assert "node a may still use" in cluster.tables.get(Network, waiting).allocation_error
    cluster.write(lambda draft: draft.delete(Node, "a"))
    cluster.run()
    assert cluster.tables.get(Network, waiting).vni == old.vni


@pytest.mark.parametrize("late", [False, True])
def test_addresses_on_a_network_that_stays_go_to_nobody(cluster: PlannerCluster, late: bool) -> None:
    network(cluster)
    id = create(cluster, web("a", replicas=2))
    held = lose_a(cluster)
    remove(cluster, id)
    if late:
        pass_a_day(cluster)
        assert cluster.tables.get(Service, id) is None
    cluster.new_leader()
    new = create(cluster, web("b", replicas=4))
    assert len(held) == 2
    assert addresses(cluster, "b")
    assert held.isdisjoint(
        [*addresses(cluster, "b"), *(each.address for each in cluster.service(new).virtual_ips)]
    )
    if late:
        assert "bring back or remove a, for which some are reserved" in " ".join(
            each.status.err for each in cluster.live(new)
        )
    cluster.set_node("a", NodeState.READY)
    wait(cluster, MARGIN_S + 10)
    assert len(cluster.running(new)) == 4


def test_orphaned_tasks_get_their_whole_time_to_stop(cluster: PlannerCluster) -> None:
    network(cluster)
    id = create(cluster, web("a", grace_s=100))
    lose_a(cluster)
    remove(cluster, id)
    pass_a_day(cluster)
    for interrupt in (lambda: lose_a(cluster), cluster.new_leader):
        cluster.set_node("a", NodeState.READY)
        wait(cluster, 100)
        interrupt()
        wait(cluster, 100)
        assert reservation(cluster) is not None
    wait(cluster, MARGIN_S + 10)
    assert reservation(cluster) is None


def test_a_container_that_is_disconnected_keeps_its_address(cluster: PlannerCluster) -> None:
    old = network(cluster)
    id = cluster.create(replace(web("a", old.id), one_off=OneOff()))
    cluster.write(lambda draft: draft.put(replace(cluster.service(id), unstarted=False)))
    cluster.run()
    held = lose_a(cluster)
    revision = cluster.revision(id)
    alone = replace(revision.spec, task=replace(revision.spec.task, networks=()))
    cluster.write(lambda draft: draft.put(replace(revision, spec=alone)))
    cluster.run()
    assert reservation(cluster) == NetworkReservation((old.vni,), tuple(held))


def test_a_new_network_on_the_same_lan_leaves_out_the_old_addresses(cluster: PlannerCluster) -> None:
    old = network(cluster, **LAN)
    id = create(cluster, web("a", replicas=2))
    held = lose_a(cluster)
    remove(cluster, id, old)
    network(cluster, **LAN)
    create(cluster, web("b", replicas=5))
    assert (len(held), len(addresses(cluster, "b") - held), addresses(cluster, "b") & held) == (2, 3, set())


@pytest.mark.parametrize("removes_network", [False, True])
def test_a_fixed_address_on_a_lan_waits_for_the_node(cluster: PlannerCluster, removes_network: bool) -> None:
    old, fixed = network(cluster, **LAN), "name=back,ip=10.5.0.5"
    id = create(cluster, web("a", fixed))
    lose_a(cluster)
    remove(cluster, id, old if removes_network else None)
    if removes_network:
        network(cluster, **LAN)
    cluster.holds = lambda task, state: state is TaskState.STARTING  # as an agent does without the address
    new = create(cluster, web("b", fixed))
    pass_a_day(cluster)
    (task,) = cluster.live(new)
    assert not addresses(cluster, "b")
    assert "10.5.0.5, which an earlier task may still use on node a" in task.status.err
    cluster.write(lambda draft: draft.delete(Node, "a"))
    cluster.run()
    assert addresses(cluster, "b") == {"10.5.0.5"}


def test_a_fixed_address_on_a_new_overlay_is_free_at_once(cluster: PlannerCluster) -> None:
    old, fixed = network(cluster), "name=back,ip=10.5.0.5"
    id = create(cluster, web("a", fixed))
    lose_a(cluster)
    remove(cluster, id, old)
    network(cluster)
    create(cluster, web("b", fixed))
    assert addresses(cluster, "b") == {"10.5.0.5"}


def test_a_port_in_host_mode_can_be_published_on_the_mesh(cluster: PlannerCluster) -> None:
    network(cluster)
    id = create(cluster, web("a", "back", replace(PORT, publish_mode=PublishMode.HOST)))
    lose_a(cluster)
    remove(cluster, id)
    assert cluster.running(create(cluster, web("b", "back", PORT)))


def test_a_deploy_that_prunes_names_the_node(cluster: PlannerCluster) -> None:
    network(cluster)
    file = StackFile(cluster)
    file.services = {"web": web("a"), "other": replace(web("b"), name="other")}
    file.deploy()
    cluster.run()
    lose_a(cluster)
    del file.services["web"]
    warnings = file.deploy(replace(file.wanted(), prune=True)).warnings
    assert "node a is down, so web may still run there; it stops when a is back" in warnings
