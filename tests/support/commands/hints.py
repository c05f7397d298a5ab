"""Checks that the `covey` commands which a message names exist, with their flags."""

import re

import click

from cli.app import covey


def check_covey_commands(message: str) -> None:
    """Fail if `covey WORDS --FLAGS` in the message is not in the command tree."""
    for found in re.findall(r"\bcovey ((?:[a-z-][\w-]*|[A-Z:/]+)(?: [\w:/=-]+)*)", message):
        command: click.Command = covey
        words = found.split()
        while isinstance(command, click.Group) and words:
            below = command.get_command(click.Context(command), words.pop(0))
            assert below is not None, f"there is no `covey {found}`: {message}"
            command = below
        flags = {name for each in command.params for name in each.opts}
        assert {word for word in words if word.startswith("--")} <= flags, f"`covey {found}`: {message}"
