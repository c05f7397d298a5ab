"""Finds out to which of their volumes and folders tasks have written nothing, and has the stamps of volumes raised.

Only what the managers still take for unwritten is scanned, so a node whose tasks have all written reads no file.
"""

import asyncio
import logging
import posixpath
import time
from collections.abc import Callable, Collection, Mapping
from concurrent.futures import Future
from threading import Thread

from agent.tasks.events import WritesScanned
from agent.tasks.lifecycle import ContainerPhase
from agent.tasks.node_tasks import NodeTasks
from agent.tasks.task_record import TaskRecord
from agent.volumes.io.change_times import is_unchanged
from agent.volumes.node_volumes import NodeVolumes
from covey import limits
from covey.errors import CoveyError
from covey.io.host_mounts import HostMounts
from covey.io.waiting import aligned_s
from covey.model.objects import Volume
from covey.model.states import TaskState
from covey.model.volumes import is_folder

_log = logging.getLogger(__name__)


class WriteWatcher:
    """Watches the writers of one node. It reads the records of the tasks, and never changes them."""

    def __init__(self, tasks: NodeTasks, volumes: NodeVolumes) -> None:
        self._tasks, self._volumes = tasks, volumes

    async def run(self, post: Callable[[WritesScanned], None]) -> None:
        """Run until cancelled."""
        records = self._tasks.records.values()
        # Some may have ended while no agent ran.
        self._note_writers([each for each in records if each.status.state >= TaskState.STARTING])
        stamped_s = time.monotonic()
        while True:
            await asyncio.sleep(aligned_s(limits.write_scan_period_s))
            running = [each for each in records if each.volumes and each.container is ContainerPhase.RUNNING]
            if time.monotonic() - stamped_s > limits.volume_stamp_period_s - limits.write_scan_period_s / 2:
                stamped_s = time.monotonic()
                self._note_writers(running)
            host = HostMounts()  # once for all: each task adds to the mounts
            for record in running:
                if listed := record.unwritten_targets:
                    found = await self._scan(record.task.id, host, listed)
                    if found != listed:
                        post(WritesScanned(record.task.id, found))

    def _note_writers(self, records: Collection[TaskRecord]) -> None:
        self._volumes.note_writers({name for e in records if e.volumes for name in e.volumes.writable})

    async def scan_ended(self, task_id: str) -> tuple[str, ...]:
        """Do as `scan` for a container that has just ended."""
        if (record := self._tasks.records.get(task_id)) is not None:
            self._note_writers([record])
        return await self.scan(task_id)

    async def scan(self, task_id: str) -> tuple[str, ...]:
        """Return the targets of a task's writable mounts to which nothing is written. What is not known is left out."""
        return await self._scan(task_id, HostMounts())

    async def _scan(
        self, task_id: str, host: HostMounts, among: Collection[str] | None = None
    ) -> tuple[str, ...]:
        record, told = self._tasks.records.get(task_id), self._tasks.assignments.told
        if record is None or record.volumes is None:
            return ()
        by_target = dict[str, Volume]()
        for target, source in record.volumes.targets.items():
            volume = told.in_use(source) or told.in_use(posixpath.normpath(source))
            if volume is not None and not volume.is_written and (among is None or target in among):
                by_target[target] = volume
        try:
            async with asyncio.timeout(limits.write_scan_wait_s):
                unwritten = await self._find_unwritten(by_target.values(), record.timeline.begun_at_ns, host)
        except (CoveyError, OSError) as error:
            _log.info("task %s: its mounts count as written, as they cannot be scanned: %r", task_id, error)
            return ()
        return tuple(target for target, volume in by_target.items() if volume.name in unwritten)

    async def _find_unwritten(
        self, volumes: Collection[Volume], received_ns: int, host: HostMounts
    ) -> set[str]:
        """A folder's record has a manager's time. The task's own counts too, in case this node's clock is behind."""
        names = [each.name for each in volumes if not is_folder(each.name)]
        folders = {
            each.name: min(filter(None, (each.created_ns or each.meta.created_at_ns, received_ns)), default=0)
            for each in volumes
            if is_folder(each.name)
        }
        found = {*await self._volumes.find_unwritten(names, host)} if names else set[str]()
        return found | await _unchanged_folders(folders, host) if folders else found


async def _unchanged_folders(since_ns: Mapping[str, int], host: HostMounts) -> set[str]:
    """A disk may hang, so this uses a thread that neither blocks the shared pool nor delays the agent's exit."""
    result = Future[set[str]]()
    result.set_running_or_notify_cancel()

    def scan() -> None:
        try:
            types = host.types
            result.set_result({path for path, at_ns in since_ns.items() if is_unchanged(path, at_ns, types)})
        except Exception as error:  # noqa: BLE001  raised again in the caller
            result.set_exception(error)

    Thread(target=scan, name="write-scan", daemon=True).start()
    return await asyncio.wrap_future(result)
