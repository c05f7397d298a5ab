"""Runs what only the leader does, for as long as this manager is the leader."""

# shell: starts and cancels what only the leader does, as leadership comes and goes

import asyncio
import logging
from collections.abc import Awaitable, Callable

from covey.errors import LogFailed, NotLeader, Unavailable
from manager.store.log.log import LeaderStatus
from manager.store.store import Store

LEADERSHIP_CHECK_MS = 1_500  # a leader whose writes fail learns within this time whether it still leads

log = logging.getLogger(__name__)

Serve = Callable[[LeaderStatus], Awaitable[None]]
"""What a leader does, until it is cancelled. It may end by itself when the store is closed."""


async def while_leading(store: Store, serve: Serve) -> None:
    """Run `serve` whenever this manager is the leader, until cancelled or until the log fails, whose error is raised.

    Raises what `serve` raises, unless that only says that leadership was lost. If it was not lost after all, because it
    was offered to another manager that did not take it, `serve` runs again.
    """
    status = store.leader_status
    while True:
        while not status.leads:
            status = await store.leader_status_after(status)
        await _one_term(store, serve, status)
        status = store.leader_status
        if status.leads:
            log.info("this manager is still the leader, and restarts its control loops")
            continue
        leader = f"node {status.leader} is" if status.leader else "no other is known"
        log.info("this manager is no longer the leader; %s", leader)


async def _one_term(store: Store, serve: Serve, status: LeaderStatus) -> None:
    serving = asyncio.create_task(_begin(store, serve, status), name="leader")
    losing = asyncio.create_task(_until_lost(store, status), name="leadership")
    try:
        await asyncio.wait((serving, losing), return_when=asyncio.FIRST_COMPLETED)
        if not losing.done() and _may_mean_loss(serving):
            # The log refused a write, and will probably say in a moment that another manager leads.
            await asyncio.wait((losing,), timeout=LEADERSHIP_CHECK_MS / 1000)
        if not losing.done() and not _was_refused(serving):
            serving.result()
            await losing  # the store is closing
    finally:
        for task in (serving, losing):
            task.cancel()
        await asyncio.wait((serving, losing))
        if not serving.cancelled() and (error := serving.exception()) is not None:
            _ignore_loss(error)  # also when the manager stops: it has just handed leadership over
    if not losing.cancelled():
        losing.result()


async def _begin(store: Store, serve: Serve, status: LeaderStatus) -> None:
    # It waits however far behind it is: no other manager could do better.
    await store.wait_applied(status.ready_index, timeout_s=None)
    log.info("this manager is the leader (term %s, from index %s)", status.term, store.index)
    await serve(status)


async def _until_lost(store: Store, status: LeaderStatus) -> None:
    """Wait until this manager no longer leads in the term of `status`."""
    now = store.leader_status
    while now.leads and now.term == status.term:
        now = await store.leader_status_after(now)


def _may_mean_loss(serving: asyncio.Task[None]) -> bool:
    error = serving.exception()
    return error is not None and _is_loss(error)


def _was_refused(serving: asyncio.Task[None]) -> bool:
    """Tell whether the log only refused for a while, to hand leadership over, and nobody took it."""
    error = serving.exception()
    return error is not None and _is_loss(error, NotLeader)


def _is_loss(error: BaseException, kind: type[Unavailable] = Unavailable) -> bool:
    """Tell whether an error only says that this manager's writes are not accepted any more."""
    if isinstance(error, BaseExceptionGroup):
        return all(_is_loss(each, kind) for each in error.exceptions)
    return isinstance(error, kind | asyncio.CancelledError) and not isinstance(error, LogFailed)


def _ignore_loss(error: BaseException) -> None:
    if not _is_loss(error):
        raise error
    log.info("unfinished work is left for the next leader: %s", error)
