"""Lines of several nodes come in the order of time, and no silent node holds them up for long."""

from covey import limits
from covey.v1.logs_pb2 import LogRecord
from manager.api.logs.log_order import (
    LOG_ORDER_LIVE_WAIT_MS,
    LOG_ORDER_WAIT_MS,
    WaitingLines,
    in_messages,
    take_in_order,
)


def lines(*times: int, **state: bool) -> WaitingLines:
    return WaitingLines([LogRecord(at_ns=time) for time in times], **state)


def taken(*sources: WaitingLines, now_ms: int = 0) -> list[int]:
    return [record.at_ns for record in take_in_order(sources, now_ms)]


def test_a_line_waits_for_earlier_ones_of_other_nodes() -> None:
    one, other = lines(1, 4, 9), lines(2, 3, 5)
    assert taken(one, other) == [1, 2, 3, 4, 5]
    assert taken(one, other) == [], "the other node may still send 6"
    other.records = [LogRecord(at_ns=6), LogRecord(at_ns=12)]
    assert taken(one, other) == [6, 9]
    one.finished = True
    assert taken(one, other) == [12]


def test_a_silent_node_is_waited_for_once_and_not_for_long() -> None:
    one, silent = lines(1), lines()
    assert taken(one, silent, now_ms=LOG_ORDER_WAIT_MS - 1) == []
    assert taken(one, silent, now_ms=LOG_ORDER_WAIT_MS) == [1]
    one.records = [LogRecord(at_ns=2)]
    assert taken(one, silent, now_ms=LOG_ORDER_LIVE_WAIT_MS) == [2]


def test_a_node_that_follows_its_containers_holds_up_nobody() -> None:
    one = lines(1)
    assert taken(one, lines(is_live=True), now_ms=LOG_ORDER_LIVE_WAIT_MS) == [1]
    assert taken(lines(1), lines(finished=True)) == [1]


def test_the_parts_of_a_line_stay_together() -> None:
    long = WaitingLines([LogRecord(at_ns=5, data=part, partial=part == b"a") for part in (b"a", b"b")])
    other = WaitingLines([LogRecord(at_ns=5, data=b"x")])
    assert [record.data for record in take_in_order([long, other], 0)] == [b"a", b"b", b"x"]


def test_messages_are_not_too_large() -> None:
    half = LogRecord(data=b"x" * (limits.container_log_batch_bytes // 2))
    assert [len(each) for each in in_messages([half] * 5)] == [2, 2, 1]
    assert list(in_messages([])) == []


def test_a_log_whose_last_line_is_not_its_newest_is_passed_on() -> None:
    """A program prints "Applying..." without a newline, and then a traceback on stderr."""
    records = [LogRecord(at_ns=at_ns) for at_ns in (5, 6, 1)]
    for finished in (False, True):
        assert take_in_order([WaitingLines(list(records), finished=finished)], 0) == records
