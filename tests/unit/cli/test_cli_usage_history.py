"""`covey stats --since` says where its figures cover less than was asked for."""

from contextlib import nullcontext
from unittest.mock import AsyncMock, Mock

import pytest

from cli.app import run_command
from covey.errors import NotFound
from covey.wording.usage_history import SUM_NOTE, range_notes
from tests.support.monitoring.dashboard_pages import START, NodesWithUsage, node

STATS = "cli.commands.container.stats"


@pytest.mark.parametrize("form", ["table", "{{.Total}}", "json"])
@pytest.mark.parametrize("services", [(), ("web",)])
def test_notes_say_what_is_missing_in_each_format(
    form: str, services: tuple[str, ...], monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster = Mock(
        nodes=AsyncMock(return_value=[node("a"), node("b")]), get_service=AsyncMock(side_effect=NotFound(""))
    )
    monkeypatch.setattr(f"{STATS}.open_manager", Mock(return_value=nullcontext(NodesWithUsage())))
    monkeypatch.setattr(f"{STATS}.ClusterClient", Mock(return_value=cluster))
    monkeypatch.setattr(f"{STATS}.time", Mock(time_ns=lambda: (START + 599) * 10**9))
    words = ["-H", "unix:///unused", "stats", "--since", "1h", "--format", form, *services]
    assert run_command(words) == 0
    assert capsys.readouterr().err.splitlines() == [
        *["Note: nothing is recorded in this range before 2024-10-04 00:00"] * (form != "json"),
        *[f"Note: {SUM_NOTE}"] * (form != "json"),
        "Note: node a has no figures from 2024-10-04 00:02 to 2024-10-04 00:05",
    ]


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("stats --until 1h", "add --since"),
        ("stats --since 1h --until 2h", "--until '2h' is not after --since '1h'"),
        ("stats --since 1h --until noon", "'noon' is not a time"),
        ("route logs --since 2999-01-01", "is in the future"),
    ],
)
def test_a_range_that_makes_no_sense_is_refused(
    words: str, said: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run_command(["-H", "unix:///unused", *words.split()]) != 0
    assert said in capsys.readouterr().err


@pytest.mark.parametrize(
    ("since_s", "until_s", "now_s", "end"),
    [(50, 130, 130, "now"), (0, 125, 999, "2024-10-04 00:03"), (0, 179, 999, ""), (10, 130, 130, "")],
)
def test_a_note_names_a_range_that_whole_steps_make_much_longer(
    since_s: int, until_s: int, now_s: int, end: str
) -> None:
    total = Mock(start_s=START, end_s=START + 180, step_s=60)
    said = f"the figures are from 2024-10-04 00:00 to {end}, because the history has steps of 1 minute"
    assert list(range_notes(total, START + since_s, START + until_s, START + now_s)) == [said] * bool(end)
