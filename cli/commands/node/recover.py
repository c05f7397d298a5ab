"""`covey node recover`: brings back the data of a lost node.

The leader plans, and carries out the switches with their restores. This takes the other steps.
"""

import time
from collections.abc import Sequence
from contextlib import aclosing

import click
from click import echo

from cli.app import SomeFailedError, print_error, print_notes, print_warnings, run
from cli.dependent_restarts import DependentRestarts, no_restart_option
from cli.options import example
from cli.plan_option import plan_option
from cli.risk_option import accept_risk_option
from cli.terminal import is_terminal
from cli.volume_switch import moved_services
from cli.wait_for import WaitTarget, wait_for
from covey.client.backups import BackupClient
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.switches import SwitchClient
from covey.derived.recovery_plan import RecoveryPlan, RecoveryStep, RecoverySwitch, record_of
from covey.errors import CoveyError, FailedPrecondition
from covey.io.waiting import poll_until
from covey.model.names import listed
from covey.model.objects import SwitchRecord
from covey.wording.node_recovery import plan_text, question_text, switch_warnings, to_do_text

from .switches import (
    SwitchWatch,
    cancel_option,
    cancel_switches,
    say_how_to_cancel,
    say_switching,
    services_of,
    watch_earlier,
)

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

    async def ask() -> RecoveryPlan:
        async with connect(host) as cluster:
            return await BackupClient(cluster.channel).plan_recovery(name, replaced)

    restarts = DependentRestarts(host, spared=no_restart)
    earlier = [] if planned else run(lambda: watch_earlier(host, restarts, node=name))
    plan = run(ask)
    if not confirm_plan(plan, restarts, yes=yes, planned=planned):
        return
    failed = run(lambda: carry_out(host, plan))
    left = run(ask) if _has_work(plan) else plan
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


def confirm_plan(plan: RecoveryPlan, restarts: DependentRestarts, *, yes: bool, planned: bool) -> bool:
    """Show a plan, and ask on a terminal. Returns whether it is to be carried out."""
    slots = [slot for each in plan.switches if not each.skipped for slot in each.slots]
    services = services_of([*slots, *(each.slot for each in plan.steps if not each.skipped)])
    echo("\n".join([plan_text(plan, time.time_ns()), *run(lambda: restarts.plan(services))]))
    print_warnings([*switch_warnings(plan), *(text for each in plan.steps for text in each.warnings)])
    if planned:
        echo("This is only a plan; nothing was changed.")
        return False
    if _has_work(plan) and not yes and is_terminal(0) and not click.confirm(question_text(plan), err=True):
        raise click.ClickException("nothing was restored")
    restarts.begin_now(services)
    return True


def _has_work(plan: RecoveryPlan) -> bool:
    return not (all(e.skipped for e in plan.switches) and all(e.skipped for e in plan.steps))


async def carry_out(host: Host, plan: RecoveryPlan, service: str = "") -> list[str]:
    """Make the switches and take the steps that are not skipped. Returns the slots for which that has failed.

    The leader's restores go on beside the others, since the task that loads a dump may depend on any of them.
    """
    switches, failed = [each for each in plan.switches if not each.skipped], list[str]()
    resumed = list(dict.fromkeys(each.switch_id for each in plan.steps if each.switch_id))
    if switches or resumed:
        await _request(host, plan, switches, service)
    watch = SwitchWatch(host, [*(each.move.id for each in switches), *resumed])
    await watch.until_moved()
    left_out = {*watch.failed, *(e.slot for each in watch.records for e in each.restores)}
    for step in plan.steps:
        if not step.skipped and step.slot not in left_out and not await _take(host, step):
            failed.append(step.slot)
    await watch.until_ended()
    return [*watch.failed, *failed]


async def _request(host: Host, plan: RecoveryPlan, switches: Sequence[RecoverySwitch], service: str) -> None:
    """Ask the leader for the switches of a plan."""
    async with connect(host) as cluster:
        echo()
        say_how_to_cancel(plan.node, service)
        await SwitchClient(cluster.channel).request(plan)
    for each in switches:
        say_switching(each.slots, each.node_name)


def wait_for_switched(host: Host, plan: RecoveryPlan, earlier: Sequence[SwitchRecord]) -> None:
    """Wait until the services that have switched run again. Not earlier, since they may depend on restored ones."""
    records = (*earlier, *(record_of(plan, each) for each in plan.switches))
    ids = [id for each in records for id in each.service_ids]

    async def find() -> list[WaitTarget]:
        async with connect(host) as cluster:
            return (await moved_services(cluster, list(dict.fromkeys(ids))))[0]

    if ids:
        wait_for(host, run(find), quiet=False)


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
        print_error(f"{step.slot}: {error}{stopped if step.stop else ''}")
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
