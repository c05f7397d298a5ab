"""A job's task that succeeds before it gets the stop signal is complete, though it was to stop."""

from msgspec.structs import replace

from agent.tasks.events import AssignmentsReceived
from covey import limits
from covey.model.objects import Task
from covey.model.specs import EndpointSpec, ServiceMode
from covey.model.states import ServiceModeKind, TaskState
from tests.support.agents.task_host import TaskHost, full, revision, task


def running(kind: ServiceModeKind, desired: TaskState) -> TaskHost:
    host = TaskHost()
    given(host, kind, task("t1", desired))
    host.settle()
    host.run()
    assert host.state("t1") is TaskState.RUNNING
    return host


def given(host: TaskHost, kind: ServiceModeKind, wanted: Task) -> None:
    plain = revision()
    spec = replace(plain.spec, mode=ServiceMode(kind=kind), endpoint=EndpointSpec(drain_ns=5_000_000_000))
    host.step(AssignmentsReceived(full(wanted, revisions=(replace(plain, spec=spec),))))


def told_to_stop(kind: ServiceModeKind, desired: TaskState) -> TaskHost:
    host = running(kind, desired)
    given(host, kind, task("t1", TaskState.SHUTDOWN))
    return host


def test_a_job_that_succeeds_while_it_drains_is_complete() -> None:
    host = told_to_stop(ServiceModeKind.REPLICATED_JOB, TaskState.COMPLETE)
    host.end("t1", 0)
    host.run()
    assert host.state("t1") is TaskState.COMPLETE


def test_a_job_that_fails_while_it_drains_is_shut_down() -> None:
    host = told_to_stop(ServiceModeKind.REPLICATED_JOB, TaskState.COMPLETE)
    host.end("t1", 1)
    host.run()
    assert host.state("t1") is TaskState.SHUTDOWN


def test_a_job_that_exits_after_the_stop_signal_is_shut_down() -> None:
    host = told_to_stop(ServiceModeKind.REPLICATED_JOB, TaskState.COMPLETE)
    host.tick(limits.withdrawal_wait_ms)
    host.run()
    host.end("t1", 0)
    host.run()
    assert host.state("t1") is TaskState.SHUTDOWN


def test_a_service_task_that_is_to_stop_is_shut_down_however_it_ends() -> None:
    host = told_to_stop(ServiceModeKind.REPLICATED, TaskState.RUNNING)
    host.end("t1", 0)
    host.run()
    assert host.state("t1") is TaskState.SHUTDOWN
