"""What the tasks of a service use, or one task, as plots. Pure, but for the recorder."""

from collections.abc import Awaitable, Callable, Sequence

from covey import limits
from covey.client.usage import TaskUsage
from covey.model.objects import Task
from covey.model.quantity import memory_size
from covey.model.services.autoscaling import CPU, MEMORY, targets_of
from covey.model.states import TaskState
from covey.wording.usage import usage_cells

from ...read_model import StateTables
from ..charts import PlotLine, TimeAxis, plot
from ..page import Html, Visit
from .service_view import visited_service
from .states import tasks_of
from .usage_history import service_usage

_COLOURS = 6
_TASKS = 2 * _COLOURS  # on one page; the second half is dashed
_SHORTEST_NS = 60_000_000_000


def usage(visit: Visit) -> Html | Awaitable[Html]:
    """Show the processor and the memory of tasks as they are now; with a `range`, the history of the service."""
    if visit.query.get("range") and "task" not in visit.match:
        return service_usage(visit)
    view, task_id = visited_service(visit), visit.match.get("task", "")
    service_id, spec = view.detail.service.id, view.detail.stable.spec
    paged = visit.paged(_running(visit.tables, service_id, task_id), _TASKS)
    recording = visit.usage.recording(
        f"{task_id or service_id} {paged.number}",
        lambda tables: _running(tables, service_id, task_id)[paged.first - 1 :][:_TASKS],
    )
    moments = [
        each for each in recording.moments if each.at_ns > visit.now_ns - limits.dashboard_usage_s * 10**9
    ]
    end_ns = moments[-1].at_ns if moments else visit.now_ns
    axis = TimeAxis(min(moments[0].at_ns if moments else end_ns, end_ns - _SHORTEST_NS), end_ns)
    styles = {task.id: _line_style(n) for n, task in enumerate(paged.rows)}
    names = {id: figures.name for moment in moments for id, figures in moment.tasks.items()}

    def lines(value: Callable[[TaskUsage], float]) -> list[PlotLine]:
        return [
            PlotLine(
                name,
                styles.get(id, "ended"),
                [(each.at_ns, value(each.tasks[id])) for each in moments if id in each.tasks],
            )
            for id, name in names.items()
        ]

    row = view.visited_row(visit)
    most = (row.revision.spec if row else spec).task.resources.limits
    targets = {target.metric: target.amount for target in targets_of(spec)}
    cpu_levels = (("limit", most.nano_cpus / 1e7), ("target", targets.get(CPU, 0) / 1e7))
    memory_levels = (("limit", most.memory_bytes), ("target", targets.get(MEMORY, 0)))
    now = moments[-1].tasks if moments else {}
    return Html(
        "service/usage.html",
        view=view,
        task=row,
        paged=paged,
        problems=recording.problems,
        processor=plot(lines(lambda each: each.cpu_percent), axis, cpu_levels, lambda value: f"{value:g}%"),
        memory=plot(lines(lambda each: each.memory_bytes), axis, memory_levels, memory_size, binary=True),
        rows=[
            (each, styles[id], usage_cells(now[id]) if id in now else ())
            for each in view.shown(paged.rows)
            if (id := each.task.id)
        ],
    )


def _running(tables: StateTables, service_id: str, task_id: str) -> Sequence[Task]:
    tasks = (task for task in tasks_of(tables, service_id) if task.desired_state.wants_up)
    running = (task for task in tasks if task.status.state is TaskState.RUNNING and task_id in ("", task.id))
    return sorted(running, key=lambda task: (task.canary, task.slot, task.node_id, task.id))


def _line_style(number: int) -> str:
    colour = f"c{number % _COLOURS}"
    return f"{colour} dashed" if number >= _COLOURS else colour
