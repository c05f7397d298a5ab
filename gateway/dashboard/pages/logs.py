"""The logs of a service or a task: the page, and the stream of lines that `static/logs.js` adds to it."""

# shell: reads logs from a manager

import asyncio
from collections.abc import AsyncGenerator
from contextlib import aclosing

from covey import limits
from covey.client.cluster import ClusterClient
from covey.client.views import LogOptions
from covey.errors import InvalidArgument, NotFound, Unavailable
from covey.model.names import node_name
from covey.model.states import TaskState
from covey.wording.text import date, short

from ..log_lines import LineBuffer, ShownLine
from ..page import Html, Visit, url
from ..rendering import visible
from .service_view import ServiceView, visited_service

_BATCH_S = 0.2
_TAIL_MIN = 10
_STREAMS = ("", "stdout", "stderr")


def logs(visit: Visit) -> Html:
    """Show the frame for the lines. It stays when its task is removed, because somebody may be reading them."""
    _stream_of(visit)
    source = url(*visit.path, "lines", **{name: visit.query.get(name) for name in ("q", "stream", "run")})
    values = {"source": source, "lines_max": limits.dashboard_log_lines, "run": visit.number("run", 0)}
    try:
        view = visited_service(visit)
    except NotFound as error:
        if "task" not in visit.match:
            raise
        return Html("service/removed_task.html", message=str(error), **values)
    return Html("service/logs.html", view=view, task=view.visited_row(visit), **values)


async def lines(visit: Visit) -> AsyncGenerator[tuple[str, object], None]:
    """Yield `begin`, and then batches of `lines` and `warnings`. A slow browser misses lines, and delays nobody."""
    view, task_id, run = visited_service(visit), visit.match.get("task", ""), visit.number("run", 0)
    client, options = visit.client(), _options(visit, view)
    buffer, warnings = LineBuffer(visit.query.get("q", "")), list[str]()

    async def read() -> None:
        async with aclosing(
            client.logs(options, "" if task_id else view.detail.service.id, task_id)
        ) as records:
            async for record in records:
                if isinstance(record, str):
                    warnings[:] = [*warnings[-limits.dashboard_log_lines :], visible(record)]
                elif not run or ((task := view.tables.task.get(record.task_id)) and task.run == run):
                    buffer.add(record)

    if _has_yet_to_run(view, task_id):
        yield "begin", "The task does not run yet."
    while _has_yet_to_run(view, task_id):
        await asyncio.sleep(_BATCH_S)
        _check_connection(visit, client)
    reading = asyncio.create_task(read())
    try:
        yield "begin", f"Goes back up to {options.tail:,} lines{'' if task_id else ' in each task'}."
        ended = False
        while not ended:
            ended = bool((await asyncio.wait([reading], timeout=_BATCH_S))[0])
            _check_connection(visit, client)
            if warnings:
                told, warnings[:] = list(warnings), []
                yield "warnings", told
            if taken := buffer.take(last=ended):
                yield "lines", [_fields(view, line) for line in taken]
        reading.result()
    finally:
        reading.cancel()
        await asyncio.wait([reading])


def _has_yet_to_run(view: ServiceView, task_id: str) -> bool:
    """Managers would answer that such a task has no log, and not wait for one."""
    task = view.tables.task.get(task_id)
    return task is not None and task.status.state < TaskState.RUNNING


def _check_connection(visit: Visit, client: ClusterClient) -> None:
    if visit.client() is not client:
        raise Unavailable("the dashboard has connected to its manager again")


def _options(visit: Visit, view: ServiceView) -> LogOptions:
    """Divide the lines that are read among the tasks. Where most are left out, more are read."""
    tasks = 1 if "task" in visit.match else len(view.current) + len(view.past)
    chooses = visit.query.get("q", "").strip() or visit.number("run", 0)
    wanted = limits.dashboard_log_search_lines if chooses else limits.dashboard_log_lines
    tail, stream = max(wanted // max(tasks, 1), _TAIL_MIN), _stream_of(visit)
    return LogOptions(True, tail, no_stdout=stream == "stderr", no_stderr=stream == "stdout")


def _stream_of(visit: Visit) -> str:
    stream = visit.query.get("stream", "")
    if stream not in _STREAMS:
        raise InvalidArgument(f"stream: {stream!r} is neither stdout nor stderr")
    return stream


def _fields(view: ServiceView, line: ShownLine) -> dict[str, object]:
    task, node = view.tables.task.get(line.task_id), view.tables.node.get(line.node_id)
    return {
        "at": date(line.at_ns) or "",
        "task": view.task_name(task) if task else short(line.task_id),
        "where": f"{short(line.task_id)} on {node_name(node) if node else short(line.node_id)}",
        "link": url("tasks", line.task_id, "logs"),
        "colour": sum(line.node_id.encode()) % 6 if task is None or not task.slot else (task.slot - 1) % 6,
        "stderr": line.stderr,
        "text": line.text,
    }
