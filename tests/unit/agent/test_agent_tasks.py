import pytest

from agent.network.networks import Attachment
from agent.runtime.runtime import ContainerState
from agent.tasks.assignment_cache import REDACTED
from agent.tasks.concurrency_limits import TASK_NETWORK_ACTIONS_AT_ONCE, TASK_RUNTIME_ACTIONS_AT_ONCE
from agent.tasks.events import (
    ActionFailure,
    AssignmentsReceived,
    AttachNetwork,
    CancelAction,
    CreateContainer,
    DetachNetwork,
    FailureKind,
    PullImage,
    RemoveContainer,
    SaveRow,
    SignalContainer,
)
from agent.tasks.task_record import TASK_TABLE_WAIT_MS
from covey import limits
from covey.model.assignments import Assignments, AssignmentSet
from covey.model.objects import ClusterVersion
from covey.model.specs import RegistryAuth
from covey.model.states import TaskState
from tests.support.agents.task_host import (
    FATAL,
    NETWORK,
    NOT_ATTEMPTED,
    TRANSIENT,
    TaskHost,
    endpoint,
    full,
    revision,
    task,
)

S = TaskState


def running(*task_ids: str) -> TaskHost:
    host = TaskHost()
    host.settle()
    host.step(AssignmentsReceived(full(*map(task, task_ids))))
    host.run()
    return host


def test_a_task_starts_step_by_step() -> None:
    host = running("t1")
    assert host.states("t1") == [S.ACCEPTED, S.PREPARING, S.READY, S.STARTING, S.RUNNING]
    assert [type(e) for e in host.effects if hasattr(e, "task_id")][:3] == [
        PullImage,
        AttachNetwork,
        CreateContainer,
    ]
    assert host.starts == ["t1"]
    assert host.watched == {"t1"}


def test_starting_is_on_disk_before_the_container_is_started() -> None:
    host = TaskHost()
    host.settle()
    host.step(AssignmentsReceived(full(task("t1"))))
    for _ in range(3):
        host.finish("t1")
    kinds = [e.value.status.state for e in host.effects if isinstance(e, SaveRow) and e.kind == "local"]
    assert kinds[-1] is S.STARTING
    assert type(host.pending["t1"]).__name__ == "StartContainer"


def test_the_container_is_on_its_networks_in_the_order_of_the_spec() -> None:
    host = TaskHost()
    host.step(AssignmentsReceived(full(task("t1"))))
    host.finish("t1")
    attach = host.pending["t1"]
    assert isinstance(attach, AttachNetwork)
    assert attach.sandbox.attachments == (Attachment(NETWORK, endpoint("t1", 2)),)


def test_the_start_waits_for_the_first_table_but_not_for_ever() -> None:
    host = TaskHost()
    host.step(AssignmentsReceived(full(task("t1"), task("t2"))))
    host.run()
    assert host.state("t1") is S.READY
    host.settle()
    host.run()
    assert host.state("t1") is S.RUNNING

    late = TaskHost()
    late.step(AssignmentsReceived(full(task("t1"))))
    late.run()
    late.tick(TASK_TABLE_WAIT_MS)
    late.run()
    assert late.state("t1") is S.RUNNING


def test_desired_ready_waits() -> None:
    host = TaskHost()
    host.settle()
    host.step(AssignmentsReceived(full(task("t1", S.READY))))
    host.run()
    assert host.state("t1") is S.READY
    host.step(AssignmentsReceived(full(task("t1", S.RUNNING))))
    host.run()
    assert host.state("t1") is S.RUNNING


