"""The agent reports when a task reached the stages of its start and its stop."""

from agent.runtime.runtime import Exit
from agent.tasks.events import AssignmentsReceived, ContainerExited, WallClock
from agent.tasks.node_tasks import TASK_PROGRESS_REPORT_MS
from covey.model.objects import Timeline
from covey.model.states import TaskState
from tests.support.agents.task_host import TaskHost, full, task

BEGUN_NS = 1_000 * 1_000_000


def _at(host: TaskHost, ms: int) -> None:
    """Let it be `ms` after the task was received."""
    host.step(WallClock(BEGUN_NS + ms * 1_000_000))
    host.tick(ms - host.now_ms)


def _received() -> TaskHost:
    host = TaskHost()
    host.settle()
    host.step(WallClock(BEGUN_NS))
    host.step(AssignmentsReceived(full(task("t1"))))
    return host


def _finish_at(host: TaskHost, *times_ms: int) -> None:
    for ms in times_ms:
        _at(host, ms)
        host.finish("t1")


def test_each_stage_is_reported_with_its_time() -> None:
    host = _received()
    _finish_at(host, 100, 150, 180, 200)  # pull, attach, create, start
    reached = {"image": 100, "network": 150, "container": 180, "released": 180, "started": 200}
    assert host.reports[-1].timeline == Timeline(reached, BEGUN_NS)
    _at(host, 900)
    host.step(AssignmentsReceived(full(task("t1", TaskState.SHUTDOWN))))
    _finish_at(host, 910)
    _at(host, 950)
    host.step(ContainerExited("t1", Exit(0)))
    assert host.state("t1") is TaskState.SHUTDOWN
    assert host.reports[-1].timeline == Timeline({**reached, "drained": 900, "stopped": 950}, BEGUN_NS)


def test_a_long_step_is_told_apart_from_the_one_before() -> None:
    host = _received()
    _finish_at(host, 100)  # the pull; now the network takes long
    reports = len(host.reports)
    _at(host, 100 + TASK_PROGRESS_REPORT_MS)
    assert [report.timeline.reached_ms for report in host.reports[reports:]] == [{"image": 100}]
    _at(host, 100 + 5 * TASK_PROGRESS_REPORT_MS)
    assert len(host.reports) == reports + 1, "it is reported once"


def test_a_restarted_agent_goes_on_with_the_time_line() -> None:
    host = _received()
    _finish_at(host, 100, 150, 180, 200)
    after = host.restart()
    assert after.reports[-1].timeline == host.reports[-1].timeline


def test_nothing_is_reported_of_a_task_that_an_older_release_received() -> None:
    host = TaskHost()
    host.settle()
    host.step(WallClock(BEGUN_NS))
    host.step(AssignmentsReceived(full(task("t1", state=TaskState.READY))))
    host.run()
    assert host.state("t1") is TaskState.RUNNING
    assert host.reports[-1].timeline == Timeline()
