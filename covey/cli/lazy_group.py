"""Lazy command groups: a command is imported only when it runs. Help and shell completion use a table of summaries."""

from collections.abc import Mapping
from importlib import import_module
from typing import TYPE_CHECKING, Any, NamedTuple

import click

from .docker_compat import DockerCompatGroup

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem


class LazyCommand(NamedTuple):
    """A command that is not imported yet. A test compares the summary with the command's help."""

    module: str  # of `covey.cli.commands`
    summary: str


def imported(name: str, lazy: LazyCommand) -> click.Command:
    """Import a command."""
    command = getattr(import_module(f"covey.cli.commands.{lazy.module}"), name.replace("-", "_"))
    assert isinstance(command, click.Command)
    return command


def summaries(lazy: Mapping[str, LazyCommand]) -> dict[str, click.Command]:
    """Return commands that have only what lists show of them."""
    return {name: click.Command(name, help=each.summary) for name, each in lazy.items()}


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

    def listed(self, ctx: click.Context) -> dict[str, click.Command]:
        """Return the commands as lists show them: of lazy ones, only the summary."""
        return {name: self.commands[name] for name in self.list_commands(ctx)}

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the list of commands for the help."""
        _List(commands=self.listed(ctx)).format_commands(ctx, formatter)

    def shell_complete(self, ctx: click.Context, incomplete: str) -> "list[CompletionItem]":
        """Complete the name of a command, or an option of this group."""
        names = _List(commands=self.listed(ctx), add_help_option=False)
        options = click.Command.shell_complete(self, ctx, incomplete)
        return [*names.shell_complete(click.Context(names), incomplete), *options]


class _List(click.Group):
    """Commands in the order in which they are given."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(self.commands)
