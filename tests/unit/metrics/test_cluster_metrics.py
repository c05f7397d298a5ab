"""What managers count in the store."""

import pytest
from msgspec.structs import replace

from covey import limits
from covey.metrics.family import MetricFamily
from covey.model.objects import Revision, Service, Task, TaskStatus
from covey.model.specs import ServiceMode, ServiceSpec
from covey.model.states import TaskState
from manager.metrics.cluster_metrics import cluster_families
from manager.metrics.manager_metrics import ManagerFacts, manager_families
from manager.store.tables import Tables
from tests.support.planners.cluster_objects import change, task, two_nodes_one_service


def read(tables: Tables) -> dict[str, MetricFamily]:
    return {family.name: family for family in cluster_families(tables.objects(), "n1")}


def test_states_and_numbers() -> None:
    tables = two_nodes_one_service()
    revision, first = tables.get(Revision, "r1"), tables.get(Task, "t1")
    assert revision is not None
    assert first is not None
    spec = ServiceSpec(name="web", mode=ServiceMode(replicas=3))
    change(
        tables,
        replace(revision, spec=spec),
        replace(first, status=TaskStatus(state=TaskState.RUNNING)),
        task("t2", "n2", TaskState.FAILED),
    )
    found = read(tables)
    assert found["swarm_node_info"].values == {("c", "n1"): 1}
    assert found["swarm_manager_nodes"].values[("ready",)] == 2
    assert found["swarm_manager_nodes"].values[("down",)] == 0
    assert found["swarm_manager_tasks_total"].values[("running",)] == 1
    assert found["covey_service_tasks_desired"].values == {("web",): 3}
    assert found["covey_service_tasks_running"].values == {("web",): 1}
    assert found["covey_service_tasks"].values == {("web", "running"): 1, ("web", "failed"): 1}


def test_only_so_many_services_have_metrics(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "metrics_services_max", 1)
    tables = two_nodes_one_service()
    change(
        tables,
        Service(id="later", name="later", revision_id="r2"),
        Revision(id="r2", service_id="later", number=1),
    )
    found = read(tables)
    assert found["swarm_manager_services_total"].values == {(): 2}
    assert len(found["covey_service_tasks_desired"].values) == 1
    assert found["covey_services_without_metrics"].values == {(): 1}


def test_an_empty_manager_has_the_same_metrics() -> None:
    facts = ManagerFacts("n1", two_nodes_one_service().objects())
    assert [each.name for each in manager_families(facts)] == [
        each.name for each in manager_families(ManagerFacts())
    ]
