"""`covey compose down`."""

from collections.abc import Sequence

import click

from cli.options import example
from cli.projects.down import confirm_lost_settings, remove_project, stop_dependents
from cli.projects.project import ComposeProject

from ..service import group as service
from ..stack.options import take_over_option


@click.command(epilog=example("covey compose down", "covey compose down -v --yes"))
@click.option(
    "-v", "--volumes", is_flag=True, help="Also remove its volumes with their files, but no external ones."
)
@click.option(
    "-y",
    "--yes",
    is_flag=True,
    help="Do not ask before volumes or protections are removed.",
)
@click.option("--remove-orphans", is_flag=True, hidden=True, expose_value=False)  # they always go
@take_over_option
@click.argument("keys", nargs=-1, metavar="[SERVICE]...")
@click.pass_context
def down(ctx: click.Context, volumes: bool, yes: bool, take_over: bool, keys: Sequence[str]) -> None:
    """Remove the services, networks, secrets and configs of the project.

    Volumes stay on their nodes, with their data. The next `up` finds the named ones, and makes new anonymous ones.
    With SERVICE, only that is removed.
    """
    if keys and volumes:
        raise click.UsageError("-v is for the whole project; remove single volumes with `covey volume rm`")
    project = ComposeProject.of(ctx)
    if keys:
        services = project.to_change(keys, take_over=take_over)
        confirm_lost_settings(project.host, services, asks=not yes)
        stop_dependents(project.host, services)
        ctx.invoke(service.rm, services=tuple(each.service.name for each in services))
    else:
        remove_project(project, volumes=volumes, asks=not yes, take_over=take_over)
