"""The rule `away` outranks an empty copy of a volume, but not one with data."""

import pytest
from msgspec.structs import replace

from covey.model.states import NodeState
from covey.parse.labelled_options import PLACE
from tests.support.planners.data_cluster import DataCluster, mount, with_mounts
from tests.support.planners.scenario import FRESH


def create(cluster: DataCluster, name: str, rules: str, *nodes: str) -> str:
    cluster.only(*nodes)
    spec = with_mounts(replace(FRESH, name=name), mount(name))
    id = cluster.create(PLACE.put(spec, PLACE.parse(rules)))
    cluster.run(1)
    cluster.only("a", "b", "c")
    return id


def copy_on_a(cluster: DataCluster, *, used: bool = False) -> None:
    cluster.volume("a", "two", used=used)


RULES = pytest.mark.parametrize(
    ("of_one", "of_two", "is_apart"),
    [("away=two", "spread", True), ("spread", "away=one", True), ("spread", "spread", False)],
)


@RULES
@pytest.mark.parametrize("used", [False, True])
def test_a_new_member(of_one: str, of_two: str, is_apart: bool, used: bool) -> None:
    cluster = DataCluster()
    create(cluster, "one", of_one, "a")
    copy_on_a(cluster, used=used)
    (node,) = cluster.where(create(cluster, "two", of_two, "a", "b"))
    assert node == ("b" if is_apart and not used else "a")


@RULES
def test_a_member_that_starts_empty(of_one: str, of_two: str, is_apart: bool) -> None:
    cluster = DataCluster()
    create(cluster, "one", of_one, "a")
    two = create(cluster, "two", of_two, "c")
    copy_on_a(cluster)
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(1)
    cluster.start_empty(two)
    cluster.run(1)
    assert cluster.where(two) == ["b" if is_apart else "a"]
