"""Decides which traces a commit completes: one for the start of a task, and one for its stop. Pure."""

from collections.abc import Iterator, Mapping

from msgspec import Struct

from covey.model.names import node_name, place_name
from covey.model.objects import Endpoint, Node, Revision, Task
from covey.model.services.timeline import Step, start_steps, stop_steps
from covey.model.states import EndpointState, TaskState
from manager.store.transaction import Change, Commit
from manager.store.view import BY_TASK, View
from manager.timeline import with_start_of_traffic


class Trace(Struct, frozen=True):
    """A trace: one span with `name` from the first step to the last, and one below it for each step.

    Steps count from `origin_ns`. `fault` says why the last one was not done.
    """

    name: str
    origin_ns: int
    steps: tuple[Step, ...]
    attributes: Mapping[str, str | int]
    fault: str = ""

    def at_ns(self, ms: int | None) -> int:
        """Return the UTC time of a moment of a step."""
        return self.origin_ns + (ms or 0) * 1_000_000


def traces_of(view: View, commit: Commit) -> Iterator[Trace]:
    """Yield the traces that a commit completes. It has been applied to `view`."""
    started = dict.fromkeys(id for change in commit.changes if (id := _started_task(view, change)))
    for task_id in started:
        if (task := view.get(Task, task_id)) is not None and not task.status.state.terminal:
            yield from _trace(view, "start", with_start_of_traffic(view, task))
    for change in commit.changes:
        match change.before, change.after:
            case Task() as before, Task() as after if _has_ended(after) and not _has_ended(before):
                if before.status.state < TaskState.RUNNING:
                    yield from _trace(view, "start", after)
                yield from _trace(view, "stop", after)
            case _:
                pass


def _has_ended(task: Task) -> bool:
    return task.status.state.terminal


def _started_task(view: View, change: Change) -> str:
    """Return the id of the task that a change has started: it gets connections, or runs and needs none."""
    match change.before, change.after:
        case Endpoint(state=EndpointState.JOINING), Endpoint(state=EndpointState.ACTIVE, task_id=task_id):
            return task_id
        case Task() as before, Task(status=status, id=id) if status.state is TaskState.RUNNING:
            is_new = before.status.state is not TaskState.RUNNING
            return id if is_new and not view.find(Endpoint, BY_TASK, id) else ""
        case _:
            return ""


def _trace(view: View, what: str, task: Task) -> Iterator[Trace]:
    revision = view.get(Revision, task.revision_id)
    if revision is None:
        return
    container = revision.spec.task.container
    has_files = bool(container.secrets or container.configs)
    steps = start_steps(task, has_files=has_files) if what == "start" else stop_steps(task)
    if not steps or steps[-1].end_ms in (None, steps[0].begin_ms):  # it goes on, or took no time
        return
    node = view.get(Node, task.node_id)
    name = f"{revision.spec.name}.{place_name(revision.spec.mode.kind, task)}"
    attributes: dict[str, str | int] = {
        "covey.service": revision.spec.name,
        "covey.task.name": name,
        "covey.task.id": task.id,
        "covey.node": task.node_id if node is None else node_name(node),
        "covey.revision": revision.number,
        "covey.author": revision.author,
        "covey.image": container.image,
    }
    fault = "" if steps[-1].done else task.status.err or task.status.state.name.lower()
    yield Trace(f"{what} {name}", task.meta.created_at_ns, tuple(steps), attributes, fault)
