"""`covey stack deploy` and `covey stack diff`."""

from collections.abc import Sequence

import click

from cli import option_headings
from cli.deploy.build_scope import Builds
from cli.deploy.deployment import (
    deploy_stack,
    print_plan,
)
from cli.deploy.grants import GrantChanges
from cli.deploy.reading import read_stack, with_logins
from cli.help_layout import SectionedCommand
from cli.options import EnumChoice, detach, example
from cli.plan_option import plan_option, show_values_option
from cli.risk_option import accept_risk_option
from covey.client.host import Host
from covey.client.views import ResolveImages

from .files import compose_files
from .options import grant_options, take_over_option

_name = click.argument("name", metavar="[STACK]", required=False)
_prune = click.option(
    "--prune", is_flag=True, help="Remove services that are no longer in the Compose files."
)
_resolve_image = click.option(
    "--resolve-image",
    type=EnumChoice(ResolveImages),
    default="always",
    show_default=True,
    help="When to look up the digests of images: at every deployment, only for changed images, or never.",
)
_with_registry_auth = click.option(
    "--with-registry-auth", is_flag=True, help="Send your registry logins to the nodes, for private images."
)


@click.command(
    cls=SectionedCommand,
    headings=option_headings.STACK_DEPLOY,
    epilog=example(
        "covey stack deploy -c compose.yaml shop",
        "covey stack deploy -c compose.yaml --build shop",
        "covey stack deploy -c compose.yaml -c production.yaml --prune shop",
        "covey stack deploy -c compose.yaml --allow host-network home",
        "covey stack deploy --plan -c compose.yaml shop",
    ),
)
@_name
@compose_files
@click.option(
    "--build", is_flag=True, help="Build the images of the services that have `build`, and load them first."
)
@_prune
@grant_options
@take_over_option
@_resolve_image
@_with_registry_auth
@plan_option
@show_values_option
@detach
@click.option(
    "--rollback-on-failure",
    "restores",
    is_flag=True,
    help="Roll the release back if it fails, also after Ctrl-C. Services are then removed (--prune) only after it runs.",
)
@click.option("-q", "--quiet", is_flag=True, help="Do not show progress.")
@accept_risk_option
@click.pass_obj
def deploy(
    host: Host,
    name: str | None,
    files: Sequence[str],
    build: bool,
    prune: bool,
    allow: Sequence[str],
    revoke: Sequence[str],
    take_over: bool,
    resolve_image: ResolveImages,
    with_registry_auth: bool,
    planned: bool,
    detach: bool,
    restores: bool,
    quiet: bool,
) -> None:
    """Create or update a stack from its files.

    Only what differs is changed, all or nothing. STACK is not needed if the files have a `name`.
    """
    if detach and restores:
        raise click.UsageError("--detach and --rollback-on-failure cannot be combined; leave out --detach")
    read = read_stack(host, files, name, GrantChanges(allow, revoke, prune), takes_over=take_over)
    if with_registry_auth:
        read = with_logins(read, builds_all=build)
    builds = Builds.ALL if build else Builds.NEEDED
    if planned:
        print_plan(host, read, builds, resolve_image, prune=prune)
        return
    deploy_stack(
        host,
        read,
        builds=builds,
        resolve_image=resolve_image,
        prune=prune,
        detach=detach,
        restores=restores,
        quiet=quiet,
    )


@click.command(epilog=example("covey stack diff -c compose.yaml shop"))
@_name
@compose_files
@_prune
@grant_options
@take_over_option
@_resolve_image
@show_values_option
@click.pass_obj
def diff(
    host: Host,
    name: str | None,
    files: Sequence[str],
    prune: bool,
    allow: Sequence[str],
    revoke: Sequence[str],
    take_over: bool,
    resolve_image: ResolveImages,
) -> None:
    """Show what deploying stack files would change, and on which nodes, without changing anything."""
    read = read_stack(host, files, name, GrantChanges(allow, revoke, prune), takes_over=take_over)
    print_plan(host, read, Builds.NEEDED, resolve_image, prune=prune)
