"""Options of routes on the managers: loops across services, and nodes of an older release."""

from random import Random

import pytest

from covey import limits
from covey.errors import Conflict, InvalidArgument, ResourceExhausted
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Service
from covey.model.specs import ContainerSpec, EndpointSpec, ServiceSpec, TaskSpec
from covey.model.updates.stable_revision import current_revision
from covey.parse.routes import routes
from manager.control import services
from manager.store.draft import Draft
from manager.store.view import BY_NAME
from tests.support.planners.planner_cluster import PlannerCluster


def spec(name: str, routed: str, image: str = "web:1") -> ServiceSpec:
    task = TaskSpec(container=ContainerSpec(image=image))
    return ServiceSpec(name, task=task, endpoint=EndpointSpec(routes=routes(routed)))


@pytest.fixture
def cluster() -> PlannerCluster:
    made = PlannerCluster(ingress=True)
    join(made, "new", FEATURE_LEVEL)
    return made


def join(cluster: PlannerCluster, name: str, level: int) -> None:
    cluster.describe(cluster.node(name).id, feature_level=level)


def write(cluster: PlannerCluster, wanted: ServiceSpec) -> Service:
    def change(draft: Draft) -> None:
        if found := draft.find(Service, BY_NAME, wanted.name):
            services.update_service(draft, found[0].id, found[0].meta.version, wanted, cluster.rng)
        else:
            services.create_service(draft, wanted, cluster.rng)

    cluster.write(change)
    return cluster.tables.find(Service, BY_NAME, wanted.name)[0]


def roll_back(cluster: PlannerCluster, service: Service) -> None:
    version = cluster.service(service.id).meta.version
    cluster.write(
        lambda draft: services.roll_back_service(draft, service.id, version, 0, cluster.rng, now_ns=0)
    )


def test_too_many_routes_are_refused_before_loops_are_searched(cluster: PlannerCluster) -> None:
    count = limits.routes_max + 1
    loop = " ".join(f"h{each}.test,redirect=h{(each + 1) % count}.test" for each in range(count))
    with pytest.raises(ResourceExhausted, match="more than the maximum"):
        write(cluster, spec("a", loop))


def test_a_loop_is_refused_within_a_service_across_services_and_in_a_rollback(
    cluster: PlannerCluster,
) -> None:
    with pytest.raises(
        InvalidArgument, match=r"a\.test redirects to b\.test redirects to a\.test, which is a loop"
    ):
        write(cluster, spec("a", "a.test,redirect=b.test b.test,redirect=a.test"))
    write(cluster, spec("a", "a.test,redirect=b.test"))
    write(cluster, spec("b", "b.test"))
    with pytest.raises(InvalidArgument, match="loop"):
        write(cluster, spec("b", "b.test,redirect=a.test"))
    first = write(cluster, spec("a", "a.test"))
    second = write(cluster, spec("b", "b.test,redirect=a.test"))
    with pytest.raises(InvalidArgument, match="loop"):
        roll_back(cluster, first)
    roll_back(cluster, second)
    roll_back(cluster, first)
    assert current_revision(cluster.tables, cluster.service(first.id)).spec == spec(
        "a", "a.test,redirect=b.test"
    )


def test_a_route_that_keeps_a_wildcard_from_looping_stays_but_its_service_can_go(
    cluster: PlannerCluster,
) -> None:
    www = write(cluster, spec("www", "www.a.test"))
    write(cluster, spec("rest", "*.a.test,redirect=www.a.test"))
    with pytest.raises(InvalidArgument, match="loop"):
        write(cluster, spec("www", "other.test"))
    cluster.remove(www.id)
    write(cluster, spec("unrelated", "other.test"))


def test_of_two_that_close_a_loop_at_once_one_must_ask_again(cluster: PlannerCluster) -> None:
    write(cluster, spec("a", "a.test"))
    other, late = write(cluster, spec("b", "b.test")), Draft(cluster.tables)
    services.update_service(
        late, other.id, other.meta.version, spec("b", "b.test,redirect=a.test"), Random(1)
    )
    write(cluster, spec("a", "a.test,redirect=b.test"))
    with pytest.raises(Conflict):
        cluster.tables.commit(late.transaction())
