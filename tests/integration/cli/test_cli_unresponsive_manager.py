"""Tests that a command ends if the manager accepts connections, but does not respond."""

import socket
from tempfile import TemporaryDirectory

import pytest

from cli.app import UNREACHABLE, run_command
from covey import limits
from tests.support.runs.leftovers import prefix


def test_a_manager_that_does_not_respond(
    monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(limits, "connect_timeout_ms", 50)
    with (
        TemporaryDirectory(prefix=f"{prefix()}-clihung-") as folder,
        socket.socket(socket.AF_UNIX) as manager,
    ):
        manager.bind(f"{folder}/manager.sock")
        manager.listen()
        code = run_command(["--host", f"unix://{folder}/covey.sock", "cluster", "status"])
    assert code == UNREACHABLE
    assert "manager.sock: it accepts connections, but does not respond" in capfd.readouterr().err
