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
        "slow",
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


@pytest.mark.root
@pytest.mark.parametrize(
    ("options", "error"),
    [
        ("", "give --delay, --loss or --rate"),
        ("--delay 75", "'75' is not a duration"),
        ("--delay 1h", "give 0 to 10000 ms"),
        ("--jitter 5ms", "at most the delay"),
        ("--loss nan", "give 0 to 100"),
        ("--loss much", "'much' is not a percentage"),
        ("--rate 2MB", "'2MB' is not a rate"),
        ("--rate 0kbit", "give 10kbit to 10gbit"),
    ],
)
def test_an_impossible_link_is_refused(options: str, error: str) -> None:
    assert error in CliRunner().invoke(dev, ["slow", "w1", "--name", "none-such", *options.split()]).output
