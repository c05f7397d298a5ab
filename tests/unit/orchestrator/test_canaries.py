"""Updates that hold at their canaries, with the real planners."""

from collections import Counter

import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import Conflict, FailedPrecondition, InvalidArgument
from covey.model.objects import ClusterVersion, Network, Revision, Task
from covey.model.services.autoscaling import with_replicas
from covey.model.specs import (
    ContainerSpec,
    EndpointSpec,
    Mount,
    NetworkAttachmentSpec,
    PortConfig,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
    UpdateConfig,
)
from covey.model.states import (
    Availability,
    EndpointState,
    FailureAction,
    MountKind,
    NodeState,
    PublishMode,
    ServiceModeKind,
    TaskState,
    UpdateState,
)
from covey.model.updates.canaries import canary_text
from covey.parse.canary import canary
from covey.validation.validate import check_service
from manager.control.services import changes
from manager.dispatcher.network_table import network_table
from tests.support.planners.planner_cluster import PlannerCluster

WEB = ServiceSpec("web", task=TaskSpec(ContainerSpec(image="v1")), mode=ServiceMode(replicas=4))


class Tried(PlannerCluster):
    """`web` with four tasks of the image v1."""

    def __init__(self, settings: str, **update: object) -> None:
        super().__init__()
        for number, name in enumerate("abc"):
            self.node(name)
            self.describe(name, data_address=f"192.0.2.{number + 1}")
        task = replace(WEB.task, networks=(NetworkAttachmentSpec(self.network("net")),))
        self.id = self.create(replace(WEB, task=task, canary=canary(settings), update=UpdateConfig(**update)))
        self.run(2)
        assert self.images() == {"v1": 4}

    def change(self, spec: ServiceSpec) -> None:
        version = self.service(self.id).meta.version
        self.write(lambda draft: changes.update_service(draft, self.id, version, spec, self.rng))

    def deploy(self, image: str, seconds: float = 2) -> None:
        spec = self.revision(self.id).spec
        self.change(replace(spec, task=replace(spec.task, container=ContainerSpec(image=image))))
        self.run(seconds)

    def promote(self, force: bool = False) -> None:
        self.write(lambda draft: changes.promote_service(draft, self.id, self.now_ns(), force=force))

    def go_back(self, number: int = 0, docker: bool = False) -> None:
        version = self.service(self.id).meta.version
        self.write(
            lambda draft: changes.roll_back_service(
                draft, self.id, version, number, self.rng, now_ns=1, with_replicas=docker
            )
        )

    def image(self, task: Task) -> str:
        return self.tables.get(Revision, task.revision_id).spec.task.container.image

    def images(self) -> dict[str, int]:
        """Count the running tasks; canaries have a star."""
        return dict(Counter(self.image(task) + "*" * task.canary for task in self.running(self.id)))

    def ids(self, canary: bool = False) -> set[str]:
        return {task.id for task in self.running(self.id) if task.canary == canary}

    @property
    def state(self) -> UpdateState:
        return self.service(self.id).update_status.state


def test_it_holds_for_longer_than_any_deadline_and_through_elections_until_it_is_promoted() -> None:
    cluster = Tried("2")
    old = cluster.ids()
    cluster.deploy("v2")
    canaries = cluster.ids(canary=True)
    cluster.new_leader()
    cluster.run(3_600, 60_000)
    assert (cluster.images(), cluster.ids(), cluster.ids(canary=True)) == ({"v1": 4, "v2*": 2}, old, canaries)
    assert (
        "2 canaries running; `covey service promote web`" in cluster.service(cluster.id).update_status.message
    )
    cluster.promote()
    cluster.run(15)
    assert (cluster.images(), cluster.state) == ({"v2": 4}, UpdateState.COMPLETED)
    assert canaries < cluster.ids()


def test_a_promotion_for_an_earlier_version_is_refused() -> None:
    cluster = Tried("1")
    cluster.deploy("v2")
    seen = cluster.service(cluster.id).meta.version
    cluster.deploy("v3")
    with pytest.raises(Conflict):
        cluster.write(lambda draft: changes.promote_service(draft, cluster.id, 1, version=seen))
    assert cluster.images() == {"v1": 4, "v3*": 1}


@pytest.mark.parametrize("how", ["rollback", "docker", "deploy"])
def test_going_back_after_a_third_version_touches_no_old_task(how: str) -> None:
    cluster = Tried("1")
    old = cluster.ids()
    for number in range(2, limits.revisions_kept_per_service + 4):
        cluster.deploy(f"v{number}")
        assert cluster.images() == {"v1": 4, f"v{number}*": 1}
    if how == "deploy":
        cluster.deploy("v1")
    else:
        cluster.go_back(*((cluster.revision(cluster.id).number - 1, True) if how == "docker" else ()))
    cluster.run(10)
    assert (cluster.images(), cluster.ids()) == ({"v1": 4}, old)
    assert not cluster.state.unfinished


def test_old_tasks_come_back_as_old_ones_and_canaries_as_canaries() -> None:
    cluster = Tried("2")
    cluster.deploy("v2")
    cluster.report(
        next(task for task in cluster.running(cluster.id) if task.slot == 1 and not task.canary),
        TaskState.FAILED,
    )
    cluster.run(8)
    assert cluster.images() == {"v1": 4, "v2*": 2}
    for change in ({"availability": Availability.DRAIN}, {"state": NodeState.DOWN}):
        node = next(task.node_id for task in cluster.running(cluster.id) if task.canary)
        cluster.set_node(node, **change)
        cluster.run(10)
        assert cluster.images() == {"v1": 4, "v2*": 2}
        assert node not in {task.node_id for task in cluster.running(cluster.id)}
    cluster.promote()
    cluster.run(15)
    assert cluster.images() == {"v2": 4}