def test_an_exit_ends_the_task_with_its_code() -> None:
    host = running("t1", "t2", "t3")
    host.end("t1", 0)
    host.end("t2", 3)
    host.end("t3", None)
    statuses = {r.task_id: r.status for r in host.reports}
    assert (statuses["t1"].state, statuses["t1"].exit_code, statuses["t1"].err) == (S.COMPLETE, 0, "")
    assert (statuses["t2"].state, statuses["t2"].exit_code, statuses["t2"].err) == (
        S.FAILED,
        3,
        "exit code 3",
    )
    assert statuses["t3"].exit_code is None
    assert "its exit status is unknown" in statuses["t3"].err
    host.run()
    assert host.attached == set()
    assert set(host.containers) == {"t1", "t2", "t3"}  # with their logs


def test_a_removed_task_leaves_no_trace() -> None:
    host = running("t1")
    host.end("t1", 0)
    host.run()
    host.step(AssignmentsReceived(full()))
    host.run()
    assert host.containers == {}
    assert host.tasks.records == {}
    assert not any(id == "t1" for _, id in host.disk)


def test_a_task_to_stop_gets_its_signal_then_sigkill_after_the_grace_period() -> None:
    host = TaskHost()
    host.settle()
    stubborn = revision(stop_signal="SIGQUIT", stop_grace_ns=3_000_000_000)
    host.step(AssignmentsReceived(full(task("t1"), revisions=[stubborn])))
    host.run()
    host.step(AssignmentsReceived(full(task("t1", S.SHUTDOWN), revisions=[stubborn])))
    asked = host.pending["t1"]
    assert isinstance(asked, SignalContainer)
    assert asked.signal == 3
    host.finish("t1")
    host.tick(2_999)
    assert host.pending == {}
    host.tick(1)
    killed = host.pending["t1"]
    assert isinstance(killed, SignalContainer)
    assert killed.signal == 9
    host.run()
    assert host.state("t1") is S.SHUTDOWN
    assert host.reports[-1].status.exit_code == 137


def test_a_running_task_that_is_removed_is_stopped_first() -> None:
    host = running("t1")
    before = len(host.reports)
    host.step(AssignmentsReceived(full()))
    host.finish("t1")
    host.end("t1", 143)
    host.run()
    assert host.containers == {}
    assert len(host.reports) == before  # nobody wants to know


def test_a_stop_cancels_the_pull() -> None:
    host = TaskHost()
    host.step(AssignmentsReceived(full(task("t1"))))
    effects = host.step(AssignmentsReceived(full(task("t1", S.SHUTDOWN))))
    assert CancelAction("t1") in effects
    host.finish("t1", TRANSIENT, done=False)
    assert host.state("t1") is S.SHUTDOWN
    assert host.pending == {}


@pytest.mark.parametrize("done", [False, True])
def test_a_failed_attach_is_repeated_before_the_container_is_created(done: bool) -> None:
    host = TaskHost()
    host.settle()
    host.step(AssignmentsReceived(full(task("t1", S.RUNNING))))
    host.finish("t1")
    for _ in range(2):
        assert isinstance(host.pending["t1"], AttachNetwork)
        host.finish("t1", ActionFailure(FailureKind.TRANSIENT, "the kernel is busy"), done=done)
        host.tick(limits.task_retry_delay_ms)
    host.run()
    assert host.state("t1") is S.RUNNING
    assert host.attached == {"t1"}
    made = next(effect for effect in host.effects if isinstance(effect, CreateContainer))
    assert made.container.netns == "/netns/t1"


def test_what_can_never_work_is_rejected_before_the_start_and_failed_after() -> None:
    host = TaskHost()
    host.settle()
    host.step(AssignmentsReceived(full(task("t1"), task("t2"))))
    host.finish("t1", FATAL, done=False)
    assert host.state("t1") is S.REJECTED
    assert host.reports[-1].status.err == "there is no such image"
    for _ in range(3):
        host.finish("t2")
    host.finish("t2", FATAL, done=False)
    assert host.state("t2") is S.FAILED
    host.run()
    assert host.containers == {}
    assert host.attached == set()


