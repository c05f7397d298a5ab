from functools import cache
from itertools import product
from typing import Any

import pytest

from agent.tasks.lifecycle import (
    ENDED,
    ActionKind,
    ContainerPhase,
    DrainPhase,
    EnterExitState,
    EnterState,
    Goal,
    Situation,
    StopPhase,
    Wait,
    goal_of,
    next_step,
)
from covey.model.states import HealthState, TaskState

S = TaskState
YES_NO = (False, True)
ALL = [
    Situation(
        state=state,
        goal=goal,
        container=box,
        stop=stop,
        image_present=image,
        network_exists=attached,
        network_ready=joined,
        tables_in_force=tables,
        failed=failed,
        drain=leave,
        health=health,
        job_done=done,
    )
    for state, goal, box, stop, image, attached, joined, tables, failed, leave, health, done in product(
        TaskState,
        Goal,
        ContainerPhase,
        StopPhase,
        YES_NO,
        YES_NO,
        YES_NO,
        YES_NO,
        YES_NO,
        DrainPhase,
        HealthState,
        YES_NO,
    )
    if attached or not joined
    if not (done and box is not ContainerPhase.EXITED)
    if health is not HealthState.STARTING or state is S.STARTING  # that it is checked says no more elsewhere
]


@cache
def steps() -> list[object]:
    """The next step in each situation."""
    return list(map(next_step, ALL))


def test_every_situation_has_a_step_and_states_only_rise() -> None:
    for situation, step in zip(ALL, steps(), strict=True):
        if isinstance(step, EnterState):
            assert step.state > situation.state, situation
        if isinstance(step, EnterExitState):
            assert situation.state < S.COMPLETE


def test_a_container_is_started_only_in_starting() -> None:
    starting = [s for s, step in zip(ALL, steps(), strict=True) if step is ActionKind.START]
    assert starting
    assert all(
        s.state is S.STARTING and s.container is ContainerPhase.CREATED and s.goal <= Goal.RUN
        for s in starting
    )


def test_no_step_leads_towards_running_once_the_task_is_to_stop() -> None:
    for situation in ALL:
        if situation.goal >= Goal.STOP:
            step = next_step(situation)
            assert step not in (ActionKind.PULL, ActionKind.ATTACH, ActionKind.CREATE, ActionKind.START)
            ends = (S.COMPLETE, S.SHUTDOWN) if situation.job_done else (S.SHUTDOWN,)
            assert not isinstance(step, EnterState) or step.state in ends


def test_an_ended_task_keeps_its_container_until_it_is_removed_but_no_network() -> None:
    for situation in ALL:
        if situation.state in ENDED and situation.container is ContainerPhase.EXITED:
            step = next_step(situation)
            if situation.network_exists:
                assert step is ActionKind.DETACH
            else:
                assert step == (ActionKind.REMOVE if situation.goal is Goal.REMOVE else Wait())


def test_a_task_in_use_gets_no_stop_signal() -> None:
    """No signal while it may get new connections; while some are open, only if it is unhealthy."""
    for situation in ALL:
        if (
            situation.state is S.RUNNING
            and situation.container is ContainerPhase.RUNNING
            and situation.stop is StopPhase.NOT_ASKED
        ):
            step = next_step(situation)
            if step in (ActionKind.SIGNAL, ActionKind.KILL):
                assert situation.drain is DrainPhase.DRAINED


def test_only_the_healthy_run_and_the_unhealthy_fail() -> None:
    for situation, step in zip(ALL, steps(), strict=True):
        if step == EnterState(S.RUNNING):
            assert situation.health in (HealthState.NONE, HealthState.HEALTHY)
        if (
            situation.health is HealthState.UNHEALTHY
            and situation.container is ContainerPhase.RUNNING
            and not situation.failed
        ):
            assert step != EnterState(S.FAILED), "first it has to end"
            assert step != EnterExitState()


RUNS: dict[str, Any] = {"state": S.RUNNING, "container": ContainerPhase.RUNNING}
LEAVES: dict[str, Any] = {**RUNS, "goal": Goal.STOP}
UNWELL: dict[str, Any] = {**RUNS, "health": HealthState.UNHEALTHY}


