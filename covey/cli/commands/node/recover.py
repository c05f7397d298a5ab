"""`covey node recover`: restores the backups of the data on a lost node. The leader plans, and this takes the steps."""

import time
from collections.abc import Sequence
from contextlib import aclosing

import click
from click import echo

from covey.cli.app import SomeFailedError, print_error, print_notes, print_warnings, run
from covey.cli.options import example
from covey.cli.plan_option import plan_option
from covey.cli.terminal import is_terminal
from covey.client.backups import BackupClient
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.derived.recovery_plan import RecoveryPlan, RecoveryStep
from covey.errors import CoveyError, FailedPrecondition
from covey.io.waiting import poll_until
from covey.model.names import listed
from covey.wording.node_recovery import plan_text, to_do_text

STOP_POLL_S = 0.2
STOP_WAIT_S = 60.0  # for the leader to tell the tasks; the restore waits until they have ended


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
    help="Restore this service even if it has started elsewhere since; repeatable. It is stopped meanwhile, and its "
    "present files are set aside.",
)
@click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")
@plan_option
@click.pass_obj
def recover(host: Host, name: str, replaced: tuple[str, ...], yes: bool, planned: bool) -> None:
    """Restore the newest backups of the services that had data on a node which is down, or was removed.

    If you can start the node again, do that instead. A restore loses what was written after the backup.

    The plan is shown first, and on a terminal you confirm it. Services are restored in the order of their
    dependencies, also after one has failed. For each that is skipped, the next step is printed. The exit code is 1
    while a service still lacks its data; you can run the command again.
    """

    async def ask() -> RecoveryPlan:
        async with connect(host) as cluster:
            return await BackupClient(cluster.channel).plan_recovery(name, replaced)

    plan = run(ask)
    echo(plan_text(plan, time.time_ns()))
    steps = [each for each in plan.steps if not each.skipped]
    if planned:
        echo("This is only a plan; nothing was changed.")
        return
    if steps and not yes and is_terminal(0) and not click.confirm("Restore these backups?", err=True):
        raise click.ClickException("nothing was restored")

    async def work() -> None:
        failed = [each.slot for each in steps if not await _take(host, each)]
        left = await ask() if steps else plan
        echo(to_do_text(left, failed))
        if failed or not all(each.is_note for each in left.steps):
            raise SomeFailedError

    run(work)


async def _take(host: Host, step: RecoveryStep) -> bool:
    """Take one step, and tell whether it has succeeded. The services that it stops are started again in any case."""
    echo(f"\nRestoring {step.slot} on node {step.node_name}")
    try:
        async with connect(host) as cluster:
            ids = [(await cluster.get_service(each)).service.id for each in step.stop]
            try:
                await _stop(cluster, ids, step.stop)
                await _restore(cluster, step)
            except CoveyError as error:
                print_error(f"{step.slot}: {error}")
                return False
            finally:
                for id in ids:
                    await cluster.start_service(id, warn=print_warnings)
                print_notes(f"{each} is started again" for each in step.stop)
    except CoveyError as error:
        stopped = f"; if it has left them stopped: covey service start {' '.join(step.stop)}"
        print_error(f"{step.slot}: {error}{stopped * bool(step.stop)}")
        return False
    return True


async def _stop(cluster: ClusterClient, ids: Sequence[str], names: Sequence[str]) -> None:
    if not ids:
        return
    print_notes(
        [f"stopping {listed(names)}; if this command is killed: covey service start {' '.join(names)}"]
    )
    for id in ids:
        await cluster.stop_service(id)

    async def are_told() -> bool:
        tasks = [task for id in ids for task in await cluster.tasks(service_id=id)]
        return not any(each.desired_state.wants_up and not each.status.state.terminal for each in tasks)

    if not await poll_until(are_told, STOP_POLL_S, STOP_WAIT_S):
        raise FailedPrecondition(f"{listed(names)} has not stopped after {STOP_WAIT_S:g} s")


async def _restore(cluster: ClusterClient, step: RecoveryStep) -> None:
    progress = BackupClient(cluster.channel).restore(step.backups, node=step.node_id, force=step.force)
    async with aclosing(progress):
        async for each in progress:
            print_notes(filter(None, [each.note]))
            print_warnings(filter(None, [each.warning]))
            if each.result:
                echo(f"Restored {each.result}")
