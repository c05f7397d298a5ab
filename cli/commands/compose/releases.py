"""`covey compose history` and `covey compose rollback`: the commands of stacks, for the project of a folder."""

from typing import Any

import click

from cli.options import example
from cli.projects.project import ComposeProject

from ..stack import history as stack_history
from ..stack import rollback as stack_rollback
from ..stack.options import take_over_option


def _options_of(command: click.Command) -> list[click.Parameter]:
    return [each for each in command.params if isinstance(each, click.Option)]


@click.command(params=_options_of(stack_history.history), epilog=example("covey compose history"))
@click.pass_context
def history(ctx: click.Context, /, **options: Any) -> None:
    """List the releases of the project, like `covey stack history`."""
    assert stack_history.history.callback is not None, "it is a function"
    stack_history.history.callback(name=ComposeProject.of(ctx).name, **options)


@click.command(params=_options_of(stack_rollback.rollback), epilog=example("covey compose rollback --to 3"))
@take_over_option
@click.pass_context
def rollback(ctx: click.Context, /, take_over: bool, **options: Any) -> None:
    """Return the project to an earlier release."""
    project = ComposeProject.of(ctx)
    project.to_change((), take_over=take_over)
    assert stack_rollback.rollback.callback is not None, "it is a function"
    stack_rollback.rollback.callback(name=project.name, **options)
