"""`covey stats --since` says where its figures cover less than was asked for."""

from contextlib import nullcontext
from unittest.mock import AsyncMock, Mock

import pytest

from cli.app import run_command
from covey.errors import NotFound
from covey.wording.usage_history import SUM_NOTE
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
