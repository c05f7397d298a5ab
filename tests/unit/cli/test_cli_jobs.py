"""Tests how the CLI waits for jobs, stops and rollbacks, and for tasks that keep failing."""

import pytest
from msgspec.structs import replace

from cli.show.service_convergence import ConvergeGoal, assess_service
from covey import limits
from covey.client.views import Progress, ServiceDetail
from covey.model.objects import Meta, Revision, Service, Task, TaskStatus, UpdateStatus
from covey.model.specs import Placement, ServiceMode, ServiceSpec, TaskSpec
from covey.model.states import HealthState, ServiceModeKind, TaskState, UpdateState
from covey.wording import tasks as show
from covey.wording.tasks import wanted_completions

RUNNING, COMPLETE, FAILED, SHUTDOWN = (
    TaskState.RUNNING,
    TaskState.COMPLETE,
    TaskState.FAILED,
    TaskState.SHUTDOWN,
)
JOB = ServiceMode(ServiceModeKind.REPLICATED_JOB, total_completions=3, max_concurrent=2)
EVERYWHERE = ServiceMode(ServiceModeKind.GLOBAL_JOB)


def task(
    slot: int,
    state: TaskState = RUNNING,
    desired: TaskState = COMPLETE,
    *,
    created: int = 1,
    revision: str = "new",
    node: str = "n1",
    err: str = "",
    quick: int = 0,
) -> Task:
    return Task(
        id=f"{slot}.{created}.{revision}.{node}",
        meta=Meta(created_at_ns=created),
        service_id="s",
        revision_id=revision,
        slot=slot,
        node_id=node,
        desired_state=desired,
        status=TaskStatus(state=state, err=err, at_ns=created),
        quick_ends=quick,
    )


def moment(
    *tasks: Task,
    mode: ServiceMode = JOB,
    update: UpdateState = UpdateState.NONE,
    stopped: bool = False,
    message: str = "",
) -> Progress:
    spec = ServiceSpec(name="web", mode=mode)
    status = UpdateStatus(state=update, message=message)
    service = Service(id="s", name="web", revision_id="new", update_status=status, stopped=stopped)
    done = len({t.slot for t in tasks if t.status.state is COMPLETE and t.revision_id == "new"})
    desired = mode.replicas if not mode.kind.job else max(min(2, 3 - done), 0)
    detail = ServiceDetail(service, Revision(id="new", spec=spec), desired=desired, completed=done)
    return Progress(detail, tasks)


def test_a_job_is_done_when_all_its_slots_are() -> None:
    verdict = assess_service(moment(task(0, COMPLETE), task(1)), ConvergeGoal.TASKS)
    assert (verdict.converged, verdict.summary) == (False, "job progress: 1 out of 3 complete")
    done = assess_service(moment(*[task(slot, COMPLETE) for slot in range(3)]), ConvergeGoal.TASKS)
    assert (done.converged, done.final, done.failure) == (True, True, "")
    assert done.summary == "job progress: 3 out of 3 complete"


def test_two_completed_tasks_of_one_slot_count_once() -> None:
    verdict = assess_service(
        moment(task(0, COMPLETE), task(0, created=2, node="n2"), task(0, FAILED, SHUTDOWN)),
        ConvergeGoal.TASKS,
    )
    assert verdict.running == 1


def test_tasks_of_an_older_run_of_the_job_do_not_count() -> None:
    old = [task(slot, COMPLETE, revision="old") for slot in range(3)]
    assert not assess_service(moment(*old), ConvergeGoal.UPDATE).converged


def test_an_incomplete_job_says_how_to_run_it_again() -> None:
    places = [task(0, COMPLETE), task(1, COMPLETE)]
    spent = task(2, FAILED, SHUTDOWN, err="exit code 1")
    assert assess_service(moment(*places, spent), ConvergeGoal.TASKS).failure == (
        "1 of 3 tasks failed, and the restart policy prevents a restart: web.2 (exit code 1); "
        "a new image runs the job again, and an operator can repeat it with `covey service update --force web`"
    )
    assert not assess_service(moment(places[0], spent, task(1)), ConvergeGoal.TASKS).failure, (
        "one is still at work"
    )
    assert not assess_service(moment(*places, spent, task(2, created=2)), ConvergeGoal.TASKS).failure, (
        "another one followed"
    )


