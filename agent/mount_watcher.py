"""Reports running tasks that could not start again, because a disk of their mounts is not mounted."""

# shell: reads the mounts of the host and of containers, at intervals

import asyncio
import logging
from collections.abc import Callable

from agent.runtime.runtime import ContainerState, Runtime
from covey.errors import CoveyError
from covey.io.host_mounts import HostMounts
from covey.io.waiting import aligned_s
from covey.model.conditions import MOUNT_MISSING
from covey.model.objects import NodeCondition

MOUNT_CHECK_S = 10.0

_log = logging.getLogger(__name__)


class MountWatcher:
    """A `ConditionSource`. It reports one disk at a time."""

    def __init__(self, runtime: Runtime) -> None:
        self._runtime = runtime
        self._conditions: tuple[NodeCondition, ...] = ()

    def conditions(self) -> tuple[NodeCondition, ...]:
        """What the last check has found."""
        return self._conditions

    async def run(self, is_connected: Callable[[], bool]) -> None:
        """Check until cancelled."""
        while True:
            try:
                await self.check()
            except (CoveyError, OSError) as error:
                _log.warning("the mounts of the tasks cannot be checked: %s", error)
            await asyncio.sleep(aligned_s(MOUNT_CHECK_S))

    async def check(self) -> None:
        """Check once. The containers are only read if some disk is missing."""
        host, sources = HostMounts(), set[str]()
        if await asyncio.to_thread(lambda: any(host.find_missing(point) for point, _ in host.entries)):
            ids = [each.id for each in await self._runtime.list() if each.state is not ContainerState.EXITED]
            for facts in (await self._runtime.describe(ids)).values():
                sources.update(each.source for each in facts.mounts if each.source.startswith("/"))
        missing = await asyncio.to_thread(
            lambda: min(filter(None, map(host.find_missing, sources)), default=None)
        )
        cause = "a running task would wait for a disk at its next start"
        self._conditions = (NodeCondition(MOUNT_MISSING, cause, missing[1]),) if missing else ()
