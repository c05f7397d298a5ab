"""The lifecycle of a task as a table of rules: given the situation of a task, which step is next?

The state machine (`node_tasks.py`) asks for the next step again whenever something has changed. A step is a new state
or an action on the host. A task usually goes through these:

    pull image, attach network, fetch secrets
    and configs, create container                   state PREPARING
    start container                                 state STARTING, then RUNNING
    close ports, drain connections, send signal     once it is to stop
    detach network                                  state COMPLETE, SHUTDOWN or FAILED
    remove container, forget task                   once the managers have removed the task

`docs/reference/task-states.md` is generated from the table.
"""

from collections.abc import Iterable
from enum import Enum, IntEnum, StrEnum, auto
from functools import lru_cache

from msgspec import Struct

from covey.model.states import HealthState, TaskState

S = TaskState


class Goal(IntEnum):
    """What the managers want of a task. It only rises."""

    PREPARE = 0  # make it ready to start
    RUN = 1
    STOP = 2
    REMOVE = 3  # stop it and remove every trace: the managers do not have the task any more


class ContainerPhase(Enum):
    """What the agent knows of a task's container."""

    ABSENT = auto()
    CREATED = auto()
    RUNNING = auto()
    EXITED = auto()


class StopPhase(Enum):
    """Whether a running container has been asked to stop."""

    NOT_ASKED = auto()
    ASKED = auto()  # it got the stop signal, and its grace period is not over
    OVERDUE = auto()  # its grace period is over
    KILLED = auto()  # it got SIGKILL


class DrainPhase(Enum):
    """Who may still use a running container that is to stop. The phases follow each other."""

    PORTS_OPEN = auto()  # this node still forwards its published ports to it
    AWAITING_WITHDRAWAL = auto()  # other nodes may still send it new connections
    CONNECTIONS_OPEN = auto()  # it has connections, which may go on for the service's drain time
    DRAINED = auto()  # nobody uses it, or its time is over


class AddressPhase(Enum):
    """Whether a task has its fixed addresses."""

    SETTLED = auto()  # it has none, or its network is as it should be
    AWAITED = auto()  # the managers have not given them to it yet
    IN_USE = auto()  # they have, but the network of another task here still has one
    CHANGED = auto()  # they have given or taken them since its network was built

    @property
    def waits(self) -> bool:
        """Whether the task cannot start until something else happens."""
        return self in (AddressPhase.AWAITED, AddressPhase.IN_USE)


class ActionKind(StrEnum):
    """An action on the host for one task. The values are for people: `could not pull image`."""

    PULL = "pull image"
    ATTACH = "attach network"  # build the network namespace
    FETCH = "fetch secrets and configs"
    CREATE = "create container"
    UPDATE = "update container"  # give a one-off task its present networks and limits
    START = "start container"
    CLOSE_PORTS = "close ports"  # stop forwarding this node's published ports to the container
    DRAIN = "drain connections"  # wait until the container's connections have ended
    SIGNAL = "send stop signal"
    KILL = "kill container"
    DETACH = "detach network"  # remove the network namespace
    REMOVE = "remove container"  # and its log
    FORGET = "forget task"


class EnterState(Struct, frozen=True, gc=False):
    """Give the task a new state, always a higher one."""

    state: TaskState


class EnterExitState(Struct, frozen=True, gc=False):
    """Give the task the state that its container's exit means: COMPLETE or FAILED."""


class Wait(Struct, frozen=True, gc=False):
    """There is nothing to do until something changes."""


NextStep = EnterState | ActionKind | EnterExitState | Wait


class Situation(Struct, frozen=True, gc=False, kw_only=True):
    """Everything that the next step of a task depends on."""

    state: TaskState
    goal: Goal = Goal.RUN
    container: ContainerPhase = ContainerPhase.ABSENT
    stop: StopPhase = StopPhase.NOT_ASKED
    image_present: bool = False
    network_exists: bool = False  # some part of the network namespace may exist
    network_ready: bool = False  # all of it does
    files_missing: bool = False  # its secrets and configs have not been fetched
    tables_in_force: bool = True  # of all the task's networks
    volumes_free: bool = True  # no task that has to end first has a volume that it writes to
    files_in_use: bool = False  # another container of its one-off task has not ended
    awaits_owner: bool = False  # it is a sidecar, and its owner is not up
    awaits_port: bool = False  # it has no health check, and does not listen yet
    has_sidecars: bool = False  # containers of other tasks are in its network
    outdated: bool = False  # the networks or limits of its one-off task may have changed
    address: AddressPhase = AddressPhase.SETTLED
    failed: bool = False  # an action has failed for good
    drain: DrainPhase = DrainPhase.DRAINED  # matters only for a container that is to stop
    health: HealthState = HealthState.NONE  # NONE: it has no health check
    job_done: bool = False  # a job's container exited with code 0 before it was asked to stop