def test_a_start_of_unknown_outcome_is_never_repeated() -> None:
    host = TaskHost()
    host.settle()
    host.step(AssignmentsReceived(full(task("t1"))))
    for _ in range(3):
        host.finish("t1")
    host.finish("t1", TRANSIENT, done=True)
    assert host.state("t1") is S.FAILED
    assert isinstance(host.pending["t1"], RemoveContainer)
    host.run()
    assert host.starts == ["t1"]
    assert host.containers == {}


def test_transient_failures_are_tried_again_a_limited_number_of_times() -> None:
    host = TaskHost()
    host.step(AssignmentsReceived(full(task("t1"))))
    for attempt in range(1, limits.task_attempts_max + 1):
        host.finish("t1", TRANSIENT, done=False)
        if attempt < limits.task_attempts_max:
            assert host.reports[-1].status.state is S.PREPARING
            assert host.reports[-1].status.err.startswith("the registry does not answer")
            host.tick(limits.task_retry_delay_ms - 1)
            assert host.pending == {}
            host.tick(1)
    assert host.state("t1") is S.REJECTED


def test_a_full_disk_holds_tasks_up_without_failing_them() -> None:
    host = TaskHost()
    host.step(AssignmentsReceived(full(task("t1"))))
    for _ in range(3 * limits.task_attempts_max):
        host.finish("t1", NOT_ATTEMPTED, done=False)
        assert host.reports[-1].status.err == "disk full; trying again"
        host.tick(limits.task_retry_delay_ms)
    host.run()
    assert host.state("t1") is S.READY
    assert host.reports[-1].status.err == ""


def test_credentials_never_reach_the_disk_and_are_waited_for_after_a_restart() -> None:
    host = TaskHost()
    host.settle()
    private = revision(registry_auth=RegistryAuth("ann", "pa55word"))
    host.step(AssignmentsReceived(full(task("t1"), revisions=[private])))
    assert isinstance(host.pending["t1"], PullImage)
    assert host.pending["t1"].auth == RegistryAuth("ann", "pa55word")
    assert "pa55word" not in repr(host.disk)

    host = host.restart()
    assert host.pending["t1"].auth is None  # type: ignore[union-attr]
    denied = ActionFailure(FailureKind.FATAL, "denied", denied=True)
    for _ in range(2 * limits.task_attempts_max):
        host.finish("t1", denied, done=False)
        host.tick(limits.task_retry_delay_ms)
    host.finish("t1", denied, done=False)
    host.step(AssignmentsReceived(full(task("t1"), revisions=[private])))
    host.tick(limits.task_retry_delay_ms)
    assert host.pending["t1"].auth == RegistryAuth("ann", "pa55word")  # type: ignore[union-attr]
    assert host.tasks.assignments.revisions["r1"].spec.task.container.registry_auth != REDACTED


def test_a_restarted_agent_takes_over_and_reports_what_it_missed() -> None:
    host = running("t1", "t2", "t3")
    host.end("t2", 7, notify=False)
    host.containers.pop("t3")
    host = host.restart()
    assert host.attached == {"t1"}
    assert host.watched == {"t1"}
    assert host.state("t1") is S.RUNNING
    assert (host.state("t2"), host.tasks.records["t2"].status.exit_code) == (S.FAILED, 7)
    assert host.state("t3") is S.FAILED
    assert {r.task_id for r in host.reports} == {"t1", "t2", "t3"}
    assert len(host.starts) == 3


def test_orphaned_containers_are_removed() -> None:
    host = running("t1")
    del host.disk["task", "t1"], host.disk["local", "t1"]
    host = host.restart()
    assert host.containers == {}


