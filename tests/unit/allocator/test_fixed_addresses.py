"""Who may have a fixed address, and how it passes from one task to the next."""

from typing import Any

import pytest
from msgspec.structs import replace

from cli.compose import convert
from covey.errors import FailedPrecondition, InvalidArgument
from covey.feature_level import FEATURE_LEVEL
from covey.model import one_offs
from covey.model.objects import Endpoint, Network, Task
from covey.model.specs import (
    Autoscale,
    Canary,
    ClusterSpec,
    ContainerSpec,
    DataWait,
    IpamConfig,
    NetworkSpec,
    Placement,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
    UpdateConfig,
)
from covey.model.states import Availability, NodeState, ServiceModeKind, TaskState, UpdateOrder
from covey.parse.addresses import attachment
from covey.validation.validate import check_service
from manager.control.one_offs import changes as containers
from manager.control.services import changes
from manager.control.services.older_clients import with_unknown_fields
from tests.support.planners.planner_cluster import PlannerCluster
from tests.support.planners.stack_file import StackFile
from tests.support.stacks.stack_files import load, reader

OVERLAY, LAN = "10.5.0.2", "10.6.0.53"
ON_OVERLAY, ON_LAN = f"name=net-back,ip={OVERLAY}", f"name=net-lan,ip={LAN}"


@pytest.fixture
def cluster() -> PlannerCluster:
    made = PlannerCluster(spec=ClusterSpec(data_wait=DataWait()))
    for name in ("a", "b"):
        made.describe(made.node(name).id, feature_level=FEATURE_LEVEL)
    made.network("back", "10.5.0.0/24")
    made.network("lan", "10.6.0.0/24", ip_range="10.6.0.128/25", driver="macvlan", options={"parent": "eth0"})
    made.network("six", "fd00:6::/64", ipv4=False, ipv6=True)
    both = NetworkSpec(name="both", ipv6=True, ipam=(IpamConfig("10.7.0.0/24"), IpamConfig("fd00:7::/64")))
    made.write(lambda draft: draft.put(Network(id="net-both", spec=both)))
    made.plan()
    return made


def spec(name: str, network: str, **fields: Any) -> ServiceSpec:
    return ServiceSpec(
        name=name, task=TaskSpec(ContainerSpec(image="dns:1"), networks=(attachment(network),)), **fields
    )


def create(cluster: PlannerCluster, wanted: ServiceSpec) -> str:
    check_service(wanted)
    ids = list[str]()
    cluster.write(lambda draft: ids.append(changes.create_service(draft, wanted, cluster.rng).id))
    cluster.run()
    return ids[0]


def holder(cluster: PlannerCluster, address: str) -> Task:
    (found,) = (
        each for each in cluster.tables.all(Endpoint) if address in each.addresses and not each.standby
    )
    return cluster.tables.get(Task, found.task_id)


@pytest.mark.parametrize(
    ("network", "fields", "expected"),
    [
        (ON_LAN, {"mode": ServiceMode(replicas=2)}, "has 2 replicas"),
        (ON_LAN, {"mode": ServiceMode(ServiceModeKind.GLOBAL)}, "every node"),
        (ON_LAN, {"autoscale": Autoscale(1, 2, connections=5)}, "autoscales"),
        (ON_LAN, {"canary": Canary(1)}, "canaries"),
        (ON_LAN, {"update": UpdateConfig(order=UpdateOrder.START_FIRST)}, "update order"),
        (ON_LAN, {"rollback": UpdateConfig(order=UpdateOrder.START_FIRST)}, "rollback order"),
        ("name=lan,ip=fd00::1", {}, "not an IPv4 address"),
        ("name=lan,ip=10.6.0.5,ip=10.6.0.6", {}, "given twice"),
        ("name=lan,gw-priority=high", {}, "whole number"),
        ("name=lan,ip=10.9.0.5", {}, "use an address of 10.6.0.0/24"),
        ("name=lan,ip=10.6.0.1", {}, "gateway"),
        ("name=lan,ip=10.6.0.255", {}, "the first or last address of its subnet"),
        ("name=bridge,ip=10.6.0.5", {}, "network of your own"),
        ("name=both,ip=10.7.0.5,ip6=fd00:7::5", {}, "fd00:7::a07:5"),
        ("name=both,ip6=fd00:7::5", {}, "is derived from the IPv4 address"),
        ("name=six,ip6=fd00:6::1:0:5", {}, "last 32 bits"),
    ],
)
def test_what_cannot_work_is_refused(
    cluster: PlannerCluster, network: str, fields: dict[str, Any], expected: str
) -> None:
    with pytest.raises(InvalidArgument, match=expected):
        create(cluster, spec("dns", network, **fields))


