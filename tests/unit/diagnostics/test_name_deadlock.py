"""`why` recognizes services that wait for each other by name, and a command stops waiting for unhealthy tasks."""

import pytest
from msgspec.structs import replace

from cli.show.convergence import UnhealthyWatch
from cli.show.service_convergence import ConvergeGoal, assess_service
from covey.client.views import Progress, ServiceDetail
from covey.model.objects import Task, TaskStatus
from covey.model.specs import ContainerSpec, NetworkAttachmentSpec, ServiceMode, ServiceSpec, TaskSpec
from covey.model.states import HealthState, TaskState
from manager.control.diagnostics.name_deadlock import deadlock_advice
from tests.support.planners.planner_cluster import PlannerCluster

UNHEALTHY = TaskStatus(
    TaskState.RUNNING, err="unhealthy: no quorum", health=HealthState.UNHEALTHY, kept_unhealthy=True
)


def unhealthy_services(replicas: int, *containers: ContainerSpec) -> tuple[PlannerCluster, str]:
    cluster = PlannerCluster()
    cluster.node("n")
    network, ids = cluster.network("net"), []
    for name, container in zip(("one", "two"), containers, strict=False):
        task = TaskSpec(
            container=container, networks=(NetworkAttachmentSpec(target=network, aliases=(name,)),)
        )
        ids.append(
            cluster.create(ServiceSpec(name=f"kv_{name}", task=task, mode=ServiceMode(replicas=replicas)))
        )
    cluster.run(2)
    assert not deadlock_advice(cluster.tables, cluster.service(ids[0]), cluster.revision(ids[0]).spec)
    cluster.write(
        lambda draft: [draft.put(replace(each, status=UNHEALTHY)) for each in list(draft.all(Task))]
    )
    return cluster, ids[0]


@pytest.mark.parametrize(
    ("replicas", "containers", "remedy"),
    [
        (1, [ContainerSpec("a"), ContainerSpec("a")], "`hostname: one`"),
        (
            1,
            [ContainerSpec("a", env=("PEER=two",)), ContainerSpec("b", args=("http://one",))],
            "`hostname: one`",
        ),
        (3, [ContainerSpec("a", args=("--join=tasks.one",))], "'one-{{.Task.Slot}}'"),
        (1, [ContainerSpec("a", env=("URL=tasks.one:80",))], "localhost"),
        (1, [ContainerSpec("a", env=("URL=one:80",))], None),
        (1, [ContainerSpec("a", env=("DB=two",)), ContainerSpec("b")], None),
        (1, [ContainerSpec("a", hostname="one"), ContainerSpec("a")], None),
        (3, [ContainerSpec("a", args=("one", "--peers=http://one-1:2380"))], None),
    ],
)
def test_the_remedy_is_named_only_where_it_may_help(replicas, containers, remedy) -> None:
    cluster, id = unhealthy_services(replicas, *containers)
    advice = deadlock_advice(cluster.tables, cluster.service(id), cluster.revision(id).spec)
    assert remedy in advice if remedy else not advice


def test_a_command_fails_when_tasks_stay_unhealthy() -> None:
    cluster, id = unhealthy_services(1, ContainerSpec("a"))
    detail = ServiceDetail(service=cluster.service(id), revision=cluster.revision(id), desired=1)
    progress = Progress(detail, tuple(cluster.tasks(id)))
    state, watch = assess_service(progress, ConvergeGoal.TASKS), UnhealthyWatch()
    assert not state.converged
    assert [watch.failure(progress, state, at_s) for at_s in (0, 60)] == ["", ""]
    assert watch.failure(progress, state, 90).startswith("task kv_one.1 is unhealthy: no quorum;")
