"""Each command of Docker, typed to `covey`, works or has a hint of its own, and hints name what exists."""

import re

import pytest

from cli.app import OK, USAGE, run_command
from cli.docker_words import INSTEAD
from tests.support.commands.hints import check_covey_commands
from tests.support.docker_api.docker_command import DOCKER_COMMANDS


@pytest.mark.parametrize("typed", DOCKER_COMMANDS)
def test_a_command_of_docker_works_or_has_its_own_hint(
    typed: str, capsys: pytest.CaptureFixture[str]
) -> None:
    if run_command([*typed.split(), "--help"]) != OK:
        refused = re.search("There is no `covey (.+?)`: ", capsys.readouterr().err)
        assert refused is not None
        assert refused[1].split()[-1] == typed.replace("container ls", "ps").split()[-1], (
            "the hint is about something else"
        )


@pytest.mark.parametrize("name", INSTEAD)
def test_hints_name_commands_and_flags_that_exist(name: str) -> None:
    check_covey_commands(INSTEAD[name])


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("status", "cluster status"),
        ("deploy -c compose.yaml shop", "stack deploy"),
        ("why web", "service why"),
        ("rollback shop", "stack rollback"),
        ("scale web=3", "service scale"),
        ("stack status shop", "stack services"),
        ("stack stop shop", "service stop"),
        ("secret rotate db-password", "secret update"),
        ("node drain w1", "node update --availability drain"),
    ],
)
def test_a_guessed_command_names_the_one_that_was_meant(
    typed: str, meant: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run_command(typed.split()) == USAGE
    assert f"`: use covey {meant} " in capsys.readouterr().err
