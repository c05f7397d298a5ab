"""The output of `covey service timeline`."""

import pytest

from covey.client.views import ServiceDetail
from covey.model.objects import Meta, Revision, Service, Task, TaskStatus, Timeline
from covey.model.quantity import elapsed_text
from covey.model.specs import ContainerSpec, ServiceSpec, TaskSpec
from covey.model.states import TaskState
from covey.wording.timeline import TimelineReader, timelines_text

MS = 1_000_000
S = TaskState
_STARTED = {"planned": 0, "sent": 30, "image": 8_130, "network": 8_200, "container": 8_300, "released": 8_300}
_RUNS = Timeline({**_STARTED, "started": 8_400}, placement="the only node")


def _revision(number: int, generation: int) -> Revision:
    spec = ServiceSpec(name="web", task=TaskSpec(container=ContainerSpec(image=f"web:{number}")))
    meta = Meta(created_at_ns=number * 100_000 * MS)
    return Revision(f"r{number}", meta, "s", number, generation, spec, author="root on m1 (alice)")


def _task(id: str, revision: int, after_ms: int, status: TaskStatus, timeline: Timeline = _RUNS) -> Task:
    created_ns = (revision * 100_000 + after_ms) * MS
    return Task(
        id, Meta(created_at_ns=created_ns), "s", f"r{revision}", 1, "n1", status=status, timeline=timeline
    )


def _text(*tasks: Task, count: int = 1, now_ms: int = 300_000) -> str:
    revisions = [_revision(1, 1), _revision(2, 2)]
    detail = ServiceDetail(Service(id="s", name="web", revision_id="r2"), revisions[1])
    reader = TimelineReader(detail, tasks, revisions, {"n1": "w1"}, {})
    return timelines_text([reader.read(task, now_ms * MS) for task in reader.newest(count)], now_ms * MS)


def test_an_update_shows_who_asked_and_which_step_was_slow() -> None:
    old = _task("a", 1, 10, TaskStatus(state=S.SHUTDOWN))
    new = _task("b", 2, 2_000, TaskStatus(state=S.RUNNING))
    assert _text(old, new).splitlines() == [
        "web.1 (b) on w1: running",
        "Revision 2, 1 minute ago by root on m1 (alice): image: web:1 → web:2",
        "",
        "STEP                BEGAN (UTC)    TOOK               DETAIL",
        "create task         00:03:20.000   2.0s               its turn in the update, to replace a",
        "choose node         00:03:22.000   0ms                w1: the only node",
        "send to node        00:03:22.000   30ms",
        "get image           00:03:22.030   8.1s  <- slowest   web:2",
        "attach networks     00:03:30.130   70ms",
        "create container    00:03:30.200   100ms",
        "wait for its turn   00:03:30.300   0ms",
        "start program       00:03:30.300   100ms",
    ]


def test_a_stuck_task_shows_its_step_until_now() -> None:
    stuck = TaskStatus(state=S.PREPARING, err="the registry does not answer; trying again")
    lines = _text(_task("a", 1, 10, stuck, Timeline({"planned": 0, "sent": 30})), now_ms=160_040).splitlines()
    assert lines[-1] == (
        "get image      00:01:40.040   1m00s so far  <- slowest   the registry does not answer; trying again"
    )


def test_a_task_that_ended_shows_the_step_that_failed_and_its_follower_why_it_exists() -> None:
    rejected = TaskStatus(state=S.REJECTED, err="there is no such image")
    timeline = Timeline({"planned": 0, "sent": 30, "stopped": 230})
    new = _task("b", 1, 5_240, rejected, timeline)
    text = _text(_task("a", 1, 10, rejected, timeline), new)
    assert "create task    00:01:40.240   5.0s  <- slowest   after a ended (rejected)" in text
    assert text.splitlines()[-2:] == [
        "get image      00:01:45.270   200ms, not done    there is no such image",
        "ended          00:01:45.470   -                  rejected",
    ]


def test_a_slot_that_was_empty_for_long_says_nothing_of_the_reason() -> None:
    stopped = Timeline({**_RUNS.reached_ms, "stopping": 20_000, "drained": 21_000, "stopped": 21_500})
    old = _task("a", 1, 10, TaskStatus(state=S.SHUTDOWN, exit_code=0), stopped)
    text = _text(old, _task("b", 2, 90_000, TaskStatus(state=S.RUNNING)), count=2)
    assert "create task         00:04:50.000   -" in text
    assert [line.split("   ")[0] for line in text.splitlines()[-3:]] == [
        "told to stop",
        "end connections",
        "stop program",
    ]


def test_a_task_of_an_earlier_release_says_so() -> None:
    text = _text(_task("a", 1, 10, TaskStatus(state=S.RUNNING), Timeline()))
    assert text.endswith("The other steps are not known: an earlier release started this task.")


@pytest.mark.parametrize(
    ("ms", "text"),
    [(0, "0ms"), (999, "999ms"), (8_130, "8.1s"), (125_000, "2m05s"), (12_000_000, "3h20m")],
)
def test_durations_are_short(ms: int, text: str) -> None:
    assert elapsed_text(ms) == text