class LifecycleRule(Struct, frozen=True):
    """One rule: `step` is next in the situations that match all conditions. None matches anything."""

    goals: frozenset[Goal] | None
    states: frozenset[TaskState]
    containers: frozenset[ContainerPhase] | None
    step: NextStep
    stop: frozenset[StopPhase] | None = None
    image_present: bool | None = None
    network_exists: bool | None = None
    network_ready: bool | None = None
    files_missing: bool | None = None
    tables_in_force: bool | None = None
    volumes_free: bool | None = None
    files_in_use: bool | None = None
    awaits_owner: bool | None = None
    awaits_port: bool | None = None
    has_sidecars: bool | None = None
    outdated: bool | None = None
    address: AddressPhase | None = None
    failed: bool | None = None
    drain: DrainPhase | None = None
    health: frozenset[HealthState] | None = None
    job_done: bool | None = None

    def matches(self, now: Situation) -> bool:
        """Whether this rule is for the situation `now`."""
        return (
            now.state in self.states
            and (self.goals is None or now.goal in self.goals)
            and (self.containers is None or now.container in self.containers)
            and (self.stop is None or now.stop in self.stop)
            and (self.image_present is None or now.image_present is self.image_present)
            and (self.network_exists is None or now.network_exists is self.network_exists)
            and (self.network_ready is None or now.network_ready is self.network_ready)
            and (self.files_missing is None or now.files_missing is self.files_missing)
            and (self.tables_in_force is None or now.tables_in_force is self.tables_in_force)
            and (self.volumes_free is None or now.volumes_free is self.volumes_free)
            and (self.files_in_use is None or now.files_in_use is self.files_in_use)
            and (self.awaits_owner is None or now.awaits_owner is self.awaits_owner)
            and (self.awaits_port is None or now.awaits_port is self.awaits_port)
            and (self.has_sidecars is None or now.has_sidecars is self.has_sidecars)
            and (self.outdated is None or now.outdated is self.outdated)
            and (self.address is None or now.address is self.address)
            and (self.failed is None or now.failed is self.failed)
            and (self.drain is None or now.drain is self.drain)
            and (self.health is None or now.health in self.health)
            and (self.job_done is None or now.job_done is self.job_done)
        )


def _states(states: Iterable[TaskState]) -> frozenset[TaskState]:
    return frozenset(states)


# Goals
TO_RUN = frozenset({Goal.PREPARE, Goal.RUN})
TO_START = frozenset({Goal.RUN})
TO_STOP = frozenset({Goal.STOP, Goal.REMOVE})
TO_REMOVE = frozenset({Goal.REMOVE})
# States
NEW = _states(state for state in S if state < S.ACCEPTED)
ACCEPTED = _states([S.ACCEPTED])
PREPARING = _states([S.PREPARING])
READY = _states([S.READY])
STARTING = _states([S.STARTING])
RUNNING = _states([S.RUNNING])
NOT_STARTED = _states(state for state in S if state < S.STARTING)
STARTED = STARTING | RUNNING
NOT_ENDED = NOT_STARTED | STARTED
ENDED = _states(state for state in S if state.terminal)
# Containers
ABSENT = frozenset({ContainerPhase.ABSENT})
CREATED = frozenset({ContainerPhase.CREATED})
UP = frozenset({ContainerPhase.RUNNING})
EXITED = frozenset({ContainerPhase.EXITED})
# Health
WELL = frozenset({HealthState.NONE, HealthState.HEALTHY})
UNWELL = frozenset({HealthState.UNHEALTHY})
# Stopping
OVERDUE = frozenset({StopPhase.OVERDUE})
STOPPING = frozenset({StopPhase.ASKED, StopPhase.KILLED})

Rule = LifecycleRule