def test_a_removed_task_keeps_its_grace_period_over_a_restart() -> None:
    patient = revision(stop_grace_ns=30_000_000_000)
    host = TaskHost()
    host.settle()
    host.step(AssignmentsReceived(full(task("t1"), revisions=[patient])))
    host.run()
    host.step(AssignmentsReceived(full()))
    host.finish("t1")
    host = host.restart()
    assert host.containers.keys() == {"t1"}
    assert host.watched == {"t1"}
    asked = host.pending["t1"]
    assert isinstance(asked, SignalContainer)
    assert asked.signal == 15
    host.finish("t1")
    host.tick(29_999)
    assert host.pending == {}
    host.tick(1)
    host.run()
    assert host.containers == {}
    assert host.tasks.records == {}
    assert not any(id == "t1" for _, id in host.disk)
    assert host.reports == []


def test_a_removed_task_without_a_container_is_cleaned_up_too() -> None:
    host = running("t1")
    host.step(AssignmentsReceived(full()))
    host.containers.clear()
    host = host.restart()
    host.run()
    assert not any(id == "t1" for _, id in host.disk)


def test_a_container_whose_namespace_was_not_saved_is_created_again() -> None:
    """Else the DNS server would have no namespace for it."""
    host = TaskHost()
    host.settle()
    host.step(AssignmentsReceived(full(task("t1"))))
    host.finish("t1")
    before = dict(host.disk)
    host.finish("t1")
    host.finish("t1")
    host.disk.clear()
    host.disk.update(before)  # the agent was killed before the next write
    host = host.restart()
    host.settle()
    assert isinstance(host.pending["t1"], RemoveContainer)
    host.run()
    assert host.state("t1") is S.RUNNING
    assert host.tasks.records["t1"].netns == "/netns/t1"


def test_a_half_made_container_does_not_stay_with_a_task_that_is_shut_down() -> None:
    """Its first process waits for a start, and would do so for as long as the task is in the history."""
    host = TaskHost()
    host.settle()
    host.step(AssignmentsReceived(full(task("t1"))))
    host.finish("t1")
    host.finish("t1")
    assert isinstance(host.pending["t1"], CreateContainer)
    host.step(AssignmentsReceived(full(task("t1", desired=S.SHUTDOWN))))
    host.containers["t1"] = ContainerState.CREATED  # it is made, and nobody hears of it any more
    host = host.restart()
    host.run()
    assert host.state("t1") is S.SHUTDOWN
    assert host.containers == {}


def test_after_a_reboot_what_ran_is_lost_and_what_was_only_prepared_is_prepared_again() -> None:
    host = TaskHost()
    host.settle()
    host.step(AssignmentsReceived(full(task("t1"), task("t2", S.READY))))
    host.run()
    host = host.reboot()
    host.settle()
    assert host.state("t1") is S.FAILED
    assert host.tasks.records["t1"].status.err == "lost: the host restarted"
    host.run()
    assert host.state("t2") is S.READY
    assert host.starts == ["t1"]


def test_a_task_that_managers_saw_further_than_this_node_is_lost() -> None:
    host = TaskHost()
    host.step(AssignmentsReceived(full(task("t1", state=S.RUNNING))))
    assert host.state("t1") is S.FAILED
    assert host.pending == {}


def test_complete_assignments_make_the_agent_report_what_managers_missed() -> None:
    host = running("t1", "t2")
    host.reports.clear()
    host.step(AssignmentsReceived(full(task("t1"), task("t2", state=S.RUNNING), index=9)))
    assert [r.task_id for r in host.reports] == ["t1"]


def test_a_removed_task_that_is_assigned_again_ends_and_is_reported() -> None:
    host = running("t1")
    host.step(AssignmentsReceived(full()))
    host.reports.clear()
    host.step(AssignmentsReceived(full(task("t1", state=S.RUNNING))))
    host.finish("t1")
    host.end("t1", 143)
    assert host.reports[-1].status.state is S.SHUTDOWN
    host.run()
    assert host.starts == ["t1"]


