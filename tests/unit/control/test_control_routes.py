"""Routes on the managers: who may have which, what they restart, and what nodes are told."""

from random import Random
from typing import Any

import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import AlreadyExists, Conflict, FailedPrecondition, InvalidArgument, ResourceExhausted
from covey.model.networks.tables import NetworkTable
from covey.model.objects import Cluster, ClusterVersion, Network, NodeNetworking, Service
from covey.model.specs import (
    Canary,
    ClusterSpec,
    ContainerSpec,
    EndpointSpec,
    NetworkAttachmentSpec,
    PortConfig,
    ProxyProtocol,
    RouteSettings,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
    UpdateConfig,
)
from covey.model.states import EndpointState, FailureAction, MeshMode, Protocol, PublishMode, TaskState
from covey.parse.routes import routes
from manager.control import services
from manager.control.clusters import update_cluster
from manager.control.networks.changes import remove_network
from manager.control.services.notes import route_notes
from manager.dispatcher.dirty_set import DirtySet
from manager.dispatcher.network_table import network_table
from manager.dispatcher.versioned_table import VersionedTable
from manager.store.draft import Draft
from manager.store.view import BY_NAME
from tests.support.planners.planner_cluster import PlannerCluster


def spec(name: str, routed: str = "", *ports: PortConfig, image: str = "web:1", **more: Any) -> ServiceSpec:
    task = TaskSpec(container=ContainerSpec(image=image))
    endpoint = EndpointSpec(ports=ports, routes=routes(routed))
    return replace(ServiceSpec(name, task=task, mode=ServiceMode(replicas=2), endpoint=endpoint), **more)


def port(number: int, **more: Any) -> PortConfig:
    return PortConfig(target_port=1, published_port=number, **more)


@pytest.fixture
def cluster() -> PlannerCluster:
    made = PlannerCluster(ingress=True)
    for number in (1, 2):
        made.describe(
            made.node(f"n{number}").id,
            data_address=f"192.0.2.{number}",
            networking=NodeNetworking(serves_routes=True),
        )
    made.run()
    return made


def write(cluster: PlannerCluster, wanted: ServiceSpec) -> str:
    """Create or update a service as the control API does, and return its id."""

    def change(draft: Draft) -> None:
        for each in draft.find(Service, BY_NAME, wanted.name):
            services.update_service(draft, each.id, each.meta.version, wanted, cluster.rng)
            return
        services.create_service(draft, wanted, cluster.rng)

    cluster.write(change)
    return cluster.tables.find(Service, BY_NAME, wanted.name)[0].id


def set_routes(cluster: PlannerCluster, settings: RouteSettings | None) -> None:
    (stored,) = cluster.tables.all(Cluster)
    cluster.write(lambda draft: update_cluster(draft, stored.meta.version, ClusterSpec(routes=settings)))


def ingress(cluster: PlannerCluster) -> Network:
    (network,) = cluster.tables.all(Network)
    return network


def table(cluster: PlannerCluster) -> NetworkTable:
    return network_table(cluster.tables, ingress(cluster), ClusterVersion())


def serving(cluster: PlannerCluster, id: str) -> set[str]:
    rows = table(cluster).endpoints
    return {row.task_id for row in rows if row.service_id == id and row.state is EndpointState.ACTIVE}


def test_a_host_and_path_belongs_to_one_service_until_it_lets_go(cluster: PlannerCluster) -> None:
    first = write(cluster, spec("a", "shop.test, old.test"))
    write(cluster, spec("b", "shop.test/api"))
    with pytest.raises(AlreadyExists, match=r"taken by service a; .* --route-rm shop.test a`"):
        write(cluster, spec("c", "http://shop.test=81"))
    write(cluster, spec("a", "shop.test"))
    write(cluster, spec("c", "old.test"))
    version = cluster.service(first).meta.version
    with pytest.raises(AlreadyExists, match="taken by service c"):
        services.roll_back_service(Draft(cluster.tables), first, version, 1, cluster.rng, now_ns=0)
    cluster.remove(first)
    write(cluster, spec("d", "shop.test"))


@pytest.mark.parametrize("other", [spec("b", "shop.test"), spec("b", "", port(80))])
def test_of_two_that_ask_at_once_one_must_ask_again(cluster: PlannerCluster, other: ServiceSpec) -> None:
    late = Draft(cluster.tables)
    services.create_service(late, other, Random(1))
    write(cluster, spec("a", "shop.test"))
    with pytest.raises(Conflict):
        cluster.tables.commit(late.transaction())


@pytest.mark.parametrize(
    "published",
    [
        port(80),
        port(443, publish_mode=PublishMode.HOST),
        port(80, published_address="192.0.2.1"),
        port(8080, mesh=MeshMode.LOCAL, health_port=80),
    ],
)
def test_routes_and_services_do_not_share_a_port(cluster: PlannerCluster, published: PortConfig) -> None:
    write(cluster, spec("proxy", "", published))
    with pytest.raises(ResourceExhausted, match=r"which service proxy publishes; .*--route-http-port"):
        write(cluster, spec("web", "shop.test"))
    with pytest.raises(ResourceExhausted, match="serves the routes"):
        write(cluster, spec("proxy", "proxy.test", published))
    write(cluster, spec("proxy", "proxy.test"))
    with pytest.raises(ResourceExhausted, match="such as those of proxy"):
        write(cluster, spec("web", "", published))
    write(cluster, spec("quic", "", port(443, protocol=Protocol.UDP)))