def test_a_global_job_has_one_slot_per_node() -> None:
    two = (task(0, COMPLETE, node="n1"), task(0, node="n2"))
    assert not assess_service(moment(*two, mode=EVERYWHERE), ConvergeGoal.TASKS).converged
    done = assess_service(moment(two[0], mode=EVERYWHERE), ConvergeGoal.TASKS)
    assert (done.converged, done.final) == (True, False), "a node may just be found"


@pytest.mark.parametrize("kind", [ServiceModeKind.GLOBAL, ServiceModeKind.GLOBAL_JOB])
def test_no_tasks_are_a_success_only_if_no_node_is_to_get_one(kind: ServiceModeKind) -> None:
    empty = moment(mode=ServiceMode(kind=kind, replicas=0))
    assert assess_service(empty, ConvergeGoal.TASKS).converged
    assert not assess_service(replace(empty, unplanned=True), ConvergeGoal.TASKS).converged


def test_stopping_is_done_when_no_task_runs() -> None:
    web = ServiceMode(replicas=2)
    running = moment(task(1, RUNNING, SHUTDOWN), task(2, SHUTDOWN, SHUTDOWN), mode=web, stopped=True)
    verdict = assess_service(running, ConvergeGoal.TASKS)
    assert (verdict.converged, verdict.summary) == (False, "overall progress: 1 task has yet to stop")
    done = assess_service(moment(task(2, SHUTDOWN, SHUTDOWN), mode=web, stopped=True), ConvergeGoal.UPDATE)
    assert done.converged
    assert done.final


def test_a_completed_rollback_by_the_user_is_not_a_failure() -> None:
    web = ServiceMode(replicas=2)
    tasks = [task(1, RUNNING, RUNNING, revision="old"), task(2, RUNNING, RUNNING)]
    under_way = moment(*tasks, mode=web, update=UpdateState.ROLLBACK_STARTED)
    through = moment(*tasks, mode=web, update=UpdateState.ROLLBACK_COMPLETED)
    assert not assess_service(under_way, ConvergeGoal.ROLLBACK).converged
    assert assess_service(through, ConvergeGoal.ROLLBACK).converged
    assert "was rolled back" in assess_service(through, ConvergeGoal.UPDATE).failure
    assert assess_service(through, ConvergeGoal.TASKS).converged, (
        "that was long ago, when somebody starts it again"
    )
    paused = moment(*tasks, mode=web, update=UpdateState.ROLLBACK_PAUSED, message="why")
    assert assess_service(paused, ConvergeGoal.ROLLBACK).failure == "the rollback is paused: why"


def test_an_update_that_was_rolled_back_shows_the_error() -> None:
    web = ServiceMode(replicas=1)
    tasks = (
        task(1, FAILED, SHUTDOWN, revision="older", created=1, err="long ago"),
        task(1, FAILED, SHUTDOWN, revision="bad", created=2, err="no such image"),
        task(1, RUNNING, RUNNING, created=3),
    )
    back = moment(*tasks, mode=web, update=UpdateState.ROLLBACK_COMPLETED, message="rollback completed")
    said = assess_service(back, ConvergeGoal.UPDATE).failure
    assert said == "the update failed and was rolled back; last failed task 1: no such image"
    late = moment(
        tasks[0],
        task(1, SHUTDOWN, SHUTDOWN, revision="bad", created=2),
        mode=web,
        update=UpdateState.ROLLBACK_COMPLETED,
    )
    assert "`covey service ps web` shows" in assess_service(late, ConvergeGoal.UPDATE).failure


def test_waiting_ends_when_a_task_keeps_failing() -> None:
    web = ServiceMode(replicas=2)
    often = limits.converge_quick_ends
    failed = task(1, FAILED, SHUTDOWN, err="exit code 7")
    again = task(1, TaskState.READY, RUNNING, created=2, quick=often)
    fine = task(2, RUNNING, RUNNING)
    said = assess_service(moment(failed, again, fine, mode=web), ConvergeGoal.TASKS).failure
    assert said.startswith(
        f"task web.1 keeps exiting soon after it starts ({often} times in a row, last error: exit code 7)"
    )
    assert "covey service why web" in said
    assert not assess_service(
        moment(failed, replace(again, quick_ends=2), fine, mode=web), ConvergeGoal.TASKS
    ).failure
    coming = task(2, TaskState.PREPARING, RUNNING)
    assert not assess_service(moment(failed, again, coming, mode=web), ConvergeGoal.TASKS).failure, (
        "one may still come up"
    )