def test_parallel_actions_are_limited_and_starts_go_first() -> None:
    host = TaskHost()
    host.settle()
    host.step(AssignmentsReceived(full(*[task(f"t{n}") for n in range(50)])))
    assert len(host.pending) == 50  # pulls: the image store bounds them
    for n in range(50):
        host.finish(f"t{n}")
    assert [type(a) for a in host.pending.values()] == [AttachNetwork] * TASK_NETWORK_ACTIONS_AT_ONCE
    bound = TASK_NETWORK_ACTIONS_AT_ONCE + TASK_RUNTIME_ACTIONS_AT_ONCE
    while host.pending:
        assert len(host.pending) <= bound
        host.finish(next(iter(host.pending)))
    assert len(host.starts) == 50


def test_a_delta_changes_only_what_it_names() -> None:
    host = running("t1", "t2")
    gone = Assignments(
        applies_to=ClusterVersion(1, 1),
        version=ClusterVersion(1, 2),
        removed_tasks=("t2",),
        removed_endpoints=("e-t2",),
    )
    host.step(AssignmentsReceived(gone))
    assert isinstance(host.pending["t2"], SignalContainer)
    assert host.state("t1") is S.RUNNING
    stop = Assignments(version=ClusterVersion(1, 3), changed=AssignmentSet(tasks=(task("t1", S.SHUTDOWN),)))
    host.step(AssignmentsReceived(stop))
    assert isinstance(host.pending["t1"], SignalContainer)


def test_a_task_waits_for_its_address_and_reports_that() -> None:
    host = TaskHost()
    host.settle()
    whole = full(task("t1"))
    bare = Assignments(
        full=True,
        version=whole.version,
        changed=AssignmentSet(whole.changed.tasks, whole.changed.revisions, whole.changed.networks),
    )
    host.step(AssignmentsReceived(bare))
    host.run()
    assert "not given the task an address on network net" in host.reports[-1].status.err
    host.step(AssignmentsReceived(whole))
    host.tick(limits.task_retry_delay_ms)
    host.run()
    assert host.state("t1") is S.RUNNING


def test_what_cannot_be_removed_is_tried_again_until_it_can() -> None:
    host = running("t1")
    host.end("t1", 0)
    assert isinstance(host.pending["t1"], DetachNetwork)
    for _ in range(2 * limits.task_attempts_max):
        host.finish("t1", TRANSIENT, done=False)
        host.tick(limits.task_retry_delay_ms)
    host.run()
    assert host.attached == set()
    assert host.state("t1") is S.COMPLETE


def test_a_stop_does_not_wait_for_the_next_try() -> None:
    host = TaskHost()
    host.step(AssignmentsReceived(full(task("t1"))))
    host.finish("t1", TRANSIENT, done=False)
    host.step(AssignmentsReceived(full(task("t1", S.SHUTDOWN))))
    assert host.state("t1") is S.SHUTDOWN


def test_a_prepared_container_keeps_its_network_over_a_restart() -> None:
    host = TaskHost()
    host.settle()
    host.step(AssignmentsReceived(full(task("t1", S.READY))))
    host.run()
    host = host.restart()
    host.settle()
    assert host.attached == {"t1"}
    host.step(AssignmentsReceived(full(task("t1"))))
    host.run()
    assert host.state("t1") is S.RUNNING


def test_after_a_restart_a_container_waits_for_its_networks() -> None:
    host = TaskHost()
    host.step(AssignmentsReceived(full(task("t1"))))
    host.run()
    host = host.restart()
    host.run()
    assert (host.state("t1"), host.starts) == (S.READY, [])
    assert host.tasks.wake_ms == TASK_TABLE_WAIT_MS
    host.settle()
    host.run()
    assert (host.state("t1"), host.starts) == (S.RUNNING, ["t1"])


def test_after_a_restart_a_container_waits_for_networks_a_limited_time() -> None:
    host = TaskHost()
    host.step(AssignmentsReceived(full(task("t1"))))
    host.run()
    host = host.restart()
    host.tick(TASK_TABLE_WAIT_MS)
    host.run()
    assert (host.state("t1"), host.starts) == (S.RUNNING, ["t1"])
