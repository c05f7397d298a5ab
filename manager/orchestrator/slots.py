"""Slots: each is room for one task of a service, and holds the tasks that ran there one after another.

A replicated service has numbered slots, one for each replica. A global service's slot is a node.
"""

from dataclasses import dataclass
from typing import NamedTuple

from covey.model.objects import Task
from covey.model.services.slot_key import SlotKey
from covey.model.states import SilenceState, TaskState

_REPLACEABLE = SilenceState.REPLACEABLE  # enum lookups are slow


@dataclass(slots=True)
class Slot:
    """The tasks of one slot, without those that are to be removed.

    `live` tasks run or are meant to. `unhandled` ones ended though they were meant to run, and the restart policy has
    yet to be applied. `replaceable` ones would be live, but their node is down (`silent_nodes`). They are cached, as most
    slots of a large service are only read; in tuples, which the garbage collector stops tracking.
    """

    key: SlotKey
    tasks: tuple[Task, ...] = ()
    live: tuple[Task, ...] = ()
    unhandled: tuple[Task, ...] = ()
    replaceable: tuple[Task, ...] = ()

    def put(self, task: Task) -> None:
        """Add a task, or its new version."""
        self.drop(task)
        self.add(task)

    def add(self, task: Task) -> None:
        """Add a task that is not here yet."""
        self.tasks = (*self.tasks, task)
        if task.desired_state.wants_up:
            if is_live(task):
                self.live = (*self.live, task)
            elif task.status.state < TaskState.COMPLETE:
                self.replaceable = (*self.replaceable, task)
            elif not (task.desired_state is TaskState.COMPLETE and task.status.state is TaskState.COMPLETE):
                self.unhandled = (*self.unhandled, task)

    def drop(self, task: Task) -> None:
        """Take a task out."""
        self.tasks = tuple(present for present in self.tasks if present.id != task.id)
        self.live = tuple(present for present in self.live if present.id != task.id)
        self.unhandled = tuple(present for present in self.unhandled if present.id != task.id)
        self.replaceable = tuple(present for present in self.replaceable if present.id != task.id)

    @property
    def newest(self) -> Task | None:
        """The task that came last."""
        return max(self.tasks, key=age_key, default=None)

    @property
    def runs(self) -> bool:
        """Tell whether a task runs here that is meant to."""
        return any(
            task.status.state is TaskState.RUNNING and not task.status.kept_unhealthy for task in self.live
        )


class LiveTasks(NamedTuple):
    """The live tasks of a slot: `new` ones are as the current revision asks, `old` ones are to be replaced."""

    new: tuple[Task, ...]
    old: tuple[Task, ...]


def is_live(task: Task) -> bool:
    """Tell whether a task runs or is meant to, and is not being replaced because its node is down."""
    wanted = task.desired_state.wants_up and task.silence is not _REPLACEABLE
    return wanted and task.status.state < TaskState.COMPLETE


def age_key(task: Task) -> tuple[bool, int, int, str]:
    """A key that sorts the tasks of one slot from the oldest to the newest.

    Within a slot the times rise, whatever the leaders' clocks said (`PlanContext.create`). Between slots they only
    decide which of several tasks must leave a full node.
    """
    meta = task.meta
    return not meta.version, meta.created_at_ns, meta.version, task.id  # one without a version is being made
