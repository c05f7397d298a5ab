"""The steps of a task, derived from what is stored of it."""

from msgspec.structs import replace

from covey.model.objects import Task, TaskStatus, Timeline
from covey.model.services.timeline import START_STAGES, Stage, Step, start_steps, stop_steps
from covey.model.states import HealthState, TaskState

S = TaskState
_PREPARED = {"planned": 5, "committed": 9, "sent": 30, "image": 8_030, "network": 8_100, "container": 8_200}
_RUNNING = {**_PREPARED, "released": 8_210, "started": 8_300, "balanced": 8_350}


def _task(reached_ms: dict[str, int], state: TaskState, health: HealthState = HealthState.NONE) -> Task:
    return Task(
        id="t", node_id="n", status=TaskStatus(state=state, health=health), timeline=Timeline(reached_ms)
    )


def test_a_step_takes_the_time_since_the_one_before() -> None:
    steps = start_steps(_task(_RUNNING, S.RUNNING))
    assert [step.stage for step in steps] == [Stage(name) for name in _RUNNING]
    assert [step.took_ms() for step in steps] == [5, 4, 21, 8_000, 70, 100, 10, 90, 50]
    assert all(step.done for step in steps)
    assert not stop_steps(_task(_RUNNING, S.RUNNING))


def test_steps_of_different_clocks_keep_their_order_and_take_no_negative_time() -> None:
    steps = start_steps(
        _task({"planned": 5, "sent": 30, "image": 20, "started": 25, "balanced": 10}, S.RUNNING)
    )
    assert [step.took_ms() for step in steps] == [5, 25, 0, 0, 0]
    stopped = _task({"started": 90, "stopping": 50, "drained": 70, "stopped": 60}, S.SHUTDOWN)
    assert stop_steps(stopped) == [
        Step(Stage.STOPPING, 90, 90),
        Step(Stage.DRAINED, 90, 90),
        Step(Stage.STOPPED, 90, 90),
    ]


def test_the_step_that_a_task_is_in_goes_on_until_now() -> None:
    def last(reached_ms: dict[str, int], state: TaskState, **more: bool) -> Step:
        return start_steps(_task(reached_ms, state), **more)[-1]

    assert last({}, S.PENDING) == Step(Stage.PLANNED, 0, None, done=False)
    assert last({"planned": 5}, S.ASSIGNED) == Step(Stage.SENT, 5, None, done=False)
    assert last({"planned": 5, "sent": 30}, S.PREPARING) == Step(Stage.IMAGE, 30, None, done=False)
    assert last({"network": 40}, S.PREPARING, has_files=True).stage is Stage.FILES
    assert last({"network": 40}, S.PREPARING).stage is Stage.CONTAINER
    assert last(_PREPARED, S.READY).took_ms(10_000) == 1_800
    assert last(_PREPARED, S.READY).took_ms(1_000) == 0, "the reader's clock may be behind"


def test_a_task_with_a_health_check_runs_once_it_has_passed() -> None:
    begun = {"started": 100}
    assert start_steps(_task(begun, S.STARTING, HealthState.STARTING))[-1] == Step(
        Stage.HEALTHY, 100, None, done=False
    )
    passed = start_steps(_task({**begun, "healthy": 150}, S.RUNNING, HealthState.HEALTHY))
    assert passed[-1] == Step(Stage.HEALTHY, 100, 150)


def test_the_step_in_which_a_task_ended_is_not_done() -> None:
    rejected = _task({"planned": 5, "sent": 30, "stopped": 430}, S.REJECTED)
    assert start_steps(rejected)[-1] == Step(Stage.IMAGE, 30, 430, done=False)
    assert stop_steps(rejected) == [Step(Stage.STOPPED, 430, 430)]
    gave_up = _task({"planned": 5, "sent": 30, "stopping": 700, "stopped": 720}, S.SHUTDOWN)
    assert start_steps(gave_up)[-1] == Step(Stage.IMAGE, 30, 700, done=False)


def test_the_time_while_a_task_ran_belongs_to_no_step() -> None:
    stopping = {**_RUNNING, "stopping": 900_000}
    assert stop_steps(_task(stopping, S.RUNNING)) == [
        Step(Stage.STOPPING, 900_000, 900_000),
        Step(Stage.DRAINED, 900_000, None, done=False),
    ]
    drained = {**stopping, "drained": 901_000}
    assert stop_steps(_task(drained, S.RUNNING))[-1] == Step(Stage.STOPPED, 901_000, None, done=False)
    stopped = stop_steps(_task({**drained, "stopped": 901_500}, S.SHUTDOWN))
    assert [step.took_ms() for step in stopped] == [0, 1_000, 500]


def test_a_task_of_an_older_release_has_no_steps() -> None:
    assert not start_steps(_task({}, S.RUNNING))
    assert not stop_steps(_task({}, S.RUNNING))
    stopped = _task({"stopping": 900_000, "stopped": 901_000}, S.SHUTDOWN)
    assert not start_steps(stopped)
    assert len(stop_steps(stopped)) == 2


def test_a_task_that_never_had_a_node_waited_for_one_until_it_was_stopped() -> None:
    stopped = replace(_task({"stopping": 700, "stopped": 700}, S.SHUTDOWN), node_id="")
    assert start_steps(stopped) == [Step(Stage.PLANNED, 0, 700, done=False)]


def test_the_stages_of_a_start_end_with_connections() -> None:
    assert START_STAGES[0] is Stage.PLANNED
    assert START_STAGES[-1] is Stage.BALANCED
