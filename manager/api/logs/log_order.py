"""Puts the lines that several agents send into the order of time. Pure.

Each agent sends the logs of its own tasks in this order, so the lines are merged: one goes out once no agent can send an
earlier one. An agent that is silent would hold up all others, so it is waited for only a moment: longer while it still
reads what its containers wrote in the past, and hardly at all once it follows them.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field
from heapq import merge

from covey import limits
from covey.v1.logs_pb2 import LogRecord

LOG_ORDER_WAIT_MS = 2_000  # how long a log reader waits for a node that may have earlier lines than others
LOG_ORDER_LIVE_WAIT_MS = 300  # the same once a node sends lines as they are written; agents look every 200 ms


@dataclass(slots=True)
class WaitingLines:
    """The lines of one agent that were not passed on yet, oldest first; they arrived at `arrived_ms`.

    `is_live`: it has sent all that was written before, and now follows. `finished`: it sends nothing more.
    """

    records: list[LogRecord] = field(default_factory=list[LogRecord])
    arrived_ms: int = 0
    is_live: bool = False
    finished: bool = False


def take_in_order(sources: Collection[WaitingLines], now_ms: int) -> list[LogRecord]:
    """Take out the lines before which no other one is expected."""
    filled = [each for each in sources if each.records]
    if not filled:
        return []
    waited_ms = now_ms - min(each.arrived_ms for each in filled)
    for silent in (each for each in sources if not each.records and not each.finished):
        if waited_ms < (LOG_ORDER_LIVE_WAIT_MS if silent.is_live else LOG_ORDER_WAIT_MS):
            return []
        silent.is_live = True  # or it is slow, and shall not hold up the others time and again
    # Not the last line's time: a line has the time of its beginning, but is sent at its end, or at the end of the log.
    newest_ns = [max(record.at_ns for record in each.records) for each in filled]
    until_ns = min(
        (at_ns for at_ns, each in zip(newest_ns, filled, strict=True) if not each.finished),
        default=max(newest_ns),
    )
    return list(merge(*(_take_until(each, until_ns) for each in filled), key=lambda record: record.at_ns))


def _take_until(source: WaitingLines, until_ns: int) -> list[LogRecord]:
    """Take out the lines up to a time. A line is not always later than the one before it: clocks are set back."""
    count = next(
        (n for n, record in enumerate(source.records) if record.at_ns > until_ns), len(source.records)
    )
    taken, source.records = source.records[:count], source.records[count:]
    return taken


def in_messages(records: Iterable[LogRecord]) -> Iterator[list[LogRecord]]:
    """Split lines into lists that fit into a message."""
    message, size = list[LogRecord](), 0
    for record in records:
        if message and size + len(record.data) > limits.container_log_batch_bytes:
            yield message
            message, size = [], 0
        message.append(record)
        size += len(record.data)
    if message:
        yield message
