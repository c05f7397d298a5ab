"""Start order: who waits for whom, and what ends the wait."""

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from covey import limits
from covey.model.objects import Node, Task
from covey.model.specs import (
    Dependency,
    Placement,
    RestartPolicy,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
    UpdateConfig,
)
from covey.model.states import DependencyCondition, HealthState, RestartCondition, ServiceModeKind, TaskState
from manager.store.view import BY_NODE
from tests.support.planners.planner_cluster import PlannerCluster

C, K = DependencyCondition, ServiceModeKind
ONCE = TaskSpec(restart=RestartPolicy(condition=RestartCondition.ON_FAILURE))


def of(
    name: str, *depends_on: Dependency, kind: ServiceModeKind = K.REPLICATED, replicas: int = 1
) -> ServiceSpec:
    return ServiceSpec(name, mode=ServiceMode(kind, replicas), depends_on=depends_on)


def cluster_where(holds: Callable[[Task, TaskState], bool]) -> PlannerCluster:
    cluster = PlannerCluster()
    cluster.holds = holds
    for name in "ab":
        cluster.node(name)
    return cluster


def started(cluster: PlannerCluster, name: str) -> bool:
    """Tell whether the tasks of a service may run; those that wait must be ready."""
    cluster.run(1)
    live = cluster.live(f"svc-{name}")
    waits = {task.desired_state is TaskState.READY and task.status.state is TaskState.READY for task in live}
    assert len(waits) == 1, live
    return waits == {False}


def db_held_back(task: Task, state: TaskState) -> bool:
    return task.service_id == "svc-db" and state > TaskState.PREPARING


@pytest.mark.parametrize("kind", ServiceModeKind)
def test_every_kind_of_service_waits_and_all_its_tasks_start_together(kind: ServiceModeKind) -> None:
    cluster = cluster_where(db_held_back)
    cluster.create(of("db"))
    cluster.create(of("web", Dependency("db"), kind=kind, replicas=0 if kind.job else 2))
    assert not started(cluster, "web")
    cluster.new_leader()
    assert not started(cluster, "web")
    cluster.finishes = lambda task: False
    cluster.holds = lambda task, state: False
    assert started(cluster, "web")


def test_a_task_that_has_started_need_not_be_healthy_unless_that_is_asked_for() -> None:
    cluster = cluster_where(lambda task, state: task.service_id == "svc-db" and state > TaskState.STARTING)
    cluster.create(of("db"))
    cluster.create(of("eager", Dependency("db")))
    cluster.create(of("web", Dependency("db", C.SERVICE_HEALTHY)))
    assert not started(cluster, "eager"), "the container is about to start"
    db = cluster.live("svc-db")[0]
    checked = replace(db, status=replace(db.status, health=HealthState.STARTING))
    cluster.write(lambda draft: draft.put(checked))
    assert started(cluster, "eager")
    assert not started(cluster, "web")
    cluster.holds = lambda task, state: False
    assert started(cluster, "web")


@pytest.mark.parametrize("kind", [K.REPLICATED, K.REPLICATED_JOB, K.GLOBAL_JOB])
@pytest.mark.parametrize("condition", [C.SERVICE_STARTED, C.SERVICE_COMPLETED_SUCCESSFULLY])
def test_what_has_completed(kind: ServiceModeKind, condition: DependencyCondition) -> None:
    cluster = cluster_where(lambda task, state: False)
    cluster.finishes = lambda task: False
    migrate = replace(of("migrate", kind=kind, replicas=1), task=ONCE)
    cluster.create(migrate)
    cluster.run(1)
    if condition is C.SERVICE_COMPLETED_SUCCESSFULLY:
        cluster.create(of("web", Dependency("migrate", condition)))
        assert not started(cluster, "web")
    for task in cluster.running("svc-migrate"):
        assert condition is C.SERVICE_STARTED or not started(cluster, "web"), "a job is complete as a whole"
        cluster.report(task, TaskState.COMPLETE)
    if condition is C.SERVICE_STARTED:
        cluster.run(1)
        cluster.create(of("web", Dependency("migrate", condition)))
    assert started(cluster, "web")


def test_an_earlier_run_of_a_job_does_not_count() -> None:
    cluster = cluster_where(lambda task, state: False)
    cluster.create(of("migrate", kind=K.REPLICATED_JOB))
    cluster.run(2)
    cluster.finishes = lambda task: False
    cluster.update("svc-migrate", lambda spec: spec, force=True)
    cluster.create(of("web", Dependency("migrate", C.SERVICE_COMPLETED_SUCCESSFULLY)))
    assert not started(cluster, "web")
    cluster.finishes = lambda task: True
    assert started(cluster, "web")


def test_a_dependency_that_will_not_start_is_not_waited_for() -> None:
    cluster = cluster_where(db_held_back)
    cluster.create(of("db"))
    cluster.create(of("none", replicas=0))
    nowhere = TaskSpec(placement=Placement(constraints=("node.labels.disk==ssd",)))
    cluster.create(replace(of("nowhere", kind=K.GLOBAL), task=nowhere))
    cluster.create(of("web", Dependency("db"), Dependency("none"), Dependency("nowhere")))
    assert not started(cluster, "web")
    assert [each.service for each in cluster.service("svc-web").awaited] == ["db"]
    cluster.stop("svc-db")
    assert started(cluster, "web")


def test_a_removed_service_is_one_that_does_not_exist() -> None:
    cluster = cluster_where(db_held_back)
    cluster.create(of("db"))
    cluster.create(of("web", Dependency("DB")))  # names are found without regard to case
    assert not started(cluster, "web")
    cluster.remove("svc-db")
    cluster.run(limits.missing_dependency_ms / 1000, step_ms=1000)
    assert started(cluster, "web")


