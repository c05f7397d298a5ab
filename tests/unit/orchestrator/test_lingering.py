"""A proxy that polls for tasks never has one that is gone, and never has none."""

from collections.abc import Callable
from random import Random

import pytest
from msgspec.structs import replace

from cli.converge import allowed_s
from cli.deploy.wait import timeouts_of
from cli.wait_for import stop_target
from covey import docker_json
from covey.client.views import Plan, PlanAction, PlanStep, Progress, ServiceDetail
from covey.model.objects import KINDS, ClusterVersion, NodeDescription, Task
from covey.model.states import Availability, HealthState, ServiceModeKind, TaskState, UpdateState
from covey.statemachine import Tick
from covey.wording.plan import plan_text
from manager.control.diagnostics.explainer import explain
from manager.control.dryrun.dry_runner import DryRunResult, dry_run
from manager.dispatcher.assignments import assignment_set
from manager.dispatcher.events import CommitApplied, Registered, SendUpdate, SendWithdrawn
from manager.dispatcher.sessions import Sessions
from manager.dispatcher.withdrawals import is_leaving
from manager.orchestrator import revisions
from manager.store.draft import Draft
from manager.store.tables import Tables
from tests.support.planners.cluster_objects import change, task, two_nodes_one_service
from tests.support.planners.planner_cluster import PlannerCluster
from tests.support.planners.scenario import FRESH, spec_with

WEB = "svc-web"
TRAEFIK = "label=traefik.http.routers.web.rule=Path(`/`)"
KNOWN_FOR_MS = 17_000  # Traefik's period, and the time for which it may put a change off


def serving(words: str) -> PlannerCluster:
    cluster = PlannerCluster()
    for name in "abc":
        cluster.node(name, cpus=4)
    cluster.create(spec_with(replace(FRESH, name="web"), words.split()))
    cluster.run(1)
    return cluster


def update(cluster: PlannerCluster, words: str = "image=web:2") -> None:
    cluster.update(WEB, lambda spec: spec_with(spec, words.split()))


def lingering(cluster: PlannerCluster) -> list[Task]:
    return [each for each in cluster.tables.all(Task) if each.lingers]


def losses(cluster: PlannerCluster, seconds: int, new_leader_at: int = -1) -> set[str]:
    """What would go wrong for a proxy, at whichever moments it polls Docker's API."""
    found, listed_at_ms = set[str](), dict[str, int]()
    for second in range(seconds):
        if second == new_leader_at:
            cluster.new_leader()
        revision, service = cluster.revision(WEB), cluster.service(WEB)
        shown = [docker_json.task(each, revision, service, {}) for each in cluster.tables.all(Task)]
        running = [each for each in shown if each.Status.State == "running"]
        listed = {each.ID: cluster.now_ms for each in running if each.DesiredState == "running"}
        listed_at_ms |= listed
        known = {id for id, at_ms in listed_at_ms.items() if cluster.now_ms - at_ms <= KNOWN_FOR_MS}
        found |= {"no task"} if not listed else set()
        found |= {"a task is gone"} if known - {each.ID for each in running} else set()
        cluster.run(1, step_ms=1_000)
    assert not lingering(cluster)
    assert cluster.service(WEB).update_status.state in (UpdateState.NONE, UpdateState.COMPLETED)
    return found


def drain(cluster: PlannerCluster) -> None:
    cluster.set_node("a", availability=Availability.DRAIN)


CHANGES: dict[str, Callable[[PlannerCluster], None]] = {
    "update": update,
    "scale down": lambda cluster: cluster.scale(WEB, 1),
    "drain": drain,
}


@pytest.mark.parametrize(
    ("words", "name"),
    [
        ("replicas=2", "update"),
        ("replicas=2 start-deadline=10s parallelism=2", "update"),
        ("replicas=4 parallelism=0", "update"),
        ("replicas=3 parallelism=0 cpus=3", "update"),
        ("replicas=2 order=start-first", "update"),
        ("replicas=1 order=start-first", "update"),
        ("mode=global parallelism=0", "update"),
        ("replicas=4", "scale down"),
        ("replicas=4", "drain"),
        ("replicas=1 order=start-first", "drain"),
        ("mode=global", "drain"),
    ],
)
def test_a_proxy_loses_nothing(words: str, name: str) -> None:
    cluster = serving(f"{TRAEFIK} {words}")
    CHANGES[name](cluster)
    assert not losses(cluster, 85, new_leader_at=12)


@pytest.mark.parametrize("name", CHANGES)
@pytest.mark.parametrize("words", ["", f"{TRAEFIK} linger=0s"])
def test_otherwise_tasks_stop_at_once(words: str, name: str) -> None:
    cluster = serving(f"replicas=2 {words}")
    CHANGES[name](cluster)
    assert losses(cluster, 20) == {"a task is gone"}


def test_start_first_has_no_more_extra_tasks_than_the_parallelism_also_under_a_new_leader() -> None:
    cluster = serving(f"{TRAEFIK} replicas=4 order=start-first")
    update(cluster)
    cluster.run(5, step_ms=500)
    cluster.new_leader()
    cluster.run(15, step_ms=500)
    assert len(cluster.tables.all(Task)) == 5


def test_the_next_task_waits_however_long_the_old_one_lingers() -> None:
    cluster = serving("replicas=2 linger=400s")
    update(cluster)
    cluster.run(1)
    cluster.run(390, step_ms=30_000)
    assert sorted(each.status.state.name for each in cluster.tables.all(Task)) == [
        "READY",
        "RUNNING",
        "RUNNING",
    ]
    assert cluster.service(WEB).update_status.state is UpdateState.UPDATING


