"""Tests the help and the usage errors of `covey dev`."""

import click
import pytest
from click.testing import CliRunner

from devcluster.commands import dev


@pytest.mark.parametrize("name", sorted(dev.commands))
def test_every_command_has_help_with_an_example(name: str) -> None:
    shown = CliRunner().invoke(dev, [name, "--help"])
    assert shown.exit_code == 0
    assert "Example:" in shown.output
    assert "--name" in shown.output


def test_all_commands_exist() -> None:
    assert set(dev.commands) == {
        "up",
        "down",
        "ls",
        "env",
        "ports",
        "exec",
        "kill",
        "start",
        "cut",
        "heal",
        "pause",
        "resume",
    }


@pytest.mark.root
@pytest.mark.parametrize(
    "argv",
    [
        ["up", "--name", "BAD"],
        ["up", "--managers", "0"],
        ["up", "--workers", "1000"],
        ["up", "--publish-range", "70000"],
        ["kill", "w1", "--name", "none-such"],
        ["down", "--name", "none-such"],
        ["env", "--name", "none-such"],
    ],
)
def test_invalid_input_gives_a_short_error(argv: list[str]) -> None:
    done = CliRunner().invoke(dev, argv)
    assert done.exit_code in (1, click.UsageError.exit_code)
    assert "Error: " in done.output
    assert done.exception is None or isinstance(done.exception, SystemExit)
