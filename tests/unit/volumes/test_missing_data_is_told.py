"""Everything that describes a service says so if a task waits for its data, or went on without it."""

from collections.abc import Callable
from random import Random

import pytest

from cli.show.convergence import NOTE_AFTER_S, DataAwaitedError, DataWaitWatch, ServerWatch
from cli.show.service_convergence import ConvergeGoal, assess_service, unconfirmed_stops
from covey import docker_json, limits
from covey.client.views import Explanation, ObjectChange, Progress, ServiceDetail, StateChange, StoredObject
from covey.model.objects import KINDS, Service, Task, TaskStatus
from covey.model.reasons import TaskReason
from covey.model.risks import RiskKind
from covey.model.specs import Dependency, ServiceSpec
from covey.model.states import Availability, NodeState, TaskState
from covey.wire.codec import from_message
from covey.wording import tasks as show
from covey.wording.events import EventReader
from covey.wording.why import why_text
from manager.control.diagnostics.explainer import explain
from manager.control.dryrun.dry_runner import dry_run
from manager.control.nodes import remove_node
from manager.control.services import service_detail
from manager.control.services.details import down_nodes
from manager.leader.decisions import describe_decisions
from manager.metrics.cluster_metrics import cluster_families
from manager.orchestrator import revisions
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.store.transaction import Commit, Transaction
from tests.support.planners.data_cluster import DataCluster, mount, with_constraints
from tests.support.planners.scenario import spec_with

WAYS = ("covey volume move data --to", "covey service start --empty db")
LEFT = "with an empty volume data: its earlier data was on node c"
DB = "svc-db"


def lose_c(cluster: DataCluster, how: str = "down") -> None:
    if how == "down":
        cluster.set_node("c", NodeState.DOWN)
    else:
        cluster.set_node("c", availability=Availability.DRAIN)
    cluster.run(2)


def after_loss(how: str = "down", words: str = "") -> DataCluster:
    cluster = DataCluster()
    cluster.deploy_on_c("db", words)
    lose_c(cluster, how)
    return cluster


def progress(cluster: DataCluster) -> Progress:
    detail = from_message(service_detail(cluster.tables, cluster.service(DB)), ServiceDetail)
    return Progress(detail, tuple(cluster.tasks(DB)), down_nodes(cluster.tables))


def why(cluster: DataCluster, target: str = "db") -> str:
    return why_text(from_message(explain(cluster.tables, target), Explanation))


def metric(cluster: DataCluster, name: str) -> dict[tuple[str, ...], float]:
    (family,) = (each for each in cluster_families(cluster.tables.objects(), "a") if each.name == name)
    return {labels: value for labels, value in family.values.items() if labels[0] == "db"}


def planned(cluster: DataCluster, edit: Callable[[ServiceSpec], ServiceSpec]) -> str:
    def change(draft: Draft, rng: Random) -> list[str]:
        service, current = cluster.service(DB), cluster.revision(DB)
        after = revisions.next_revision(service, current, edit(current.spec), rng)
        draft.put(after)
        draft.put(revisions.adopt(service, current, after))
        return [DB]

    copy = Tables(cluster.tables.index, (each for kind in KINDS for each in cluster.tables.all(kind)))
    (result,) = dry_run(copy, change, Random(1), cluster.now_ns(), lambda: False)
    return "\n".join([*result.warnings, *(step.reason for step in result.steps)])


def record(cluster: DataCluster, monkeypatch: pytest.MonkeyPatch) -> tuple[list[str], list[str]]:
    """Return the events about tasks, and the problems in the leader's log, from now on."""
    events, log = list[str](), list[str]()
    reader, commit = EventReader({DB: "db"}, {name: name for name in "abc"}), Tables.commit

    def recorded(tables: Tables, transaction: Transaction, now_ns: int) -> Commit:
        done = commit(tables, transaction, now_ns)
        if tables is not cluster.tables:
            return done
        log.extend(text for is_problem, text in describe_decisions(tables, done) if is_problem)
        changes = tuple(
            ObjectChange(each.before and StoredObject(task=each.before), StoredObject(task=each.after))
            for each in done.changes
            if isinstance(each.after, Task) and each.after.service_id == DB
        )
        events.extend(
            str(each).partition(" ")[2] for each in reader.read(StateChange(at_ns=1, changes=changes))
        )
        return done

    monkeypatch.setattr(Tables, "commit", recorded)
    return events, log


