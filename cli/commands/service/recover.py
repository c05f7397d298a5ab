"""`covey service recover`: does for one service what `covey node recover` does for all of a node."""

from collections.abc import Awaitable, Callable

import click

from cli.app import SomeFailedError, run
from cli.dependent_restarts import DependentRestarts, no_restart_option
from cli.options import example
from cli.plan_option import plan_option
from cli.recovery.steps import carry_out, wait_for_switched
from cli.recovery.switches import watch_earlier
from cli.risk_option import accept_risk_option
from covey.client.backups import BackupClient
from covey.client.cluster import connect
from covey.client.host import Host
from covey.derived.recovery_plan import RecoveryPlan
from covey.errors import FailedPrecondition

from ..node.recover import cancel_option, cancel_recovery, confirm_plan


@click.command(epilog=example("covey service recover --plan db", "covey service recover db"))
@click.argument("name", metavar="SERVICE")
@click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")
@cancel_option
@accept_risk_option
@plan_option
@no_restart_option
@click.pass_obj
def recover(host: Host, name: str, yes: bool, cancel: bool, planned: bool, no_restart: bool) -> None:
    """Bring back the data of a service from its standby, or from its backup if that is newer.

    Its node must be down or removed, or must have lost the volume. If you can start that node again, do that instead: a
    recovery loses what was written after the snapshot or the backup. Services that share its volumes come along.

    The plan is shown first, and on a terminal you confirm it. The exit code is 1 if the service still lacks its data.
    Once it serves, the services that depend on it are restarted; the exit code is also 1 if one does not come up.

    The managers carry out a switch to a standby, also after Ctrl-C. Run the command again to watch it.

    `covey restore` does the same from any copy.
    """
    if cancel:
        cancel_recovery(host, planned, service=name)
        return
    restarts = DependentRestarts(host, spared=no_restart)
    if not planned and (earlier := run(lambda: watch_earlier(host, restarts, service=name))):
        with restarts.reporting():
            wait_for_switched(host, RecoveryPlan(), earlier)
        return

    async def ask() -> RecoveryPlan:
        async with connect(host) as cluster:
            return await BackupClient(cluster.channel).plan_recovery("", service=name)

    plan = run(ask)
    if not confirm_plan(plan, ask, restarts, yes=yes, planned=planned):
        return
    skipped = any(e.skipped for e in plan.switches) or any(e.skipped and not e.is_note for e in plan.steps)
    with restarts.reporting():
        if run(lambda: carry_out(host, plan, name)) or skipped:
            raise SomeFailedError
        if open_steps := run(lambda: _open_steps(ask)):
            raise click.ClickException("\n".join([f"{name} still lacks data", *open_steps]))
        wait_for_switched(host, plan, ())


async def _open_steps(ask: Callable[[], Awaitable[RecoveryPlan]]) -> list[str]:
    """Say what a recovery has left for the user, such as a second volume without a backup."""
    try:
        left = await ask()
    except FailedPrecondition:  # nothing of it is on a lost node any more
        return []
    return [f"{each.slot}: {each.skipped}" for each in left.steps if each.skipped and not each.is_note]
