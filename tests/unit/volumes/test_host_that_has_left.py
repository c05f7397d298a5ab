"""What people are told of a node that has left, and of its host once that has joined again."""

import pytest
from msgspec.structs import replace

from covey.model.objects import Node, NodeStatus, Service
from covey.model.reasons import NodeReason
from covey.model.states import NodeState
from manager.control.nodes import remove_node
from manager.control.services.details import removal_warnings
from tests.support.planners.data_changes import risks
from tests.support.planners.problems import problems_of
from tests.support.planners.restoring_cluster import RestoringCluster

pytestmark = pytest.mark.anyio


def after_leaving(*, is_written: bool = True, joins: bool = True) -> RestoringCluster:
    """The host of `db` has left as node c. It may have joined again as node a."""
    cluster = RestoringCluster()
    cluster.writes = lambda _task, _mount: is_written
    cluster.deploy_on_c()
    cluster.files["a", "data"] = "rows"
    old, new = (cluster.tables.get(Node, each) for each in "ca")
    cluster.write(lambda d: d.put(replace(old, status=NodeStatus(NodeState.DOWN, reason=NodeReason.LEFT))))
    if joins:
        cluster.write(lambda d: d.put(replace(new, description=replace(new.description, hostname="c"))))
        cluster.disks["a"].update(cluster.disks["c"])
    cluster.run(60)
    return cluster


def remedies(cluster: RestoringCluster) -> str:
    return "\n".join(f"{each.text} {each.remedy}" for each in problems_of(cluster))


def test_only_a_written_volume_is_offered_to_covey_restore() -> None:
    assert "covey restore db --from a" in remedies(after_leaving())
    said = remedies(after_leaving(is_written=False))
    assert "covey volume use data --node a" in said
    assert "covey restore" not in said


@pytest.mark.parametrize(
    ("joins", "of_status", "of_removal"),
    [(False, "joining it again", "join c again"), (True, "joined again as node a", "use data --node a")],
)
def test_the_advice_fits_the_step_that_is_next(joins: bool, of_status: str, of_removal: str) -> None:
    cluster = after_leaving(joins=joins)
    assert of_status in remedies(cluster)
    assert "start c again" not in remedies(cluster)
    assert removal_warnings(cluster.tables, cluster.tables.get(Service, "svc-db")) == []
    (risk,) = risks(cluster, lambda: cluster.write(lambda draft: remove_node(draft, "c", force=False)))
    assert of_removal in risk.text


async def test_a_restore_from_the_same_host_has_no_warning() -> None:
    cluster = after_leaving()
    await cluster.command("db", "a", only_plan=True)
    assert [each.split()[0] for each in cluster.shown.steps] == ["restore", "start"]
    assert cluster.shown.warnings == ()