# The first rule that matches counts.
TABLE: tuple[LifecycleRule, ...] = (
    # The task is to stop. Its clients go first, then it gets the stop signal, and SIGKILL after its grace period.
    Rule(TO_STOP, NOT_ENDED, UP, ActionKind.KILL, stop=OVERDUE),
    Rule(TO_STOP, STARTED, UP, ActionKind.ATTACH, address=AddressPhase.CHANGED, failed=False),
    Rule(TO_STOP, NOT_ENDED, UP, Wait(), stop=STOPPING),
    Rule(TO_STOP, RUNNING, UP, ActionKind.CLOSE_PORTS, drain=DrainPhase.PORTS_OPEN),
    Rule(TO_STOP, RUNNING, UP, Wait(), drain=DrainPhase.AWAITING_WITHDRAWAL),
    Rule(TO_STOP, RUNNING, UP, ActionKind.DRAIN, drain=DrainPhase.CONNECTIONS_OPEN),
    Rule(TO_STOP, NOT_ENDED, UP, Wait(), has_sidecars=True),
    Rule(TO_STOP, NOT_ENDED, UP, ActionKind.SIGNAL),
    Rule(TO_STOP, STARTED, EXITED, EnterState(S.COMPLETE), job_done=True),
    Rule(TO_STOP, PREPARING | READY, EXITED, ActionKind.REMOVE),  # half made: a process of it may still wait
    Rule(TO_STOP, NOT_ENDED, None, EnterState(S.SHUTDOWN)),
    # An action has failed for good.
    Rule(TO_RUN, NOT_STARTED, None, EnterState(S.REJECTED), failed=True),
    Rule(TO_RUN, STARTED, None, EnterState(S.FAILED), failed=True),
    # The container is unhealthy, and the managers know. It is stopped as above; a failed check ends its drain.
    Rule(TO_RUN, STARTED, UP, ActionKind.KILL, stop=OVERDUE, health=UNWELL),
    Rule(TO_RUN, STARTED, UP, Wait(), stop=STOPPING, health=UNWELL),
    Rule(TO_RUN, RUNNING, UP, ActionKind.CLOSE_PORTS, drain=DrainPhase.PORTS_OPEN, health=UNWELL),
    Rule(TO_RUN, RUNNING, UP, Wait(), drain=DrainPhase.AWAITING_WITHDRAWAL, health=UNWELL),
    Rule(TO_RUN, RUNNING, UP, ActionKind.DRAIN, drain=DrainPhase.CONNECTIONS_OPEN, health=UNWELL),
    Rule(TO_RUN, STARTED, UP, Wait(), has_sidecars=True, health=UNWELL),
    Rule(TO_RUN, STARTED, UP, ActionKind.SIGNAL, health=UNWELL),
    Rule(TO_RUN, STARTED, EXITED, EnterState(S.FAILED), health=UNWELL),
    # The task is prepared.
    Rule(TO_RUN, NEW, None, EnterState(S.ACCEPTED)),
    Rule(TO_RUN, ACCEPTED, None, EnterState(S.PREPARING)),
    Rule(TO_RUN, PREPARING | READY, ABSENT, ActionKind.PULL, image_present=False),
    Rule(TO_RUN, PREPARING | READY, ABSENT, Wait(), awaits_owner=True),
    Rule(TO_RUN, PREPARING | READY, ABSENT | CREATED, Wait(), address=AddressPhase.IN_USE),
    Rule(TO_RUN, PREPARING | READY, ABSENT, ActionKind.ATTACH, network_ready=False),
    Rule(TO_RUN, PREPARING | READY, ABSENT, ActionKind.FETCH, files_missing=True),
    Rule(TO_RUN, PREPARING | READY, ABSENT, Wait(), files_in_use=True),
    Rule(TO_RUN, PREPARING | READY, ABSENT, ActionKind.CREATE),
    Rule(TO_RUN, PREPARING | READY, EXITED, ActionKind.REMOVE),  # a crash or reboot ended it before its start
    Rule(TO_RUN, PREPARING, CREATED | UP, EnterState(S.READY)),
    Rule(TO_START, READY, CREATED, ActionKind.ATTACH, address=AddressPhase.CHANGED),
    Rule(TO_RUN, READY | STARTED, CREATED | UP, ActionKind.UPDATE, outdated=True),
    Rule(TO_RUN, READY, CREATED, Wait(), address=AddressPhase.AWAITED),
    # The task is started. STARTING is saved before the start, so that no task is started twice.
    Rule(TO_RUN, READY, CREATED, Wait(), awaits_owner=True),
    Rule(TO_START, READY, CREATED, EnterState(S.STARTING), tables_in_force=True, volumes_free=True),
    Rule(TO_RUN, READY, UP, EnterState(S.STARTING)),
    Rule(TO_RUN, READY, CREATED, Wait()),
    Rule(TO_RUN, STARTING, CREATED, ActionKind.START),
    Rule(TO_RUN, STARTING, UP, EnterState(S.RUNNING), health=WELL, awaits_port=False),
    # The task runs until its container exits.
    Rule(TO_RUN, STARTED, UP, Wait()),
    Rule(TO_RUN, STARTED, EXITED, EnterExitState()),
    Rule(TO_RUN, STARTED, None, EnterState(S.FAILED)),  # its container is gone, and nobody saw how it ended
    # The task has ended. Its network goes at once; its container stays, with its log, until the managers remove the task.
    Rule(None, ENDED, CREATED | UP, ActionKind.REMOVE),
    Rule(None, ENDED, None, Wait(), has_sidecars=True),
    Rule(None, ENDED, None, ActionKind.DETACH, network_exists=True),
    Rule(TO_REMOVE, ENDED, EXITED, ActionKind.REMOVE),
    Rule(TO_REMOVE, ENDED, None, ActionKind.FORGET),
    Rule(None, ENDED, None, Wait()),
)


@lru_cache(maxsize=1_024)  # of many tasks that start at once, each comes through the same situations
def next_step(now: Situation) -> NextStep:
    """The next step of a task in the situation `now`."""
    for rule in TABLE:
        if rule.matches(now):
            return rule.step
    raise AssertionError(f"no rule of the lifecycle matches {now}")


def goal_of(desired: TaskState) -> Goal:
    """What a desired state means for the agent. COMPLETE means to run until the container exits by itself."""
    if desired >= S.SHUTDOWN:
        return Goal.STOP
    return Goal.RUN if desired >= S.RUNNING else Goal.PREPARE
