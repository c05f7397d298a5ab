"""What managers write into the time line of a task."""

from msgspec.structs import replace

from covey.model.assignments import TaskReport
from covey.model.objects import Cluster, Endpoint, Meta, Task, TaskStatus, Timeline
from covey.model.services.timeline import Stage
from covey.model.states import EndpointState, HealthState, TaskState
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.store.transaction import Change, Commit
from manager.timeline import (
    AssignmentTimes,
    planned_timeline,
    with_report,
    with_start_of_traffic,
    with_stop,
)

S = TaskState
MS = 1_000_000
CREATED_NS = 1_000_000 * MS
ASSIGNED = Task(
    id="t",
    meta=Meta(1, CREATED_NS, CREATED_NS),
    node_id="n",
    status=TaskStatus(state=S.ASSIGNED),
    timeline=Timeline({"planned": 10}),
)


def _view(*objects: Cluster | Endpoint, feature_level: int = 2) -> Draft:
    draft = Draft(Tables())
    for each in (Cluster(id="c", feature_level=feature_level), *objects):
        draft.put(each)
    return draft


def _report(
    state: TaskState, begun_ms: int = 0, health: HealthState = HealthState.NONE, **reached: int
) -> TaskReport:
    timeline = Timeline(reached, CREATED_NS + begun_ms * MS if begun_ms else 0)
    return TaskReport("t", TaskStatus(state=state, health=health), timeline)


def _reached(
    task: Task, report: TaskReport, now_ms: int, times: AssignmentTimes | None = None
) -> dict[str, int]:
    found = with_report(_view(), task, report, times or AssignmentTimes(), CREATED_NS + now_ms * MS)
    return found.timeline.reached_ms


def _committed(at_ms: int) -> AssignmentTimes:
    times = AssignmentTimes()
    times.observe(Commit(2, 0, (Change(Task, None, ASSIGNED),)), CREATED_NS + at_ms * MS)
    return times


def test_an_agents_times_follow_those_of_the_managers() -> None:
    found = _reached(ASSIGNED, _report(S.READY, 25, image=100, network=140), 400, _committed(14))
    assert found == {"planned": 10, "committed": 14, "sent": 25, "image": 125, "network": 165}


def test_a_clock_that_is_behind_or_ahead_changes_no_duration() -> None:
    behind = _reached(ASSIGNED, _report(S.READY, -60_000, image=100, network=140), 400, _committed(14))
    assert behind == {"planned": 10, "committed": 14, "sent": 14, "image": 114, "network": 154}
    ahead = _reached(ASSIGNED, _report(S.READY, 60_000, image=100, network=140), 400, _committed(14))
    assert ahead == {"planned": 10, "committed": 14, "sent": 260, "image": 360, "network": 400}


def test_later_reports_keep_what_is_known() -> None:
    known = replace(ASSIGNED, timeline=Timeline({"planned": 10, "sent": 260, "image": 360}))
    found = _reached(known, _report(S.RUNNING, 60_000, image=120, started=900), 1_200)
    assert found == {"planned": 10, "sent": 260, "image": 360, "started": 1_160}
    assert _reached(known, _report(S.RUNNING, 60_000, started=900_000), 1_200)["started"] == 1_200, (
        "not in the future"
    )


def test_agents_decide_nothing_but_their_own_stages() -> None:
    found = _reached(ASSIGNED, _report(S.READY, 25, planned=1, stopping=2, nonsense=3, image=-5), 400)
    assert found == {"planned": 10, "sent": 25, "image": 25}


def test_the_states_of_an_older_agent_make_a_coarse_time_line() -> None:
    task = ASSIGNED
    for state, now_ms in (
        (S.PREPARING, 30),
        (S.READY, 400),
        (S.STARTING, 410),
        (S.RUNNING, 500),
        (S.RUNNING, 600),
    ):
        found = with_report(_view(), task, _report(state), AssignmentTimes(), CREATED_NS + now_ms * MS)
        task = replace(found, status=TaskStatus(state=state))
    assert task.timeline.reached_ms == {
        "planned": 10,
        "sent": 30,
        "container": 400,
        "released": 410,
        "started": 500,
    }
    assert _reached(task, _report(S.FAILED), 9_000)["stopped"] == 9_000


def test_when_it_got_connections_is_written_before_its_endpoints_forget_it() -> None:
    running = replace(ASSIGNED, status=TaskStatus(state=S.RUNNING), timeline=Timeline({"started": 500}))
    meta = Meta(3, CREATED_NS, CREATED_NS + 540 * MS)
    endpoint = Endpoint(id="e", meta=meta, task_id="t", state=EndpointState.ACTIVE)
    active = _view(endpoint)
    assert with_start_of_traffic(active, running).timeline.reached_ms == {"started": 500, "balanced": 540}
    stopped = with_stop(active, running, CREATED_NS + 900 * MS)
    assert stopped.timeline.reached_ms == {"started": 500, "balanced": 540, "stopping": 900}
    unwell = with_report(
        active, running, _report(S.RUNNING, 25, HealthState.UNHEALTHY), AssignmentTimes(), CREATED_NS
    )
    assert unwell.timeline.reached_ms["balanced"] == 540
    draining = _view(replace(endpoint, state=EndpointState.DRAINING))
    assert with_start_of_traffic(draining, running) == running


def test_commit_times_are_kept_until_the_agent_has_reported() -> None:
    times = _committed(14)
    assert times.committed_at_ns
    accepted = replace(ASSIGNED, status=TaskStatus(state=S.ACCEPTED))
    times.observe(Commit(3, 0, (Change(Task, ASSIGNED, accepted),)), 0)
    assert not times.committed_at_ns
    times = _committed(14)
    times.observe(Commit(3, 0, (Change(Task, ASSIGNED, None),)), 0)
    assert not times.committed_at_ns


def test_a_task_is_planned_once() -> None:
    new = Task(id="t")
    planned = replace(new, timeline=planned_timeline(new, "the only node", CREATED_NS))
    assert planned.timeline == Timeline({Stage.PLANNED: 0}, placement="the only node")
