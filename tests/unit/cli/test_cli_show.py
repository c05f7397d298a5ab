import json

from msgspec.structs import replace

from cli.show.jsonable import json_array
from cli.show.pretty import pretty
from cli.show.service_convergence import ConvergeGoal, assess_service
from covey.client.views import Progress, ServiceDetail
from covey.model.objects import Meta, Node, NodeDescription, Revision, Service, Task, TaskStatus, UpdateStatus
from covey.model.quantity import age
from covey.model.specs import (
    ContainerSpec,
    EndpointSpec,
    GenericResource,
    NodeSpec,
    PortConfig,
    ResourceRequirements,
    Resources,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import PublishMode, ServiceModeKind, TaskState, UpdateState
from covey.wording import tasks as show
from covey.wording.text import ago, first_line, table

S = 1_000_000_000
RUNNING, FAILED, PREPARING, PENDING = (
    TaskState.RUNNING,
    TaskState.FAILED,
    TaskState.PREPARING,
    TaskState.PENDING,
)


def task(
    slot: int,
    state: TaskState = RUNNING,
    revision: str = "new",
    desired: TaskState = RUNNING,
    err: str = "",
    created: int = 1,
    node: str = "n1",
) -> Task:
    return Task(
        id=f"{slot}{state}{created}",
        meta=Meta(created_at_ns=created),
        service_id="s",
        revision_id=revision,
        slot=slot,
        node_id=node,
        desired_state=desired,
        status=TaskStatus(state=state, err=err, at_ns=created),
    )


def moment(
    *tasks: Task, desired: int = 2, update: UpdateState = UpdateState.NONE, everywhere: bool = False
) -> Progress:
    kind = ServiceModeKind.GLOBAL if everywhere else ServiceModeKind.REPLICATED
    spec = ServiceSpec(name="web", mode=ServiceMode(kind=kind, replicas=desired))
    service = Service(
        id="s", name="web", revision_id="new", update_status=UpdateStatus(state=update, message="why")
    )
    return Progress(ServiceDetail(service, Revision(id="new", spec=spec), desired=desired), tasks)


def test_a_service_has_converged_when_every_slot_runs() -> None:
    assert assess_service(moment(task(1), task(2)), ConvergeGoal.UPDATE).converged
    assert not assess_service(moment(task(1), task(2, PREPARING)), ConvergeGoal.UPDATE).converged
    assert not assess_service(moment(task(1)), ConvergeGoal.UPDATE).converged
    assert assess_service(moment(desired=0), ConvergeGoal.UPDATE).converged


def test_old_tasks_do_not_count_in_an_update() -> None:
    old = moment(task(1, revision="old"), task(2, revision="old"))
    assert not assess_service(old, ConvergeGoal.UPDATE).converged
    assert assess_service(old, ConvergeGoal.TASKS).converged
    assert assess_service(
        moment(task(1, revision="old"), task(2), update=UpdateState.COMPLETED), ConvergeGoal.UPDATE
    ).converged
    assert not assess_service(
        moment(task(1), task(2), update=UpdateState.UPDATING), ConvergeGoal.UPDATE
    ).converged


def test_tasks_that_are_stopping_delay_an_update_but_not_scaling() -> None:
    ending = task(2, desired=TaskState.SHUTDOWN, created=0)
    assert not assess_service(moment(task(1), task(2), ending), ConvergeGoal.UPDATE).converged
    assert assess_service(moment(task(1), task(2), ending), ConvergeGoal.TASKS).converged


def test_a_paused_update_has_failed() -> None:
    verdict = assess_service(moment(task(1), task(2), update=UpdateState.PAUSED), ConvergeGoal.UPDATE)
    assert verdict.failure == "the update is paused: why"
    assert not verdict.converged


def test_a_request_that_needs_no_new_tasks_fails_with_a_paused_rollout() -> None:
    for state in (UpdateState.PAUSED, UpdateState.ROLLBACK_PAUSED):
        paused = moment(task(1, revision="old"), task(2, revision="old"), update=state)
        assert "is paused" in assess_service(paused, ConvergeGoal.TASKS, revision_before=2).failure
        assert assess_service(paused, ConvergeGoal.TASKS).converged, "a start asks for no revision"


def test_only_a_rollback_since_the_request_is_its_failure() -> None:
    back = moment(task(1), task(2), update=UpdateState.ROLLBACK_COMPLETED)

    def failure(revision_before: int, restores: int = 1, author: str = "covey") -> str:
        revision = replace(back.detail.revision, number=3, restores=restores, author=author)
        progress = replace(back, detail=replace(back.detail, revision=revision))
        return assess_service(progress, ConvergeGoal.TASKS, revision_before).failure

    assert "failed and was rolled back" in failure(2)
    assert failure(2, author="root") == "the update was rolled back by root"
    assert not failure(3), "the files from before were deployed"
    assert not failure(2, restores=0), "the service was scaled during the rollback"


def test_a_task_that_follows_quick_failures_must_run_for_longer() -> None:
    def steady_s(quick_ends: int, now_s: int) -> float:
        again = replace(task(1, created=100 * S), quick_ends=quick_ends)
        return assess_service(moment(again, desired=1), ConvergeGoal.TASKS, 1).steady_s(now_s * S)

    assert [steady_s(0, 101), steady_s(1, 101), steady_s(1, 500)] == [2, 9, 2]
    assert steady_s(1, 5) == 10, "the node's clock is ahead"


def test_a_service_that_is_being_removed_is_not_waited_for() -> None:
    running = moment(task(1), task(2))
    service = replace(running.detail.service, pending_delete=True)
    removed = replace(running, detail=replace(running.detail, service=service))
    assert assess_service(removed, ConvergeGoal.TASKS).failure == "the service is being removed"


def test_a_slot_shows_its_last_error() -> None:
    failed = task(1, FAILED, desired=TaskState.SHUTDOWN, err="exit 1", created=1)
    (place,) = assess_service(
        moment(failed, task(1, PENDING, created=2), desired=1), ConvergeGoal.UPDATE
    ).slots
    assert (place.error, place.error_is_previous, place.ok) == ("exit 1", True, False)
    older = replace(failed, revision_id="old")
    (place,) = assess_service(
        moment(older, task(1, PENDING, created=2), desired=1), ConvergeGoal.UPDATE
    ).slots
    assert place.error == "", "that is no news of this revision"
    (place,) = assess_service(moment(failed, task(1, created=2), desired=1), ConvergeGoal.UPDATE).slots
    assert (place.error, place.ok) == ("", True)


def ended(slot: int, state: TaskState, err: str = "", revision: str = "new", node: str = "n1") -> Task:
    return task(slot, state, revision, TaskState.SHUTDOWN, err, node=node)


def test_waiting_ends_when_there_are_no_more_restarts() -> None:
    rejected = ended(2, TaskState.REJECTED, "no such image")
    assert not assess_service(moment(task(1, PREPARING), rejected), ConvergeGoal.UPDATE).failure, (
        "the others may yet come up"
    )
    verdict = assess_service(moment(task(1), rejected), ConvergeGoal.UPDATE)
    assert verdict.failure == "task 2 rejected, and the restart policy prevents a restart: no such image"
    assert (verdict.running, verdict.desired, verdict.converged) == (1, 2, False)
    follower = task(2, PENDING, created=2)
    assert not assess_service(moment(task(1), rejected, follower), ConvergeGoal.UPDATE).failure
    undecided = task(2, TaskState.REJECTED, err="no such image")
    assert not assess_service(moment(task(1), undecided), ConvergeGoal.UPDATE).failure, (
        "the managers have yet to see it"
    )
    older = ended(2, TaskState.REJECTED, "no such image", revision="old")
    assert not assess_service(moment(task(1), older), ConvergeGoal.UPDATE).failure, (
        "the new revision's task has yet to come"
    )
    assert assess_service(moment(task(1), older), ConvergeGoal.TASKS).failure


def test_a_task_without_restarts_is_done_when_it_has_completed() -> None:
    verdict = assess_service(moment(task(1), ended(2, TaskState.COMPLETE)), ConvergeGoal.UPDATE)
    assert (verdict.converged, verdict.running, verdict.failure) == (True, 2, "")


def test_ended_slots_do_not_matter_after_scaling_down() -> None:
    verdict = assess_service(moment(task(1), ended(2, FAILED, "exit code 1"), desired=1), ConvergeGoal.TASKS)
    assert (verdict.converged, len(verdict.slots), verdict.failure) == (True, 1, "")


def test_ended_tasks_of_a_global_service() -> None:
    failed = ended(0, FAILED, "exit code 1", node="n2")
    verdict = assess_service(
        moment(task(0, node="n1"), failed, desired=1, everywhere=True), ConvergeGoal.UPDATE
    )
    assert verdict.failure == "task n2 failed, and the restart policy prevents a restart: exit code 1"
    complete = ended(0, TaskState.COMPLETE, node="n2")
    assert assess_service(
        moment(task(0, node="n1"), complete, desired=1, everywhere=True), ConvergeGoal.UPDATE
    ).converged


def test_a_global_service_has_one_slot_per_node() -> None:
    verdict = assess_service(
        moment(task(0, node="n1"), task(0, node="n2"), everywhere=True), ConvergeGoal.UPDATE
    )
    assert [place.name for place in verdict.slots] == ["n1", "n2"]
    assert verdict.converged


def test_tables() -> None:
    assert table(("A", "LONG"), [("xx", ""), ("y", "z")]) == "A    LONG\nxx\ny    z"


def test_columns_are_aligned_by_their_width_on_a_terminal() -> None:
    lines = table(("A", "B"), [("日本語", "1"), ("e\u0301", "2")]).splitlines()
    assert lines == ["A        B", "日本語   1", "e\u0301        2"]


def test_ages() -> None:
    assert [age(s) for s in (0, 1, 59, 60, 3600, 86_400 * 3, 86_400 * 30, 86_400 * 800)] == [
        "less than a second",
        "1 second",
        "59 seconds",
        "1 minute",
        "1 hour",
        "3 days",
        "4 weeks",
        "2 years",
    ]
    assert ago(0, 5 * S) == ""
    assert ago(S, 3 * S) == "2 seconds ago"


def test_a_pending_task_shows_the_remedy_at_the_end_of_its_reason() -> None:
    reason = f"no suitable node of 9: {'constraint 9 nodes, ' * 9}; hint: label a node disk=ssd"
    (line,) = show.rows([task(1, PENDING, err=reason)], WEB, {}, {}, {}, 10)
    assert line[6].startswith('"no suitable node of 9')
    assert line[6].endswith('hint: label a node disk=ssd"')
    assert len(line[6]) == 122


def test_errors_are_cut_for_a_table_only() -> None:
    assert first_line("") == ""
    assert first_line("a\nb") == '"a"'
    assert first_line("a\n  b\n", whole=True) == '"a | b"'
    assert len(first_line("x" * 100)) == 62


WEB = {"s": show.ServiceName("web", ServiceModeKind.REPLICATED)}


def test_tasks_are_sorted_newest_first_in_each_slot() -> None:
    old, new = task(1, FAILED, desired=TaskState.SHUTDOWN, created=1, err="exit 1"), task(1, created=2)
    lines = show.rows(show.newest_first([old, task(2), new], WEB), WEB, {"new": "img"}, {"n1": "w1"}, {}, 10)
    assert [line[1] for line in lines] == ["web.1", " \\_ web.1", "web.2"]
    assert lines[1][2:7] == ("img", "w1", "Shutdown", "Failed less than a second ago", '"exit 1"')


def test_ports() -> None:
    mesh = PortConfig(target_port=80, published_port=8080)
    host = PortConfig(target_port=80, published_port=8080, publish_mode=PublishMode.HOST)
    assert show.ports_text((mesh, host)) == "*:8080->80/tcp, 8080->80/tcp"


def test_a_running_task_shows_the_ports_of_its_own_node() -> None:
    mesh = PortConfig(target_port=80, published_port=8080)
    host = PortConfig(target_port=80, publish_mode=PublishMode.HOST)
    running = task(1)
    revision = Revision(running.revision_id, spec=ServiceSpec(endpoint=EndpointSpec(ports=(mesh, host))))
    assert show.own_ports(running, {revision.id: revision}, {}) == (host,)
    chosen = replace(host, published_port=30000)
    own = show.own_ports(running, {revision.id: revision}, {revision.id: (mesh, chosen)})
    assert show.rows([running], WEB, {}, {}, {running.id: own}, 10)[0][-1] == "30000->80/tcp"
    assert show.own_ports(ended(1, FAILED, "exit 1"), {revision.id: revision}, {}) == ()


def test_json_names_enumerations_and_dates() -> None:
    (shown,) = json.loads(json_array([task(1, created=1_900_000_000 * S + 5)]))
    assert shown["desired_state"] == "running"
    assert shown["meta"]["created_at"] == "2030-03-17T17:46:40.000000005Z"
    assert shown["meta"]["updated_at"] is None
    assert shown["status"]["exit_code"] is None


def test_pretty_shows_generic_resources_as_users_write_them() -> None:
    generic = (GenericResource("gpu", "UUID-1", 1), GenericResource("ssd", count=3))
    assert pretty(Resources(generic=generic)) == "Generic:\n  - gpu=UUID-1\n  - ssd=3"


def test_pretty_shows_what_is_set() -> None:
    node = Node(id="n", spec=NodeSpec(labels={"disk": "ssd"}), description=NodeDescription(hostname="w1"))
    assert pretty(node) == "Id: n\nSpec:\n  Labels:\n    disk=ssd\nDescription:\n  Hostname: w1"
    container = ContainerSpec(image="i", env=("A=1",), stop_grace_ns=90 * S)
    limits = ResourceRequirements(limits=Resources(nano_cpus=S // 2, memory_bytes=64 << 20))
    assert pretty(TaskSpec(container=container, resources=limits)).splitlines() == [
        "Container:",
        "  Image: i",
        "  Env:",
        "    - A=1",
        "  Stop grace: 1m30s",
        "Resources:",
        "  Limits:",
        "    Cpus: 0.5",
        "    Memory: 64m",
    ]
