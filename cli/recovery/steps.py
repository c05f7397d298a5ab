"""Carries out the plan of a recovery. The leader makes the switches with their restores; this takes the other steps."""

import asyncio
from collections.abc import Sequence
from contextlib import aclosing

from click import echo

from cli.app import print_error, print_notes, print_warnings, run
from cli.volume_switch import moved_services
from cli.wait_for import WaitTarget, wait_side_by_side
from covey.client.backups import BackupClient
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.switches import SwitchClient
from covey.derived.recovery_plan import RecoveryPlan, RecoveryStep, RecoverySwitch, record_of
from covey.errors import CoveyError, FailedPrecondition
from covey.io.waiting import all_of, poll_until
from covey.model.names import listed
from covey.model.objects import SwitchRecord

from .step_order import steps_before
from .switches import (
    SwitchWatch,
    say_how_to_cancel,
    say_switching,
)

RESTORES_AT_ONCE = 4  # each runs a restic on its node, and one on the leader
STOP_POLL_S = 0.2
STOP_WAIT_S = 60.0  # for the leader to tell the tasks; the restore waits until they have ended


async def carry_out(host: Host, plan: RecoveryPlan, service: str = "") -> list[str]:
    """Make the switches and take the steps that are not skipped. Returns the slots for which that has failed.

    The leader's restores go on beside the others, since the task that loads a dump may depend on any of them.
    """
    switches = [each for each in plan.switches if not each.skipped]
    resumed = list(dict.fromkeys(each.switch_id for each in plan.steps if each.switch_id))
    if switches or resumed:
        await _request(host, plan, switches, service)
    watch = SwitchWatch(host, [*(each.move.id for each in switches), *resumed])
    await watch.until_moved()
    left_out = {*watch.failed, *(e.slot for each in watch.records for e in each.restores)}
    failed = await _take_all(host, [e for e in plan.steps if not e.skipped and e.slot not in left_out])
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
    volumes = [name for each in records for name in each.volumes]

    async def find() -> list[WaitTarget]:
        async with connect(host) as cluster:
            return (await moved_services(cluster, list(dict.fromkeys(ids)), volumes))[0]

    if ids:
        wait_side_by_side(host, run(find))


async def _take_all(host: Host, steps: Sequence[RecoveryStep]) -> list[str]:
    """Take each step once the earlier ones that it needs have ended, well or not. Returns the slots that have failed."""
    if not steps:
        return []
    async with connect(host) as cluster:
        specs = [each.stable.spec for each in await cluster.services()]
    turns, taken = asyncio.Semaphore(RESTORES_AT_ONCE), list[asyncio.Task[bool]]()

    async def take(step: RecoveryStep, earlier: Sequence[asyncio.Task[bool]]) -> bool:
        if earlier:
            await asyncio.wait(earlier)
        async with turns:
            return await _take(host, step)

    echo()
    for step, earlier in zip(steps, steps_before(steps, specs), strict=True):
        taken.append(asyncio.create_task(take(step, [taken[each] for each in earlier])))
    results = await all_of(taken)
    return [step.slot for step, is_done in zip(steps, results, strict=True) if not is_done]


async def _take(host: Host, step: RecoveryStep) -> bool:
    """Take one step, and tell whether it has succeeded. The services that it stops are started again in any case."""
    echo(f"Restoring {step.slot} on node {step.node_name}")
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
