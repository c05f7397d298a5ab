"""Strict confinement: which tasks get it, how the cluster's setting changes, and what the status says."""

import pytest
from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL, OLDEST_LEVEL
from covey.model.objects import Cluster, Task, TaskStatus
from covey.model.one_offs import as_one_off
from covey.model.specs import (
    Canary,
    ClusterSpec,
    ContainerSpec,
    RestartPolicy,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import Availability, ServiceModeKind, TaskState
from manager.api.status.advice import notes_on_confinement
from manager.control.clusters import update_cluster
from manager.control.one_offs import changes as one_offs
from manager.control.services.changes import create_service, update_service, with_image
from manager.store.draft import Draft
from manager.store.tables import Tables
from tests.support.planners.cluster_objects import change, two_nodes_one_service
from tests.support.planners.planner_cluster import PlannerCluster

WEB = ServiceSpec("web", task=TaskSpec(container=ContainerSpec(image="web:1")))


def update(tables: Tables, *, strict: bool | None) -> list[str]:
    """Returns the notes afterwards."""
    (cluster,), draft = tables.all(Cluster), Draft(tables)
    update_cluster(draft, cluster.meta.version, replace(cluster.spec, strict_confinement=strict))
    tables.commit(draft.transaction())
    return list(notes_on_confinement(tables))


def test_the_status_names_what_is_not_confined_strictly() -> None:
    tables = two_nodes_one_service()
    change(tables, *(replace(each, feature_level=FEATURE_LEVEL) for each in tables.all(Cluster)))
    change(tables, *(replace(each, status=TaskStatus(state=TaskState.RUNNING)) for each in tables.all(Task)))
    assert "becomes strict with the next update" in update(tables, strict=None)[0]
    assert update(tables, strict=False) == []
    (note,) = update(tables, strict=True)
    assert "still run with legacy confinement" in note
    assert update(tables, strict=None) == [note], "an older client changes nothing"
    change(tables, *(replace(each, strict_confinement=True) for each in tables.all(Task)))
    assert list(notes_on_confinement(tables)) == []


class Upgraded(PlannerCluster):
    """Two nodes, and a service from before the upgrade."""

    def __init__(self, spec: ServiceSpec = WEB, chosen: bool | None = None) -> None:
        super().__init__(spec=ClusterSpec(strict_confinement=chosen), feature_level=8)
        self.finishes = lambda _: False
        for name in "ab":
            self.node(name)
            self.describe(name, feature_level=8, data_address="192.0.2.1")
        self.id = self.add(spec)
        change(self.tables, *(replace(e, feature_level=FEATURE_LEVEL) for e in self.tables.all(Cluster)))
        self.new_leader()

    def add(self, spec: ServiceSpec) -> str:
        ids = list[str]()
        self.write(lambda draft: ids.append(create_service(draft, spec, self.rng).id))
        self.run(10)
        return ids[0]

    def ask(self, image: str = "", *, force: bool = False, **fields: object) -> set[bool]:
        spec, version = replace(self.revision(self.id).spec, **fields), self.service(self.id).meta.version
        spec = with_image(spec, image) if image else spec
        self.write(lambda draft: update_service(draft, self.id, version, spec, self.rng, force=force))
        return self.strict()

    def strict(self, id: str = "") -> set[bool]:
        self.run(60)
        return {each.strict_confinement for each in self.running(id or self.id)}


def test_a_service_becomes_strict_with_an_update_and_a_rollback_undoes_that() -> None:
    cluster = Upgraded()
    assert cluster.strict(cluster.add(replace(WEB, name="new"))) == {True}
    assert cluster.ask(mode=ServiceMode(replicas=3), labels={"a": "b"}) == {False}
    cluster.report(cluster.running(cluster.id)[0], TaskState.FAILED)
    cluster.set_node("a", availability=Availability.DRAIN)
    assert cluster.strict() == {False}
    assert cluster.ask(force=True) == {False}
    assert cluster.ask("web:2") == {True}
    assert cluster.ask(mode=ServiceMode(replicas=4)) == {True}
    cluster.roll_back(cluster.id)
    assert cluster.strict() == {False}
    assert cluster.ask(force=True) == {False}


def test_a_job_becomes_strict_with_an_update_but_not_when_it_runs_again() -> None:
    cluster = Upgraded(replace(WEB, mode=ServiceMode(ServiceModeKind.GLOBAL_JOB)))
    assert cluster.ask(force=True) == {False}
    assert cluster.ask("web:2") == {True}


def test_an_update_that_undoes_its_canaries_leaves_the_service_as_it_was() -> None:
    cluster = Upgraded(replace(WEB, canary=Canary()))
    assert cluster.ask("web:2") == {False, True}
    assert cluster.ask("web:1") == {False}
    assert cluster.ask(mode=ServiceMode(replicas=3)) == {False}


@pytest.mark.parametrize("chosen", [False, True])
def test_a_choice_holds_for_all_tasks(chosen: bool) -> None:
    cluster = Upgraded(chosen=chosen)
    assert cluster.ask(force=True) == cluster.ask("web:2") == {chosen}


@pytest.mark.parametrize("level", [OLDEST_LEVEL, FEATURE_LEVEL])
def test_a_single_container_keeps_the_confinement_of_its_creation(level: int) -> None:
    cluster, spec = PlannerCluster(feature_level=level), as_one_off(WEB, restart=RestartPolicy())
    cluster.node("a")
    cluster.describe("a", feature_level=FEATURE_LEVEL)
    cluster.write(lambda draft: one_offs.create(draft, spec, cluster.rng, cluster.now_ns()))
    cluster.run(1)
    (first,) = cluster.tables.all(Task)
    cluster.report(first, TaskState.FAILED)
    cluster.run(1)
    change(cluster.tables, *(replace(e, feature_level=FEATURE_LEVEL) for e in cluster.tables.all(Cluster)))
    cluster.write(lambda draft: one_offs.prepare(draft, first.service_id, cluster.rng, cluster.now_ns()))
    assert [each.strict_confinement for each in cluster.tables.all(Task)] == [level == FEATURE_LEVEL] * 2
