"""Carries out the restore of volumes or of a dump (`manager.backups.restore_plan`)."""

# shell: calls the node, and waits for the task

import asyncio
from collections.abc import AsyncGenerator
from functools import partial

from covey import limits
from covey.backups.databases import database_of
from covey.backups.io.catalog import Catalog
from covey.backups.selection import ChosenBackup
from covey.client.volumes import NodeVolume, volume_from
from covey.derived.serving import is_healthy
from covey.errors import Corrupt, CoveyError, FailedPrecondition, NotFound, Unavailable
from covey.io.waiting import Poll
from covey.model.backups import time_text
from covey.model.missing_data import awaited_data, awaits_lost_data
from covey.model.names import listed, node_name
from covey.model.objects import Service, Task, VolumeLocation, location_id
from covey.model.quantity import duration_text
from covey.v1 import backups_pb2 as pb
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.v1.volumes_pb2 import CreateVolume, ListVolumes
from covey.wire.codec import to_message
from covey.wording.volumes import not_kept_warnings, set_aside_notes
from manager.backups.planner import record_restore_error
from manager.backups.restore_plan import (
    RestoredVolume,
    RestorePlan,
    check_no_shared_storage,
    failed_loads,
    note_loaded,
    note_written,
    replace_task,
    set_awaits_dump,
    task_of,
)
from manager.control.services.changes import start_service
from manager.store.store import Store
from manager.volumes.inventory import mounted_volumes

from .attempts import CallNode, last_response

TASK_POLL_S = 0.2
# For the node to report a restored volume, and for a waiting task to be assigned there.
TAKEOVER_WAIT_S = 15.0
STOP_WAIT_S = 60.0  # for tasks that were told to stop before the restore began


