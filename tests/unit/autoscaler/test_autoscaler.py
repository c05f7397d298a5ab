"""Services that scale themselves, with the real planners and a model of their load."""

from collections import defaultdict
from collections.abc import Callable

import pytest
from msgspec.structs import replace

from covey import limits
from covey.model.objects import Node, PortScan, Revision, Task, TaskStatus
from covey.model.services.autoscaling import UsageSample, requested_version, with_replicas
from covey.model.specs import (
    ContainerSpec,
    EndpointSpec,
    HttpRoute,
    ResourceRequirements,
    Resources,
    ServiceSpec,
    TaskSpec,
    UpdateConfig,
)
from covey.model.states import TaskState, UpdateOrder
from covey.parse.autoscale import autoscale
from covey.parse.canary import canary
from manager.control.services import changes
from manager.store.view import BY_SERVICE
from tests.support.planners.planner_cluster import PlannerCluster

CPU = 10**9


def spec(settings: str, image: str = "web:1", replicas: int = 1) -> ServiceSpec:
    task = TaskSpec(ContainerSpec(image=image), ResourceRequirements(reservations=Resources(nano_cpus=CPU)))
    update = UpdateConfig(order=UpdateOrder.START_FIRST, parallelism=0)
    return with_replicas(
        ServiceSpec("web", task=task, update=update, autoscale=autoscale(settings)), replicas
    )


class Loaded(PlannerCluster):
    """`cpus` and `connections` are shared by the running tasks. `own` is what a task uses besides, by its age."""

    def __init__(self, settings: str, replicas: int = 1) -> None:
        super().__init__(ingress=True)
        for name in ("a", "b", "c"):
            self.node(name, cpus=100)
        self.cpus, self.connections, self.memory_bytes = 0.0, 0, 0
        self.own: Callable[[int], float] = lambda running_ms: 0.0
        self.unsampled: set[str] = set()
        self.counts: list[int] = []
        self._since_ms: dict[str, int] = {}
        self.write(lambda draft: changes.create_service(draft, spec(settings, replicas=replicas), self.rng))
        self.id = next(iter(self.tables.all(Revision))).service_id

    @property
    def replicas(self) -> int:
        return self.revision(self.id).spec.mode.replicas

    def change(self, wanted: ServiceSpec) -> None:
        version = self.service(self.id).meta.version
        self.write(lambda draft: changes.update_service(draft, self.id, version, wanted, self.rng))

    def go(self, seconds: int) -> int:
        for _ in range(seconds):
            self._sample()
            self.run(1, step_ms=250)
            if self.counts[-1:] != [self.replicas]:
                self.counts.append(self.replicas)
        return self.replicas

    def _sample(self) -> None:
        running, by_node = self.running(self.id), defaultdict(list)
        for task in running:
            age_ms = self.now_ms - self._since_ms.setdefault(task.id, self.now_ms)
            nano_cpus = round((self.cpus / len(running) + self.own(age_ms)) * CPU)
            sample = UsageSample(
                task.id, nano_cpus, self.memory_bytes, self.connections // len(running), age_ms
            )
            by_node[task.node_id].append(sample)
        for node in by_node.keys() - self.unsampled:
            self.samples.record(node, by_node[node], self.now_ms)

    def why(self) -> str:
        return "\n".join(self.leader.autoscaler.explain(self.id))


def settled(settings: str, cpus: float, replicas: int) -> Loaded:
    cluster = Loaded(settings, replicas)
    cluster.cpus = cpus
    assert cluster.go(20) == replicas
    return cluster


def test_it_grows_at_the_next_look_and_shrinks_after_the_window() -> None:
    cluster = settled("min=2,max=10,cpu=50%,window=1m", 1, 2)
    cluster.cpus = 2.4
    assert cluster.go(3) == 5
    assert cluster.revision(cluster.id).scalings[-1].reason == (
        "cpu: 2 tasks use 2.4 CPUs; at 0.5 CPUs each that is 4.8, so 5 tasks"
    )
    assert cluster.go(30) == len(cluster.running(cluster.id)) == 5
    cluster.cpus = 0.1
    assert cluster.go(50) == 5
    assert "it stays at 5 for another 1" in cluster.why()
    assert cluster.go(15) == len(cluster.running(cluster.id)) == 2
    assert cluster.why().endswith("so 1 task\n2 is the minimum")
    assert cluster.counts == [2, 5, 2]


@pytest.mark.parametrize(("cpus", "replicas"), [(4.5, 10), (5.5, 10), (5.6, 12), (4.4, 9)])
def test_usage_within_a_tenth_of_the_target_changes_nothing(cpus: float, replicas: int) -> None:
    cluster = settled("max=20,cpu=0.5,window=0s", 5, 10)
    cluster.cpus = cpus
    assert cluster.go(40) == replicas


