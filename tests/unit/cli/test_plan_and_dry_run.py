"""`--plan` and `--dry-run` mean the same, in every command that has one of them."""

import click
import pytest

from cli.app import covey
from tests.compat.surface.commands import tree

FLAGS = ("--plan", "--dry-run")
OPTIONS = {
    path: next((each for each in command.params if set(FLAGS) & set(each.opts)), None)
    for path, command in tree()
    # `unlock` and `dev exec` read unknown words themselves.
    if not isinstance(command, click.Group) and not command.context_settings.get("ignore_unknown_options")
}


def parsed(line: str) -> dict[str, object]:
    """The values that a command gets, after each group above it has passed its arguments on."""
    command: click.Command | None = covey
    context, words = None, line.split()[1:]
    while isinstance(command, click.Group):
        context = click.Context(command, context, command.name, **command.context_settings)
        _, command, words = command.resolve_command(context, words)
    assert command is not None
    return command.make_parser(click.Context(command, context, **command.context_settings)).parse_args(words)[
        0
    ]


@pytest.mark.parametrize("flag", FLAGS)
def test_every_command_takes_both_flags_or_neither(flag: str) -> None:
    assert {path for path, option in OPTIONS.items() if option} >= {"covey stack deploy", "covey compose up"}
    for path, option in OPTIONS.items():
        if option is None:
            with pytest.raises(click.UsageError, match=flag):
                parsed(f"{path} {flag}")
        else:
            assert parsed(f"{path} {flag}")[option.name or ""] is True, path


def test_the_other_flag_takes_true_and_false() -> None:
    assert parsed("covey stack deploy --dry-run=true")["planned"] is True
    assert "planned" not in parsed("covey stack deploy --dry-run=false")


def test_values_and_the_arguments_of_a_container_stay_as_they_are() -> None:
    values = parsed("covey service create --hostname --dry-run certbot renew --dry-run")
    assert values["hostname"] == "--dry-run"
    assert ("renew", "--dry-run") in values.values()
    assert "planned" not in values
