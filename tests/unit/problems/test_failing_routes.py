"""What nodes report of routes becomes one problem, with the time at which the leader first heard of it."""

from msgspec.structs import replace

from covey.model.nodes.conditions import for_planners, in_effect
from covey.model.objects import Node, NodeCondition, RouteFault
from covey.model.specs import EndpointSpec, HttpRoute
from covey.model.states import NodeState, TaskState
from manager.dispatcher.events import WriteNode
from manager.dispatcher.node_writes import write_node
from manager.metrics.cluster_metrics import cluster_families
from tests.support.planners.data_cluster import DataCluster
from tests.support.planners.problems import problems_of, summary
from tests.support.planners.scenario import FRESH

REFUSED = RouteFault("api.test", 81, "refused")


def routes(port: int, *hosts: str) -> EndpointSpec:
    return EndpointSpec(
        routes=tuple(HttpRoute(host=host, target_port=port, plain_http=True) for host in hosts)
    )


def routed(**options: int) -> tuple[DataCluster, str]:
    cluster = DataCluster(ingress=True, **options)
    api = cluster.create(replace(FRESH, name="api", endpoint=routes(81, "api.test", "www.test")))
    cluster.run(1)
    return cluster, api


def report(
    cluster: DataCluster, id: str, at_ns: int, state: NodeState = NodeState.READY, **fields: object
) -> None:
    description = replace(cluster.tables.get(Node, id).description, **fields)
    cluster.write(lambda draft: write_node(draft, WriteNode(id, state, "", description=description), at_ns))


def test_a_route_fails_once_however_many_nodes_see_it() -> None:
    cluster, _ = routed()
    before = for_planners(cluster.tables.get(Node, "b").description)
    report(cluster, "b", 5, route_faults=(REFUSED,))
    report(cluster, "a", 7, route_faults=(replace(REFUSED, reason="errors"),))
    report(cluster, "b", 9, route_faults=(REFUSED, replace(REFUSED, route="www.test")))
    assert summary(cluster) == [
        "route:api.test route-failing critical",
        "route:www.test route-failing critical route:api.test",
    ]
    first = problems_of(cluster)[0]
    assert first.cause == "nothing is listening on port 81 of the tasks of api (seen on a, b)"
    assert first.began_at_ns == 5
    assert not in_effect(cluster.tables.all(Node)), "conditions raise alerts"
    assert for_planners(cluster.tables.get(Node, "b").description) == before


def test_a_route_to_a_lost_node_has_no_remedy_of_its_own() -> None:
    cluster = DataCluster(ingress=True)
    api = cluster.deploy_on_c("api")
    cluster.update(api, lambda spec: replace(spec, endpoint=routes(81, "api.test")))
    cluster.run(10)
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(5)
    report(cluster, "a", 5, route_faults=(REFUSED,))
    assert [each.remedy for each in problems_of(cluster) if each.key == "route:api.test"] == [""]


def test_a_report_of_another_port_or_of_a_stopped_service_does_not_count() -> None:
    cluster, api = routed()
    report(cluster, "a", 5, route_faults=(REFUSED, RouteFault("gone.test", 81, "refused")))
    cluster.stop(api)
    assert not summary(cluster)
    cluster.stop(api, False)
    assert len(summary(cluster)) == 1
    cluster.update(api, lambda spec: replace(spec, endpoint=routes(80, "api.test")))
    assert not summary(cluster)


def test_the_route_of_a_service_that_fails_is_a_consequence() -> None:
    cluster, api = routed()
    report(cluster, "a", 5, route_faults=(replace(REFUSED, reason="of-a-later-release"),))
    cluster.report(cluster.running(api)[0], TaskState.FAILED)
    assert summary(cluster)[1] == "route:api.test route-failing critical service:api"


def test_a_slow_disk_is_not_in_the_metric_that_raises_a_critical_alert() -> None:
    cluster = DataCluster()
    report(cluster, "a", 5, conditions=(NodeCondition("disk-slow", "cause", "remedy"),))
    report(cluster, "b", 5, conditions=(NodeCondition("disk-full", "cause", "remedy"),))
    shown = {each.name: repr(each) for each in cluster_families(cluster.tables.objects(), "a")}
    assert ["disk-slow" in shown["covey_node_condition"], "disk-full" in shown["covey_node_condition"]] == [
        False,
        True,
    ]
    assert ["'a'" in shown["covey_node_disk_slow"], "'b'" in shown["covey_node_disk_slow"]] == [True, False]


def test_the_troubles_of_a_node_keep_their_beginning() -> None:
    cluster = DataCluster()
    report(cluster, "a", 5, conditions=(NodeCondition("disk-slow", "cause", "remedy"),))
    report(cluster, "a", 7, hostname="renamed")
    report(cluster, "b", 8, NodeState.DOWN)
    cluster.set_node("b", rack="7")
    assert [(each.key, each.began_at_ns) for each in problems_of(cluster)] == [
        ("node-down:b", 8),
        ("disk-slow:a", 5),
    ]
    report(cluster, "a", 9, conditions=())
    assert not cluster.tables.get(Node, "a").troubles_began_ns


def test_a_route_whose_tasks_do_not_answer_says_so() -> None:
    cluster, _ = routed()
    report(cluster, "a", 5, route_faults=(replace(REFUSED, reason="no-answer"),))
    (problem,) = problems_of(cluster)
    assert (problem.severity, problem.cause) == (
        "critical",
        "connections to port 81 of the tasks of api time out (seen on a)",
    )
    assert "whether the tasks hang" in problem.remedy