@pytest.mark.parametrize("how", ["down", "drained"])
def test_a_wait_is_told_everywhere_with_the_node_and_the_ways_out(
    how: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = DataCluster()
    cluster.deploy_on_c()
    events, log = record(cluster, monkeypatch)
    lose_c(cluster, how)
    (event,) = (each for each in events if each.startswith("task waiting-for-data db.1"))
    (logged,) = (each for each in log if "waits for its data" in each)
    (note,) = progress(cluster).detail.awaited_data
    plans = [
        planned(cluster, lambda spec, word=word: spec_with(spec, [word]))
        for word in ("replicas=1", "image=web:2")
    ]
    for text in (event, logged, note, why(cluster), why(cluster, "db.1"), *plans):
        assert all(part in text for part in (f"volume data is on node c ({how})", *WAYS)), text
    assert ("covey volume restore --node NODE data" in note) == (how == "down")
    assert ("only once c is back can you move" in note) == (how == "down")
    assert "0 of 1 tasks of db are running" in why(cluster)
    assert metric(cluster, "covey_service_tasks_awaiting_data") == {("db", "data", "c"): 1}


def test_a_task_on_a_silent_node_runs_for_nobody_until_that_returns(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = after_loss()
    events, _ = record(cluster, monkeypatch)

    def seen() -> tuple[object, ...]:
        now = progress(cluster)
        (task,) = now.tasks
        return (
            show.replicas(now.detail),
            show.rows([task], {}, {}, {}, {}, 0)[0][5].split()[0],
            assess_service(now, ConvergeGoal.TASKS).running,
            docker_json.task(task, now.detail.revision, now.detail.service, {}).Status.State,
            metric(cluster, "covey_service_tasks"),
        )

    assert seen() == ("0/1 (waits for its data)", "Waiting", 0, "pending", {("db", "pending"): 1})
    cluster.set_node("c", NodeState.READY)
    cluster.run(1)
    assert seen() == ("1/1", "Running", 1, "running", {("db", "running"): 1})
    assert events == ["task running db.1 (node=c)"]


def test_why_judges_the_nodes_for_the_task_that_is_asked_about() -> None:
    cluster = DataCluster()
    cluster.deploy("db", "replicas=3", mount("data-{{.Task.Slot}}"))
    for name in "ab":
        cluster.set_node(name, NodeState.DOWN)
    cluster.run(1)
    for slot, node in ((1, "a"), (2, "b")):
        assert f"Nodes that could run db.{slot}: 0 of 3" in why(cluster, f"db.{slot}")
        assert f"its data is on {node}" in why(cluster, f"db.{slot}")
    assert "Nodes that could run another task: 1 of 3" in why(cluster, "db.3")


@pytest.mark.parametrize("how", ["down", "drained"])
def test_a_command_fails_soon_if_the_wait_has_no_end_but_not_for_a_short_one(how: str) -> None:
    waiting, watch = progress(after_loss(how)), DataWaitWatch()
    limit_s = limits.converge_data_wait_s
    assert not assess_service(waiting, ConvergeGoal.TASKS).converged
    for moment, now_s in ((waiting, 0), (waiting, 3), (Progress(), 4), (waiting, 5), (waiting, limit_s + 4)):
        assert watch.check(moment, now_s) == []
    with pytest.raises(DataAwaitedError, match=r"task db\.1 waits for its data: .*--empty db"):
        watch.check(waiting, limit_s + 5)


def test_a_command_says_once_how_a_finite_wait_ends_and_sees_it_end() -> None:
    cluster, watch = after_loss("down", "data-wait=20s"), DataWaitWatch()
    cluster.change(DB, "image=web:2")
    cluster.run(1)
    first, (warning,), later = (watch.check(progress(cluster), now_s) for now_s in (0, NOTE_AFTER_S, 600))
    assert (first, later) == ([], [])
    assert "starts without it after 20s" in warning
    cluster.run(30)
    assert assess_service(progress(cluster), ConvergeGoal.UPDATE).converged, "the old task will never report"


def test_a_deploy_does_not_wait_for_what_depends_on_a_service_that_it_gave_up() -> None:
    app = Progress(ServiceDetail(Service(name="app", awaited=(Dependency("db"),))))
    assert DataWaitWatch({"other"}).check(app, 0) == []
    with pytest.raises(DataAwaitedError, match="it waits for db"):
        DataWaitWatch({"db"}).check(app, 0)


def test_a_server_whose_files_are_taken_is_given_up_like_one_without_its_data() -> None:
    status = TaskStatus(state=TaskState.READY, reason=TaskReason.AWAITS_SERVER, err="db.1 has them")
    task = Task(desired_state=TaskState.RUNNING, status=status)
    waiting, watch = Progress(ServiceDetail(Service(name="renamed")), (task,)), ServerWatch()
    watch.check(waiting, 0)
    watch.check(waiting, limits.converge_server_wait_s - 1)
    with pytest.raises(DataAwaitedError, match=r"renamed waits until its files are free: db\.1 has them"):
        watch.check(waiting, limits.converge_server_wait_s)


def test_a_stop_does_not_wait_for_the_silent_node_and_says_so() -> None:
    cluster = after_loss()
    cluster.stop(DB)
    cluster.run(1)
    assert assess_service(progress(cluster), ConvergeGoal.TASKS).converged
    assert unconfirmed_stops(progress(cluster))[0].startswith("node c is down, so db may still run there")


@pytest.mark.parametrize("how", ["down", "drained"])
def test_an_empty_start_is_told_until_the_loss_is_accepted(how: str, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = after_loss(how, "data-wait=5s")
    events, log = record(cluster, monkeypatch)
    cluster.run(5)
    (event,) = (each for each in events if each.startswith("task started-without-data db.1"))
    for text in (
        event,
        "\n".join(log),
        why(cluster),
        why(cluster, "db.1"),
        *progress(cluster).detail.left_data,
    ):
        assert LEFT in text

    cluster.set_node("c", NodeState.READY, availability=Availability.ACTIVE)
    cluster.crash(DB)
    cluster.run(6)
    (note,) = progress(cluster).detail.left_data
    assert LEFT in note
    assert LEFT in why(cluster)
    assert metric(cluster, "covey_service_data_left_behind") == {("db", "data", "c"): 1}

    cluster.risks_of(lambda: cluster.change(DB, "replicas=1"), accepted=True, named=["db"])
    assert (progress(cluster).detail.left_data, metric(cluster, "covey_service_data_left_behind")) == ((), {})


def test_the_data_of_a_removed_node_has_no_way_back() -> None:
    cluster = after_loss()
    cluster.write(lambda draft: remove_node(draft, "c", force=True))
    cluster.run(2)
    assert "was on node c, which was removed" in progress(cluster).detail.awaited_data[0]
    cluster.start_empty(DB)
    cluster.run(2)
    assert progress(cluster).detail.left_data == (f"service db started {LEFT}, which was removed",)


def test_a_constraint_takes_no_service_away_from_the_data_that_it_shares() -> None:
    cluster = DataCluster()
    cluster.deploy_on_c()
    cluster.deploy("app")
    cluster.change(DB, "constraint=node.hostname==b")
    cluster.run(2)
    assert metric(cluster, "covey_service_tasks_awaiting_data") == {("db", "data", "c"): 1}
    assert metric(cluster, "covey_service_data_left_behind") == {}


def test_an_unbound_volume_of_the_same_name_is_no_emergency() -> None:
    cluster = DataCluster()
    cluster.deploy_on_c()
    cluster.volume("b", "data", used=True)
    assert (progress(cluster).detail.left_data, metric(cluster, "covey_service_data_left_behind")) == ((), {})


def test_a_plan_and_the_check_say_that_a_constraint_keeps_a_task_off_its_data() -> None:
    cluster = DataCluster()
    cluster.deploy_on_c()
    assert "volume data is on node c" in planned(
        cluster, lambda spec: with_constraints(spec, "node.hostname==b")
    )
    (risk,) = cluster.risks_of(lambda: cluster.change(DB, "constraint=node.hostname==b"), accepted=True)
    assert risk.kind is RiskKind.OFF_HOME


def test_a_plan_that_outlasts_a_wait_tells_of_both() -> None:
    plan = planned(after_loss("down", "data-wait=20s"), lambda spec: spec_with(spec, ["image=web:2"]))
    assert "starts without it after 20s" in plan
    assert "would start without its data" in plan
