"""The logs of a service or a task: the page, the stream of lines that `static/logs.js` adds to it, and the download."""

# shell: reads logs from a manager

import asyncio
from collections.abc import AsyncGenerator, Iterable
from contextlib import aclosing

from msgspec.structs import replace

from covey import limits
from covey.client.cluster import ClusterClient
from covey.client.views import LogLine, LogOptions
from covey.errors import InvalidArgument, NotFound, Unavailable
from covey.model.names import node_name
from covey.model.quantity import plural
from covey.model.states import TaskState
from covey.wording.text import date, short

from ..log_lines import LineBuffer, ShownLine, visible
from ..page import Html, SeeOther, Visit, url
from ..typed_times import time_range
from .service_view import ServiceView, visited_service

_BATCH_S = 0.2
_TAIL_MIN = 10
_STREAMS = ("", "stdout", "stderr")
_CHOICES = ("q", "stream", "run", "since", "until")


def logs(visit: Visit) -> Html | SeeOther:
    """Show the frame for the lines. It stays when its task is removed, because somebody may be reading them."""
    _stream_of(visit)
    faults = time_range(visit.query, visit.now_ns).faults
    chosen = {name: visit.query.get(name) for name in _CHOICES}
    if "download" in visit.query and not faults:  # a button of the form, so it has what was just typed
        return SeeOther(url(*visit.path, "download", **chosen))
    values = {
        "source": url(*visit.path, "lines", **chosen),
        "faults": faults,
        "lines_max": limits.dashboard_log_lines,
        "run": visit.number("run", 0),
    }
    try:
        view = visited_service(visit)
    except NotFound as error:
        if "task" not in visit.match:
            raise
        return Html("service/removed_task.html", message=str(error), **values)
    return Html("service/logs.html", view=view, task=view.visited_row(visit), **values)


async def lines(visit: Visit) -> AsyncGenerator[tuple[str, object], None]:
    """Yield `begin`, and then batches of `lines` and `warnings`, and how far a search has got as `reach`.

    A slow browser misses lines, and delays nobody.
    """
    view, task_id = visited_service(visit), visit.match.get("task", "")
    client, options = visit.client(), _options(visit, view)
    buffer, warnings = LineBuffer(visit.query.get("q", "")), list[str]()

    async def read() -> None:
        async with aclosing(_records(visit, view, options)) as records:
            async for record in records:
                if isinstance(record, str):
                    warnings[:] = [*warnings[-limits.dashboard_log_lines :], visible(record)]
                else:
                    buffer.add(record)

    if _has_yet_to_run(view, task_id):
        yield "begin", "The task is not running yet."
    while _has_yet_to_run(view, task_id):
        await asyncio.sleep(_BATCH_S)
        _check_connection(visit, client)
    reading = asyncio.create_task(read())
    try:
        reach = f"Goes back up to {options.tail:,} lines{'' if task_id else ' in each task'}."
        reach = reach if options.tail >= 0 else "Reading…"
        yield "begin", reach
        ended = False
        while not ended:
            ended = bool((await asyncio.wait([reading], timeout=_BATCH_S))[0])
            _check_connection(visit, client)
            if warnings:
                told, warnings[:] = list(warnings), []
                yield "warnings", told
            if taken := buffer.take(last=ended):
                yield "lines", [_fields(view, line) for line in taken]
            if options.tail < 0 and reach != (reach := _progress(buffer, ended=ended)):
                yield "reach", reach
        reading.result()
    finally:
        reading.cancel()
        await asyncio.wait([reading])


def _progress(buffer: LineBuffer, *, ended: bool) -> str:
    """Say how much of a whole log was read. Nothing tells where the old lines end and the new ones begin."""
    read = f"Searched {buffer.read:,} {plural(buffer.read, 'line')}{'' if ended else ' so far'}."
    return (
        f"{read} Download has all {buffer.matched:,}."
        if buffer.matched > limits.dashboard_log_lines
        else read
    )


def download(visit: Visit) -> tuple[str, AsyncGenerator[str, None]]:
    """Return all lines that the page has chosen, however many, as a file."""
    view = visited_service(visit)
    row, buffer = (
        view.visited_row(visit),
        LineBuffer(visit.query.get("q", ""), limits.dashboard_log_searched_line_bytes),
    )
    options = replace(_options(visit, view), follow=False, tail=-1)

    def text(found: Iterable[ShownLine]) -> str:
        return "".join("{at} {task} {where} | {text}\n".format_map(_fields(view, line)) for line in found)

    async def parts() -> AsyncGenerator[str, None]:
        async with aclosing(_records(visit, view, options)) as records:
            async for record in records:
                if isinstance(record, str):
                    yield f"Warning: {visible(record)}\n"
                else:
                    buffer.add(record)
                    yield text(buffer.take_finished())
        yield text(buffer.take(last=True))

    return f"{row.name if row else view.name}.log", parts()


async def _records(
    visit: Visit, view: ServiceView, options: LogOptions
) -> AsyncGenerator[LogLine | str, None]:
    """Yield warnings, and the records of the chosen run and time."""
    task_id, run, (_, until_ns) = visit.match.get("task", ""), visit.number("run", 0), _time_range(visit)
    service_id = "" if task_id else view.detail.service.id
    async with aclosing(visit.client().logs(options, service_id, task_id)) as records:
        async for record in records:
            if isinstance(record, str) or (
                not 0 < until_ns < record.at_ns
                and (not run or ((task := view.tables.task.get(record.task_id)) and task.run == run))
            ):
                yield record


def _time_range(visit: Visit) -> tuple[int, int]:
    """Return `since` and `until`, or 0 for each that is not given."""
    begin_ns, end_ns, faults = time_range(visit.query, visit.now_ns)
    if faults:
        raise InvalidArgument("; ".join(f"{name}: {fault}" for name, fault in faults.items()))
    return begin_ns, end_ns


def _has_yet_to_run(view: ServiceView, task_id: str) -> bool:
    """Managers would answer that such a task has no log, and not wait for one."""
    task = view.tables.task.get(task_id)
    return task is not None and task.status.state < TaskState.RUNNING


def _check_connection(visit: Visit, client: ClusterClient) -> None:
    if visit.client() is not client:
        raise Unavailable("the dashboard has connected to its manager again")


def _options(visit: Visit, view: ServiceView) -> LogOptions:
    """Divide the lines that are read among the tasks. A search, or a choice of a run or an end, reads them all."""
    tasks = 1 if "task" in visit.match else len(view.current) + len(view.past)
    chooses = visit.query.get("q", "").strip() or visit.number("run", 0)
    tail, stream = max(limits.dashboard_log_lines // max(tasks, 1), _TAIL_MIN), _stream_of(visit)
    begin_ns, end_ns = _time_range(visit)
    follow, tail = not 0 < end_ns <= visit.now_ns, -1 if chooses or end_ns else tail
    return LogOptions(follow, tail, begin_ns, no_stdout=stream == "stderr", no_stderr=stream == "stdout")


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