def sicken(cluster: PlannerCluster, sick: Task) -> None:
    status = replace(sick.status, health=HealthState.UNHEALTHY)
    cluster.write(lambda draft: draft.put(replace(sick, status=status)))


def test_an_unhealthy_task_does_not_begin_to_linger() -> None:
    cluster = serving(f"{TRAEFIK} replicas=2")
    sicken(cluster, max(cluster.live(WEB), key=lambda each: each.slot))
    cluster.scale(WEB, 1)
    cluster.run(0.5)
    assert [each.slot for each in cluster.tables.all(Task)] == [1]


@pytest.mark.parametrize(
    "reason",
    [
        lambda cluster: sicken(cluster, lingering(cluster)[0]),
        lambda cluster: sicken(cluster, cluster.live(WEB)[0]),
        lambda cluster: update(cluster, "linger=0s"),
        lambda cluster: cluster.stop(WEB),
        lambda cluster: cluster.remove(WEB),
    ],
    ids=["it is unhealthy", "no other serves", "--linger 0s", "stop", "rm"],
)
def test_lingering_ends_early(reason: Callable[[PlannerCluster], None]) -> None:
    cluster = serving(f"{TRAEFIK} replicas=2")
    cluster.scale(WEB, 1)
    cluster.run(1)
    (old,) = lingering(cluster)
    reason(cluster)
    cluster.run(0.5)
    assert cluster.tables.get(Task, old.id) is None


def test_agents_hear_of_the_stop_only_after_the_lingering() -> None:
    """What they get until then is what they had, so agents of earlier releases take part."""
    tables = two_nodes_one_service()
    change(tables, task("t2", "n1", TaskState.RUNNING))
    sessions = Sessions(tables)
    described = NodeDescription(hostname="host1", data_address="192.0.2.1")
    sessions.step(Registered("s", "n1", "192.0.2.9", described, ClusterVersion()))

    def sent(now_ms: int, *, lingers: bool) -> list[object]:
        after = replace(tables.get(Task, "t2"), desired_state=TaskState.SHUTDOWN, lingers=lingers)
        effects = [*sessions.step(CommitApplied(change(tables, after))), *sessions.step(Tick(now_ms))]
        return [type(each) for each in effects if isinstance(each, SendUpdate | SendWithdrawn)]

    before = assignment_set(tables, "n1")
    assert sent(500, lingers=True) == []
    assert assignment_set(tables, "n1") == before
    assert sent(1_000, lingers=False) == [SendUpdate, SendWithdrawn]


def test_a_task_that_turns_unhealthy_is_withdrawn_without_waiting_for_the_planners() -> None:
    old = replace(task("t1", "n1", TaskState.RUNNING), desired_state=TaskState.SHUTDOWN, lingers=True)
    assert is_leaving(replace(old, status=replace(old.status, health=HealthState.UNHEALTHY)))


def planned(cluster: PlannerCluster) -> DryRunResult:
    def write(draft: Draft, rng: Random) -> list[str]:
        service, current = cluster.service(WEB), cluster.revision(WEB)
        after = revisions.next_revision(service, current, current.spec, rng, force=True)
        draft.put(after)
        draft.put(revisions.adopt(service, current, after))
        return [WEB]

    copy = Tables(cluster.tables.index, (each for kind in KINDS for each in cluster.tables.all(kind)))
    return dry_run(copy, write, Random(1), cluster.now_ns(), lambda: False)[0]


def test_plan_and_why_say_that_tasks_linger() -> None:
    cluster = serving(f"{TRAEFIK} replicas=2")
    plan = planned(cluster)
    assert [step.reason for step in plan.steps] == [
        "",
        "replaced by another task; it lingers first",
    ] * 2
    assert not plan.warnings
    told = (
        "tasks keep serving for another 20s before they stop "
        "(the service has labels of Traefik; --linger changes that)"
    )
    assert plan.lingering == told
    shown = plan_text(Plan((PlanStep(PlanAction.STOP),), lingering=told), "web", ServiceModeKind.REPLICATED)
    assert f"Lingering: {told}" in shown
    update(cluster)
    cluster.run(1)
    why = explain(cluster.tables, "web")
    assert told in why.summary
    assert sum(each.text.startswith("lingers on ") for each in why.tasks) == 1


def test_plan_and_why_say_when_requests_are_lost_anyway() -> None:
    cluster = serving(f"{TRAEFIK} replicas=1")
    (warning,) = planned(cluster).warnings
    assert "Traefik loses requests" in warning
    assert "use --update-order start-first" in warning
    assert list(explain(cluster.tables, "web").advice) == [warning]


def test_other_services_hear_nothing_of_it() -> None:
    cluster = serving("replicas=1")
    plan = planned(cluster)
    assert (
        "linger"
        not in f"{plan.steps} {plan.warnings} {plan.lingering} {explain(cluster.tables, 'web').summary}"
    )


def detail(words: str) -> ServiceDetail:
    cluster = serving(words)
    return ServiceDetail(cluster.service(WEB), cluster.revision(WEB), desired=len(cluster.live(WEB)))


def test_the_waits_of_commands_grow_by_the_lingering() -> None:
    plain, behind = detail("replicas=60"), detail(f"{TRAEFIK} replicas=60")
    assert stop_target(behind).timeout_s - stop_target(plain).timeout_s == 20
    assert allowed_s(Progress(plain), 900) == allowed_s(None, 900) == 900
    assert allowed_s(Progress(behind), 900) >= 900 + 60 * 20
    assert timeouts_of([behind, detail("depends=db")]) == {WEB: allowed_s(Progress(behind), 900)}
