"""A task with a health check runs once it is healthy, and fails once it is not."""

import pytest
from msgspec.structs import replace

from agent.health.monitor import describe_failure
from agent.images.images import ImageConfig, ImageHealthcheck, LocalImage
from agent.runtime.runtime import ContainerState, ExecResult
from agent.tasks.events import (
    AssignmentsReceived,
    CreateContainer,
    DrainConnections,
    MonitorEnded,
    ReportStatus,
    SaveRow,
    SignalContainer,
    TasksWithdrawn,
    WallClock,
)
from covey import limits
from covey.model.objects import Revision, Task
from covey.model.reasons import pending_check
from covey.model.specs import HealthCheck
from covey.model.states import HealthState, TaskState, UnhealthyAction
from covey.wording.tasks import error_text
from tests.support.agents.task_host import TaskHost, full, revision, task

S, H = TaskState, HealthState
CHECK = HealthCheck(
    test=("CMD", "ask"),
    interval_ns=10_000_000_000,
    timeout_ns=1_000_000_000,
    start_period_ns=5_000_000_000,
    start_interval_ns=1_000_000_000,
    retries=2,
)
CHECKED = revision(health=CHECK)
DRAINS = revision(health=CHECK, drain_ns=5_000_000_000)


def started(*task_ids: str, of: Revision = CHECKED) -> TaskHost:
    host = TaskHost()
    host.settle()
    host.step(AssignmentsReceived(full(*map(task, task_ids), revisions=[of])))
    host.run()
    return host


def healthy(*task_ids: str, of: Revision = CHECKED) -> TaskHost:
    host = started(*task_ids, of=of)
    host.tick(1_000)
    for task_id in task_ids:
        host.answer(task_id)
    return host


def sicken(host: TaskHost, task_id: str) -> None:
    """Let checks fail until the container is unhealthy."""
    for _ in range(CHECK.retries):
        host.tick(10_000)
        host.answer(task_id, 1, "no answer")


def reported(host: TaskHost, task_id: str) -> list[tuple[TaskState, HealthState, str]]:
    return [(r.status.state, r.status.health, r.status.err) for r in host.reports if r.task_id == task_id]


def test_a_task_is_starting_until_it_is_healthy() -> None:
    host = started("t1")
    assert (host.state("t1"), host.probes) == (S.STARTING, {})
    assert host.tasks.wake_ms == 1_000
    host.tick(1_000)
    assert host.probes["t1"].argv == ("ask",)
    host.answer("t1")
    assert reported(host, "t1")[-2:] == [(S.STARTING, H.STARTING, ""), (S.RUNNING, H.HEALTHY, "")]
    assert host.reports[-1].status.pid == 100


def test_an_image_with_a_long_interval_is_checked_before_the_start_deadline() -> None:
    hourly = ImageHealthcheck(("CMD", "ask"), interval_ns=3_600_000_000_000, retries=1)
    host = TaskHost(image=LocalImage("i", ("/l",), ImageConfig(cmd=("serve",), healthcheck=hourly)))
    host.settle()
    host.step(AssignmentsReceived(full(task("t1"))))
    host.run()
    host.tick(5_000)
    host.answer("t1", 1, "not yet")
    host.tick(5_000)
    host.answer("t1")
    assert reported(host, "t1")[-1] == (S.RUNNING, H.HEALTHY, "")


def test_the_images_health_check_is_used_too() -> None:
    config = ImageConfig(cmd=("serve",), healthcheck=ImageHealthcheck(("CMD-SHELL", "ask me")))
    host = TaskHost(image=LocalImage("i", ("/l",), config))
    host.settle()
    host.step(AssignmentsReceived(full(task("t1"))))
    host.run()
    assert host.state("t1") is S.STARTING
    host.tick(30_000)
    assert host.probes["t1"].argv == ("/bin/sh", "-c", "ask me")


def test_a_check_that_cannot_be_read_rejects_the_task_with_the_reason() -> None:
    config = ImageConfig(cmd=("serve",), healthcheck=ImageHealthcheck(("PING",)))
    host = TaskHost(image=LocalImage("i", ("/l",), config))
    host.step(AssignmentsReceived(full(task("t1"))))
    host.run()
    assert host.state("t1") is S.REJECTED
    assert "PING" in host.reports[-1].status.err
    assert "--no-healthcheck" in host.reports[-1].status.err
    assert host.containers == {}


def test_a_failed_check_is_an_error_only_after_the_start_period() -> None:
    host = started("t1")
    for _ in range(4):
        host.tick(1_000)
        host.answer("t1", 7, "refused")
    assert not any(each.status.err for each in host.reports)
    assert (
        pending_check(host.reports[-1].status) == "its health check has not passed yet: exit code 7: refused"
    )
    host.tick(2_000)
    host.answer("t1", 7, "refused")
    status = host.reports[-1].status
    assert (status.message, status.err) == ("starting", "its health check fails: exit code 7: refused")


