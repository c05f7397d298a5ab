"""Formats the time line of tasks: who asked for them, and how long each step of their start and their stop took. Pure."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from covey.client.views import ServiceDetail
from covey.model.objects import Revision, Task
from covey.model.quantity import elapsed_text
from covey.model.services.timeline import Stage, Step, start_steps, stop_steps
from covey.model.states import TaskState

from .history import entries, what_changed
from .tasks import ServiceName, task_name
from .text import ago, date, enum_text, short, table

_CREATED = "created"
_LABELS = {
    _CREATED: "create task",
    Stage.PLANNED: "choose node",
    Stage.COMMITTED: "store decision",
    Stage.SENT: "send to node",
    Stage.IMAGE: "get image",
    Stage.NETWORK: "attach networks",
    Stage.FILES: "fetch secrets, configs",
    Stage.CONTAINER: "create container",
    Stage.RELEASED: "wait for its turn",
    Stage.STARTED: "start program",
    Stage.HEALTHY: "become ready",
    Stage.BALANCED: "open for connections",
    Stage.STOPPING: "told to stop",
    Stage.DRAINED: "end connections",
    Stage.STOPPED: "stop program",
}
_ENDED_BY_ITSELF = (TaskState.FAILED, TaskState.REJECTED, TaskState.COMPLETE, TaskState.ORPHANED)
_FIRST_TASK_NS = 60_000_000_000
"""Planners create the tasks of a new slot at once. One that came later was created for a reason that is not kept."""


class ShownStep(Struct, frozen=True):
    """One step as people see it. `took_ms` is None if nobody knows, and counts until now if the step is under way."""

    step: str
    begun_at_ns: int
    took_ms: int | None
    done: bool = True
    under_way: bool = False
    slowest: bool = False
    detail: str = ""


class ShownTimeline(Struct, frozen=True):
    """The time line of one task. `changes` is what its revision changed, and `asked_at_ns` when."""

    id: str
    name: str
    node: str
    state: str
    revision: int
    author: str
    asked_at_ns: int
    changes: Sequence[str]
    start: Sequence[ShownStep]
    stop: Sequence[ShownStep]


class TimelineReader:
    """Reads time lines from the tasks of one service, its revisions, and names by id."""

    def __init__(
        self,
        detail: ServiceDetail,
        tasks: Iterable[Task],
        revisions: Sequence[Revision],
        nodes: Mapping[str, str],
        networks: Mapping[str, str],
    ) -> None:
        self._name = ServiceName(detail.service.name, detail.revision.spec.mode.kind)
        self._tasks = sorted(tasks, key=lambda task: (task.meta.created_at_ns, task.id))
        self._before = dict(self._predecessors())
        self._history = {entry.revision.id: entry for entry in entries(detail, revisions, networks)}
        self._nodes = nodes

    def newest(self, count: int) -> list[Task]:
        """Return the tasks that were created last, newest first."""
        return self._tasks[: -count - 1 : -1]

    def read(self, task: Task, now_ns: int) -> ShownTimeline:
        """Return the time line of a task until now."""
        entry = self._history.get(task.revision_id)
        revision = entry.revision if entry is not None else Revision()
        container = revision.spec.task.container
        started = start_steps(task, has_files=bool(container.secrets or container.configs))
        begun_at_ns, why = self._cause(task, revision)
        created_ns = task.meta.created_at_ns
        took_ms = max(0, created_ns - begun_at_ns) // 1_000_000 if begun_at_ns else None
        first = ShownStep(_CREATED, begun_at_ns or created_ns, took_ms, detail=why)
        now_ms = (now_ns - created_ns) // 1_000_000
        return ShownTimeline(
            id=task.id,
            name=task_name(task, {task.service_id: self._name}),
            node=self._nodes.get(task.node_id, task.node_id),
            state=enum_text(task.status.state),
            revision=revision.number,
            author=revision.author,
            asked_at_ns=revision.meta.created_at_ns,
            changes=what_changed(entry) if entry is not None else (),
            start=_with_slowest([first, *(self._shown(task, revision, step, now_ms) for step in started)]),
            stop=_with_slowest([self._shown(task, revision, step, now_ms) for step in stop_steps(task)]),
        )

    def _cause(self, task: Task, revision: Revision) -> tuple[int, str]:
        """Say since when there was reason to create a task, and which. The time is 0 if it is unknown."""
        asked_at_ns, before = revision.meta.created_at_ns, self._before.get(task.id)
        entry = self._history.get(before.revision_id) if before is not None else None
        ended_at_ns = _ended_at_ns(before) if before is not None else 0
        updated = entry is None or entry.revision.restart_generation != revision.restart_generation
        if before is None or (updated and 0 < ended_at_ns < asked_at_ns):
            is_first = task.meta.created_at_ns - asked_at_ns < _FIRST_TASK_NS
            return (asked_at_ns if is_first else 0), ""
        if updated:
            return asked_at_ns, f"its turn in the update, to replace {short(before.id)}"
        if before.status.state in _ENDED_BY_ITSELF:
            return ended_at_ns, f"after {short(before.id)} ended ({enum_text(before.status.state)})"
        return 0, f"replaces {short(before.id)}"

    def _predecessors(self) -> Iterator[tuple[str, Task]]:
        """Yield the ids of tasks with the task that was in the same slot before."""
        latest = dict[tuple[int, str], Task]()
        for task in self._tasks:
            place = task.slot, task.node_id if self._name.kind.everywhere else ""
            if place in latest:
                yield task.id, latest[place]
            latest[place] = task

    def _shown(self, task: Task, revision: Revision, step: Step, now_ms: int) -> ShownStep:
        return ShownStep(
            step.stage.value,
            task.meta.created_at_ns + step.begin_ms * 1_000_000,
            step.took_ms(now_ms),
            step.done,
            step.end_ms is None,
            detail=self._detail(task, revision, step),
        )

    def _detail(self, task: Task, revision: Revision, step: Step) -> str:
        if not step.done:
            held_back = step.stage is Stage.RELEASED and step.end_ms is None
            return task.status.err or (task.status.message if held_back else "")
        match step.stage:
            case Stage.PLANNED:
                node = self._nodes.get(task.node_id, task.node_id)
                return f"{node}: {task.timeline.placement}" if task.timeline.placement else node
            case Stage.IMAGE:
                return revision.spec.task.container.image.partition("@")[0]
            case Stage.RELEASED if (before := self._before.get(task.id)) is not None and step.took_ms():
                if before.status.state in _ENDED_BY_ITSELF:
                    return "the delay before a restart"
                return f"until {short(before.id)} had stopped"
            case Stage.STOPPED:
                code = "" if task.status.exit_code is None else f"exit code {task.status.exit_code}"
                why = task.status.err or code if Stage.STARTED in task.timeline.reached_ms else ""
                return f"{enum_text(task.status.state)}: {why}" if why else enum_text(task.status.state)
            case _:
                return ""


def _ended_at_ns(task: Task) -> int:
    """Return when a task ended, 0 if it has not, or nobody knows."""
    ended_ms = task.timeline.reached_ms.get(Stage.STOPPED)
    return task.meta.created_at_ns + ended_ms * 1_000_000 if ended_ms is not None else 0


def _with_slowest(steps: Sequence[ShownStep]) -> list[ShownStep]:
    """Mark the step that took longest, if there are several."""
    longest_ms = max((step.took_ms or 0 for step in steps), default=0)
    slowest = next((step for step in steps if longest_ms and step.took_ms == longest_ms), None)
    return [replace(step, slowest=True) if step is slowest and len(steps) > 1 else step for step in steps]


def timelines_text(timelines: Iterable[ShownTimeline], now_ns: int) -> str:
    """Format time lines for people, one after another."""
    return "\n\n".join("\n".join(_lines(timeline, now_ns)) for timeline in timelines)


def _lines(timeline: ShownTimeline, now_ns: int) -> Iterator[str]:
    where = f" on {timeline.node}" if timeline.node else ""
    yield f"{timeline.name} ({short(timeline.id)}){where}: {timeline.state}"
    if timeline.revision:
        who = timeline.author or "unknown"
        what = "; ".join(timeline.changes)
        yield f"Revision {timeline.revision}, {ago(timeline.asked_at_ns, now_ns)} by {who}: {what}"
    yield ""
    rows = [
        (label, began, f"{took}  <- slowest" if step.slowest else took, detail)
        for step, (label, began, took, detail) in zip(
            (*timeline.start, *timeline.stop), step_rows(timeline), strict=True
        )
    ]
    yield table(("STEP", "BEGAN (UTC)", "TOOK", "DETAIL"), rows)
    if len(timeline.start) == 1 and timeline.node:
        yield "The other steps are not known: an earlier release started this task."


def step_rows(timeline: ShownTimeline) -> list[tuple[str, str, str, str]]:
    """Return for each step of the start, and then of the stop: its name, when it began, how long it took, and details."""
    stop = (_row(step, is_moment=number == 0) for number, step in enumerate(timeline.stop))
    return [*map(_row, timeline.start), *stop]


def _row(step: ShownStep, *, is_moment: bool = False) -> tuple[str, str, str, str]:
    """Format a step. The first one of a stop `is_moment`: until then the task ran."""
    label = _LABELS[step.step]
    if is_moment:
        label = "ended" if step.step == Stage.STOPPED else _LABELS[Stage.STOPPING]
    began = (date(step.begun_at_ns) or "")[11:23]
    took = "-" if step.took_ms is None or is_moment else elapsed_text(step.took_ms)
    took += " so far" if step.under_way else "" if step.done else ", not done"
    return label, began, took, step.detail
