"""Which tasks an agent lets have a volume at the same time."""

import pytest
from msgspec.structs import replace

from agent.runtime.runtime import ContainerState, ObservedContainer
from agent.tasks.events import (
    AssignmentsReceived,
    SavedTaskState,
    ServerFiles,
    StateRestored,
    VolumesInspected,
)
from covey import limits
from covey.derived.database_servers import OWN_VOLUMES
from covey.model.assignments import AssignmentSet
from covey.model.objects import MountInspection, Revision, Task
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
        (S.RUNNING, new(canary=True), db("r2"), False),
        (S.SHUTDOWN, new(canary=True), db("r2"), True),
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


def test_a_task_starts_beside_the_canary_of_its_slot() -> None:
    host = TaskHost()
    assign(host, new(canary=True))
    assign(host, new(canary=True), task("old"))
    host.tick(limits.database_scan_wait_ms)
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


HERE = "/8:1/volumes/data"
POSTGRES = ServerFiles("PostgreSQL", (HERE,), has_files=True, is_running=True)
EMPTY = ServerFiles("PostgreSQL", (HERE,))
EXCLUSIVE = ServerFiles("", (HERE,), is_declared=True)
OTHER = new(service_id="other")


def other_service(mount: Mount = DATA) -> Revision:
    made = revision("r2", mounts=(mount,), args=("other",))
    return replace(made, spec=replace(made.spec, name="other"))


def let_time_pass(host: TaskHost, seconds: int, **servers: ServerFiles | None) -> None:
    """Answer all inspections of these tasks: each runs this server, or none."""
    for _ in range(seconds):
        host.tick(1_000)
        for id in sorted(host.inspecting & servers.keys()):
            host.inspecting.remove(id)
            server = servers[id]
            has_files = server is not None and server.has_files
            database = "PostgreSQL" if has_files else ""
            found = (server,) if server else ()
            host.step(
                VolumesInspected(id, database, "", MountInspection(runs_server=has_files), (HERE,), found)
            )
            host.run()


@pytest.mark.parametrize(
    ("first", "second", "waits"),
    [
        (POSTGRES, POSTGRES, True),
        (POSTGRES, EMPTY, True),
        (POSTGRES, replace(EMPTY, locations=("/8:1/volumes",)), True),
        (POSTGRES, EXCLUSIVE, True),
        (EXCLUSIVE, EXCLUSIVE, True),
        (EXCLUSIVE, POSTGRES, True),
        (replace(POSTGRES, title="MySQL"), replace(EMPTY, title="MariaDB"), True),
        (POSTGRES, replace(EMPTY, title="Redis"), False),
        (POSTGRES, replace(EMPTY, locations=(f"{HERE}-2",)), False),
        (replace(POSTGRES, locations=(f"{HERE}/16",)), replace(EMPTY, locations=(f"{HERE}/17",)), False),
        (POSTGRES, None, False),
        (None, POSTGRES, False),
        (EXCLUSIVE, None, False),
    ],
)
def test_a_server_waits_for_that_of_another_service(
    first: ServerFiles | None, second: ServerFiles | None, waits: bool
) -> None:
    host = with_old_task()
    assign(host, task("old"), OTHER, second=other_service(Mount(MountKind.BIND, "/srv/link", "/db")))
    let_time_pass(host, 5, old=first, new=second)
    status = host.tasks.records["new"].status
    assert (status.state, status.reason) == (
        (S.READY, TaskReason.AWAITS_SERVER) if waits else (S.RUNNING, "")
    )
    assert ("task web.1.old already runs the database in folder /srv/link" in status.err) == waits
    host.end("old", 0)
    host.run()
    assert host.starts == ["old", "new"]


@pytest.mark.parametrize(("created", "starts"), [(POSTGRES, False), (replace(EMPTY, is_running=True), True)])
def test_on_empty_files_servers_start_one_after_the_other(created: ServerFiles, starts: bool) -> None:
    host = TaskHost()
    assign(host, task("old", S.READY), replace(OTHER, desired_state=S.READY), second=other_service())
    assign(host, task("old"), OTHER, second=other_service())
    (first,) = host.starts
    (second,) = {"old", "new"} - {first}
    let_time_pass(host, 60, old=EMPTY, new=EMPTY)
    assert "starts, which may create a database in volume data" in host.tasks.records[second].status.err
    let_time_pass(host, 10, **{first: created, second: EMPTY})
    assert host.starts == ([first, second] if starts else [first])


@pytest.mark.parametrize("second", [POSTGRES, None])
def test_the_next_agent_keeps_a_replica_from_the_files_even_if_its_command_shows_no_server(
    second: ServerFiles | None,
) -> None:
    host = with_old_task()
    let_time_pass(host, 3, old=POSTGRES)
    assign(host, task("old"), new(slot=2))
    let_time_pass(host, 3, old=POSTGRES, new=second)
    host = host.restart()
    assign(host, task("old"), new(slot=2))
    let_time_pass(host, 3, new=second)
    let_time_pass(host, 3, old=POSTGRES, new=second)
    assert host.starts == ["old"]
    assert OWN_VOLUMES in host.tasks.records["new"].status.err


def test_a_declaration_also_holds_for_replicas_that_started_before_it() -> None:
    host = with_old_task()
    assign(host, task("old"), new(slot=2), second=db("r2", backup_database="redis"))
    let_time_pass(host, 5, old=None, new=ServerFiles("Redis", (HERE,), is_declared=True))
    assert host.tasks.records["new"].status.reason == TaskReason.AWAITS_SERVER


@pytest.mark.parametrize(("source", "starts"), [("data", False), ("other", True)])
def test_an_inspection_that_hangs_holds_up_only_those_with_the_same_volume(source: str, starts: bool) -> None:
    host = with_old_task()
    assign(host, task("old"), OTHER, second=other_service(replace(DATA, source=source)))
    let_time_pass(host, 2, new=POSTGRES)
    assert host.starts == ["old"]
    let_time_pass(host, limits.database_scan_wait_ms // 1000, new=POSTGRES)
    assert host.starts == ["old", "new"][: 1 + starts]
    assert ("its disk does not answer" in host.tasks.records["new"].status.err) != starts


def test_servers_that_already_share_files_are_reported_and_keep_running() -> None:
    host = with_old_task()
    assign(host, task("old"), OTHER, second=other_service())
    let_time_pass(host, 3, old=None, new=None)
    host = host.restart()
    assign(host, task("old"), OTHER, second=other_service())
    let_time_pass(host, 3, old=POSTGRES, new=POSTGRES)

    def reported(id: str) -> tuple[TaskState, str]:
        status = [each.status for each in host.reports if each.task_id == id][-1]
        return status.state, status.inspection.other_server if status.inspection else "not inspected"

    assert [reported("old"), reported("new")] == [(S.RUNNING, "other.1.new"), (S.RUNNING, "web.1.old")]
    host.end("old", 0)
    assert reported("new") == (S.RUNNING, "")


@pytest.mark.parametrize("update", [FIRST, UpdateConfig()])
def test_a_successor_waits_if_only_the_old_spec_shows_a_database(update: UpdateConfig) -> None:
    host, before = TaskHost(), db("r1", Mount(MountKind.BIND, "/srv/db", "/var/lib/mysql"))
    after = db("r2", Mount(MountKind.BIND, "/srv/link", "/db"), update=update)
    for tasks in ([task("old")], [task("old"), new()]):
        host.step(AssignmentsReceived(full(*tasks, revisions=[before, after])))
        host.settle()
        host.run()
    let_time_pass(host, 5, old=None, new=None)
    assert host.starts == ["old"]
