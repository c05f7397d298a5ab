"""What to ask an agent for, so that a reader who follows gets each line once. Pure.

A `LogPosition` says how far the reader has got in a task's log. Agents mark every line with a cursor, which is exact.
Older ones do not; for their lines the time has to do.
"""

from collections.abc import Iterable, MutableMapping

from covey.v1.dispatcher_pb2 import LogOptions
from covey.v1.logs_pb2 import LogPosition, LogRecord


def advance(positions: MutableMapping[str, LogPosition], records: Iterable[LogRecord]) -> list[LogPosition]:
    """Move the positions past lines that are passed on, and take the cursors out of those. Return the new positions."""
    moved = dict[str, LogPosition]()
    for record in records:
        position = moved[record.task_id] = positions[record.task_id]
        position.cursor, position.after_ns = record.cursor, max(position.after_ns, record.at_ns)
        record.ClearField("cursor")
    return list(moved.values())


def selection(options: LogOptions, position: LogPosition) -> tuple[int, int]:
    """Return `tail` and `since_ns` for the rest of a task's log."""
    if position.cursor:
        return 0, options.since_ns  # an agent that knows no cursors then repeats nothing
    if position.HasField("after_ns"):
        return -1, max(options.since_ns, position.after_ns + 1)
    return options.tail if options.HasField("tail") else -1, options.since_ns
