"""Stops and removes everything on the node, for a shutdown of the host and for leaving a cluster."""

import asyncio
import logging
import time

from msgspec.structs import replace

from agent.logs.forwarding.forwarder import LogForwarder
from agent.network.networks import Networks
from agent.runtime.runtime import ContainerState, ObservedContainer, Runtime
from agent.tasks.io.database import Database
from agent.tasks.restore import grace_period_ms
from covey import limits
from covey.errors import CoveyError
from covey.model.containers.signals import signal_number
from covey.model.objects import TaskStatus
from covey.model.states import TaskState

log = logging.getLogger(__name__)


async def stop_everything(runtime: Runtime, networks: Networks, database: Database) -> None:
    """Stop and remove every container and network of this node. The files of one-off tasks stay.

    The next agent reports the tasks whose containers ran as stopped. After all have been tried, raises the first error.
    """
    stored = database.load()
    revisions = {revision.id: revision for revision in stored.assigned.revisions}
    grace_periods = {
        task.id: grace_period_ms(revisions.get(task.revision_id)) for task in stored.assigned.tasks
    }

    async def stop(container: ObservedContainer) -> None:
        if sidecars := [each for id, each in stopping.items() if owners.get(id) == container.id]:
            await asyncio.wait(sidecars)  # a VPN client that stops takes its firewall rules away
        await _stop(runtime, container, grace_periods.get(container.id, grace_period_ms(None)))
        forwarder.before_removal(container.id)
        await runtime.remove(container.id)
        saved = stored.task_states.get(container.id)
        if saved is not None and container.state is ContainerState.RUNNING:
            database.put("local", container.id, replace(saved, status=_stopped(saved.status)))

    containers = await runtime.list()
    forwarder = LogForwarder(runtime.log_path, lambda _: False)
    forwarder.take_over(await runtime.describe([each.id for each in containers]))
    log.info("stopping %d containers", len(containers))
    owners = {id: saved.owner_id for id, saved in stored.task_states.items()}
    stopping = {each.id: asyncio.ensure_future(stop(each)) for each in containers}
    failures = [e for e in await asyncio.gather(*stopping.values(), return_exceptions=True) if e is not None]
    await forwarder.close(limits.log_shutdown_wait_s)
    await networks.reconcile((), (), ())
    for failure in failures:
        log.error("%s", failure)
    if failures:
        raise failures[0]


async def _stop(runtime: Runtime, container: ObservedContainer, grace: int) -> None:
    if container.state is ContainerState.RUNNING:
        for number, wait_ms in ((signal_number(container.stop_signal), grace), (_KILL, _KILL_WAIT_MS)):
            try:
                await runtime.signal(container.id, number)
                async with asyncio.timeout(wait_ms / 1000):
                    await runtime.wait(container.id)
                break
            except TimeoutError:
                log.info("container %s is still running after signal %d", container.id, number)
            except CoveyError as error:  # `remove` kills it, too
                log.warning("container %s: could not send the stop signal: %s", container.id, error)
                break


def _stopped(status: TaskStatus) -> TaskStatus:
    if status.state.terminal:
        return status
    return TaskStatus(
        TaskState.SHUTDOWN, "shut down", "all containers of its node were stopped", time.time_ns()
    )


_KILL = signal_number("KILL")
_KILL_WAIT_MS = limits.task_retry_delay_ms