@pytest.mark.parametrize(
    ("situation", "step"),
    [
        (Situation(state=S.ASSIGNED), EnterState(S.ACCEPTED)),
        (Situation(state=S.PREPARING), ActionKind.PULL),
        (Situation(state=S.PREPARING, image_present=True), ActionKind.ATTACH),
        (Situation(state=S.PREPARING, image_present=True, network_exists=True), ActionKind.ATTACH),
        (
            Situation(state=S.PREPARING, image_present=True, network_exists=True, network_ready=True),
            ActionKind.CREATE,
        ),
        (
            Situation(
                state=S.PREPARING,
                image_present=True,
                network_exists=True,
                network_ready=True,
                files_missing=True,
            ),
            ActionKind.FETCH,
        ),
        (Situation(state=S.PREPARING, files_missing=True, goal=Goal.STOP), EnterState(S.SHUTDOWN)),
        (Situation(state=S.PREPARING, container=ContainerPhase.EXITED), ActionKind.REMOVE),
        (Situation(state=S.READY, goal=Goal.PREPARE, container=ContainerPhase.CREATED), Wait()),
        (Situation(state=S.READY, container=ContainerPhase.CREATED, tables_in_force=False), Wait()),
        (Situation(state=S.READY, container=ContainerPhase.CREATED), EnterState(S.STARTING)),
        (Situation(state=S.STARTING, container=ContainerPhase.CREATED), ActionKind.START),
        (Situation(state=S.STARTING, container=ContainerPhase.RUNNING), EnterState(S.RUNNING)),
        (Situation(state=S.STARTING, container=ContainerPhase.RUNNING, health=HealthState.STARTING), Wait()),
        (
            Situation(state=S.STARTING, container=ContainerPhase.RUNNING, health=HealthState.HEALTHY),
            EnterState(S.RUNNING),
        ),
        (
            Situation(state=S.STARTING, container=ContainerPhase.RUNNING, health=HealthState.UNHEALTHY),
            ActionKind.SIGNAL,
        ),
        (
            Situation(state=S.STARTING, container=ContainerPhase.EXITED, health=HealthState.UNHEALTHY),
            EnterState(S.FAILED),
        ),
        (Situation(**UNWELL, drain=DrainPhase.PORTS_OPEN), ActionKind.CLOSE_PORTS),
        (Situation(**UNWELL, drain=DrainPhase.AWAITING_WITHDRAWAL), Wait()),
        (Situation(**UNWELL, drain=DrainPhase.CONNECTIONS_OPEN), ActionKind.DRAIN),
        (Situation(**UNWELL, drain=DrainPhase.DRAINED), ActionKind.SIGNAL),
        (Situation(**UNWELL, stop=StopPhase.ASKED), Wait()),
        (Situation(**UNWELL, stop=StopPhase.OVERDUE), ActionKind.KILL),
        (Situation(**LEAVES, drain=DrainPhase.PORTS_OPEN), ActionKind.CLOSE_PORTS),
        (Situation(**LEAVES, drain=DrainPhase.AWAITING_WITHDRAWAL), Wait()),
        (Situation(**LEAVES, drain=DrainPhase.CONNECTIONS_OPEN), ActionKind.DRAIN),
        (Situation(**LEAVES, drain=DrainPhase.CONNECTIONS_OPEN, stop=StopPhase.OVERDUE), ActionKind.KILL),
        (Situation(state=S.STARTING), EnterState(S.FAILED)),
        (Situation(state=S.RUNNING), EnterState(S.FAILED)),
        (Situation(state=S.RUNNING, container=ContainerPhase.EXITED), EnterExitState()),
        (Situation(state=S.PREPARING, failed=True), EnterState(S.REJECTED)),
        (Situation(state=S.STARTING, container=ContainerPhase.CREATED, failed=True), EnterState(S.FAILED)),
        (Situation(state=S.RUNNING, goal=Goal.STOP, container=ContainerPhase.RUNNING), ActionKind.SIGNAL),
        (
            Situation(
                state=S.RUNNING, goal=Goal.STOP, container=ContainerPhase.RUNNING, stop=StopPhase.ASKED
            ),
            Wait(),
        ),
        (
            Situation(
                state=S.RUNNING, goal=Goal.STOP, container=ContainerPhase.RUNNING, stop=StopPhase.OVERDUE
            ),
            ActionKind.KILL,
        ),
        (Situation(state=S.RUNNING, goal=Goal.STOP, container=ContainerPhase.EXITED), EnterState(S.SHUTDOWN)),
        (Situation(state=S.FAILED, container=ContainerPhase.CREATED), ActionKind.REMOVE),
        (Situation(state=S.FAILED, goal=Goal.REMOVE), ActionKind.FORGET),
    ],
)
def test_the_step_in_one_situation(situation: Situation, step: object) -> None:
    assert next_step(situation) == step


def test_goals_of_desired_states() -> None:
    assert goal_of(S.READY) is Goal.PREPARE
    assert goal_of(S.RUNNING) is goal_of(S.COMPLETE) is Goal.RUN
    assert goal_of(S.SHUTDOWN) is goal_of(S.REMOVE) is Goal.STOP