def test_cycles_are_ignored_but_dependencies_on_their_members_are_not() -> None:
    cluster = cluster_where(lambda task, state: False)
    cluster.create(of("self", Dependency("self")))
    cluster.create(of("a", Dependency("b"), Dependency("slow")))
    cluster.create(of("b", Dependency("c")))
    cluster.holds = lambda task, state: task.service_id == "svc-slow" and state > TaskState.PREPARING
    cluster.create(of("slow"))
    cluster.create(of("c", Dependency("a")))
    assert started(cluster, "self")
    assert started(cluster, "b")
    assert started(cluster, "c")
    assert not started(cluster, "a")


@pytest.mark.parametrize("deadline_s", [0, 20])
def test_tasks_start_anyway_after_the_start_deadline(deadline_s: int) -> None:
    cluster = cluster_where(db_held_back)
    cluster.create(of("db"))
    update = UpdateConfig(start_deadline_ns=deadline_s * 10**9)
    cluster.create(replace(of("web", Dependency("db")), update=update))
    cluster.run(18, step_ms=1000)
    assert not started(cluster, "web")
    cluster.run(1000, step_ms=10_000)
    assert started(cluster, "web") is (deadline_s > 0)


def test_an_update_of_what_waits_does_not_fail() -> None:
    """New tasks wait like those that they replace, and the start deadline counts from the end of that."""
    cluster = cluster_where(db_held_back)
    cluster.create(of("db"))
    update = UpdateConfig(start_deadline_ns=60 * 10**9)
    cluster.create(replace(of("web", Dependency("db"), replicas=2), update=update))
    cluster.run(55, step_ms=1000)
    cluster.update("svc-web", lambda spec: spec, force=True)
    assert not started(cluster, "web")
    cluster.run(20, step_ms=1000)
    assert started(cluster, "web"), "the deadline is over"
    cluster.run(10, step_ms=1000)
    assert cluster.service("svc-web").update_status.message == "update completed"


def test_a_service_waits_no_more_once_it_has_started() -> None:
    cluster = cluster_where(lambda task, state: False)
    cluster.create(of("db"))
    cluster.create(of("web", Dependency("db"), replicas=2))
    assert started(cluster, "web")
    cluster.holds = db_held_back
    cluster.report(cluster.running("svc-db")[0], TaskState.FAILED)
    for task in cluster.running("svc-web"):
        cluster.report(task, TaskState.FAILED)
    cluster.new_leader()
    cluster.run(7)
    assert len(cluster.running("svc-web")) == 2
    cluster.update("svc-web", lambda spec: spec, force=True)
    cluster.scale("svc-web", 4)
    cluster.run(10)
    assert len(cluster.running("svc-web")) == 4
    assert not cluster.running("svc-db")


class Hosts:
    """Nodes a and b, which lose their power and boot, independently."""

    def __init__(self) -> None:
        self.registered: dict[str, str] = {}
        self.cluster = cluster_where(lambda task, state: task.node_id not in self.registered)
        for name in "ab":
            self.boot(name, "1")

    def boot(self, node: str, boot_id: str) -> None:
        """Register a node with its leader, and report what has ended if its boot id is another one."""
        ended = boot_id != self.boot_id(node)
        self.registered[node] = boot_id
        self.cluster.describe(node, boot_id=boot_id)
        self.cluster.plan()
        for task in self.cluster.tables.find(Task, BY_NODE, node) if ended else ():
            if task.status.state is TaskState.RUNNING:
                self.cluster.report(task, TaskState.FAILED)

    def boot_id(self, node: str) -> str:
        found = self.cluster.tables.get(Node, node)
        assert found is not None
        return found.description.boot_id

    def new_leader(self) -> None:
        self.registered.clear()
        self.cluster.new_leader(self.registered.get)

    def create(self, name: str, node: str, *depends_on: Dependency) -> None:
        here = TaskSpec(placement=Placement(constraints=(f"node.id=={node}",)))
        self.cluster.create(replace(of(name, *depends_on), task=here))


@pytest.mark.parametrize("first", ["a", "b"])
@pytest.mark.parametrize("another_leader", [False, True])
def test_after_a_power_loss_of_all_nodes_services_start_in_order(first: str, another_leader: bool) -> None:
    hosts = Hosts()
    cluster = hosts.cluster
    hosts.create("web", "a", Dependency("db"))
    hosts.create("db", "b")
    cluster.run(2)
    assert [len(cluster.running(f"svc-{name}")) for name in ("web", "db")] == [1, 1]
    hosts.new_leader()
    hosts.boot(first, "2")
    cluster.run(10)
    if another_leader:
        hosts.new_leader()
        hosts.boot(first, "2")
        cluster.run(10)
    assert first == "b" or not cluster.running("svc-web"), "nobody knows of the database yet"
    hosts.boot("a" if first == "b" else "b", "2")
    cluster.run(20)
    (web,), (db,) = cluster.running("svc-web"), cluster.running("svc-db")
    assert db.status.at_ns < web.status.at_ns


def test_nobody_waits_after_the_boot_of_one_node_or_the_change_of_the_leader() -> None:
    hosts = Hosts()
    cluster = hosts.cluster
    for name in ("db", "web"):
        hosts.create(name, "a", *([Dependency("db")] if name == "web" else []))
    cluster.run(2)
    cluster.holds = db_held_back
    hosts.new_leader()
    hosts.boot("b", "1")
    hosts.boot("a", "2")
    cluster.run(10)
    assert (len(cluster.running("svc-web")), len(cluster.running("svc-db"))) == (1, 0)
