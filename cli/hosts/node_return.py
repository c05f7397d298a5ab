"""Waits until a node is back after its coveyd has started, and unlocks it if it waits for that."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

from covey.client.cluster import connect
from covey.client.daemon import DaemonClient, connect_daemon
from covey.client.host import Host
from covey.errors import AlreadyExists, CoveyError, FailedPrecondition, NotFound, Unauthenticated, Unavailable
from covey.io.waiting import cancel_and_wait, poll_until
from covey.model.quantity import duration_text
from covey.model.states import NodeRole

from .remote_host import RemoteHost
from .upgrade_order import why_not_back

_POLL_S = 1.0


@asynccontextmanager
async def unlocking(remote: RemoteHost, unlock_key: str) -> AsyncIterator[None]:
    """Unlock a host as soon as it is locked during the block. Without a key, do nothing.

    apt goes on for a while after the restart, and the tasks of a node that stays locked are started elsewhere.
    """

    async def watch() -> None:
        while True:
            with suppress(CoveyError):  # coveyd is restarting; `wait_until_back` reports what lasts
                async with connect_daemon(remote.host) as daemon:
                    while not (await daemon.info()).locked:  # noqa: ASYNC110  no event announces it
                        await asyncio.sleep(_POLL_S)
                    await _unlock(daemon, remote, unlock_key)
                    return
            await asyncio.sleep(_POLL_S)

    watching = asyncio.create_task(watch()) if unlock_key else None
    try:
        yield
    finally:
        await cancel_and_wait(watching, reraise=True)


async def _unlock(daemon: DaemonClient, remote: RemoteHost, key: str) -> None:
    try:
        with suppress(AlreadyExists):  # somebody else was quicker
            await daemon.unlock(key)
    except Unauthenticated as error:
        raise Unauthenticated(
            f"{remote.login} is locked, and refuses the cluster's newest key; run `covey unlock` there with the "
            "previous one, then run this command again"
        ) from error


async def wait_until_back(
    cluster_host: Host,
    remote: RemoteHost,
    version: str,
    timeout_ns: int,
    unlock_key: str = "",
    old_boot_id: str = "",
) -> None:
    """Wait until the managers see the node as back (`why_not_back`). Raises `FailedPrecondition` if not.

    Each check connects anew, because the manager that is asked may be the one that has restarted.
    """
    why = "it does not answer"

    async def is_back() -> bool:
        nonlocal why
        try:
            why = await _check(cluster_host, remote, version, unlock_key, old_boot_id)
        except (Unavailable, FailedPrecondition, NotFound) as error:
            why = str(error)
        return not why

    if not await poll_until(is_back, _POLL_S, timeout_ns / 1e9):
        raise FailedPrecondition(
            f"{remote.login} is not ready after {duration_text(timeout_ns)}: {why}; see `journalctl -u coveyd` "
            "there, then run this command again"
        )


async def _check(
    cluster_host: Host, remote: RemoteHost, version: str, unlock_key: str, old_boot_id: str
) -> str:
    async with connect_daemon(remote.host) as daemon:
        info = await daemon.info()
        if info.under_way:
            return f"{info.under_way} is in progress"
        if info.locked and unlock_key:
            await _unlock(daemon, remote, unlock_key)
        elif info.locked or not info.node_id:
            return info.problem or "it is not in a cluster"
    if info.role is NodeRole.MANAGER:  # the others may still remember the process that has ended
        async with connect(remote.host) as own:
            if not (await own.status()).has_quorum:
                return "its manager has no quorum"
    async with connect(cluster_host) as cluster:
        return why_not_back(
            await cluster.get_node(info.node_id), await cluster.status(), version, old_boot_id
        )
