"""For any order of events, task states only advance, no container starts twice, and every task ends."""

from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from agent.runtime.runtime import ContainerState
from agent.tasks.concurrency_limits import TASK_NETWORK_ACTIONS_AT_ONCE, TASK_RUNTIME_ACTIONS_AT_ONCE
from agent.tasks.events import (
    AssignmentsReceived,
    DrainConnections,
    PullImage,
    SignalContainer,
    TasksWithdrawn,
)
from covey import limits
from covey.model.objects import Task
from covey.model.specs import HealthCheck
from covey.model.states import HealthState, TaskState
from tests.support.agents.task_host import FATAL, NOT_ATTEMPTED, TRANSIENT, TaskHost, full, revision, task
from tests.support.runs.campaign import examples

CHECK = HealthCheck(test=("CMD", "ask"), interval_ns=1_000_000_000, start_period_ns=2_000_000_000, retries=2)
REVISIONS = {
    "t1": revision("plain"),
    "t2": revision("drains", drain_ns=5_000_000_000),
    "t3": revision("checked", health=CHECK),
    "t4": revision("both", drain_ns=5_000_000_000, health=CHECK),
}
IDS = tuple(REVISIONS)
DESIRED = (TaskState.READY, TaskState.RUNNING, TaskState.SHUTDOWN, TaskState.REMOVE)

STEPS = st.lists(
    st.one_of(
        st.tuples(st.just("assign"), st.sampled_from(IDS), st.sampled_from(DESIRED)),
        st.tuples(st.just("up"), st.sampled_from(IDS)),
        st.tuples(st.just("drop"), st.sampled_from(IDS)),
        st.tuples(st.just("finish"), st.sampled_from(IDS)),
        st.tuples(
            st.just("fail"),
            st.sampled_from(IDS),
            st.sampled_from([TRANSIENT, FATAL, NOT_ATTEMPTED]),
            st.booleans(),
        ),
        st.tuples(st.just("exit"), st.sampled_from(IDS), st.sampled_from([0, 1, None]), st.booleans()),
        st.tuples(st.just("tick"), st.sampled_from([1, 500, 1000, 10_000])),
        st.tuples(st.just("withdraw"), st.sampled_from(IDS)),
        st.tuples(st.just("answer"), st.sampled_from(IDS), st.sampled_from([0, 0, 1, None, "trouble"])),
        st.tuples(st.just("settle")),
        st.tuples(st.just("restart")),
        st.tuples(st.just("kill"), st.booleans()),
        st.tuples(st.just("reboot")),
    ),
    max_size=80,
)


