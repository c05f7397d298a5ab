"""Packing, and placing near or away from other services."""

import pytest
from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model.placement.placement_rules import rules_text
from covey.model.specs import (
    ContainerSpec,
    Placement,
    ResourceRequirements,
    Resources,
    ServiceMode,
    ServiceSpec,
    SpreadPreference,
    TaskSpec,
)
from covey.model.states import NodeState, ServiceModeKind
from covey.parse.labelled_options import PLACE
from covey.validation.validate import check_service
from manager.control.services.notes import placement_note
from tests.support.planners.planner_cluster import PlannerCluster


def spec(name: str, replicas: int, rules: str = "spread", cpus: int = 0, **placement: object) -> ServiceSpec:
    resources = ResourceRequirements(reservations=Resources(nano_cpus=cpus * 10**9))
    task = TaskSpec(ContainerSpec(image="i"), resources, placement=Placement(**placement))
    return PLACE.put(ServiceSpec(name, task=task, mode=ServiceMode(replicas=replicas)), PLACE.parse(rules))


def started(cluster: PlannerCluster, *specs: ServiceSpec) -> list[dict[str, int]]:
    ids = [cluster.create(each) for each in specs]
    cluster.run(1)
    return [cluster.spread(id) for id in ids]


@pytest.fixture
def cluster() -> PlannerCluster:
    made = PlannerCluster()
    for name in "abcd":
        made.node(name, cpus=4, memory=1 << 30)
    return made


def test_packing_fills_one_node_after_another_and_the_fullest_first(cluster: PlannerCluster) -> None:
    started(cluster, spec("big", 1, cpus=3, constraints=("node.id==c",)))
    (packed,) = started(cluster, spec("web", 7, "pack", cpus=1))
    assert (packed.pop("c"), sorted(packed.values())) == (1, [2, 4])
    (more,) = started(cluster, spec("more", 2, "pack", cpus=1))
    assert more == {min(packed, key=packed.get): 2}


def test_near_follows_a_service_of_the_same_deploy_and_stack_while_there_is_room(
    cluster: PlannerCluster,
) -> None:
    api = replace(spec("shop_api", 5, "near=db", cpus=1), labels={"com.docker.stack.namespace": "shop"})
    near, db = started(cluster, api, spec("shop_db", 1, constraints=("node.id==d",)))
    assert (db, near["d"], sum(near.values())) == ({"d": 1}, 4, 5)


@pytest.mark.parametrize("order", [1, -1])
def test_away_holds_whichever_is_placed_later(cluster: PlannerCluster, order: int) -> None:
    first, second = [spec("api", 2, "away=batch"), spec("batch", 2)][::order]
    (one,) = started(cluster, first)
    started(cluster, spec("filler", 6, constraints=tuple(f"node.id!={node}" for node in one)))
    (other,) = started(cluster, second)
    assert not one.keys() & other.keys()


def test_away_holds_when_the_other_service_moves_and_gives_way_if_it_must(cluster: PlannerCluster) -> None:
    api, batch = started(cluster, spec("api", 1, "away=batch"), spec("batch", 1))
    started(cluster, spec("filler", 6, constraints=tuple(f"node.id!={node}" for node in api)))
    for left in (2, 1, 0):
        cluster.set_node(next(iter(cluster.spread("svc-batch"))), state=NodeState.DOWN)
        cluster.run(10)
        assert (cluster.spread("svc-batch") == api) == (not left)
    assert api != batch


def test_a_service_that_does_not_exist_changes_nothing_and_is_named(cluster: PlannerCluster) -> None:
    wanted = spec("api", 4, "near=db,away=batch")
    assert started(cluster, wanted) == [dict.fromkeys("abcd", 1)]
    assert placement_note(cluster.tables, wanted) == (
        "for its new tasks, nodes without batch, then those with db come first; there is no service db; "
        "there is no service batch"
    )


def test_rules_read_back_as_they_were_written() -> None:
    assert rules_text(PLACE.parse("away = c, near=a,near=b,PACK")) == "pack,near=a,near=b,away=c"


@pytest.mark.parametrize(
    ("rules", "settings", "said"),
    [
        ("", {}, "write pack, near=SERVICE or away=SERVICE"),
        ("near", {}, "is not a rule"),
        ("near=a b", {}, "place: 'a b'"),
        ("near=a,away=a", {}, "is named twice"),
        ("away=web", {}, "names the service itself"),
        ("pack", {}, "set --reserve-cpu or --reserve-memory"),
        ("pack", {"cpus": 1, "preferences": (SpreadPreference("node.labels.a"),)}, "remove one of the two"),
    ],
)
def test_bad_rules_are_refused_with_the_remedy(rules: str, settings: dict, said: str) -> None:
    with pytest.raises(InvalidArgument, match=said):
        check_service(spec("web", 1, rules, **settings))


def test_global_services_have_no_rules() -> None:
    with pytest.raises(InvalidArgument, match="no choice of nodes"):
        check_service(replace(spec("web", 1, "near=db"), mode=ServiceMode(ServiceModeKind.GLOBAL)))
