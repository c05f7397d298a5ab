"""Reads the logs of containers for one reader: what is there, ordered by time, and then new lines."""

# shell: reads logs in threads

import asyncio
import heapq
from collections.abc import AsyncGenerator, Callable, Iterator, Mapping, Sequence, Set
from contextlib import ExitStack, aclosing, closing, contextmanager
from functools import partial
from itertools import islice
from pathlib import Path
from typing import TypeVar

from msgspec.structs import replace

from agent.session.messages import LogSelection
from covey import limits
from covey.io.own_thread import run_to_end
from covey.io.thread_lanes import Lane, in_lane
from covey.v1.containers_pb2 import LogLines
from covey.v1.logs_pb2 import LOG_STREAM_STDERR, LOG_STREAM_STDOUT, PublishLogsRequest

from .lines import OutputLine
from .log_files import PAUSE, LogFiles

CONTAINER_LOG_BATCH_RECORDS = 1024
CONTAINER_LOG_FOLLOW_MS = 200

_READERS = Lane("log-reader", 1)  # parsing holds the GIL, so more threads would only slow down the event loop

T = TypeVar("T")
M = TypeVar("M", PublishLogsRequest, LogLines)
TaggedLine = tuple[OutputLine, str]
"""A line, and the id of its task."""


async def read_logs(
    paths: Mapping[str, Path], options: LogSelection, ended: Callable[[str], bool]
) -> AsyncGenerator[Sequence[TaggedLine], None]:
    """Open the logs of some tasks, and yield what `read_files` does."""
    with open_logs(paths, options, {}) as files:
        async with aclosing(read_files(files, ended, follow=options.follow)) as batches:
            async for batch in batches:
                yield batch


async def read_runs(
    paths: Mapping[str, Path], options: LogSelection, ended: Callable[[str], bool]
) -> AsyncGenerator[Sequence[TaggedLine], None]:
    """As `read_logs` for tasks that have run one after another, the oldest first. The tail is that of all together."""
    for task_id, tail in await _tails(paths, options):
        async with aclosing(
            read_logs({task_id: paths[task_id]}, replace(options, tail=tail), ended)
        ) as batches:
            async for batch in batches:
                yield batch


async def _turn(work: Callable[[], T]) -> T:
    with in_lane(_READERS):
        return await run_to_end(work)


async def _tails(paths: Mapping[str, Path], options: LogSelection) -> list[tuple[str, int | None]]:
    """Share out the tail: the tasks that have lines of it, each with their number."""
    left, found = options.tail, list[tuple[str, int | None]]()
    for task_id in reversed(list(paths)):
        found.append((task_id, left))
        if left is not None and left >= 0 and len(found) < len(paths):
            with closing(LogFiles(paths[task_id], replace(options, tail=left))) as files:
                history = _merged({task_id: files})
                while (batch := await _turn(partial(_batch, history))) is not None:
                    left -= sum(not line.partial for line, _ in batch)
            if left <= 0:
                break
    return found[::-1]


@contextmanager
def open_logs(
    paths: Mapping[str, Path], options: LogSelection, cursors: Mapping[str, bytes]
) -> Iterator[dict[str, LogFiles]]:
    """Open the logs of some tasks. Those with a cursor go on after it."""
    with ExitStack() as stack:
        yield {
            task_id: stack.enter_context(closing(LogFiles(path, options, cursors.get(task_id, b""))))
            for task_id, path in paths.items()
        }


async def read_files(
    files: dict[str, LogFiles], ended: Callable[[str], bool], *, follow: bool
) -> AsyncGenerator[Sequence[TaggedLine], None]:
    """Yield the selected lines of the tasks with these logs, in batches that fit into a message.

    With `follow`, an empty batch comes after the history, and this ends once all tasks have `ended`.
    """
    history = _merged(files)
    while (batch := await _turn(partial(_batch, history))) is not None:
        for part in _parts(batch):
            yield part
    if follow:
        yield ()
    waited = False
    while follow and files:
        over = {task_id for task_id in files if ended(task_id)}
        flushed = set(files) if waited else over
        waited = False
        batch = await _turn(partial(_appended, files, flushed))
        for part in _parts(batch):
            yield part
        if batch or any(each.may_have_more for each in files.values()):
            continue
        for task_id in over:  # it had ended before its file was read to the end
            files.pop(task_id).close()
        await asyncio.sleep(CONTAINER_LOG_FOLLOW_MS / 1000)
        waited = True


def with_records(message: M, batch: Sequence[TaggedLine], node_id: str) -> M:
    """Add lines to a message, and return it. Records that are made outside it would be copied."""
    add = message.records.add
    for (at_ns, stderr, data, is_partial, cursor), task_id in batch:
        add(
            task_id=task_id,
            node_id=node_id,
            at_ns=at_ns,
            stream=LOG_STREAM_STDERR if stderr else LOG_STREAM_STDOUT,
            data=data,
            partial=is_partial,
            cursor=cursor,
        )
    return message


def _merged(files: dict[str, LogFiles]) -> Iterator[TaggedLine]:
    """The histories of all files, merged by time."""

    def tagged(task_id: str) -> Iterator[TaggedLine]:
        return ((record, task_id) for record in files[task_id].history_in_turns())

    return heapq.merge(*map(tagged, files), key=_time)


def _appended(files: dict[str, LogFiles], flushed: Set[str]) -> list[TaggedLine]:
    """What is new in all files, ordered by time. Of tasks in `flushed`, lines without an end are returned, too."""
    new = [[(record, task_id) for record in files[task_id].appended(task_id in flushed)] for task_id in files]
    return list(heapq.merge(*new, key=_time))  # which keeps the order within a log, as cursors need it


def _time(tagged: TaggedLine) -> int:
    """The order of lines. Those with the same time, such as the parts of a long one, stay as they were."""
    return tagged[0].at_ns


def _parts(batch: Sequence[TaggedLine]) -> Iterator[Sequence[TaggedLine]]:
    """Split a batch into parts that fit into a message, however long the lines are."""
    first, size = 0, 0
    for place, (record, _) in enumerate(batch):
        if size and size + len(record.data) > limits.container_log_batch_bytes:
            yield batch[first:place]
            first, size = place, 0
        size += len(record.data)
    if batch:
        yield batch[first:]


def _batch(records: Iterator[TaggedLine]) -> list[TaggedLine] | None:
    """The next records, up to a pause, a number or a size; None at the end."""
    batch: list[TaggedLine] = []
    size = 0
    for each in islice(records, CONTAINER_LOG_BATCH_RECORDS):
        if each[0] is PAUSE:
            return batch
        batch.append(each)
        size += len(each[0].data)
        if size >= limits.container_log_batch_bytes:
            break
    return batch or None