def test_a_failed_check_shows_the_end_of_its_output_without_curls_progress_meter() -> None:
    meter = (
        "  % Total    % Received % Xferd  Average Speed   Time    Time     Time  Current\n"
        "                                 Dload  Upload   Total   Spent    Left  Speed\n"
        "\r  0     0    0     0    0     0      0      0 --:--:-- --:--:-- --:--:--     0"
        "\r 12 14.5k    0     0    0     0      0      0 --:--:--  0:00:01 --:--:--     0"
    )
    cause = "curl: (22) The requested URL returned error: 500"
    assert describe_failure(ExecResult(22, f"{meter}{cause}\n")) == f"exit code 22: {cause}"
    host = healthy("t1")
    for _ in range(CHECK.retries):
        host.tick(10_000)
        host.answer("t1", 1, "a long traceback\n" * 200 + cause)
    assert error_text(Task(status=host.reports[-1].status), whole=False).endswith(f'{cause}"')


def test_each_kind_of_failure_of_a_check_is_reported_once() -> None:
    host = started("t1", of=revision(health=HealthCheck(CHECK.test, interval_ns=1_000_000_000, retries=9)))
    host.reports.clear()
    for code, output in ((1, "at 1"), (1, "at 2"), (7, "at 3"), (7, "at 4")):
        host.tick(1_000)
        host.answer("t1", code, output)
    assert reported(host, "t1") == [
        (S.STARTING, H.STARTING, "its health check fails: exit code 1: at 1"),
        (S.STARTING, H.STARTING, "its health check fails: exit code 7: at 3"),
    ]
    host.tick(1_000)
    host.answer("t1", error="disk full")
    assert reported(host, "t1")[-1][2] == "its health check cannot be run: disk full"
    host.tick(10_000)
    host.answer("t1")
    assert reported(host, "t1")[-1] == (S.RUNNING, H.HEALTHY, "")


def test_an_unhealthy_task_is_reported_then_stopped_then_failed() -> None:
    host = healthy("t1")
    host.reports.clear()
    sicken(host, "t1")
    why = "unhealthy: exit code 1: no answer"
    assert reported(host, "t1") == [(S.RUNNING, H.UNHEALTHY, why)]
    last = [e for e in host.effects if isinstance(e, SaveRow | ReportStatus | SignalContainer)][-3:]
    assert [type(e) for e in last] == [SaveRow, ReportStatus, SignalContainer], (
        "known before anything is done about it"
    )
    host.finish("t1")
    host.tick(9_999)
    assert host.pending == {}
    host.tick(1)
    host.run()
    assert reported(host, "t1")[-1] == (S.FAILED, H.UNHEALTHY, why)
    assert host.reports[-1].status.exit_code == 137
    assert host.attached == set()
    assert host.probes == {}


def test_a_task_that_was_never_healthy_fails_the_same_way() -> None:
    host = started("t1")
    for _ in range(5):
        host.tick(1_000)
        host.answer("t1", 1, "no answer")  # in its start period, but for the last
    assert host.state("t1") is S.STARTING
    host.tick(10_000)
    host.answer("t1", None, "so far")
    assert isinstance(host.pending["t1"], SignalContainer)
    host.finish("t1")
    host.end("t1", 0)
    why = "unhealthy: it took longer than 1 s: so far"
    assert reported(host, "t1")[-2:] == [(S.STARTING, H.UNHEALTHY, why), (S.FAILED, H.UNHEALTHY, why)]


def test_an_unhealthy_task_gets_no_new_connections_and_is_not_drained() -> None:
    host = healthy("t1", of=DRAINS)
    sicken(host, "t1")
    assert host.pending == {}
    host.step(TasksWithdrawn(("t1",)))
    assert isinstance(host.pending["t1"], SignalContainer)
    late = healthy("t1", of=DRAINS)
    sicken(late, "t1")
    late.tick(limits.withdrawal_wait_ms)
    assert isinstance(late.pending["t1"], SignalContainer)


def test_a_task_without_its_conmon_is_withdrawn_drained_and_stopped_and_says_why() -> None:
    host = started("t1", of=revision(drain_ns=5_000_000_000))
    host.step(MonitorEnded("t1"))
    state, health, why = reported(host, "t1")[-1]
    assert (state, health, "conmon" in why, host.pending) == (S.RUNNING, H.UNHEALTHY, True, {})
    host.step(TasksWithdrawn(("t1",)))
    assert isinstance(host.pending["t1"], DrainConnections)
    host.finish("t1")
    assert isinstance(host.pending["t1"], SignalContainer)
    host.finish("t1")
    host.end("t1", 0)
    assert reported(host, "t1")[-1] == (S.FAILED, H.UNHEALTHY, why)