def test_growth_is_limited_and_ends_at_the_maximum() -> None:
    cluster = settled("max=30,cpu=0.5,warmup=0s", 0.5, 1)
    cluster.cpus = 100
    assert cluster.go(12) == 5
    assert "it scales up to 5 at most within 15s" in cluster.why()
    cluster.go(60)
    assert cluster.counts == [1, 5, 10, 20, 30]
    assert "30 is the maximum" in cluster.why()


def test_the_target_that_needs_most_counts() -> None:
    cluster = settled("max=10,cpu=0.5,connections=100,window=0s", 1, 2)
    cluster.connections = 400
    assert cluster.go(30) == 4
    assert cluster.why().startswith("connections: 4 tasks use 400 connections")


def test_idle_memory_keeps_the_replicas_but_adds_none() -> None:
    cluster = Loaded("max=10,memory=100m,window=0s", 4)
    cluster.memory_bytes = 95 << 20
    assert cluster.go(40) == 4
    cluster.memory_bytes = 40 << 20
    assert cluster.go(4) < 4


def test_tasks_without_samples_never_speak_for_a_change() -> None:
    cluster = settled("max=10,cpu=50%,window=0s", 1.5, 3)
    cluster.unsampled = {"a"}
    cluster.go(16)
    cluster.cpus = 2.1  # two tasks are 40 % above their target, but the third may be idle
    assert cluster.go(10) == 3
    assert "1 without a sample counted as 0 CPUs" in cluster.why()
    cluster.cpus = 0.3  # and it may use all that it has reserved
    assert cluster.go(10) == 3
    cluster.unsampled = {"a", "b", "c"}
    assert cluster.go(30) == 3
    assert cluster.why() == "cpu: no task has a sample yet"


def test_a_node_cannot_speak_for_the_tasks_of_another() -> None:
    cluster = settled("max=10,cpu=0.5", 0.5, 1)
    (task,) = cluster.running(cluster.id)
    cluster.samples.record("other", [UsageSample(task.id, 50 * CPU, running_ms=10**6)], cluster.now_ms)
    assert cluster.go(5) == 1


def test_a_rollout_of_tasks_that_are_busy_while_they_start_adds_no_replicas() -> None:
    cluster = settled("max=100,cpu=0.5", 2, 4)
    cluster.own = lambda running_ms: 3.0 if running_ms < 12_000 else 0.0
    cluster.change(spec("max=100,cpu=0.5", "web:2"))
    cluster.go(60)
    assert cluster.counts == [4]
    assert {cluster.generation(task) for task in cluster.running(cluster.id)} == {2}


def test_it_does_not_shrink_while_old_and_new_tasks_share_the_load() -> None:
    class Stuck(Loaded):
        """The routed port of the second version stays closed, so the old tasks run on."""

        def _status(self, task: Task, node: Node, state: TaskState) -> TaskStatus:
            return replace(super()._status(task, node, state), ports=PortScan((), "8000"))

    cluster = Stuck(settings := "max=10,cpu=0.5,window=20s", 4)
    cluster.cpus = 2
    cluster.go(20)
    routed = EndpointSpec(routes=(HttpRoute("app.test", target_port=80, plain_http=True),))
    cluster.change(replace(spec(settings, "web:2"), endpoint=routed))
    cluster.go(55)
    assert (cluster.counts, len(cluster.running(cluster.id))) == ([4], 8)


def test_tasks_that_cannot_start_do_not_make_it_grow_further() -> None:
    cluster = settled("max=100,cpu=0.5", 1, 2)
    cluster.holds = lambda task, state: state is TaskState.RUNNING
    cluster.cpus = 2
    assert cluster.go(120) == 4


def test_spiky_load_does_not_make_it_flap() -> None:
    cluster = settled("max=10,cpu=0.5,window=2m", 1, 2)
    for _ in range(5):
        cluster.cpus = 3
        cluster.go(6)
        cluster.cpus = 0.1
        cluster.go(60)
    assert cluster.counts == [2, 6]


def test_a_new_leader_begins_the_window_again() -> None:
    cluster = settled("max=10,cpu=0.5,window=1m", 2, 4)
    cluster.cpus = 0.5
    cluster.go(50)
    cluster.new_leader()
    assert cluster.go(55) == 4
    assert cluster.go(10) == 1


