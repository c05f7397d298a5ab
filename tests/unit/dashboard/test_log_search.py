"""A search of a log finds what its download has, in the times that were typed."""

import asyncio
import dataclasses
from collections.abc import AsyncGenerator
from datetime import UTC, datetime
from typing import Any

import pytest

from covey import limits
from covey.client.views import LogLine, LogOptions
from covey.model.quantity import ago
from covey.model.states import TaskState
from gateway.dashboard.log_lines import ShownLine, last_words
from gateway.dashboard.page import SeeOther
from gateway.dashboard.pages import logs
from gateway.dashboard.typed_times import time_range
from tests.support.monitoring.dashboard_pages import html_of, tables_with, task, visit_of

SECOND = 10**9


def at_ns(text: str) -> int:
    return int(datetime.fromisoformat(text).replace(tzinfo=UTC).timestamp()) * SECOND


NOW = at_ns("2030-01-31 22:30")


class Manager:
    """Each of many tasks has the same lines."""

    def __init__(self, *lines: bytes) -> None:
        self.lines = lines

    async def logs(self, options: LogOptions, *_: str) -> AsyncGenerator[LogLine, None]:
        for line in self.lines[-options.tail :] if options.tail >= 0 else self.lines:
            for first in range(0, len(line), 16_384):
                yield LogLine("t0", "n", NOW, False, line[first : first + 16_384], first + 16_384 < len(line))


def visit_with(*lines: bytes, **query: str) -> Any:
    manager: Any = Manager(*lines)
    visit = visit_of(
        tables_with([task(TaskState.RUNNING, slot=n) for n in range(50)]), {"name": "web"}, **query
    )
    return dataclasses.replace(visit, client=lambda: manager, now_ns=NOW, path=("services", "web", "logs"))


def search(visit: Any) -> tuple[list[str], str, list[str]]:
    """Return the lines of the page, its last word on how far it got, and the lines of the download."""

    async def read() -> tuple[list[str], str, list[str]]:
        events: list[Any] = [each async for each in logs.lines(visit)]
        saved = "".join([part async for part in logs.download(visit)[1]])
        shown = [line["text"] for name, lines in events if name == "lines" for line in lines]
        return shown, events[-1][1], [line.partition(" | ")[2] for line in saved.splitlines()]

    return asyncio.run(read())


@pytest.mark.parametrize("since", ["", "1h"])
def test_a_search_reads_the_whole_log(since: str) -> None:
    visit = visit_with(b"marker", *[b"noise"] * 2_500, q="MARKER", since=since)
    assert search(visit) == (["marker"], "Searched 2,501 lines.", ["marker"])


def test_a_search_says_if_it_has_more_matches_than_a_page_keeps() -> None:
    _, reach, saved = search(visit_with(*[b"noise"] * 2_001, q="noise"))
    assert (reach, len(saved)) == ("Searched 2,001 lines. Download has all 2,001.", 2_001)


@pytest.mark.parametrize("place", [0, 4_093, 50_000, limits.dashboard_log_searched_line_bytes - 6])
def test_a_word_far_into_a_line_is_found_and_shown(place: int) -> None:
    (shown,), _, (saved,) = search(visit_with(b"x" * place + b"needle" + b"y" * 5_000, q="needle"))
    assert all("needle" in each for each in (shown, saved))
    assert len(shown) < limits.dashboard_log_line_bytes + 20


def test_the_button_download_takes_the_fields_of_the_form() -> None:
    assert 'id="download" form="search"' in html_of(logs.logs, visit_with())
    answer = logs.logs(visit_with(q="a b", since="22:25", download="1"))
    assert answer == SeeOther("services/web/logs/download?q=a+b&since=22%3A25")


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("22:25", "2030-01-31 22:25"),
        ("7:05", "2030-01-31 07:05"),
        ("22:25:03.000", "2030-01-31 22:25:03"),
        ("01-30 23:10", "2030-01-30 23:10"),
        ("12-31 23:10", "2029-12-31 23:10"),
        ("2030-01-30 12:00:01.000", "2030-01-30 12:00:01"),
        ("2030-01-30T12:00:00Z", "2030-01-30 12:00"),
        ("10m", "2030-01-31 22:20"),
        ("2d", "2030-01-29 22:30"),
        ("1896091200", "2030-01-31 12:00"),
        *(
            (ago(at_ns(f"2030-01-{each}"), NOW), f"2030-01-{each}")
            for each in ("31 22:29:30", "31 22:25", "31 17:30", "21 22:30")
        ),
    ],
)
def test_times_are_typed_as_pages_show_them(typed: str, meant: str) -> None:
    assert time_range({"since": typed}, NOW) == (at_ns(meant), 0, {})


def test_until_includes_the_line_whose_time_was_typed() -> None:
    assert time_range({"until": "22:25:00.123"}, NOW).until_ns == at_ns("2030-01-31 22:25") + 123_999_999


@pytest.mark.parametrize(
    ("field", "query", "words"),
    [
        *(
            ("since", {"since": each}, "is not a time")
            for each in ("10", "soon", "25:00", "02-30 10:00", "99999d")
        ),
        ("until", {"until": "9999-01-01", "download": "1"}, "is not a time"),
        ("since", {"since": "23:00"}, "is in the future"),
        ("until", {"since": "1m", "until": "2m"}, "swap them"),
    ],
)
def test_a_wrong_time_gets_a_message_beside_its_field(field: str, query: dict[str, str], words: str) -> None:
    text = html_of(logs.logs, visit_with(q="kept", **query))
    assert words in text.split(f'<p id="{field}-fault"')[1].split("</p>")[0]
    assert all(f'value="{each}"' in text for each in ("kept", query[field]))
    assert 'id="log-lines"' not in text


def test_the_last_words_of_a_task_are_those_that_came_last() -> None:
    def words(*lines: tuple[float, bool, str]) -> list[str]:
        return last_words([ShownLine("t", "n", int(at_s * SECOND), *rest) for at_s, *rest in lines])

    assert words((0, True, "warning"), (30, False, "panic"), (30, False, " ")) == ["panic"]
    assert words((5, True, "trace"), (5, True, "error"), (5.1, False, "flushed")) == ["error", "flushed"]
    assert words() == []


@pytest.mark.parametrize("days", [21, 90, 3 * 365])
def test_long_ages_can_be_typed_as_pages_show_them(days: int) -> None:
    then_ns = NOW - days * 86_400 * 10**9
    assert time_range({"since": ago(then_ns, NOW)}, NOW) == (then_ns, 0, {})
