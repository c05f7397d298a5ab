"""Stores that a dump is being loaded, as a lease, so that all managers can tell a long load from a failed one."""

# shell: renews the lease while the load runs

import asyncio
import logging
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial

from msgspec.structs import replace

from covey.errors import Refused, Unavailable
from covey.io.waiting import cancel_and_wait
from covey.model.objects import Service
from manager.store.draft import Draft
from manager.store.store import Store

log = logging.getLogger(__name__)

_RENEWAL_S, _LEASE_NS = 15.0, 45 * 10**9


@asynccontextmanager
async def loading_dump(store: Store, service_id: str) -> AsyncIterator[None]:
    """Hold the lease during the block. If that is interrupted, or the leader is lost, the lease runs out."""

    async def renew() -> None:
        await store.update(partial(_set_lease, service_id, time.time_ns() + _LEASE_NS))

    async def keep() -> None:
        while True:
            await asyncio.sleep(_RENEWAL_S)
            try:
                await renew()
            except Unavailable as error:
                log.warning("cannot record that a dump is still being loaded: %s", error)

    await renew()
    renewing = asyncio.create_task(keep())
    try:
        yield
    except Refused:
        await cancel_and_wait(renewing)
        await store.update(partial(_set_lease, service_id, 0))
        raise
    finally:
        await cancel_and_wait(renewing)


def _set_lease(service_id: str, until_ns: int, draft: Draft) -> None:
    if (service := draft.get(Service, service_id)) is not None:
        draft.put(replace(service, loading_until_ns=until_ns))
