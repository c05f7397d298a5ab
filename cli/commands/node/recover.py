"""`covey node recover`: brings back the data of a lost node."""

import time
from collections.abc import Awaitable, Callable

import click
from click import echo

from cli.app import SomeFailedError, print_warnings, run
from cli.dependent_restarts import DependentRestarts, no_restart_option
from cli.options import example
from cli.plan_option import plan_option
from cli.recovery.steps import carry_out, wait_for_switched
from cli.recovery.switches import (
    cancel_switches,
    services_of,
    watch_earlier,
)
from cli.risk_option import accept_risk_option
from cli.terminal import is_terminal
from covey.client.backups import BackupClient
from covey.client.cluster import connect
from covey.client.host import Host
from covey.derived.recovery_plan import RecoveryPlan, effects_of
from covey.errors import FailedPrecondition, NotFound
from covey.wording.node_recovery import plan_text, question_text, switch_warnings, to_do_text

cancel_option = click.option(
    "--cancel", is_flag=True, help="Cancel the switches that are under way, and do nothing else."
)


@click.command(
    epilog=example(
        "covey node recover w1", "covey node recover --plan w1", "covey node recover --replace shop_db w1"
    )
)
@click.argument("name", metavar="NODE")
@click.option(
    "--replace",
    "replaced",
    multiple=True,
    metavar="SERVICE",
    help="Restore this service even if it has started elsewhere since, or has a better copy than the one that this "
    "takes; repeatable. It is stopped meanwhile, and its present files are set aside.",
)
@click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")
@cancel_option
@accept_risk_option
@plan_option
@no_restart_option
@click.pass_obj
def recover(
    host: Host, name: str, replaced: tuple[str, ...], yes: bool, cancel: bool, planned: bool, no_restart: bool
) -> None:
    """Bring back the data of a node that is down, or was removed: from standbys, or else from the newest backups.

    If you can start the node again, do that instead. A recovery loses what was written after the standby's last
    snapshot, or after the backup. A backup is taken in place of a standby only if it is newer.

    The plan is shown first, and on a terminal you confirm it. Services are restored in the order of their
    dependencies, also after one has failed. For each that is skipped, the next step is printed. The exit code is 1
    while a service still lacks its data; you can run the command again. Once a recovered service serves, those that
    depend on it are restarted; the exit code is also 1 if one of them does not come up.

    The managers carry out the switches to standbys, also after Ctrl-C. Run the command again to watch them.
    """
    if cancel:
        cancel_recovery(host, planned, node=name)
        return

    async def ask(was_removed: bool = False) -> RecoveryPlan:
        """The managers forget a removed node once nothing is missing from it. Another one may have its name."""
        try:
            async with connect(host) as cluster:
                return await BackupClient(cluster.channel).plan_recovery(name, replaced)
        except (NotFound, FailedPrecondition) as error:
            if not (was_removed or (earlier and isinstance(error, NotFound))):
                raise
            return RecoveryPlan(name, is_removed=True)

    restarts = DependentRestarts(host, spared=no_restart)
    earlier = [] if planned else run(lambda: watch_earlier(host, restarts, node=name))
    plan = run(ask)
    if not confirm_plan(plan, ask, restarts, yes=yes, planned=planned, ends_with_to_do=True):
        return
    failed = run(lambda: carry_out(host, plan))
    left = run(lambda: ask(plan.is_removed)) if _has_work(plan) else plan
    is_done = not (failed or left.switches) and all(each.is_note for each in left.steps)
    try:
        with restarts.reporting():
            if is_done:
                wait_for_switched(host, plan, earlier)
    finally:
        echo(to_do_text(left, failed))
    if not is_done:
        raise SomeFailedError


def cancel_recovery(host: Host, planned: bool, node: str = "", service: str = "") -> None:
    """Carry out `--cancel`."""
    if planned:
        raise click.UsageError("--cancel and --plan cannot be combined; leave out one")
    run(lambda: cancel_switches(host, node, service))


def confirm_plan(
    plan: RecoveryPlan,
    ask: Callable[[], Awaitable[RecoveryPlan]],
    restarts: DependentRestarts,
    *,
    yes: bool,
    planned: bool,
    ends_with_to_do: bool = False,
) -> bool:
    """Show a plan, and ask on a terminal. Returns whether it is to be carried out. `ask` makes the plan again.

    A run that `ends_with_to_do` says there why it has skipped a service, so its plan does not.
    """
    services = _show_plan(plan, restarts, with_to_do=planned or not ends_with_to_do)
    if planned:
        echo("This is only a plan; nothing was changed.")
        return False
    if _has_work(plan) and not yes and is_terminal(0):
        if not click.confirm(question_text(plan), err=True):
            raise click.ClickException("nothing was restored")
        if effects_of(present := run(ask)) != effects_of(plan):
            _show_plan(present, restarts)
            raise click.ClickException(
                "nothing was restored, because the plan has changed since it was shown; the new one is above, so "
                "run the command again to confirm that"
            )
    restarts.begin_now(services)
    return True


def _show_plan(plan: RecoveryPlan, restarts: DependentRestarts, *, with_to_do: bool = True) -> list[str]:
    """Returns the services that it recovers."""
    slots = [slot for each in plan.switches if not each.skipped for slot in each.slots]
    services = services_of([*slots, *(each.slot for each in plan.steps if not each.skipped)])
    text = plan_text(plan, time.time_ns(), with_to_do=with_to_do)
    echo("\n".join([text, *run(lambda: restarts.plan(services))]))
    print_warnings([*switch_warnings(plan), *(text for each in plan.steps for text in each.warnings)])
    return services


def _has_work(plan: RecoveryPlan) -> bool:
    return not (all(e.skipped for e in plan.switches) and all(e.skipped for e in plan.steps))