def test_scaling_makes_no_revision_and_no_version_and_samples_write_nothing() -> None:
    cluster = settled("max=10,cpu=0.5,window=0s,warmup=0s", 1, 2)
    service = cluster.service(cluster.id)
    for turn in range(limits.scalings_kept + 2):
        cluster.cpus = 1 if turn % 2 else 2
        cluster.go(8)
    assert cluster.service(cluster.id) == service
    (revision,) = cluster.tables.find(Revision, BY_SERVICE, cluster.id)
    assert requested_version(revision) <= service.meta.version < revision.meta.version
    assert len(revision.scalings) == limits.scalings_kept < len(cluster.counts)
    index = cluster.tables.index
    cluster.go(20)
    assert cluster.tables.index == index


@pytest.mark.parametrize("with_replicas", [False, True], ids=["covey", "docker"])
def test_deploys_and_rollbacks_keep_the_count(with_replicas: bool) -> None:
    cluster = settled("max=10,cpu=0.5", 0.5, 1)
    cluster.cpus = 2
    assert cluster.go(5) == 4
    cluster.change(spec("max=10,cpu=0.5"))
    assert (cluster.revision(cluster.id).number, cluster.replicas) == (1, 4)
    cluster.change(spec("max=10,cpu=0.5", "web:2"))
    cluster.cpus = 3.5
    assert cluster.go(40) == 7
    version = cluster.service(cluster.id).meta.version
    cluster.write(
        lambda draft: changes.roll_back_service(
            draft, cluster.id, version, 0, cluster.rng, now_ns=1, with_replicas=with_replicas
        )
    )
    assert (cluster.revision(cluster.id).spec.task.container.image, cluster.replicas) == ("web:1", 7)


def test_new_bounds_hold_at_once_and_also_after_a_rollback() -> None:
    cluster = settled("min=2,max=3,cpu=0.5", 1, 2)
    cluster.change(spec("min=6,max=10,cpu=0.5"))
    assert cluster.replicas == 6
    cluster.roll_back(cluster.id)
    assert cluster.replicas == 3


def test_it_is_suspended_at_zero_replicas_and_while_it_is_stopped() -> None:
    cluster = settled("min=2,max=10,cpu=0.5,window=0s", 2, 4)
    cluster.stop(cluster.id)
    assert cluster.go(30) == 4
    cluster.change(spec("min=2,max=10,cpu=0.5", replicas=0))
    cluster.stop(cluster.id, stopped=False)
    assert cluster.go(30) == 0
    assert cluster.leader.autoscaler.wake_at_ms is None
    cluster.change(spec("min=2,max=10,cpu=0.5"))
    assert cluster.replicas == 2


def test_turning_it_on_and_off_restarts_no_task() -> None:
    cluster = Loaded("none", 3)
    cluster.go(5)
    assert cluster.leader.autoscaler.wake_at_ms is None
    tasks = {task.id for task in cluster.tables.all(Task)}
    cluster.change(spec("max=10,cpu=0.5", replicas=3))
    cluster.go(5)
    cluster.change(replace(cluster.revision(cluster.id).spec, autoscale=None))
    cluster.cpus = 50
    assert cluster.go(30) == 3
    assert {task.id for task in cluster.tables.all(Task)} == tasks


def tried(settings: str) -> Loaded:
    """Four tasks have 40 connections, and an update with other bounds waits at its canaries."""
    cluster = Loaded("min=1,max=10,connections=10,window=20s,warmup=1s", 4)
    cluster.connections = 40
    cluster.go(5)
    cluster.change(replace(spec("min=1,max=2,connections=10", "web:2"), canary=canary(settings)))
    return cluster


def stable_tasks(cluster: Loaded) -> int:
    return sum(not task.canary for task in cluster.running(cluster.id))


@pytest.mark.parametrize("settings", ["2", "all"])
def test_the_stable_side_stays_large_enough_for_the_load_that_canaries_take(settings: str) -> None:
    cluster = tried(settings)
    cluster.go(90)
    assert stable_tasks(cluster) == 4
    assert "2 canaries 12 connections" in cluster.why()


@pytest.mark.parametrize("end", ["promotion", "rollback"])
def test_a_scaling_during_a_trial_follows_the_stable_bounds_and_outlasts_it(end: str) -> None:
    cluster = tried("1")
    cluster.connections = 70
    cluster.go(15)
    assert stable_tasks(cluster) == 7
    version = cluster.service(cluster.id).meta.version
    if end == "promotion":
        cluster.write(lambda draft: changes.promote_service(draft, cluster.id, 1))
    else:
        cluster.write(
            lambda draft: changes.roll_back_service(draft, cluster.id, version, 0, cluster.rng, now_ns=1)
        )
    assert cluster.replicas == 7
    assert cluster.go(15) == (2 if end == "promotion" else 7)
