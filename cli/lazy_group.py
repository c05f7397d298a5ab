"""Lazy command groups: a command is imported only when it runs. Help and shell completion use a table of summaries."""

from collections.abc import Mapping
from importlib import import_module
from typing import Any, NamedTuple

import click

from .docker_compat import DockerCompatGroup


class LazyCommand(NamedTuple):
    """A command that is not imported yet. The summary is its `short_help`, and must fit on its line of 80 columns."""

    module: str  # of `cli.commands`
    summary: str


def imported(name: str, lazy: LazyCommand) -> click.Command:
    """Import a command."""
    command = getattr(import_module(f"cli.commands.{lazy.module}"), name.replace("-", "_"))
    assert isinstance(command, click.Command)
    command.short_help = lazy.summary
    return command


def summaries(lazy: Mapping[str, LazyCommand]) -> dict[str, click.Command]:
    """Return commands that have only what lists show of them."""
    return {name: click.Command(name, short_help=each.summary) for name, each in lazy.items()}


class LazyGroup(DockerCompatGroup):
    """A group that imports the commands of the table `lazy` only when they run."""

    def __init__(self, *args: Any, lazy: Mapping[str, LazyCommand] | None = None, **settings: Any) -> None:
        super().__init__(*args, **settings)
        self._lazy = lazy or {}
        self.commands.update(summaries(self._lazy))

    def find_command(self, ctx: click.Context, name: str) -> click.Command | None:
        """Return the command with this name."""
        lazy = self._lazy.get(name)
        return imported(name, lazy) if lazy else super().find_command(ctx, name)