@pytest.mark.parametrize(("network", "address"), [("six", "fd00:6::ffff:53"), ("both", "fd00:7::a07:5")])
def test_an_ipv6_address_can_be_fixed(cluster: PlannerCluster, network: str, address: str) -> None:
    id = create(cluster, spec("dns", f"name={network},ip6={address}"))
    assert cluster.running(id) == [holder(cluster, address)]


def test_a_stopped_service_keeps_its_address_from_all_others(cluster: PlannerCluster) -> None:
    id = create(cluster, spec("dns", ON_OVERLAY))
    assert not cluster.service(id).virtual_ips
    cluster.stop(id)
    cluster.run()
    cluster.new_leader()
    create(cluster, spec("web", "back"))
    for last, user in ((2, "by dns"), (3, "as the virtual address of web"), (4, "by a task of web")):
        with pytest.raises(FailedPrecondition, match=f"already in use {user}"):
            create(cluster, spec("other", f"name=back,ip=10.5.0.{last}"))


def test_a_service_can_fix_its_own_virtual_address(cluster: PlannerCluster) -> None:
    id = create(cluster, spec("dns", "back"))
    assert cluster.service(id).virtual_ips[0].address == OVERLAY
    cluster.update(id, lambda _: spec("dns", ON_OVERLAY))
    cluster.run(2)
    assert cluster.running(id) == [holder(cluster, OVERLAY)]


def test_the_old_task_has_the_address_until_it_has_ended(cluster: PlannerCluster) -> None:
    id = create(cluster, spec("dns", ON_LAN))
    old = holder(cluster, LAN)
    cluster.holds = lambda task, state: state in (TaskState.SHUTDOWN, TaskState.STARTING)
    cluster.set_node(old.node_id, availability=Availability.DRAIN)
    cluster.run(100, step_ms=2_000)
    assert holder(cluster, LAN).id == old.id
    assert f"which task {old.id} of dns still has" in cluster.live(id)[0].status.err
    cluster.holds = lambda task, state: False
    cluster.run()
    assert cluster.running(id) == [holder(cluster, LAN)]


def test_on_an_overlay_the_address_leaves_a_silent_node_at_once(cluster: PlannerCluster) -> None:
    create(cluster, spec("dns", ON_OVERLAY))
    old = holder(cluster, OVERLAY)
    cluster.set_node(old.node_id, NodeState.DOWN)
    cluster.run()
    assert holder(cluster, OVERLAY).node_id != old.node_id


def test_on_a_lan_it_stays_for_the_data_wait(cluster: PlannerCluster) -> None:
    id = create(cluster, spec("dns", ON_LAN))
    old = holder(cluster, LAN)
    cluster.set_node(old.node_id, NodeState.DOWN)
    cluster.run(200_000, step_ms=20_000_000)
    (kept,) = cluster.tasks(id)
    assert "--data-wait 0 dns" in kept.status.err
    cluster.set_node(old.node_id, NodeState.READY)
    cluster.run()
    assert [(each.id, each.status.err) for each in cluster.running(id)] == [(old.id, "")]
    cluster.update(
        id, lambda it: replace(it, task=replace(it.task, placement=Placement(data_wait_ns=10**10)))
    )
    cluster.set_node(old.node_id, NodeState.DOWN)
    cluster.run(9)
    assert holder(cluster, LAN).id == old.id
    cluster.run(3)
    assert holder(cluster, LAN).node_id != old.node_id


