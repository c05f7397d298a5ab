"""The metrics of what services do by themselves."""

import pytest
from msgspec.structs import replace

from covey.model.specs import Autoscale, Canary, ContainerSpec, Schedule, ServiceMode, ServiceSpec, TaskSpec
from covey.model.states import ServiceModeKind
from manager.control.services import changes
from manager.metrics.cluster_metrics import cluster_families
from tests.support.planners.planner_cluster import PlannerCluster


def test_bounds_canaries_and_runs() -> None:
    cluster, task = PlannerCluster(), TaskSpec(ContainerSpec(image="v1"))
    cluster.node("a")
    web = ServiceSpec("web", task=task, autoscale=Autoscale(1, 5, connections=10), canary=Canary(1))
    id = cluster.create(web)
    cluster.create(
        ServiceSpec(
            "job", task=task, mode=ServiceMode(ServiceModeKind.REPLICATED_JOB), schedule=Schedule("* * * * *")
        )
    )
    cluster.run(65, 1_000)
    version, updated = (
        cluster.service(id).meta.version,
        replace(web, task=TaskSpec(ContainerSpec(image="v2"))),
    )
    cluster.write(lambda draft: changes.update_service(draft, id, version, updated, cluster.rng))
    cluster.run(5)

    found = {family.name: family.values for family in cluster_families(cluster.tables.objects(), "a")}
    assert found["covey_service_autoscale_replicas"] == {("web", "min"): 1, ("web", "max"): 5}
    assert found["covey_service_canaries"] == {("web", "ready"): 1}
    assert found["covey_job_next_run_timestamp_seconds"] == {("job",): 120}
    assert found["covey_job_last_run_timestamp_seconds"] == {("job", "complete"): pytest.approx(60, abs=1)}
