"""Carries out the restore of volumes or of a dump (`manager.backups.restore_plan`)."""

# shell: calls the node, and waits for the task

import asyncio
from collections.abc import AsyncGenerator
from functools import partial

from covey import limits
from covey.backups.io.catalog import Catalog
from covey.backups.selection import ChosenBackup
from covey.errors import CoveyError, FailedPrecondition, Unavailable
from covey.io.waiting import Poll
from covey.model.backups import slot_name
from covey.model.missing_data import awaited_data
from covey.model.names import node_name
from covey.model.objects import Service, Task, VolumeLocation, location_id
from covey.model.quantity import duration_text
from covey.v1 import backups_pb2 as pb
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.v1.volumes_pb2 import CreateVolume
from covey.wire.codec import to_message
from manager.backups.restore_plan import (
    RestoredVolume,
    RestorePlan,
    note_loaded,
    note_written,
    set_unloaded,
    task_of,
)
from manager.backups.sources import is_ready
from manager.control.services.changes import start_service
from manager.store.store import Store
from manager.volumes.inventory import mounted_volumes

from .backup_loop import CallNode, last_response

TASK_POLL_S = 0.2
TAKEOVER_WAIT_S = 15.0  # for the node to report the volumes, and the task that waits to be given to it
STOP_WAIT_S = 60.0  # for tasks that were told to stop before the restore began


