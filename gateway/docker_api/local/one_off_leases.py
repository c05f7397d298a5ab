"""Holds the leases of containers with `--rm` for Docker's clients, so that one that dies leaves nothing behind.

Until a container starts, this process holds its lease. A client that attaches before the start takes it over, and the
container ends with that connection. Otherwise the start releases it. If this process ends, the leases run out.
"""

# shell: renews leases at the manager

import asyncio
import logging
from collections.abc import AsyncIterator, Coroutine
from contextlib import asynccontextmanager
from typing import Any

from covey import limits
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.one_offs import NotStarted, OneOffs
from covey.errors import NotFound, Refused
from covey.io import call_errors

log = logging.getLogger(__name__)

# Of this process, by the id of the service: a client uses another connection for each request.
_UNSTARTED: dict[str, asyncio.Task[None]] = {}
_ATTACHED: set[str] = set()
_STARTING: dict[str, asyncio.Event] = {}
_UNDER_WAY: set[asyncio.Task[None]] = set()


def hold_until_started(host: Host, service_id: str, task_id: str) -> None:
    """Keep a new container until it starts. If nobody starts it in time, remove it."""

    async def hold() -> None:
        async with connect(host) as cluster:
            runs = OneOffs(cluster)
            try:
                async with runs.holding(service_id), asyncio.timeout(limits.gateway_unstarted_s):
                    await runs.wait_started(service_id, task_id)
            except TimeoutError:
                await runs.remove(service_id, force=True)
            except NotStarted:
                pass  # whoever waits for it learns why, and the lease runs out
            else:
                await runs.release(service_id)

    task = _UNSTARTED[service_id] = _in_background(f"hold container {service_id}", hold())
    task.add_done_callback(lambda _: _UNSTARTED.pop(service_id, None))


@asynccontextmanager
async def held_by_caller(host: Host, service_id: str, detached: asyncio.Event) -> AsyncIterator[None]:
    """Keep a container while the block lasts, and remove it then. If the caller has `detached`, it goes on instead."""
    _ATTACHED.add(service_id)
    try:
        await _stop_holding(service_id)
        async with connect(host) as cluster, OneOffs(cluster).holding(service_id):
            yield
            if answered := _STARTING.get(service_id):  # a short command ends before its start is answered
                await answered.wait()
    finally:
        _ATTACHED.discard(service_id)
        if detached.is_set():
            await asyncio.wait(
                [_in_background(f"release container {service_id}", _release(host, service_id))]
            )
        else:
            await remove_anyway(host, service_id)


async def _release(host: Host, service_id: str) -> None:
    async with connect(host) as cluster:
        await OneOffs(cluster).release(service_id)


@asynccontextmanager
async def held_while_starting(host: Host, runs: OneOffs, service_id: str) -> AsyncIterator[None]:
    """Keep a container until its start is seen. Then it goes on by itself, unless a caller is attached."""
    answered = _STARTING[service_id] = asyncio.Event()
    try:
        await _stop_holding(service_id)
        async with runs.holding(service_id):
            yield
        if service_id not in _ATTACHED:
            await runs.release(service_id)
    except (Refused, asyncio.CancelledError):
        await remove_anyway(host, service_id)
        raise
    finally:
        answered.set()
        _STARTING.pop(service_id, None)


async def remove_anyway(host: Host, service_id: str) -> None:
    """Remove a container, also if the request is cancelled because its client is gone."""

    async def remove() -> None:
        await _stop_holding(service_id)
        async with connect(host) as cluster:
            await OneOffs(cluster).remove(service_id, force=True)

    await asyncio.wait([_in_background(f"remove container {service_id}", remove())])


async def _stop_holding(service_id: str) -> None:
    if task := _UNSTARTED.get(service_id):
        task.cancel()
        await asyncio.wait([task])


def _in_background(what: str, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
    """Do something for which no client waits, and log its errors."""

    def ended(task: asyncio.Task[None]) -> None:
        _UNDER_WAY.discard(task)
        error = None if task.cancelled() else task.exception()
        if isinstance(error, Exception) and call_errors.is_unexpected(error):
            call_errors.report(what, error)
        elif error is not None and not isinstance(error, NotFound):  # somebody else has removed it
            log.warning("cannot %s: %s", what, error)

    task = asyncio.create_task(work)
    _UNDER_WAY.add(task)
    task.add_done_callback(ended)
    return task