def test_removing_the_service_does_not_end_that_wait(cluster: PlannerCluster) -> None:
    id = create(cluster, spec("dns", ON_LAN))
    old = holder(cluster, LAN)
    cluster.set_node(old.node_id, NodeState.DOWN)
    cluster.remove(id)
    cluster.holds = lambda task, state: state is TaskState.STARTING
    second = create(cluster, spec("dns", ON_LAN))
    assert f"on node {old.node_id} (down)" in cluster.live(second)[0].status.err
    cluster.set_node(old.node_id, NodeState.READY)
    cluster.run()
    assert holder(cluster, LAN).service_id == second


def test_a_rollback_is_refused_if_its_address_was_taken(cluster: PlannerCluster) -> None:
    id = create(cluster, spec("dns", ON_LAN))
    cluster.update(id, lambda _: spec("dns", "net-lan"))
    with pytest.raises(FailedPrecondition, match="in use by dns"):
        create(cluster, spec("other", ON_LAN))
    cluster.run(2)
    create(cluster, spec("other", ON_LAN))
    version = cluster.service(id).meta.version
    with pytest.raises(FailedPrecondition, match="in use by other"):
        cluster.write(lambda draft: changes.roll_back_service(draft, id, version, 0, cluster.rng, now_ns=1))


def test_a_container_needs_its_address_only_from_its_start(cluster: PlannerCluster) -> None:
    tasks = list[Task]()
    wanted = [one_offs.as_one_off(spec(name, ON_LAN)) for name in ("first", "second")]
    cluster.write(
        lambda draft: tasks.extend(containers.create(draft, each, cluster.rng, 1) for each in wanted)
    )
    cluster.finishes = lambda task: False
    cluster.run()
    cluster.write(lambda draft: containers.start(draft, tasks[1].id))
    cluster.run()
    assert holder(cluster, LAN).id == tasks[1].id
    with pytest.raises(FailedPrecondition, match="in use by second"):
        cluster.write(lambda draft: containers.start(draft, tasks[0].id))


def test_a_deploy_can_swap_addresses(cluster: PlannerCluster) -> None:
    file = StackFile(cluster)
    for first, second in ("xy", "yx"):
        file.services = {first: spec(first, ON_LAN), second: spec(second, "name=lan,ip=10.6.0.54")}
        assert not file.deploy().warnings
        cluster.run(2)
        assert cluster.running(f"svc-{first}") == [holder(cluster, LAN)]


def test_a_deploy_refuses_an_impossible_address(cluster: PlannerCluster) -> None:
    file = StackFile(cluster)
    file.services = {"x": spec("x", ON_LAN), "y": spec("y", ON_LAN)}
    with pytest.raises(FailedPrecondition, match="in use by"):
        file.deploy()
    del file.services["y"]
    file.services["x"] = spec("x", "name=lan,ip=10.9.0.53")
    with pytest.raises(InvalidArgument, match="is not in any subnet"):
        file.deploy()


@pytest.mark.parametrize("network", ["lan", "net-lan"])
def test_an_older_client_does_not_remove_the_address(cluster: PlannerCluster, network: str) -> None:
    create(cluster, spec("dns", ON_LAN))
    assert with_unknown_fields(cluster.tables, spec("dns", network), 4) == spec(
        "dns", f"name={network},ip={LAN}"
    )


def test_a_deploy_leaves_an_address_with_the_service_that_has_it(cluster: PlannerCluster) -> None:
    file = StackFile(cluster)
    file.services = {"x": spec("x", "lan"), "y": spec("y", ON_LAN)}
    file.deploy()
    file.services["x"] = spec("x", ON_LAN)
    with pytest.raises(FailedPrecondition, match="in use by"):
        file.deploy()


def test_the_addresses_of_a_file_stay_free_for_services_that_come_later(cluster: PlannerCluster) -> None:
    loaded = load(
        "services: {a: {image: a}, b: {image: b, networks: {default: {ipv4_address: 10.8.0.2}}}}\n"
        "networks: {default: {ipam: {config: [{subnet: 10.8.0.0/24}]}}}"
    )
    specs = convert(loaded, "home", reader({}))
    cluster.write(lambda draft: draft.put(Network(id="net-home", spec=specs.networks[0])))
    _, later = (create(cluster, each) for each in specs.services)
    assert holder(cluster, "10.8.0.2").service_id == later