S = 1_000_000_000


def test_waiting_ends_when_a_command_ends_well_again_and_again() -> None:
    web = ServiceMode(replicas=1)
    first, second = (task(1, COMPLETE, SHUTDOWN, created=created) for created in (S, 2 * S))
    third = task(1, TaskState.READY, RUNNING, created=8 * S)
    said = assess_service(moment(first, second, third, mode=web), ConvergeGoal.TASKS).failure
    assert said.startswith("the command of task web.1 exits with code 0, and the service restarts it")
    assert "--mode replicated-job" in said

    def waits(*tasks: Task) -> bool:
        return not assess_service(moment(*tasks, mode=web), ConvergeGoal.TASKS).failure

    assert waits(first, task(1, TaskState.READY, RUNNING, created=2 * S)), "it may have set itself up"
    assert waits(task(1, FAILED, SHUTDOWN), second, third)
    assert waits(first, second, task(1, TaskState.READY, RUNNING, created=60 * S)), (
        "the last one ran for a while"
    )
    assert waits(first, second, task(1, RUNNING, RUNNING, created=8 * S))


def test_unhealthy_tasks_do_not_count() -> None:
    web = ServiceMode(replicas=1)
    sick = task(1, RUNNING, RUNNING)
    sick = replace(sick, status=replace(sick.status, health=HealthState.UNHEALTHY))
    assert not assess_service(moment(sick, mode=web), ConvergeGoal.TASKS).converged


def detail(
    mode: ServiceMode, *, most: int = 0, stopped: bool = False, update: UpdateState = UpdateState.NONE
) -> ServiceDetail:
    spec = ServiceSpec(name="web", mode=mode, task=TaskSpec(placement=Placement(max_replicas_per_node=most)))
    service = Service(id="s", name="web", stopped=stopped, update_status=UpdateStatus(state=update))
    return ServiceDetail(service, Revision(spec=spec), running=2, desired=5, completed=3)


def test_replicas_are_shown_as_in_docker_with_notes() -> None:
    ten = ServiceMode(ServiceModeKind.REPLICATED_JOB, total_completions=10, max_concurrent=5)
    assert show.replicas(detail(ten)) == "2/5 (3/10 completed)"
    assert show.replicas(detail(EVERYWHERE)) == "2/5 (3/8 completed)"
    assert show.replicas(detail(ServiceMode(replicas=5), most=2)) == "2/5 (max 2 per node)"
    assert show.replicas(detail(ServiceMode(replicas=5), stopped=True)) == "2/5 (stopped)"
    assert show.replicas(detail(ServiceMode(), update=UpdateState.PAUSED)) == "2/5 (update paused)"
    assert show.replicas(detail(ServiceMode(), update=UpdateState.UPDATING)) == "2/5"
    assert wanted_completions(detail(ServiceMode(ServiceModeKind.REPLICATED_JOB, max_concurrent=4))) == 4


def test_slot_0_of_a_job_is_a_slot_like_others() -> None:
    names = {"s": show.ServiceName("sums", ServiceModeKind.REPLICATED_JOB)}
    tasks = [task(0, FAILED, SHUTDOWN, node="n1"), task(0, created=2, node="n2"), task(1)]
    lines = show.rows(show.newest_first(tasks, names), names, {}, {}, {}, 10)
    assert [line[1] for line in lines] == ["sums.0", " \\_ sums.0", "sums.1"]
    gone = show.rows(show.newest_first(tasks, {}), {}, {}, {}, {}, 10)
    assert [line[1] for line in gone] == ["s.n1", "s.n2", "s.1"]


def test_a_row_shows_health_and_a_delayed_restart() -> None:
    names = {"s": show.ServiceName("web", ServiceModeKind.REPLICATED)}
    sick = task(1, RUNNING, RUNNING)
    sick = replace(sick, status=replace(sick.status, health=HealthState.HEALTHY))
    held = task(2, TaskState.READY, TaskState.READY)
    words = "restarting 40 s after it ended, 6 times in a row"
    held = replace(held, quick_ends=6, status=replace(held.status, message=words))
    one, two = show.rows([sick, held], names, {}, {}, {}, 10, whole=True)
    assert one[5].endswith("(healthy)")
    assert two[6] == '"restarting 40 s after it ended, 6 times in a row"'
