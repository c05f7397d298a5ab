"""`covey stack rollback`."""

import click

from cli.deploy.rollback import roll_back_stack
from cli.options import BoundedInt, detach, example
from cli.plan_option import plan_option, show_values_option
from cli.risk_option import accept_risk_option
from covey.client.host import Host


@click.command(epilog=example("covey stack rollback --plan shop", "covey stack rollback --to 3 shop"))
@click.argument("name", metavar="STACK")
@click.option(
    "--to",
    type=BoundedInt(1, 10**9),
    default=None,
    metavar="RELEASE",
    help="Number of the release to return to, as shown by `stack history`.",
)
@plan_option
@show_values_option
@detach
@click.option("-q", "--quiet", is_flag=True, help="Do not show progress.")
@accept_risk_option
@click.pass_obj
def rollback(host: Host, name: str, to: int | None, planned: bool, detach: bool, quiet: bool) -> None:
    """Return a stack to an earlier release.

    Without --to, it undoes the last release and the failed ones directly before it, and a second call changes nothing.

    Nothing is removed, and data stays as it is. Jobs without a schedule and services that were changed after the last
    deploy are skipped. But --to also undoes a later change of an image. The earlier image of a database may need
    --accept-risk. The exit code is 1 if all that differs was skipped. STACK can also be a project of `covey compose`.
    """
    roll_back_stack(host, name, to or 0, planned=planned, detach=detach, quiet=quiet)
