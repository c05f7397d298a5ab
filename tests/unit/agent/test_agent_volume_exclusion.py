"""Which tasks an agent lets have a volume at the same time."""

import pytest
from msgspec.structs import replace

from agent.runtime.runtime import ContainerState, ObservedContainer
from agent.tasks.events import AssignmentsReceived, SavedTaskState, StateRestored, VolumesInspected
from covey import limits
from covey.model.assignments import AssignmentSet
from covey.model.objects import Revision, Task
from covey.model.reasons import TaskReason
from covey.model.specs import Mount, UpdateConfig
from covey.model.states import MountKind, TaskState, UpdateOrder
from tests.support.agents.task_host import TaskHost, full, revision, task

S = TaskState
DATA = Mount(MountKind.VOLUME, "data", "/data")
FIRST = UpdateConfig(order=UpdateOrder.START_FIRST)


def db(id: str, mount: Mount = DATA, **spec: object) -> Revision:
    made = revision(id, mounts=(mount,))
    return replace(made, spec=replace(made.spec, **spec))


def new(desired: TaskState = S.RUNNING, **fields: object) -> Task:
    return replace(task("new", desired), revision_id="r2", **fields)


def assign(host: TaskHost, *tasks: Task, second: Revision | None = None) -> None:
    """Assign tasks, and complete all actions. No container heeds its stop signal."""
    used = {each.revision_id for each in tasks}
    revisions = [each for each in (db("r1"), second or db("r2")) if each.id in used]
    host.step(AssignmentsReceived(full(*tasks, revisions=revisions)))
    host.settle()
    host.run()


def inspect(host: TaskHost, database: str = "", error: str = "") -> None:
    """Answer the next inspection of the old task."""
    host.tick(limits.database_scan_delay_ms)
    host.inspecting.remove("old")
    host.step(VolumesInspected("old", database, error))
    host.run()


def with_old_task() -> TaskHost:
    host = TaskHost()
    assign(host, task("old"))
    assert host.starts == ["old"]
    return host


@pytest.mark.parametrize(
    ("old", "successor", "second", "waits"),
    [
        (S.RUNNING, new(), db("r2"), True),
        (S.SHUTDOWN, new(), db("r2"), True),
        (S.RUNNING, new(service_id="again"), db("r2", update=FIRST), True),
        (S.SHUTDOWN, new(slot=2), db("r2"), True),
        (S.SHUTDOWN, new(service_id="other"), db("r2", name="other", update=FIRST), True),
        (S.SHUTDOWN, new(), db("r2", rollback=FIRST), True),
        (S.RUNNING, new(), db("r2", rollback=FIRST), False),
        (S.RUNNING, new(), db("r2", update=FIRST), False),
        (S.SHUTDOWN, new(), db("r2", update=FIRST), False),
        (S.RUNNING, new(slot=2), db("r2"), False),
        (S.RUNNING, new(service_id="other"), db("r2", name="other"), False),
        (S.SHUTDOWN, new(), db("r2", replace(DATA, read_only=True)), False),
        (S.SHUTDOWN, new(), db("r2", replace(DATA, source="other")), False),
    ],
)
def test_who_waits_for_whom(old: TaskState, successor: Task, second: Revision, waits: bool) -> None:
    host = with_old_task()
    assign(host, task("old"), replace(successor, desired_state=S.READY), second=second)
    assign(host, successor, task("old", old), second=second)  # in one message, and the start comes first
    inspect(host)
    assert host.state("new") is (S.READY if waits else S.RUNNING)
    said = [each.status.err for each in host.reports if each.task_id == "new" and each.status.err]
    assert said == ["waits for task web.1.old to end, which still uses volume data"] * waits
    host.end("old", 0)
    host.run()
    assert (host.state("new"), host.tasks.records["new"].status.err) == (S.RUNNING, "")


def test_of_two_tasks_of_a_slot_that_come_together_one_starts() -> None:
    host = TaskHost()
    assign(host, task("old", S.READY), new(S.READY))
    assign(host, task("old"), new())
    assert host.starts == ["new"]
    assign(host, task("old"), new(S.SHUTDOWN))
    host.end("new", 0)
    host.run()
    assert host.starts == ["new", "old"]


def test_a_task_that_waits_can_be_stopped() -> None:
    host = with_old_task()
    assign(host, task("old"), new())
    assign(host, task("old"), new(S.SHUTDOWN))
    host.end("old", 0)
    host.run()
    assert (host.state("new"), host.starts) == (S.SHUTDOWN, ["old"])


@pytest.mark.parametrize("earlier_release", [False, True])
def test_the_next_agent_waits_too(earlier_release: bool) -> None:
    host = with_old_task()
    assign(host, *[task("old", S.SHUTDOWN)] * earlier_release, new(service_id="again"))
    for key, saved in host.disk.items():
        if earlier_release and isinstance(saved, SavedTaskState):
            host.disk[key] = replace(saved, volumes=None)
    host = host.restart()
    host.settle()
    host.run()
    assert host.starts == ["old"]
    host.tick(60_000)  # it is killed
    host.run()
    assert host.starts == ["old", "new"]


def test_a_container_of_which_nothing_is_saved_is_waited_for() -> None:
    host = TaskHost(containers={"old": ContainerState.RUNNING})
    host.step(
        StateRestored(
            AssignmentSet(), {}, (ObservedContainer("old", ContainerState.RUNNING, 9, volumes=("data",)),)
        )
    )
    assign(host, new())
    assert host.tasks.records["new"].status.err == "waits for task old to end, which still uses volume data"
    host.end("old", 0)
    host.run()
    assert (host.starts, list(host.containers)) == (["new"], ["new"])


def test_start_first_needs_a_fresh_inspection_and_waits_for_a_database() -> None:
    host = with_old_task()
    inspect(host)
    host.tick(1)
    assign(host, task("old"), new(), second=db("r2", update=FIRST))
    inspect(host, error="I/O error")
    assert "cannot check volume data for a database: I/O error" in host.tasks.records["new"].status.err
    host.tick(limits.task_retry_delay_ms)
    inspect(host, "PostgreSQL")
    assert host.tasks.records["new"].status.reason == TaskReason.AWAITS_DATABASE
    host = host.restart()
    assign(host, task("old", S.SHUTDOWN), new(), second=db("r2", update=FIRST))
    assert (host.starts, host.tasks.records["old"].status.database) == (["old"], "PostgreSQL")
    host.end("old", 0)
    host.run()
    assert host.starts == ["old", "new"]


@pytest.mark.parametrize(
    ("second", "declared", "waits"),
    [
        (new(slot=2), "redis", True),
        (new(slot=2), "", False),
        (new(slot=2), "sqlite:/data/app.db", False),
        (new(slot=2, service_id="other"), "redis", False),
    ],
)
def test_a_second_replica_waits_only_for_a_declared_server(second: Task, declared: str, waits: bool) -> None:
    host = with_old_task()
    inspect(host, "Redis")
    assign(host, task("old"), second, second=db("r2", backup_database=declared))
    assert host.state("new") is (S.READY if waits else S.RUNNING)
