"""Scheduled jobs, with the real planners."""

from collections.abc import Callable
from datetime import UTC, datetime

import pytest
from msgspec.structs import replace

from cli.show.job_convergence import assess_schedule
from covey import limits
from covey.client.views import Progress, ServiceDetail
from covey.model.objects import JobRun, Revision, ScheduleState
from covey.model.reasons import RunReason
from covey.model.services.jobs import has_timed_out
from covey.model.services.schedules import following
from covey.model.services.service_counts import count_tasks
from covey.model.specs import (
    ContainerSpec,
    Dependency,
    Placement,
    ResourceRequirements,
    Resources,
    Schedule,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import Availability, DependencyCondition, NodeState, ServiceModeKind, TaskState
from covey.parse.schedule import schedule
from manager.control.services import changes
from manager.control.services.notes import service_notes
from manager.orchestrator.holds import describe_failed_task
from manager.orchestrator.plan_context import PlanContext
from manager.store.draft import Draft
from manager.store.view import BY_SERVICE
from tests.support.planners.planner_cluster import PlannerCluster

S = 10**9
EACH_MINUTE = "* * * * *"


def job(
    times: str, image: str = "job:1", kind: ServiceModeKind = ServiceModeKind.REPLICATED_JOB
) -> ServiceSpec:
    return ServiceSpec(
        "job", task=TaskSpec(ContainerSpec(image=image)), mode=ServiceMode(kind), schedule=schedule(times)
    )


class Scheduled(PlannerCluster):
    """The time of day is `set_clock`'s, and goes on with the monotonic clock."""

    offset_ns = 0

    def __init__(self, spec: ServiceSpec, at: str = "2030-01-01T00:00:10+00:00") -> None:
        super().__init__()
        self.set_clock(at)
        self.node("a")
        self.node("b")
        self.id = self.create(spec)
        self.run(1)

    def now_ns(self) -> int:
        return super().now_ns() + self.offset_ns

    def set_clock(self, at: str) -> None:
        self.offset_ns = int(datetime.fromisoformat(at).timestamp()) * S - super().now_ns()

    def go(self, seconds: float, step_ms: int = 1_000) -> list[str]:
        """Return the states of all runs, oldest first."""
        self.run(seconds, step_ms)
        return [run.state.name.lower() for run in self.runs]

    @property
    def runs(self) -> tuple[JobRun, ...]:
        return self.service(self.id).schedule.runs

    def change(self, spec: ServiceSpec, force: bool = False) -> None:
        version = self.service(self.id).meta.version
        self.write(
            lambda draft: changes.update_service(
                draft, self.id, version, spec, self.rng, force=force, author="anna"
            )
        )

    def suspend(self, suspended: bool) -> None:
        spec = self.revision(self.id).spec
        self.change(replace(spec, schedule=replace(spec.schedule, suspended=suspended)))

    def due(self) -> list[str]:
        return [f"{datetime.fromtimestamp(run.due_ns // S, UTC):%d %H:%M}" for run in self.runs]


@pytest.mark.parametrize(
    ("kind", "tasks"), [(ServiceModeKind.REPLICATED_JOB, 1), (ServiceModeKind.GLOBAL_JOB, 2)]
)
def test_it_runs_at_its_times_and_makes_no_revisions(kind: ServiceModeKind, tasks: int) -> None:
    cluster = Scheduled(job(EACH_MINUTE, kind=kind))
    assert cluster.go(45) == cluster.tasks(cluster.id) == []
    assert cluster.go(75) == ["complete", "complete"]
    assert cluster.due() == ["01 00:01", "01 00:02"]
    assert sorted(task.run for task in cluster.tasks(cluster.id)) == [1] * tasks + [2] * tasks
    assert count_tasks(cluster.revision(cluster.id), cluster.tasks(cluster.id), {}) == (0, 0, tasks)
    cluster.node("late")
    cluster.go(10)
    assert len(cluster.tasks(cluster.id)) == 2 * tasks
    assert len(cluster.tables.find(Revision, BY_SERVICE, cluster.id)) == 1


def test_the_history_is_bounded() -> None:
    cluster = Scheduled(job(EACH_MINUTE))
    assert len(cluster.go(20 * 60, 5_000)) == limits.job_runs_kept
    assert cluster.runs[-1].number == 20
    assert limits.task_history_per_slot <= len(cluster.tasks(cluster.id)) < 20


def test_updates_and_rollbacks_start_no_run_and_a_run_keeps_its_revision() -> None:
    cluster = Scheduled(job(EACH_MINUTE))
    cluster.change(job(EACH_MINUTE, "job:2"))
    cluster.roll_back(cluster.id)
    assert cluster.go(40) == []
    cluster.finishes = lambda task: False
    assert cluster.go(15) == ["running"]
    (first,) = cluster.running(cluster.id)
    cluster.change(job(EACH_MINUTE, "job:3"))
    cluster.go(5)
    assert cluster.running(cluster.id) == [first]
    cluster.report(first, TaskState.FAILED)
    cluster.go(10)
    assert [task.revision_id for task in cluster.running(cluster.id)] == [first.revision_id]
    cluster.finishes = lambda task: True
    assert cluster.go(55) == ["complete", "complete"]
    assert cluster.runs[-1].revision_id == cluster.service(cluster.id).revision_id


def test_a_deploy_at_the_very_instant_gives_one_run_of_one_version() -> None:
    cluster = Scheduled(job(EACH_MINUTE))
    cluster.go(48)
    cluster.interfere = lambda: cluster.change(job(EACH_MINUTE, "job:2"))
    assert cluster.go(15) == ["complete"]
    assert cluster.refusals
    assert [task.revision_id for task in cluster.tasks(cluster.id)] == [
        cluster.service(cluster.id).revision_id
    ]


@pytest.mark.parametrize(
    ("overlap", "meanwhile", "afterwards", "skipped"),
    [
        ("skip", ["running"], ["complete"], 2),
        ("wait", ["running"], ["complete", "complete"], 0),
        ("replace", ["replaced", "replaced", "running"], ["replaced", "replaced", "complete"], 0),
    ],
)
def test_overlap(overlap: str, meanwhile: list[str], afterwards: list[str], skipped: int) -> None:
    cluster = Scheduled(job(f"{EACH_MINUTE} overlap={overlap}"))
    cluster.finishes = lambda task: False
    assert cluster.go(185) == meanwhile
    assert len(cluster.running(cluster.id)) == 1
    cluster.finishes = lambda task: True
    assert cluster.go(20) == afterwards
    assert cluster.runs[0].skipped == skipped


def test_a_failing_run_ends_and_the_next_one_has_all_its_attempts() -> None:
    cluster = Scheduled(job(EACH_MINUTE))
    cluster.fails = lambda task: TaskState.FAILED
    assert cluster.go(160) == ["failed", "failed"]
    attempts = limits.scheduled_restarts + 1
    assert sorted(task.run for task in cluster.tasks(cluster.id)) == [1] * attempts + [2] * attempts


def test_new_leaders_and_clocks_that_are_set_back_repeat_no_instant() -> None:
    cluster = Scheduled(job(EACH_MINUTE))
    for _ in range(60):
        cluster.new_leader()
        cluster.go(1)
    cluster.set_clock("2030-01-01T00:00:30+00:00")
    cluster.new_leader()
    cluster.change(job("*/1 * * * *"))
    cluster.go(110)
    assert cluster.due() == ["01 00:01", "01 00:02"]


def test_one_run_makes_up_for_a_night_of_missed_ones() -> None:
    cluster = Scheduled(job(EACH_MINUTE))
    cluster.set_clock("2030-01-01T09:00:10+00:00")
    assert cluster.go(40) == ["complete"]
    cluster.go(20)
    assert cluster.due() == ["01 00:01", "01 09:01"]


@pytest.mark.parametrize("wrong", ["2040-01-01 00:00", "2030-01-01 01:00"])
def test_a_schedule_that_began_by_a_clock_ahead_follows_the_corrected_one(wrong: str) -> None:
    schedule, state = Schedule(cron=EACH_MINUTE), ScheduleState()
    for now in (wrong, "2030-01-01 00:00"):
        now_ns = int(datetime.fromisoformat(f"{now}:10+00:00").timestamp()) * 10**9
        state = following(state, schedule, now_ns, stopped=False)
    assert state.next_ns == now_ns + 50 * 10**9


def test_a_clock_that_was_years_ahead_does_not_end_the_schedule() -> None:
    cluster = Scheduled(job(EACH_MINUTE))
    cluster.set_clock("2040-01-01T00:00:10+00:00")
    assert cluster.go(30) == ["complete"]
    cluster.set_clock("2030-01-01T00:01:10+00:00")
    assert cluster.go(70) == ["complete", "complete"]


@pytest.mark.parametrize(
    ("times", "instants"),
    [(EACH_MINUTE, ["01 00:01", "01 00:02"]), ("0 0 10,20 * *", ["10 00:00", "20 00:00"])],
)
def test_an_instant_that_ran_early_by_such_a_clock_is_not_repeated(times: str, instants: list[str]) -> None:
    cluster = Scheduled(job(times))
    for now in ("2040-01-01 00:00", "2030-01-01 00:00", *(f"2030-01-{each}" for each in instants)):
        cluster.set_clock(f"{now}:10+00:00")
        cluster.go(30)
    assert cluster.due() == instants


@pytest.mark.parametrize(
    ("times", "since", "due"),
    [
        ("30 2 * * *", "2030-03-31T00:00:10+00:00", ["31 01:00"]),
        ("30 2 * * *", "2030-10-27T00:00:10+00:00", ["27 00:30"]),
        ("30 * * * *", "2030-10-27T00:00:10+00:00", ["27 00:30", "27 01:30", "27 02:30"]),
        ("30 2 * * *", "2030-10-27T01:10:00+00:00", []),  # the second 02:10, which is after the first 02:30
    ],
)
def test_changes_of_the_clock_in_spring_and_autumn(times: str, since: str, due: list[str]) -> None:
    cluster = Scheduled(job(f"{times} zone=Europe/Berlin"), since)
    for _ in range(17):
        cluster.new_leader()
        cluster.go(600, 60_000)
    assert cluster.due() == due


def test_a_suspended_job_finishes_its_run_and_makes_up_for_nothing() -> None:
    cluster = Scheduled(job(EACH_MINUTE))
    cluster.finishes = lambda task: False
    cluster.go(60)
    cluster.change(job(EACH_MINUTE, "job:2"))
    cluster.suspend(True)
    cluster.roll_back(cluster.id)
    assert cluster.revision(cluster.id).spec.task.container.image == "job:1"
    cluster.finishes = lambda task: True
    assert cluster.go(180) == ["complete"]
    cluster.suspend(False)
    assert cluster.go(30) == ["complete"]
    assert cluster.go(40) == ["complete", "complete"]


def test_stopping_the_service_ends_its_run() -> None:
    cluster = Scheduled(job(EACH_MINUTE))
    cluster.finishes = lambda task: False
    cluster.go(60)
    cluster.stop(cluster.id)
    assert cluster.go(120) == ["stopped"]
    cluster.stop(cluster.id, stopped=False)
    assert (cluster.go(30), cluster.live(cluster.id)) == (["stopped"], [])
    assert cluster.go(30) == ["stopped", "running"]


def test_a_run_that_is_asked_for_waits_for_the_one_before() -> None:
    cluster = Scheduled(job("@yearly"))
    cluster.finishes = lambda task: False
    for _ in range(2):
        cluster.change(cluster.revision(cluster.id).spec, force=True)
        assert cluster.go(10) == ["running"]
    cluster.finishes = lambda task: True
    assert cluster.go(20) == ["complete", "complete"]
    assert [(run.requested_by, run.due_ns, run.skipped) for run in cluster.runs] == [("anna", 0, 0)] * 2


def test_a_schedule_is_added_and_removed() -> None:
    cluster = Scheduled(job("none"))
    cluster.run(10)
    cluster.change(job(EACH_MINUTE))
    assert cluster.go(55) == ["complete"]
    cluster.change(job("none"))
    cluster.run(120, 1_000)
    assert cluster.service(cluster.id).schedule is None
    assert sorted(task.run for task in cluster.tasks(cluster.id)) == [0, 0, 1]


def test_nobody_waits_for_a_scheduled_job() -> None:
    cluster = Scheduled(job("@yearly"))
    needs = Dependency("job", DependencyCondition.SERVICE_COMPLETED_SUCCESSFULLY)
    web = cluster.create(ServiceSpec("web", task=TaskSpec(ContainerSpec(image="web:1")), depends_on=(needs,)))
    cluster.go(10)
    assert cluster.running(web)


def test_a_leader_that_lacks_the_zone_says_so_and_runs_nothing() -> None:
    cluster = Scheduled(job(f"{EACH_MINUTE} zone=Mars/Olympus"))
    assert cluster.go(120) == []
    assert "install the package tzdata" in cluster.service(cluster.id).schedule.error


# --- runs that cannot go on ---


def constrained(spec: ServiceSpec, *constraints: str) -> ServiceSpec:
    return replace(spec, task=replace(spec.task, placement=Placement(constraints=constraints)))


@pytest.mark.parametrize("overlap", ["skip", "wait", "replace"])
def test_an_update_reaches_a_run_that_has_found_no_node(overlap: str) -> None:
    spec = job(f"{EACH_MINUTE} overlap={overlap}")
    cluster = Scheduled(constrained(spec, "node.hostname==w7"))
    assert cluster.go(60) == ["running"]
    cluster.change(spec)
    assert cluster.go(15) == ["complete"]
    current = cluster.service(cluster.id).revision_id
    assert (
        [task.revision_id for task in cluster.tasks(cluster.id)] == [cluster.runs[0].revision_id] == [current]
    )


@pytest.mark.parametrize("overlap", ["skip", "wait", "replace"])
def test_a_run_that_has_found_no_node_fails_when_the_next_is_due(overlap: str) -> None:
    cluster = Scheduled(constrained(job(f"{EACH_MINUTE} overlap={overlap}"), "node.labels.db==yes"))
    assert cluster.go(180) == ["failed", "failed", "running"]
    assert cluster.due() == ["01 00:01", "01 00:02", "01 00:03"]
    assert cluster.runs[0].reason == RunReason.NO_NODE
    assert (
        "it was still waiting for a node when the next run was due: no suitable node" in cluster.runs[0].error
    )
    cluster.set_node("a", db="yes")
    assert cluster.go(15) == ["failed", "failed", "complete"]


def test_a_run_by_hand_does_not_wait_for_one_that_has_no_node() -> None:
    cluster = Scheduled(constrained(job("@yearly"), "node.hostname==w7"))
    cluster.change(cluster.revision(cluster.id).spec, force=True)
    assert cluster.go(10) == ["running"]
    cluster.change(job("@yearly"), force=True)
    assert cluster.go(15) == ["failed", "complete"]


def test_a_failed_run_by_hand_is_told_although_the_next_one_has_begun() -> None:
    cluster = Scheduled(constrained(job(EACH_MINUTE), "node.hostname==w7"))
    cluster.change(cluster.revision(cluster.id).spec, force=True)
    assert cluster.go(60) == ["failed", "running"]
    service, revision = cluster.service(cluster.id), cluster.revision(cluster.id)
    progress = Progress(ServiceDetail(service, revision), tuple(cluster.tasks(cluster.id)))
    said = "run 1 has failed: it was still waiting for a node"
    assert assess_schedule(progress, after_update=True).failure.startswith(said)
    assert any(note.startswith(said) for note in service_notes(cluster.tables, service, revision))


def test_a_run_that_loses_its_only_node_while_the_next_one_waits_fails() -> None:
    cluster = Scheduled(constrained(job(f"{EACH_MINUTE} overlap=wait"), "node.hostname==a"))
    cluster.finishes = lambda task: False
    assert cluster.go(120) == ["running"]
    cluster.set_node("a", NodeState.DOWN)
    assert cluster.go(30) == ["failed", "running"]


def test_tasks_that_wait_for_the_room_of_their_siblings_fail_no_run() -> None:
    spec = job(f"{EACH_MINUTE} overlap=wait")
    spec = replace(
        spec,
        mode=replace(spec.mode, total_completions=3),
        task=replace(spec.task, placement=Placement(max_replicas_per_node=1)),
    )
    cluster = Scheduled(spec)
    cluster.finishes = lambda task: False
    assert cluster.go(130) == ["running"]
    cluster.finishes = lambda task: True
    assert cluster.go(35)[0] == "complete"


def _too_small(cluster: Scheduled) -> None:
    cluster.describe("b", nano_cpus=1)
    assert cluster.go(60) == ["running"]


def _paused_after_a_failure(cluster: Scheduled) -> None:
    cluster.finishes = lambda task: task.node_id == "a"
    cluster.go(60)
    cluster.set_node("b", availability=Availability.PAUSE)
    cluster.report(*cluster.running(cluster.id), TaskState.FAILED)


def _silent(cluster: Scheduled) -> None:
    cluster.finishes = lambda task: task.node_id == "a"
    cluster.go(60)
    cluster.set_node("b", NodeState.DOWN, keeps_tasks=True)


@pytest.mark.parametrize("trouble", [_too_small, _paused_after_a_failure, _silent])
def test_one_node_that_cannot_run_a_global_job_does_not_stop_the_others(
    trouble: Callable[[Scheduled], None],
) -> None:
    spec = job(EACH_MINUTE, kind=ServiceModeKind.GLOBAL_JOB)
    reserves = ResourceRequirements(reservations=Resources(nano_cpus=S))
    cluster = Scheduled(replace(spec, task=replace(spec.task, resources=reserves)))
    for name in "ab":
        cluster.describe(name, nano_cpus=2 * S)
    trouble(cluster)
    assert cluster.go(125)[0] == "failed"
    assert "waiting for node b" in cluster.runs[0].error
    done = [task for task in cluster.tasks(cluster.id) if task.status.state is TaskState.COMPLETE]
    assert sorted((task.node_id, task.run) for task in done) == [("a", 1), ("a", 2), ("a", 3)]


def test_a_global_run_for_which_no_node_fits_says_so() -> None:
    cluster = Scheduled(constrained(job(EACH_MINUTE, kind=ServiceModeKind.GLOBAL_JOB), "node.hostname==w7"))
    assert cluster.go(60) == ["failed"]
    assert (cluster.runs[0].reason, cluster.runs[0].error) == (RunReason.NO_NODE, "no node can run it")


def test_a_run_gets_no_task_in_the_pass_that_replaces_it() -> None:
    cluster = Scheduled(job(f"{EACH_MINUTE} overlap=replace"))
    cluster.finishes = lambda task: False
    cluster.go(60)
    cluster.report(*cluster.running(cluster.id), TaskState.FAILED)
    cluster.set_clock("2030-01-01T00:02:00+00:00")
    assert cluster.go(10) == ["replaced", "running"]
    assert sorted(task.run for task in cluster.tasks(cluster.id)) == [1, 2]


# --- time limits ---


def hanging(times: str, kind: ServiceModeKind = ServiceModeKind.REPLICATED_JOB) -> Scheduled:
    """A job with a limit of 30 s whose tasks do not end."""
    cluster = Scheduled(job("@yearly", kind=kind))
    cluster.finishes = lambda task: False
    cluster.change(replace(job(times, kind=kind), time_limit_ns=30 * S))
    return cluster


def test_a_run_fails_at_its_time_limit_however_often_the_leader_changes() -> None:
    cluster = hanging(EACH_MINUTE)
    for _ in range(15):
        cluster.new_leader()
        cluster.go(5)
    assert cluster.running(cluster.id)
    assert cluster.go(8) == ["failed"]
    (run,) = cluster.runs
    assert (run.reason, run.error) == (RunReason.TIME_LIMIT, "it exceeded its time limit of 30s")
    assert (run.ended_at_ns - run.started_at_ns) // S == 30
    (task,) = cluster.tasks(cluster.id)
    assert (task.status.state, "time limit of 30s" in task.status.err) == (TaskState.SHUTDOWN, True)
    cluster.finishes = lambda task: True
    assert cluster.go(40) == ["failed", "complete"]


def test_a_clock_that_is_set_back_lifts_no_time_limit() -> None:
    cluster = hanging(EACH_MINUTE)
    assert cluster.go(60) == ["running"]
    cluster.set_clock("2029-12-31T20:00:00+00:00")
    assert cluster.go(25) == ["failed"]


def test_a_new_time_limit_ends_a_run_that_already_hangs() -> None:
    cluster = Scheduled(job("0 * * * *"), "2030-01-01T00:59:50+00:00")
    cluster.finishes = lambda task: False
    assert cluster.go(120) == ["running"]
    cluster.change(replace(job("0 * * * *"), time_limit_ns=60 * S))
    assert cluster.go(1) == ["failed"]


@pytest.mark.parametrize("kind", [ServiceModeKind.REPLICATED_JOB, ServiceModeKind.GLOBAL_JOB])
def test_a_job_without_a_schedule_stays_stopped_after_its_time_limit(kind: ServiceModeKind) -> None:
    cluster = hanging("none", kind)
    for _ in range(5):
        cluster.new_leader()
        cluster.run(5, 1_000)
    assert cluster.running(cluster.id)
    for _ in range(3):
        cluster.new_leader()
        cluster.run(5, 1_000)
    assert has_timed_out(cluster.service(cluster.id))
    assert {task.status.err for task in cluster.tasks(cluster.id)} == {
        "stopped: the job exceeded its time limit of 30s"
    }
    cluster.change(cluster.revision(cluster.id).spec, force=True)
    cluster.run(25, 1_000)
    assert cluster.running(cluster.id)
    assert not has_timed_out(cluster.service(cluster.id))


def test_a_time_limit_counts_only_while_the_job_may_work() -> None:
    cluster = hanging("none", ServiceModeKind.GLOBAL_JOB)
    cluster.run(20, 1_000)
    cluster.stop(cluster.id)
    cluster.run(60, 1_000)
    cluster.stop(cluster.id, stopped=False)
    cluster.run(20, 1_000)
    cluster.finishes = lambda task: True
    cluster.run(60, 1_000)
    cluster.node("late")
    cluster.run(60, 1_000)
    done = [task.node_id for task in cluster.tasks(cluster.id) if task.status.state is TaskState.COMPLETE]
    assert (sorted(done), cluster.service(cluster.id).job_timer) == (["a", "b", "late"], None)


def test_a_deploy_hears_that_a_job_it_waits_for_has_timed_out() -> None:
    cluster = hanging("none")
    cluster.run(40, 1_000)
    plan = PlanContext(Draft(cluster.tables), cluster.rng, 0, 0, 1, 5)
    assert "job exceeded its time limit of 30s" in describe_failed_task(plan, cluster.service(cluster.id))


# --- rollbacks ---


@pytest.mark.parametrize("times", ["@yearly", "none"])
def test_a_rollback_passes_over_runs_by_hand(times: str) -> None:
    cluster = Scheduled(job(times))
    good = cluster.service(cluster.id).revision_id
    cluster.change(job(times, "job:broken"))
    for _ in range(limits.revisions_kept_per_service + 2):
        cluster.change(cluster.revision(cluster.id).spec, force=True)
        cluster.run(10, 1_000)
    assert cluster.service(cluster.id).previous_revision_id == good  # what Docker's clients roll back to
    cluster.roll_back(cluster.id)
    assert cluster.revision(cluster.id).spec.task.container.image == "job:1"