def test_routes_move_to_free_ports_only_and_older_clients_keep_them_there(cluster: PlannerCluster) -> None:
    write(cluster, spec("other", "", port(8080)))
    write(cluster, spec("web", "shop.test"))
    with pytest.raises(ResourceExhausted, match="8080/tcp, which service other publishes"):
        set_routes(cluster, RouteSettings(8080))
    set_routes(cluster, RouteSettings(81, 444))
    set_routes(cluster, None)
    write(cluster, spec("proxy", "", port(80)))
    assert [row.route_settings for row in table(cluster).services if row.routes] == [RouteSettings(81, 444)]


def test_the_number_of_routes_is_limited(cluster: PlannerCluster) -> None:
    write(cluster, spec("a", ",".join(f"a{each}.test" for each in range(limits.routes_max))))
    with pytest.raises(ResourceExhausted, match="more than the maximum"):
        write(cluster, spec("b", "b.test"))


@pytest.mark.parametrize("network", ["host", "none"])
def test_routes_need_tasks_that_can_be_on_the_ingress_network(cluster: PlannerCluster, network: str) -> None:
    task = TaskSpec(container=ContainerSpec(image="web:1"), networks=(NetworkAttachmentSpec(network),))
    with pytest.raises(InvalidArgument, match=f"cannot reach tasks on network {network}"):
        write(cluster, spec("web", "shop.test", task=task))


def test_the_ingress_network_stays_while_routes_use_it(cluster: PlannerCluster) -> None:
    write(cluster, spec("web", "shop.test"))
    with pytest.raises(FailedPrecondition, match="routes of web"):
        remove_network(Draft(cluster.tables), ingress(cluster).id)


def test_tasks_are_replaced_only_to_get_onto_the_ingress_network(cluster: PlannerCluster) -> None:
    web = write(cluster, spec("web"))
    cluster.run()
    without = {task.id for task in cluster.running(web)}
    write(cluster, spec("web", "shop.test"))
    cluster.run(20)
    routed = serving(cluster, web)
    assert len(routed - without) == 2
    for changed in (spec("web", "http://shop.test=81, other.test/a"), spec("web", "", port(8080))):
        write(cluster, changed)
        cluster.run(20)
        assert serving(cluster, web) == routed


@pytest.mark.parametrize(("canary", "count"), [(Canary(1), 3), (Canary(1, "web-next"), 2)])
def test_canaries_get_requests_and_previews_none(cluster: PlannerCluster, canary: Canary, count: int) -> None:
    web = write(cluster, spec("web", "shop.test"))
    cluster.run()
    write(cluster, spec("web", "shop.test", image="web:2", canary=canary))
    cluster.run(3)
    assert (len(cluster.running(web)), len(serving(cluster, web))) == (3, count)


def test_an_update_pauses_if_its_rollback_would_take_the_route_of_another(cluster: PlannerCluster) -> None:
    web = write(cluster, spec("web", "shop.test"))
    cluster.run()
    cluster.fails = lambda task: TaskState.FAILED if cluster.generation(task) > 1 else None
    rules = UpdateConfig(failure_action=FailureAction.ROLLBACK)
    write(cluster, spec("web", "new.test", image="web:2", update=rules))
    write(cluster, spec("other", "shop.test"))
    cluster.run(3)
    status = cluster.service(web).update_status
    assert status.state.paused
    assert "no rollback: route shop.test is taken by service other" in status.message


def test_the_proxy_protocol_outlasts_a_client_that_leaves_it_out(cluster: PlannerCluster) -> None:
    def stored() -> RouteSettings | None:
        return next(iter(cluster.tables.all(Cluster))).spec.routes

    asked = RouteSettings(proxy_protocol=ProxyProtocol(("192.0.2.0/24",)))
    with pytest.raises(InvalidArgument, match="every client forge"):
        set_routes(cluster, RouteSettings(proxy_protocol=ProxyProtocol(("0.0.0.0/0",))))
    set_routes(cluster, asked)
    set_routes(cluster, RouteSettings(81))
    assert stored() == replace(asked, http_port=81)
    set_routes(cluster, RouteSettings(proxy_protocol=ProxyProtocol()))
    assert stored() == RouteSettings()


def test_the_table_that_nodes_follow_has_each_change(cluster: PlannerCluster) -> None:
    followed = VersionedTable(cluster.tables, ingress(cluster), ClusterVersion())

    def rows() -> list[tuple[int, RouteSettings | None]]:
        dirty = DirtySet()
        dirty.add(cluster.tables, cluster.undelivered[-1])
        followed.update(ingress(cluster), dirty.networks[ingress(cluster).id], ClusterVersion(1, 1))
        assert followed.whole().services == table(cluster).services
        return [(len(row.routes), row.route_settings) for row in followed.whole().services]

    web = write(cluster, spec("web", "a.test"))
    assert rows() == [(1, RouteSettings())]
    set_routes(cluster, RouteSettings(81))
    assert rows() == [(1, RouteSettings(81))]
    write(cluster, spec("web"))
    assert rows() == []
    write(cluster, spec("web", "a.test,b.test"))
    assert rows() == [(2, RouteSettings(81))]
    cluster.remove(web)
    assert rows() == []


def test_people_are_told_where_routes_lead_and_when_updates_interrupt_them(cluster: PlannerCluster) -> None:
    where = "requests for https://shop.test/api go to port 81 of its tasks"
    assert route_notes(cluster.tables, spec("web", "shop.test/api=81")) == [where]
    single = spec("web", "shop.test", mode=ServiceMode())
    assert "--update-order start-first" in route_notes(cluster.tables, single)[-1]
    cluster.describe("n2", networking=NodeNetworking())
    assert route_notes(cluster.tables, single)[-1].startswith("routes do not answer on n2: ")
    assert route_notes(cluster.tables, spec("web")) == []
