"""`covey service maintenance on` changes only what it is given."""

from contextlib import nullcontext
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest

from cli.app import run_command
from covey.model.objects import Maintenance

COMMAND = "cli.commands.service.maintenance"


def test_a_second_call_keeps_what_it_does_not_give_and_says_who_is_admitted(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    service = Mock(maintenance=None)
    service.name = "web"

    async def store(_cluster: object, _id: str, asked: Maintenance) -> list[str]:
        service.maintenance = asked
        return []

    def on(*words: str) -> tuple[Maintenance, str]:
        assert run_command(["-H", "unix:///unused", "service", "maintenance", "on", *words, "web"]) == 0
        return service.maintenance, capsys.readouterr().out.strip().partition("its routes admit ")[2]

    cluster = Mock(get_service=AsyncMock(return_value=Mock(service=service)))
    monkeypatch.setattr(f"{COMMAND}.connect", Mock(return_value=nullcontext(cluster)))
    monkeypatch.setattr(f"{COMMAND}.set_maintenance", store)
    monkeypatch.setattr(f"{COMMAND}._confirm", AsyncMock())
    html, office, said = "<p>a\r\nb\n", ("192.0.2.7/32",), "only 192.0.2.7/32"
    (page := tmp_path / "closed.html").write_bytes(html.encode())
    assert on("--page", str(page)) == (Maintenance(page=html), "nobody")
    assert on("--allow-from", "192.0.2.7") == (Maintenance(page=html, allow_from=office), said)
    assert on("--message", "Soon") == on() == (Maintenance(message="Soon", allow_from=office), said)
    assert on("--allow-from", "none") == (Maintenance(message="Soon"), "nobody")
    assert on("--message", "") == (Maintenance(), "nobody")