def test_scaling_and_stopping_meanwhile_keep_both_kinds() -> None:
    cluster = Tried("2")
    cluster.deploy("v2")
    for replicas, canaries in ((6, 2), (1, 1), (3, 2)):
        cluster.change(with_replicas(cluster.revision(cluster.id).spec, replicas))
        cluster.run(3)
        assert cluster.images() == {"v1": replicas, "v2*": canaries}
    cluster.stop(cluster.id)
    cluster.run(3)
    assert cluster.images() == {}
    cluster.stop(cluster.id, stopped=False)
    cluster.run(10)
    assert cluster.images() == {"v1": 3, "v2*": 2}


def test_it_promotes_itself_after_a_time_of_unbroken_health() -> None:
    cluster = Tried("1,promote=30s", failure_action=FailureAction.CONTINUE)
    cluster.deploy("v2", 25)
    cluster.report(next(task for task in cluster.running(cluster.id) if task.canary), TaskState.FAILED)
    cluster.run(30)
    assert cluster.images() == {"v1": 4, "v2*": 1}
    cluster.run(20)
    assert (cluster.images(), cluster.state) == ({"v2": 4}, UpdateState.COMPLETED)


@pytest.mark.parametrize("trouble", ["fails", "never runs"])
@pytest.mark.parametrize(
    ("action", "state"),
    [(FailureAction.PAUSE, UpdateState.PAUSED), (FailureAction.ROLLBACK, UpdateState.ROLLBACK_COMPLETED)],
)
def test_a_bad_canary_is_never_promoted(trouble: str, action: FailureAction, state: UpdateState) -> None:
    cluster = Tried("1,promote=10s", failure_action=action, start_deadline_ns=20 * 10**9)
    old = cluster.ids()
    if trouble == "fails":
        cluster.fails = lambda task: TaskState.FAILED if task.canary else None
    else:
        cluster.holds = lambda task, state: task.canary and state is TaskState.RUNNING
    cluster.deploy("v2", 60)
    assert (cluster.ids(), cluster.state) == (old, state)
    with pytest.raises(FailedPrecondition, match=r"--force|has no canaries"):
        cluster.promote()


def test_a_mended_version_after_a_bad_one_has_canaries_too() -> None:
    cluster = Tried("1")
    cluster.fails = lambda task: TaskState.FAILED if cluster.image(task) == "v2" else None
    cluster.deploy("v2", 10)
    cluster.deploy("v3", 10)
    assert (cluster.images(), cluster.state) == ({"v1": 4, "v3*": 1}, UpdateState.UPDATING)


def test_without_running_tasks_or_new_tasks_nothing_holds() -> None:
    cluster = Tried("1")
    cluster.change(replace(cluster.revision(cluster.id).spec, labels={"a": "b"}))
    cluster.stop(cluster.id)
    cluster.run(3)
    cluster.deploy("v2")
    cluster.stop(cluster.id, stopped=False)
    cluster.run(15)
    assert cluster.images() == {"v2": 4}


def test_blue_green_switches_all_traffic_in_one_table() -> None:
    cluster = Tried("all,preview=web-next")

    def served() -> set[str]:
        table = network_table(cluster.tables, cluster.tables.get(Network, "net-net"), ClusterVersion())
        return {
            row.task_id for row in table.endpoints if row.service_id and row.state is EndpointState.ACTIVE
        }

    blue = cluster.ids()
    cluster.deploy("v2")
    green = cluster.ids(canary=True)
    table = network_table(cluster.tables, cluster.tables.get(Network, "net-net"), ClusterVersion())
    assert {row.task_id for row in table.endpoints if row.hostname == "web-next"} == green
    assert (len(green), served()) == (4, blue)
    seen = []
    cluster.promote()
    for _ in range(20):
        cluster.run(0.01, 10)
        seen.append(served())
    assert {frozenset(each) for each in seen} - {frozenset(blue)} == {frozenset(green)}


@pytest.mark.parametrize("text", ["1", "all,preview=web-next", "3,promote=1m30s"])
def test_settings_read_back_as_they_were_written(text: str) -> None:
    assert canary_text(canary(text)) == text
    check_service(replace(WEB, canary=canary(text)))


@pytest.mark.parametrize(
    ("text", "spec", "said"),
    [
        ("", WEB, "does not begin with the number"),
        ("-1", WEB, "does not begin with the number"),
        ("10%", WEB, "write a number or all"),
        ("1,preview", WEB, "has no value"),
        ("1,promote=0s", WEB, "leave it out to promote manually"),
        ("1,promote=5", WEB, "not a duration"),
        ("1,preview=WEB", WEB, "use preview=web-next"),
        ("1", replace(WEB, mode=ServiceMode(ServiceModeKind.GLOBAL)), "only for replicated services"),
        (
            "1",
            replace(
                WEB, task=TaskSpec(ContainerSpec(image="v1", mounts=(Mount(MountKind.VOLUME, "data", "/d"),)))
            ),
            "write to the local volume data at once; remove it, or use a volume that nodes share",
        ),
        (
            "1,preview=next",
            replace(
                WEB, endpoint=EndpointSpec(ports=(PortConfig(target_port=80, publish_mode=PublishMode.HOST),))
            ),
            "publish in ingress mode",
        ),
    ],
)
def test_bad_settings_are_refused_with_the_remedy(text: str, spec: ServiceSpec, said: str) -> None:
    with pytest.raises(InvalidArgument, match=said):
        check_service(replace(spec, canary=canary(text)))