class Restorer:
    """Carries out one restore. The caller keeps the chosen backups from being removed meanwhile (`DestinationAccess`).

    `force` allows replacing data. With `keep`, the node sets the replaced files aside.
    """

    def __init__(
        self,
        store: Store,
        catalog: Catalog,
        call_node: CallNode,
        plan: RestorePlan,
        *,
        force: bool,
        keep: bool = True,
    ) -> None:
        self._store = store
        self._catalog = catalog
        self._call_node = call_node
        self._plan = plan
        self._force = force
        self._failed_loads = failed_loads(store, plan)
        self._to_set_aside = {each.name for each in plan.volumes if keep} - self._failed_loads
        self._before = dict[str, NodeVolume]()  # the volumes in `_to_set_aside`, as they were before
        self._slot = f"{plan.service}.{plan.place[:12]}"
        self._there = f"node {node_name(plan.node)}"

    async def restore_volumes(self) -> AsyncGenerator[pb.BackupProgress, None]:
        """Write the volumes, each all or nothing, and say what becomes of the slot."""
        plan = self._plan
        for step in await self._prepare():
            yield step
        for volume in plan.volumes:
            yield self._announce(volume)
            for step in await self._write(volume):
                yield step
        if plan.service_id and plan.ends_load:
            # The files replace what the failed load of a dump has left.
            await self._store.update(partial(set_awaits_dump, plan=plan, awaits=False))
        if (
            service := self._store.get(Service, self._plan.service_id)
        ) is not None and not service.pending_delete:
            yield await self._outcome(service)

    async def _outcome(self, service: Service) -> pb.BackupProgress:
        """Say whether the slot uses the restored volumes, or how to switch to them. Waits a while for its task."""
        plan = self._plan
        slot, poll = self._slot, Poll(TASK_POLL_S, TAKEOVER_WAIT_S)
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
        while (task := task_of(self._store, plan)) is not None and _is_waiting(task) and await poll.again():
            pass
        if task is not None and task.node_id == plan.node.id:
            return pb.BackupProgress(note=f"{slot} starts on {self._there} now, with the restored files")
        if task is not None and _is_waiting(task):
            return pb.BackupProgress(
                warning=f"{slot} still waits; `covey service why {service.name}` says for what"
            )
        return pb.BackupProgress(note=f"{slot} does not use the restored copy; to switch to it: {switch}")

    async def load_dump(self, dump: ChosenBackup, command: str) -> AsyncGenerator[pb.BackupProgress, None]:
        """Give the slot its volumes, and load the dump into its task. It gets clients only if that succeeds."""
        plan, slot = self._plan, self._slot
        for step in await self._prepare():
            yield step
        # While `is_changed` is false, the slot's data is intact, so a failure can let its clients come back.
        is_changed = await self._store.update(partial(set_awaits_dump, plan=plan, awaits=True))
        try:
            for volume in plan.volumes:
                yield self._announce(volume)
                steps, is_changed = await self._write(volume), True
                for step in steps:
                    yield step
            await self._store.update(lambda draft: start_service(draft, plan.service_id))
            clients = "" if plan.owner else "; it gets no clients yet"
            yield pb.BackupProgress(note=f"waiting for {slot} to run on {self._there}{clients}")
            task = await self._wait_for_task()
            yield pb.BackupProgress(note=f"loading the dump of {time_text(dump.backup)} into {slot}")
            is_changed = True
            answer = await self._load_in_time(task, dump, command)
            if plan.database and database_of(plan.database)[0].needs_restart and self._has_dumped_volumes():
                yield pb.BackupProgress(
                    note=f"starting {slot} again, so that its program reads the data anew"
                )
                await self._store.update(partial(replace_task, task_id=task.id))
                await self._wait_for_task()
        except CoveyError as error:
            if not is_changed:
                await self._store.update(partial(set_awaits_dump, plan=plan, awaits=False))
                raise
            first, newline, said = str(error).partition("\n")
            clients = f"still gets clients through {plan.owner}" if plan.owner else "gets no clients now"
            raise FailedPrecondition(
                f"{first}. {slot} {clients}. To try again: `covey service stop {plan.service}`, then restore "
                f"with --force; to go on with what it has, or with the files that `covey volume revert` brings back: "
                f"`covey service start --empty {plan.service}`, which deletes nothing{newline}{said}"
            ) from error
        await self._store.update(partial(note_loaded, plan=plan))
        for warning in answer.volumes.warnings:
            yield pb.BackupProgress(warning=warning)
        yield pb.BackupProgress(result=f"{dump.series.name}:{dump.backup.id}")

    def _has_dumped_volumes(self) -> bool:
        return any(each.is_dumped for each in self._plan.volumes)

    async def _load_in_time(self, task: Task, dump: ChosenBackup, command: str) -> NodeCallResponse:
        """Have the task load the dump, within the time limit. The node kills the command when the call ends."""
        load, limit_ns = await self._load_request(dump), self._plan.load_limit_ns
        load.command, load.database = command, self._plan.database
        try:
            async with asyncio.timeout(limit_ns / 1e9):
                return await self._load(NodeCallRequest(task_id=task.id, load_backup=load), dump)
        except TimeoutError:
            raise Unavailable(
                f"the command exceeded its time limit of {duration_text(limit_ns)}; if it needs longer, raise "
                "time-limit= in the service's --backup"
            ) from None

    async def _load(self, request: NodeCallRequest, chosen: ChosenBackup) -> NodeCallResponse:
        """Send a node a request to load a backup. Damage in the series' present repository is recorded for a check."""
        try:
            return await last_response(self._call_node, request)
        except Corrupt as error:
            if chosen.backup.repository == chosen.series.damaged_repositories:
                await self._store.update(
                    partial(record_restore_error, name=chosen.series.name, text=str(error))
                )
            raise FailedPrecondition(
                f"{error}; name another backup as SERIES:BACKUP (`covey backup ls {chosen.series.name}` lists them)"
            ) from None

    async def _prepare(self) -> list[pb.BackupProgress]:
        """Wait until stopping tasks have released the volumes, and return the warnings to show before any is written."""
        plan, poll = self._plan, Poll(TASK_POLL_S, STOP_WAIT_S)
        names, warnings = {each.name for each in plan.volumes}, list(plan.warnings)
        # If tasks still use a volume after the wait, the node refuses to write it, and names them.
        while (
            any(
                name in names and not awaits_lost_data(task)
                for name, task in mounted_volumes(self._store, plan.node)
            )
            and await poll.again()
        ):
            pass
        if self._failed_loads:
            warnings.append(
                f"what the failed load has left in {listed(sorted(self._failed_loads))} is not set aside"
            )
        if plan.of_original:  # only the node knows the options of volumes that were created by hand
            request = NodeCallRequest(node_id=plan.node.id, list_volumes=ListVolumes())
            present = (await last_response(self._call_node, request)).volumes.volumes
            check_no_shared_storage(plan, {each.name: each.options.get("device", "") for each in present})
        for name in sorted(self._to_set_aside):
            if self._force and (found := await self._find_volume(name)) is not None:
                self._before[name] = found
                warnings += not_kept_warnings(found, plan.node)
        return [pb.BackupProgress(warning=each) for each in warnings]

    async def _find_volume(self, name: str) -> NodeVolume | None:
        request = NodeCallRequest(node_id=self._plan.node.id, list_volumes=ListVolumes(name=name))
        try:
            answer = await last_response(self._call_node, request)
        except NotFound:
            return None
        return volume_from(answer.volumes.volumes[0], self._plan.node)

    def _announce(self, volume: RestoredVolume) -> pb.BackupProgress:
        if volume.chosen is None:
            return pb.BackupProgress(note=f"making an empty volume {volume.name} on {self._there}")
        made = time_text(volume.chosen.backup)
        return pb.BackupProgress(note=f"restoring volume {volume.name} on {self._there}, as it was at {made}")

    async def _write(self, volume: RestoredVolume) -> list[pb.BackupProgress]:
        """Have the node restore or empty a volume, note that in the store, and return the progress to show."""
        node_id, mount = self._plan.node.id, volume.mount
        chosen = volume.chosen or self._plan.dump
        assert chosen is not None, "a volume is emptied only for a dump"
        load = await self._load_request(chosen)
        load.only_empty, load.no_keep = volume.chosen is None, volume.name not in self._to_set_aside
        load.volume, load.overwrite = volume.name, self._force
        restored_ns = self._restored_ns(volume.name)
        try:
            if mount is not None:  # create the volume with the labels and options that its task would give it
                create = CreateVolume(name=volume.name, labels=mount.labels, options=mount.volume_options)
                await last_response(self._call_node, NodeCallRequest(node_id=node_id, create_volume=create))
            answer = await self._load(NodeCallRequest(node_id=node_id, load_backup=load), chosen)
        except CoveyError as error:
            raise type(error)(f"on {self._there}: {error}") from None
        # Wait for the node to report the restored volume, since that report decides whether a task goes there.
        poll = Poll(TASK_POLL_S, TAKEOVER_WAIT_S)
        note = partial(note_written, plan=self._plan, volume=volume, is_whole=volume.is_whole)
        await self._store.update(note)
        if self._restored_ns(volume.name) == restored_ns:
            while self._restored_ns(volume.name) == restored_ns and await poll.again():
                pass
            await self._store.update(note)  # again, because the report has cleared `awaits_dump`
        steps = [pb.BackupProgress(warning=each) for each in answer.volumes.warnings]
        if volume.name in self._before and (after := await self._find_volume(volume.name)) is not None:
            steps += [
                pb.BackupProgress(note=each) for each in set_aside_notes(self._before[volume.name], after)
            ]
        if volume.chosen is not None:
            steps.append(pb.BackupProgress(result=f"{chosen.series.name}:{chosen.backup.id}"))
        return steps

    def _restored_ns(self, name: str) -> int:
        copy = self._store.get(VolumeLocation, location_id(self._plan.node.id, name))
        return copy.restored_ns if copy else 0

    async def _load_request(self, chosen: ChosenBackup) -> pb.LoadBackup:
        repository = await self._catalog.repository(chosen.series, chosen.backup.repository)
        return pb.LoadBackup(repository=to_message(repository, pb.Repository), snapshot_id=chosen.backup.id)

    async def _wait_for_task(self) -> Task:
        """Wait until the slot has a healthy task, and return it. It must be on the node of the restored volumes."""
        slot, poll = self._slot, Poll(TASK_POLL_S, limits.backup_task_start_s)
        while (task := task_of(self._store, self._plan)) is None or not is_healthy(task) or _is_waiting(task):
            if not await poll.again():
                raise Unavailable(f"{slot} has not started within {limits.backup_task_start_s:g} s")
        if task.node_id != self._plan.node.id and self._plan.volumes:
            raise FailedPrecondition(
                f"{slot} has gone on with its own data, on another node, so nothing was loaded"
            )
        return task


def _is_waiting(task: Task) -> bool:
    """Tell whether a slot has yet to get its node: its task has none, is silent, waits for its data, or is to stop."""
    return not (task.node_id and task.desired_state.wants_up) or bool(task.silence or awaited_data(task))
