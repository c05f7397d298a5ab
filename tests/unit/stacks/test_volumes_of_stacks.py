"""A deploy cannot mount a volume that another stack has made, unless its files call that external."""

import pytest
from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.model.objects import Task, Volume
from covey.model.specs import ServiceSpec
from covey.model.stacks import NAMESPACE_LABEL
from manager.control.stacks.deploy import WantedStack, deploy_stack
from tests.support.planners.data_changes import service, volume
from tests.support.planners.data_cluster import DataCluster


def deploy(cluster: DataCluster, stack: str, *, external: bool = False, name: str = "app") -> ServiceSpec:
    labels = {NAMESPACE_LABEL: stack}
    spec = service("", volume(labels={} if external else labels), name=f"{stack}_{name}", labels=labels)
    wanted = WantedStack(stack, services=(spec,), members=frozenset({spec.name}), prune=True)
    cluster.write(lambda draft: deploy_stack(draft, wanted, cluster.rng, cluster.now_ns()))
    return spec


@pytest.mark.parametrize("has_started", [False, True])
def test_a_staging_copy_does_not_get_the_volume_of_production(has_started: bool) -> None:
    cluster = DataCluster()
    deploy(cluster, "live")
    if has_started:
        cluster.run(3)
        assert [each.stack for each in cluster.tables.all(Volume)] == ["live"]
    with pytest.raises(FailedPrecondition, match=r"volume data belongs to stack live.*`external: true`"):
        deploy(cluster, "staging")
    deploy(cluster, "staging", external=True)
    deploy(cluster, "live", name="renamed")


def test_stacks_that_share_a_volume_already_go_on() -> None:
    cluster = DataCluster()
    spec = deploy(cluster, "live")
    cluster.run(3)
    labels = {NAMESPACE_LABEL: "staging"}
    cluster.create(
        service("", replace(spec.task.container.mounts[0], labels=labels), name="staging_app", labels=labels)
    )
    deploy(cluster, "staging", name="renamed")
    deploy(cluster, "live")


def test_the_volume_of_a_removed_stack_is_free() -> None:
    cluster = DataCluster()
    deploy(cluster, "old")
    cluster.run(3)
    (task,) = cluster.tables.all(Task)
    cluster.remove(task.service_id)
    deploy(cluster, "new")
    cluster.wait(20)
    assert [each.node_id for each in cluster.tables.all(Task)] == [task.node_id]