class Restorer:
    """One restore. The caller holds its series."""

    def __init__(
        self, store: Store, catalog: Catalog, call_node: CallNode, plan: RestorePlan, *, force: bool
    ) -> None:
        self._store = store
        self._catalog = catalog
        self._call_node = call_node
        self._plan = plan
        self._force = force
        self._there = f"node {node_name(plan.node)}"

    async def restore_volumes(self) -> AsyncGenerator[pb.BackupProgress, None]:
        """Write the volumes, each all or nothing, and say what becomes of the slot."""
        await self._wait_for_stops()
        for volume in self._plan.volumes:
            assert volume.chosen is not None, "it is no dump"
            yield pb.BackupProgress(note=f"restoring volume {volume.name} on {self._there}")
            for warning in await self._write(volume):
                yield pb.BackupProgress(warning=warning)
            yield pb.BackupProgress(result=f"{volume.chosen.series.name}:{volume.chosen.backup.id}")
        if (
            service := self._store.get(Service, self._plan.service_id)
        ) is not None and not service.pending_delete:
            yield await self._outcome(service)

    async def _outcome(self, service: Service) -> pb.BackupProgress:
        plan = self._plan
        slot, poll = f"{service.name}.{plan.place[:12]}", Poll(TASK_POLL_S, TAKEOVER_WAIT_S)
        switch = f"covey volume use {plan.volumes[0].name} --node {node_name(plan.node)}"
        if service.stopped:
            copy = self._store.get(VolumeLocation, location_id(plan.node.id, plan.volumes[0].name))
            is_its_own = plan.place == plan.node.id or (copy is not None and bool(copy.claims))
            first = (
                "" if is_its_own else f" To have it use the restored copy even if its own is there: {switch}"
            )
            return pb.BackupProgress(
                note=f"{service.name} is stopped; `covey service start {service.name}` starts it.{first}"
            )
        while (task := task_of(self._store, plan)) is not None and _has_no_node(task) and await poll.again():
            pass
        if task is not None and task.node_id == plan.node.id:
            return pb.BackupProgress(note=f"{slot} starts on {self._there} now, with the restored files")
        if task is not None and _has_no_node(task):
            return pb.BackupProgress(
                warning=f"{slot} still waits; `covey service why {service.name}` says for what"
            )
        return pb.BackupProgress(note=f"{slot} does not use the restored copy; to switch to it: {switch}")

    async def load_dump(self, dump: ChosenBackup, command: str) -> AsyncGenerator[pb.BackupProgress, None]:
        """Give the slot empty volumes, and load the dump into its task. It gets clients only if that succeeds."""
        plan, slot = self._plan, slot_name(dump.series.source)
        await self._wait_for_stops()
        was_unloaded = await self._store.update(partial(set_unloaded, plan=plan, unloaded=True))
        is_changed = was_unloaded
        try:
            for volume in plan.volumes:
                yield pb.BackupProgress(note=f"making an empty volume {volume.name} on {self._there}")
                await self._write(volume)
                is_changed = True
            await self._store.update(lambda draft: start_service(draft, plan.service_id))
            yield pb.BackupProgress(
                note=f"waiting for {slot} to run on {self._there}; it gets no clients yet"
            )
            task = await self._wait_for_task(slot)
            yield pb.BackupProgress(note=f"loading the dump into {slot}")
            is_changed = True
            answer = await self._load_in_time(task, dump, command)
        except CoveyError as error:
            if not is_changed:
                await self._store.update(partial(set_unloaded, plan=plan, unloaded=False))
                raise
            name = dump.series.source.service
            raise FailedPrecondition(
                f"{error}. {slot} gets no clients now. To try again: `covey service stop {name}`, then restore with "
                f"--force; to go on with what it has: `covey service start --empty {name}`"
            ) from error
        await self._store.update(partial(note_loaded, plan=plan))
        for warning in answer.volumes.warnings:
            yield pb.BackupProgress(warning=warning)
        yield pb.BackupProgress(result=f"{dump.series.name}:{dump.backup.id}")

    async def _load_in_time(self, task: Task, dump: ChosenBackup, command: str) -> NodeCallResponse:
        """Run the command. The node kills it when the call ends."""
        load, limit_ns = await self._load_request(dump), self._plan.load_limit_ns
        load.command = command
        try:
            async with asyncio.timeout(limit_ns / 1e9):
                return await last_response(
                    self._call_node, NodeCallRequest(task_id=task.id, load_backup=load)
                )
        except TimeoutError:
            raise Unavailable(
                f"the command exceeded its time limit of {duration_text(limit_ns)}; if it needs longer, raise "
                "time-limit= in the service's --backup"
            ) from None

    async def _wait_for_stops(self) -> None:
        """Wait for the tasks that still have the volumes. If that does not help, the node refuses, and names them."""
        names, poll = {each.name for each in self._plan.volumes}, Poll(TASK_POLL_S, STOP_WAIT_S)
        while (
            any(name in names for name, _ in mounted_volumes(self._store, self._plan.node))
            and await poll.again()
        ):
            pass

    async def _write(self, volume: RestoredVolume) -> list[str]:
        node_id, mount = self._plan.node.id, volume.mount
        chosen = volume.chosen or self._plan.dump
        assert chosen is not None, "a volume is emptied only for a dump"
        load = await self._load_request(chosen)
        load.only_empty = volume.chosen is None
        load.volume, load.overwrite = volume.name, self._force
        try:
            if mount is not None:  # as its task would create it
                create = CreateVolume(name=volume.name, labels=mount.labels, options=mount.volume_options)
                await last_response(self._call_node, NodeCallRequest(node_id=node_id, create_volume=create))
            answer = await last_response(self._call_node, NodeCallRequest(node_id=node_id, load_backup=load))
        except CoveyError as error:
            raise type(error)(f"on {self._there}: {error}") from None
        await self._store.update(
            partial(note_written, plan=self._plan, volume=volume, is_whole=volume.chosen is not None)
        )
        if volume.chosen is not None and self._plan.service_id and volume is self._plan.volumes[-1]:
            await self._store.update(
                partial(set_unloaded, plan=self._plan, unloaded=False)
            )  # of a dump that has failed
        return list(answer.volumes.warnings)

    async def _load_request(self, chosen: ChosenBackup) -> pb.LoadBackup:
        repository = to_message(await self._catalog.repository(chosen.series.name), pb.Repository)
        return pb.LoadBackup(repository=repository, snapshot_id=chosen.backup.id)

    async def _wait_for_task(self, slot: str) -> Task:
        poll = Poll(TASK_POLL_S, limits.backup_task_start_s)
        while (task := task_of(self._store, self._plan)) is None or not is_ready(task) or awaited_data(task):
            if not await poll.again():
                raise Unavailable(f"{slot} has not started within {limits.backup_task_start_s:g} s")
        if task.node_id != self._plan.node.id and self._plan.volumes:
            raise FailedPrecondition(
                f"{slot} has gone on with its own data, on another node, so nothing was loaded"
            )
        return task


def _has_no_node(task: Task) -> bool:
    return not task.node_id or awaited_data(task) is not None or not task.desired_state.wants_up
