"""A recovery that is confirmed at a prompt is carried out only if its plan is still the same."""

from types import SimpleNamespace

import click
import pytest
from msgspec.structs import replace

from cli.commands.node.recover import confirm_plan
from covey.derived.recovery_plan import RecoveryPlan, RecoveryStep

STEP = RecoveryStep("db", "1", ("db.1:aa",), node_id="a", node_name="a")


async def no_lines(_services: object) -> list[str]:
    return []


def confirm(present: RecoveryStep, monkeypatch: pytest.MonkeyPatch) -> bool:
    async def ask() -> RecoveryPlan:
        return RecoveryPlan("w1", steps=(present,))

    monkeypatch.setattr("cli.commands.node.recover.is_terminal", lambda _: True)
    monkeypatch.setattr("click.confirm", lambda *_, **__: True)
    restarts = SimpleNamespace(plan=no_lines, begin_now=lambda _: None)
    return confirm_plan(RecoveryPlan("w1", steps=(STEP,)), ask, restarts, yes=False, planned=False)


def test_another_node_is_the_same_plan(monkeypatch: pytest.MonkeyPatch) -> None:
    assert confirm(replace(STEP, node_id="b", node_name="b"), monkeypatch)


def test_a_newer_backup_is_shown_and_not_restored(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(click.ClickException, match="the plan has changed"):
        confirm(replace(STEP, backups=("db.1:bb",)), monkeypatch)
    assert "db.1:bb" in capsys.readouterr().out