def test_the_end_of_conmon_changes_nothing_for_a_task_that_is_being_stopped() -> None:
    host = healthy("t1", "t2", of=DRAINS)
    host.step(AssignmentsReceived(full(task("t1"), task("t2", S.SHUTDOWN), revisions=[DRAINS])))
    sicken(host, "t1")
    assert host.step(MonitorEnded("t1")) == host.step(MonitorEnded("t2")) == []


def test_an_unhealthy_task_that_exits_by_itself_keeps_the_reason() -> None:
    host = healthy("t1", of=DRAINS)
    sicken(host, "t1")
    host.end("t1", 0)
    assert reported(host, "t1")[-1] == (S.FAILED, H.UNHEALTHY, "unhealthy: exit code 1: no answer")


def test_an_unhealthy_task_that_is_told_to_stop_is_shut_down() -> None:
    host = healthy("t1", of=DRAINS)
    sicken(host, "t1")
    host.step(AssignmentsReceived(full(task("t1", S.SHUTDOWN), revisions=[DRAINS])))
    host.step(TasksWithdrawn(("t1",)))
    host.run()
    host.tick(60_000)
    host.run()
    assert host.states("t1")[-2:] == [S.RUNNING, S.SHUTDOWN]


def test_a_task_that_is_to_stop_is_not_checked_any_more() -> None:
    host = healthy("t1", "t2", of=DRAINS)
    host.tick(10_000)
    assert set(host.probes) == {"t1", "t2"}
    host.step(AssignmentsReceived(full(task("t1", S.SHUTDOWN), task("t2", S.SHUTDOWN), revisions=[DRAINS])))
    for _ in range(3):
        host.step(
            AssignmentsReceived(full(task("t1", S.SHUTDOWN), task("t2", S.SHUTDOWN), revisions=[DRAINS]))
        )
    before = len(host.reports)
    host.answer("t1", 1)
    host.answer("t2", 1)
    host.tick(1_000)
    assert host.probes == {}
    assert len(host.reports) == before


def test_an_exit_ends_the_checks_and_a_late_result_does_no_harm() -> None:
    host = healthy("t1")
    host.tick(10_000)
    host.end("t1", 3)
    assert host.state("t1") is S.FAILED
    assert host.reports[-1].status.err == "exit code 3"
    host.answer("t1", error="container t1 has exited meanwhile")
    host.run()
    host.step(AssignmentsReceived(full(revisions=[])))
    host.run()
    assert host.tasks.records == {}
    assert host.tasks.checks.monitors == {}
    assert host.tasks.checks.running == set()


def test_a_restarted_agent_keeps_checking_a_healthy_task() -> None:
    host = healthy("t1").restart()
    assert (host.state("t1"), reported(host, "t1")) == (S.RUNNING, [(S.RUNNING, H.HEALTHY, "")])
    host.tick(10_000)
    host.answer("t1")
    sicken(host, "t1")
    assert reported(host, "t1")[-1][1] is H.UNHEALTHY


def test_a_restarted_agent_keeps_checking_a_starting_task() -> None:
    host = started("t1").restart()
    assert host.state("t1") is S.STARTING
    host.tick(1_000)
    host.answer("t1")
    assert reported(host, "t1")[-1] == (S.RUNNING, H.HEALTHY, "")


def test_a_restarted_agent_stops_an_unhealthy_task() -> None:
    host = healthy("t1")
    sicken(host, "t1")
    host = host.restart()
    assert host.probes == {}
    assert reported(host, "t1") == [(S.RUNNING, H.UNHEALTHY, "unhealthy: exit code 1: no answer")]
    assert isinstance(host.pending["t1"], SignalContainer)
    host.run()
    host.tick(10_000)
    host.run()
    assert reported(host, "t1")[-1] == (S.FAILED, H.UNHEALTHY, "unhealthy: exit code 1: no answer")


def test_a_container_started_after_a_restart_is_checked() -> None:
    host = TaskHost()
    # Its network's table is not there yet.
    host.step(AssignmentsReceived(full(task("t1"), revisions=[CHECKED])))
    host.run()
    assert host.state("t1") is S.READY
    host = host.restart()
    host.settle()
    host.run()
    assert host.state("t1") is S.STARTING
    host.tick(1_000)
    host.answer("t1")
    assert reported(host, "t1")[-1] == (S.RUNNING, H.HEALTHY, "")


