"""A command waits only for the tasks that it concerns, and prints only their present errors."""

import pytest
from msgspec.structs import replace

from cli.show.concerned_tasks import ConcernedTasks
from cli.show.service_convergence import ConvergeGoal, assess_service
from covey.client.views import Progress, ServiceDetail
from covey.model.objects import Meta, Revision, Service, Task, TaskStatus
from covey.model.reasons import TaskReason
from covey.model.specs import ContainerSpec, Mount, ServiceMode, ServiceSpec, TaskSpec
from covey.model.states import MountKind, TaskState

MOUNT = Mount(MountKind.VOLUME, "mem-{{.Task.Slot}}", "/data")
SPEC = ServiceSpec("mem", task=TaskSpec(ContainerSpec(mounts=(MOUNT,))), mode=ServiceMode(replicas=2))


def task(slot: int, state: TaskState, number: int = 1, err: str = "", quick: int = 0) -> Task:
    desired = TaskState.SHUTDOWN if state.terminal else TaskState.RUNNING
    status = TaskStatus(state, err=err, at_ns=number)
    meta = Meta(created_at_ns=number)
    return Task(f"{slot}.{number}", meta, slot=slot, desired_state=desired, status=status, quick_ends=quick)


def progress(*tasks: Task) -> Progress:
    return Progress(ServiceDetail(Service("s", name="mem"), Revision(spec=SPEC), desired=2), tasks)


@pytest.mark.parametrize(("volumes", "is_done"), [(["mem-1"], True), (["mem-2"], False), ([], False)])
def test_only_the_members_of_a_volume_are_waited_for(volumes: list[str], is_done: bool) -> None:
    moment = ConcernedTasks(volumes).of(progress(task(1, TaskState.RUNNING), task(2, TaskState.PENDING)))
    assert assess_service(moment, ConvergeGoal.TASKS).converged is is_done


@pytest.mark.parametrize(
    ("restored", "reason", "is_done"),
    [(1, TaskReason.AWAITS_DATA_FOREVER, True), (2, TaskReason.AWAITS_DATA_FOREVER, False), (1, "", False)],
)
def test_a_restore_does_not_wait_for_another_slot_that_lacks_its_data(
    restored: int, reason: str, is_done: bool
) -> None:
    second = task(2, TaskState.PENDING)
    both = progress(task(1, TaskState.RUNNING), replace(second, status=replace(second.status, reason=reason)))
    both = replace(both, detail=replace(both.detail, awaited_data=("mem.2 waits",) if reason else ()))
    assert assess_service(ConcernedTasks(restored=restored).of(both), ConvergeGoal.TASKS).converged is is_done


def test_a_failure_from_before_the_command_is_shown_only_in_a_crash_loop() -> None:
    def error(concerned: ConcernedTasks, *tasks: Task) -> str:
        return assess_service(concerned.of(progress(*tasks)), ConvergeGoal.TASKS).slots[0].error

    old, new, concerned = (
        task(1, TaskState.FAILED, 1, "old"),
        task(1, TaskState.FAILED, 2, "new"),
        ConcernedTasks(),
    )
    assert error(concerned, old, task(1, TaskState.PENDING, 2)) == ""
    assert error(concerned, old, new, task(1, TaskState.PENDING, 3)) == "new"
    assert error(ConcernedTasks(), old, task(1, TaskState.PENDING, 2, quick=3)) == "old"
