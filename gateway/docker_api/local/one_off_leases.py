"""Holds the leases of containers with `--rm` for Docker's clients, so that one that dies leaves nothing behind.

Until a container starts, this process holds its lease. A client that attaches before the start takes it over, and the
container ends with that connection. Otherwise the start releases it. If this process ends, the leases expire.
"""

# shell: renews leases at the manager

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress

from covey import limits
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.one_offs import NotStarted, OneOffs
from covey.errors import NotFound, Refused, Unavailable
from covey.io import call_errors
from covey.io.waiting import cancel_and_wait

log = logging.getLogger(__name__)

# Of this process, by the id of the service: a client uses another connection for each request.
_UNSTARTED: dict[str, asyncio.Task[None]] = {}
_ATTACHED: set[str] = set()
_STARTING: dict[str, asyncio.Event] = {}
_BACKGROUND_TASKS: set[asyncio.Task[None]] = set()


def hold_until_started(host: Host, service_id: str, task_id: str) -> None:
    """Keep a new container until it starts. If that fails or takes too long, the lease expires."""

    async def hold(runs: OneOffs) -> None:
        with suppress(NotStarted, TimeoutError):
            async with runs.holding(service_id), asyncio.timeout(limits.gateway_unstarted_s):
                await runs.wait_started(service_id, task_id)
            await runs.release(service_id)

    task = _UNSTARTED[service_id] = _in_background(host, f"hold container {service_id}", hold)
    task.add_done_callback(lambda _: _UNSTARTED.pop(service_id, None))


@asynccontextmanager
async def held_by_caller(host: Host, service_id: str, detached: asyncio.Event) -> AsyncIterator[None]:
    """Keep a container while the block lasts, and remove it then. If the caller has `detached`, it goes on instead."""
    _ATTACHED.add(service_id)
    try:
        await cancel_and_wait(_UNSTARTED.get(service_id))
        async with connect(host) as cluster, OneOffs(cluster).holding(service_id):
            yield
            if answered := _STARTING.get(service_id):  # a short command ends before its start is answered
                await answered.wait()
    finally:
        _ATTACHED.discard(service_id)
        await end_lease(host, service_id, remove=not detached.is_set())


@asynccontextmanager
async def held_while_starting(host: Host, runs: OneOffs, service_id: str) -> AsyncIterator[None]:
    """Keep a container until its start is seen. Then it goes on by itself, unless a caller is attached."""
    answered = _STARTING[service_id] = asyncio.Event()
    try:
        await cancel_and_wait(_UNSTARTED.get(service_id))
        async with runs.holding(service_id):
            yield
        if service_id not in _ATTACHED:
            await runs.release(service_id)
    except (Refused, asyncio.CancelledError):
        await end_lease(host, service_id, remove=True)
        raise
    finally:
        answered.set()
        _STARTING.pop(service_id, None)


async def end_lease(host: Host, service_id: str, *, remove: bool) -> None:
    """Remove or release a container, even if the request is cancelled because its client is gone."""

    async def end(runs: OneOffs) -> None:
        await cancel_and_wait(_UNSTARTED.get(service_id))
        await (runs.remove(service_id, force=True) if remove else runs.release(service_id))

    await asyncio.wait([_in_background(host, f"end the lease of container {service_id}", end)])


def _in_background(host: Host, what: str, work: Callable[[OneOffs], Awaitable[None]]) -> asyncio.Task[None]:
    """Do something for which no client waits, and log its errors."""

    async def run() -> None:
        with call_errors.contained(what):
            try:
                with suppress(NotFound):  # another client has removed it
                    async with connect(host) as cluster:
                        await work(OneOffs(cluster))
            except (Refused, Unavailable, OSError) as error:
                log.warning("cannot %s: %s", what, error)

    task = asyncio.create_task(run())
    _BACKGROUND_TASKS.add(task)
    task.add_done_callback(_BACKGROUND_TASKS.discard)
    return task
