"""A task whose hostname is also a name of its service can be reached by it before it is healthy."""

import pytest
from msgspec.structs import replace

from covey.model.objects import ClusterVersion, Endpoint, Network, Revision, Task, TaskStatus
from covey.model.specs import ContainerSpec, NetworkAttachmentSpec, NetworkSpec, TaskSpec
from covey.model.states import EndpointState, HealthState, TaskState
from manager.dispatcher.dirty_set import DirtySet
from manager.dispatcher.network_table import network_table
from manager.dispatcher.versioned_table import VersionedTable
from manager.store.tables import Tables
from manager.store.transaction import Commit
from tests.support.planners.cluster_objects import change, endpoint, task, two_nodes_one_service

JOINING = EndpointState.JOINING


def prepared(hostname: str) -> Tables:
    """The service `web` has the alias `store`, and a task with a health check that has not started."""
    tables = two_nodes_one_service()
    revision = tables.get(Revision, "r1")
    spec = TaskSpec(ContainerSpec(hostname=hostname), networks=(NetworkAttachmentSpec("net", ("store",)),))
    change(
        tables,
        replace(revision, spec=replace(revision.spec, task=spec)),
        replace(tables.get(Endpoint, "e1"), state=JOINING),
        Network(id="in", spec=NetworkSpec(name="in", ingress=True)),
        replace(endpoint("i1", "t1", "n1", "10.255.0.5"), network_id="in", state=JOINING),
    )
    report(tables, TaskState.READY)
    return tables


def report(tables: Tables, state: TaskState) -> Commit:
    return change(
        tables, replace(tables.get(Task, "t1"), status=TaskStatus(state, health=HealthState.STARTING))
    )


def active(tables: Tables, network_id: str = "net") -> list[str]:
    table = network_table(tables, tables.get(Network, network_id), ClusterVersion())
    return [row.task_id for row in table.endpoints if row.state is EndpointState.ACTIVE]


@pytest.mark.parametrize("hostname", ["web", "Store", "{{.Service.Name}}"])
def test_it_gets_the_traffic_of_the_name_from_its_start_until_another_task_is_healthy(hostname: str) -> None:
    tables, dirty = prepared(hostname), DirtySet()
    assert active(tables) == []
    dirty.add(tables, report(tables, TaskState.STARTING))
    assert "net" in dirty.networks
    assert (active(tables), active(tables, "in")) == (["t1"], [])
    change(tables, task("t2", "n2", TaskState.RUNNING), endpoint("e2", "t2", "n2", "10.0.0.6"))
    assert active(tables) == ["t2"]


@pytest.mark.parametrize("hostname", ["", "member-1"])
def test_other_tasks_get_no_traffic_before_they_are_healthy(hostname: str) -> None:
    tables = prepared(hostname)
    report(tables, TaskState.STARTING)
    assert active(tables) == []


def test_a_table_that_follows_the_store_row_by_row_does_the_same() -> None:
    tables = prepared("web")
    network = tables.get(Network, "net")
    table = VersionedTable(tables, network, ClusterVersion(1, tables.index))

    def follow(commit: Commit) -> list[str]:
        dirty = DirtySet()
        dirty.add(tables, commit)
        assert table.update(network, dirty.networks["net"], ClusterVersion(1, commit.index))
        assert table.whole() == network_table(tables, network, table.version)
        return active(tables)

    assert follow(report(tables, TaskState.STARTING)) == ["t1"]
    healthy = task("t2", "n2", TaskState.RUNNING), endpoint("e2", "t2", "n2", "10.0.0.6")
    assert follow(change(tables, *healthy)) == ["t2"]
    assert follow(change(tables, replace(tables.get(Endpoint, "e2"), state=EndpointState.DRAINING))) == ["t1"]
