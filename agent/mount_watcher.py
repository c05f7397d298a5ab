"""Reports running tasks that could not start again, because a disk of their mounts is not mounted."""

# shell: reads the mounts of the host and of containers, at intervals

import asyncio
import logging
import select
from collections.abc import Callable

from agent.runtime.runtime import ContainerState, Runtime
from covey.errors import CoveyError
from covey.io.host_mounts import HostMounts
from covey.io.waiting import aligned_s
from covey.model.nodes.conditions import MOUNT_MISSING
from covey.model.objects import NodeCondition

MOUNT_CHECK_S = 10.0

_log = logging.getLogger(__name__)


class MountWatcher:
    """A `ConditionSource`. It reports one disk at a time."""

    def __init__(self, runtime: Runtime) -> None:
        self._runtime = runtime
        self._mounts = HostMounts()
        self._changes = select.poll()
        self._conditions: tuple[NodeCondition, ...] = ()

    def conditions(self) -> tuple[NodeCondition, ...]:
        """What the last check has found."""
        return self._conditions

    def mounts(self) -> HostMounts:
        """Return the current mounts, with fstab as of the last check or later. For one caller at a time."""
        if self._changes.poll(0):
            self._mounts = HostMounts()
        return self._mounts

    async def run(self, is_connected: Callable[[], bool]) -> None:
        """Check until cancelled."""
        with open("/proc/self/mounts", "rb") as table:  # noqa: ASYNC230
            self._changes.register(table, select.POLLPRI)  # signals each mount and unmount (proc(5))
            while True:
                try:
                    await self.check()
                except (CoveyError, OSError) as error:
                    _log.warning("the mounts of the tasks cannot be checked: %s", error)
                await asyncio.sleep(aligned_s(MOUNT_CHECK_S))

    async def check(self) -> None:
        """Check once. The containers are only read if some disk is missing."""
        host = self._mounts = HostMounts()
        sources = dict[str, str]()  # a task for each path
        if await asyncio.to_thread(lambda: any(host.find_missing(point) for point, _ in host.entries)):
            ids = [each.id for each in await self._runtime.list() if each.state is not ContainerState.EXITED]
            for id, facts in (await self._runtime.describe(ids)).items():
                sources.update({each.source: id for each in facts.mounts if each.source.startswith("/")})

        def find() -> tuple[NodeCondition, ...]:
            for source, id in sorted(sources.items()):
                if missing := host.find_missing(source):
                    cause = f"task {id} would wait for the disk of {source} at its next start"
                    return (NodeCondition(MOUNT_MISSING, cause, missing[1]),)
            return ()

        self._conditions = await asyncio.to_thread(find)