class AgentModel:
    """A manager that raises desired states, and a host whose actions succeed or fail."""

    def __init__(self) -> None:
        self.host = TaskHost()
        self.desired: dict[str, TaskState] = {}
        self.dropped: set[str] = set()
        self.seen: dict[str, TaskState] = {}
        self.told_ms: dict[str, int] = {}  # when this agent learned that a task must stop
        self.withdrawn: set[str] = set()
        self.waited: set[str] = set()  # tasks whose connections were drained

    def play(self, step: tuple) -> None:  # type: ignore[type-arg]
        host = self.host
        match step:
            case "assign", id, desired if id not in self.dropped:
                self.desired[id] = max(desired, self.desired.get(id, TaskState.NEW))
                self.assign()
                if desired >= TaskState.SHUTDOWN:
                    self.told_ms.setdefault(id, host.now_ms)
            case "up", id if (
                id not in self.dropped and self.desired.get(id, TaskState.NEW) <= TaskState.RUNNING
            ):
                self.desired[id] = TaskState.RUNNING
                self.assign()
                host.settle()
                host.run(id)
                host.tick(5_000)
                if id in host.probes:
                    host.answer(id)
            case "drop", id if id in self.desired:
                del self.desired[id]
                self.dropped.add(id)
                self.seen.pop(id, None)
                self.assign()
                self.told_ms.setdefault(id, host.now_ms)
            case "finish", id if id in host.pending:
                self.wait(id)
                host.finish(id)
            case "withdraw", id:
                self.withdrawn.add(id)
                host.step(TasksWithdrawn((id,)))
            case "answer", id, answer if id in host.probes:
                if answer == "trouble":
                    host.answer(id, error="disk full")
                else:
                    host.answer(id, answer, "words")
            case "fail", id, failure, done if id in host.pending:
                self.wait(id)
                may_be_done = done and failure is TRANSIENT and not isinstance(host.pending[id], PullImage)
                host.finish(id, failure, done=may_be_done)
            case "exit", id, code, told if host.containers.get(id) is ContainerState.RUNNING:
                host.end(id, code, notify=told)
            case "tick", ms:
                host.tick(ms)
            case ("settle",):
                host.settle()
            case ("restart",) if not host.pending:
                self.host = host.restart()
                self.restart_agent()
            case "kill", done:
                for action in host.pending.values() if done else ():
                    host.perform(action)
                self.host = host.restart()
                self.restart_agent()
            case ("reboot",) if not host.pending:
                self.host = host.reboot()
                self.restart_agent()
            case _:
                pass
        self.check()

    def wait(self, id: str) -> None:
        if isinstance(self.host.pending[id], DrainConnections):
            self.waited.add(id)

    def restart_agent(self) -> None:
        """Restart the agent. It loses its draining state, and the networks of tasks that were already dropped."""
        self.withdrawn.clear()
        self.waited = set(self.dropped)
        self.told_ms = dict.fromkeys(self.told_ms, self.host.now_ms)
        self.told_ms |= dict.fromkeys(self.dropped, -limits.withdrawal_wait_ms)

    def assign(self) -> None:
        tasks = [self._task(id) for id in sorted(self.desired)]
        self.host.step(AssignmentsReceived(full(*tasks, revisions=[REVISIONS[task.id] for task in tasks])))

    def _task(self, id: str) -> Task:
        state = max(TaskState.ASSIGNED, self.seen.get(id, TaskState.ASSIGNED))
        return replace(task(id, self.desired[id], state), revision_id=REVISIONS[id].id)

    def check(self) -> None:
        for report in self.host.reports:
            before = self.seen.get(report.task_id, TaskState.NEW)
            if report.task_id in self.desired:
                assert report.status.state >= before, f"{report.task_id} went back from {before!r}"
                self.seen[report.task_id] = report.status.state
        self.host.reports.clear()
        assert len(set(self.host.starts)) == len(self.host.starts)
        for record in self.host.tasks.records.values():
            checked = REVISIONS[record.task.id].spec.task.container.health is not None
            if checked and record.task.id in self.desired and record.status.state is TaskState.RUNNING:
                assert record.health in (HealthState.HEALTHY, HealthState.UNHEALTHY), "its check has run"
        for id, action in self.host.pending.items():
            if isinstance(action, SignalContainer):
                self.check_signal(id)
        assert sum(not isinstance(a, PullImage) for a in self.host.pending.values()) <= (
            TASK_NETWORK_ACTIONS_AT_ONCE + TASK_RUNTIME_ACTIONS_AT_ONCE + len(IDS)
        )

    def check_signal(self, id: str) -> None:
        """Check that a serving task gets its stop signal only after it was drained, or the drain timed out."""
        record, drains = self.host.tasks.records[id], REVISIONS[id].spec.endpoint.drain_ns > 0
        if not drains or record.status.state is not TaskState.RUNNING:
            return
        if record.health is HealthState.UNHEALTHY:
            return
        assert id in self.withdrawn or self.host.now_ms >= self.told_ms[id] + limits.withdrawal_wait_ms
        assert id in self.waited

    def run(self) -> None:
        """Finish actions until none is pending."""
        while self.host.pending:
            self.play(("finish", next(iter(self.host.pending))))
            for id in sorted(self.host.watched & self.host.exits.keys()):
                self.host.tell_exit(id)

    def finish(self) -> None:
        """Stop all tasks, with no more failures."""
        for _ in range(2):
            for id in sorted(self.desired):
                self.desired[id] = TaskState.SHUTDOWN
            self.assign()
            self.told_ms = {id: self.told_ms.get(id, self.host.now_ms) for id in IDS}
            for _ in range(5):
                self.run()
                self.host.tick(60_000)
                self.check()
            for id in list(self.host.watched & self.host.exits.keys()):
                self.host.tell_exit(id)
        for id in sorted(self.desired):
            assert self.host.state(id).terminal, f"{id} never ended: {self.host.tasks.records[id]}"
            assert self.seen[id].terminal, f"the managers were never told how {id} ended"
        assert self.host.attached == set()
        assert ContainerState.RUNNING not in self.host.containers.values()
        self.desired.clear()
        self.assign()
        self.host.run()
        assert self.host.tasks.records == {}
        assert self.host.containers == {}
        for id in list(self.host.probes):
            self.host.answer(id, error="the container has ended")
        assert self.host.tasks.checks.monitors == {}
        assert self.host.tasks.checks.running == set()
        assert {kind for kind, _ in self.host.disk} <= {"revision", "network"}


@settings(max_examples=examples(300), deadline=None)
@given(STEPS)
def test_tasks_end_cleanly_after_any_sequence_of_events(steps: list[tuple]) -> None:  # type: ignore[type-arg]
    model = AgentModel()
    for step in steps:
        model.play(step)
    model.finish()