def test_a_check_that_passes_during_a_stop_changes_nothing() -> None:
    host = started("t1")
    host.tick(1_000)
    host.step(AssignmentsReceived(full(task("t1", S.SHUTDOWN), revisions=[CHECKED])))
    host.answer("t1")
    assert host.state("t1") is S.STARTING


def test_without_a_check_health_is_none() -> None:
    host = started("t1", of=revision())
    assert reported(host, "t1")[-1] == (S.RUNNING, H.NONE, "")
    host.tick(100_000)
    assert host.probes == {}


def test_control_characters_in_a_checks_output_are_removed() -> None:
    """A container must not clear the user's terminal, nor write into the next line."""
    host = started("t1")
    host.tick(1_000)
    host.answer("t1", 1, "\x1b[2J\x1b]0;title\a\u202ered\0\n  two\tthree")
    shown = "\ufffd[2J\ufffd]0;title\ufffd\ufffdred\ufffd two three"
    assert host.reports[-1].status.message == f"its health check has not passed yet: exit code 1: {shown}"


def test_nothing_is_decided_by_the_time_of_day() -> None:
    host = healthy("t1")
    for now_ns in (10**19, 0, 10**15):
        host.step(WallClock(now_ns))
        host.tick(9_999)
        assert host.probes == {}
        host.tick(1)
        host.answer("t1")
    assert host.state("t1") is S.RUNNING


def test_a_container_created_just_before_a_restart_is_checked_too() -> None:
    """Only the previous agent knew the image's health check."""
    config = ImageConfig(cmd=("serve",), healthcheck=ImageHealthcheck(("CMD", "ask")))
    host = TaskHost(image=LocalImage("i", ("/l",), config))
    host.settle()
    host.step(AssignmentsReceived(full(task("t1"))))
    while not isinstance(host.pending.get("t1"), CreateContainer):
        host.finish("t1")
    host.containers["t1"] = ContainerState.CREATED  # it is made, and nobody hears of it any more
    host = host.restart()
    host.settle()
    host.run()
    assert (host.state("t1"), host.starts) == (S.STARTING, ["t1"])
    host.tick(30_000)
    assert host.probes["t1"].argv == ("ask",)


def test_a_healthy_task_whose_check_cannot_run_stays_healthy_and_reports_it() -> None:
    host = healthy("t1")
    host.reports.clear()
    for _ in range(CHECK.retries - 1):
        host.tick(10_000)
        host.answer("t1", error="disk full")
    assert host.reports == [], "it may pass"
    for _ in range(3):
        host.tick(10_000)
        host.answer("t1", error="disk full")
    assert reported(host, "t1") == [(S.RUNNING, H.HEALTHY, "its health check cannot be run: disk full")]
    host.tick(10_000)
    host.answer("t1")
    assert reported(host, "t1")[1:] == [(S.RUNNING, H.HEALTHY, "")]
    host.tick(10_000)
    host.answer("t1")
    assert len(host.reports) == 2


def test_the_reason_is_cleared_once_a_task_is_healthy() -> None:
    host = started("t1")
    host.tick(1_000)
    host.answer("t1", 1, "no answer")
    host.tick(1_000)
    host.answer("t1")
    before = len(host.reports)
    for code in (0, 1, 0):
        host.tick(10_000)
        host.answer("t1", code)
    assert len(host.reports) == before


KEEPS = replace(
    DRAINS, spec=replace(DRAINS.spec, task=replace(DRAINS.spec.task, unhealthy_action=UnhealthyAction.KEEP))
)


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize(("begin", "state"), [(started, S.STARTING), (healthy, S.RUNNING)])
def test_a_task_that_is_kept_recovers_again_and_again(begin, state: TaskState, restarts: bool) -> None:
    host = begin("t1", of=KEEPS)
    for expected in (state, S.RUNNING):
        sicken(host, "t1")
        if restarts:
            host = host.restart()
        sicken(host, "t1")
        host.run()
        assert reported(host, "t1")[-1] == (expected, H.UNHEALTHY, "unhealthy: exit code 1: no answer")
        assert host.reports[-1].status.kept_unhealthy
        host.tick(10_000)
        host.answer("t1")
        assert reported(host, "t1")[-1] == (S.RUNNING, H.HEALTHY, "")
        assert not host.reports[-1].status.kept_unhealthy


def test_a_kept_task_is_given_up_if_its_monitor_ends() -> None:
    host = healthy("t1", of=KEEPS)
    sicken(host, "t1")
    host.step(MonitorEnded("t1"))
    status = host.reports[-1].status
    assert (status.health, status.kept_unhealthy) == (H.UNHEALTHY, False)
