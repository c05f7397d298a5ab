"""Carries out the restore of volumes or of a dump (`manager.backups.restore_plan`)."""

# shell: calls the node, and waits for the task

import asyncio
import time
from collections.abc import AsyncGenerator
from contextlib import aclosing
from functools import partial

from msgspec.structs import replace

from covey import limits
from covey.backups.databases import database_of
from covey.backups.io.catalog import Catalog
from covey.backups.selection import ChosenBackup
from covey.client.volume_restores import not_kept_warnings
from covey.client.volumes import NodeVolume, volume_from
from covey.derived.lost_data import for_slot
from covey.errors import Corrupt, CoveyError, FailedPrecondition, NotFound, Unavailable
from covey.io.waiting import Poll
from covey.model.backups import SeriesEntry, time_text
from covey.model.names import listed, node_name
from covey.model.node_names import NodeNames
from covey.model.objects import Advice, Node, Service, Task, Volume, VolumeMark
from covey.model.quantity import counted, duration_text
from covey.model.services.serving import is_healthy
from covey.model.states import AdviceKind, TaskState
from covey.trash.entries import entry_id
from covey.v1 import backups_pb2 as pb
from covey.v1 import objects_pb2, volumes_pb2
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.v1.volumes_pb2 import CreateVolume, ListVolumes
from covey.wire.codec import from_message, to_message
from covey.wording.advice import advice_command, undo_command
from manager.backups.planner import record_restore_error
from manager.backups.restore_plan import (
    RestoredVolume,
    RestorePlan,
    check_no_shared_storage,
    services_to_stop,
)
from manager.backups.restore_progress import (
    WrittenVolume,
    begin_restore,
    busy_volumes,
    call_off_restore,
    failed_loads,
    mark_to_exceed,
    note_loaded,
    note_written,
    replace_task,
    retiring_volumes,
    set_awaits_dump,
    task_of,
)
from manager.backups.restore_target import is_bound, target_at
from manager.control.services.changes import start_service, stop_service
from manager.dispatcher.call_node import CallNode, last_response
from manager.store.draft import Draft
from manager.store.store import Store
from manager.store.view import View
from manager.volumes.records import at_place
from manager.volumes.restores import is_restoring, restoring_text

from .node_files import load_request, wait_until_unused
from .restore_stops import start_after

TASK_POLL_S = 0.2
TAKEOVER_WAIT_S = 15.0  # for a waiting task to be assigned to the restored volumes
RETIRE_WAIT_S = 60.0  # for old volumes to go to the trash
SET_ASIDE = "the previous files are set aside in the trash; to get them back: "


class StatementsFailed(FailedPrecondition):
    """A dump is loaded but for some statements. Only a person can tell whether those matter."""


class Restorer:
    """Carries out one restore. The caller keeps the chosen backups from being removed meanwhile (`DestinationAccess`).

    `force` allows replacing data. With `keep`, the node sets the replaced files aside.
    """

    def __init__(
        self,
        store: Store,
        catalog: Catalog | None,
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
        self._before = dict[str, NodeVolume]()  # the volumes as they were before
        self._keep = keep
        self._undo = dict[str, Advice]()  # by volume: what brings back its earlier files
        self._stopped = list[Service]()  # by this restore
        self._may_be_written = False  # some data may have been replaced
        self._is_placed = False  # the node has written the dump as a file of a volume
        self._target = plan.service if plan.place == plan.node.id else f"{plan.service}.{plan.place}"
        self._slot = f"{plan.service}.{plan.place[:12]}"
        self._there = f"node {node_name(plan.node)}"

    async def run(self, command: str) -> AsyncGenerator[pb.BackupProgress, None]:
        """Carry out the plan. The services that it has stopped are started again, even if it fails."""
        dump = self._plan.dump
        try:
            async with aclosing(self._load_dump(dump, command) if dump else self._restore_volumes()) as steps:
                async for step in steps:
                    yield step
        finally:
            await self._start_stopped()

    def _undo_command(self) -> str:
        return undo_command(list(self._undo.values()), NodeNames(self._store.all(Node)))

    def _undo_notes(self) -> list[pb.BackupProgress]:
        return [pb.BackupProgress(note=SET_ASIDE + self._undo_command())] if self._undo else []

    def _note_complete(self, draft: Draft) -> None:
        """Add to the transaction after which the slot may serve the restored data."""
        if self._plan.dump is None and self._plan.service_id and self._plan.ends_load:
            set_awaits_dump(draft, self._plan, False)  # the files replace what a failed load has left

    async def _start_stopped(self) -> None:
        if self._stopped:
            await self._store.update(partial(start_after, restore_ids=[self._plan.id]))
            self._stopped = []

    async def _restore_volumes(self) -> AsyncGenerator[pb.BackupProgress, None]:
        """Write the volumes, each all or nothing, and say what becomes of the slot."""
        for step in await self._prepare():
            yield step
        try:
            async with aclosing(self._write_all()) as steps:
                async for step in steps:
                    yield step
        except CoveyError as error:
            if remedy := await self._remedy(error):
                raise FailedPrecondition(f"{error}\n{remedy}") from error
            raise
        await self._start_stopped()
        for step in filter(None, (*self._undo_notes(), await self._outcome())):
            yield step

    async def _outcome(self) -> pb.BackupProgress | None:
        """Say whether the slot uses the restored volumes, or how to switch to them. Waits a while for its task."""
        plan = self._plan
        if (service := self._store.get(Service, plan.service_id)) is None or service.pending_delete:
            return None
        slot, poll = self._slot, Poll(TASK_POLL_S, TAKEOVER_WAIT_S)
        switch = self._command(self._of_slot(Advice(AdviceKind.USE, volume=plan.volumes[0].name)))
        if service.stopped:
            volume = at_place(self._store, plan.node.id, plan.volumes[0].name)
            is_its_own = volume is not None and is_bound(self._store, volume)
            first = (
                "" if is_its_own else f" To use the restored copy even if the original still exists: {switch}"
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
                warning=f"{slot} is still waiting; `covey service why {service.name}` shows why"
            )
        return pb.BackupProgress(note=f"{slot} does not use the restored copy; to switch to it: {switch}")

    async def _load_dump(self, dump: ChosenBackup, command: str) -> AsyncGenerator[pb.BackupProgress, None]:
        """Give the slot its volumes, and load the dump into its task. It gets clients only if that succeeds."""
        plan, slot = self._plan, self._slot
        is_file = any(each.dump_file for each in plan.volumes)
        for step in [*await self._prepare(), *([] if is_file else self._load_warnings())]:
            yield step
        was_closed = await self._store.update(partial(set_awaits_dump, plan=plan, awaits=True))
        try:
            async with aclosing(self._write_all()) as steps:
                async for step in steps:
                    yield step
            if not self._is_placed:
                for step in self._load_warnings() if is_file else []:
                    yield step
                async with aclosing(self._load_in_task(dump, command)) as steps:
                    async for step in steps:
                        yield step
        except CoveyError as error:
            if not (was_closed or self._may_be_written):
                await self._store.update(partial(set_awaits_dump, plan=plan, awaits=False))
                raise
            if remedy := await self._remedy(error):
                raise FailedPrecondition(f"{error}\n{remedy}") from error
            raise
        await self._store.update(self._note_loaded)
        for step in (pb.BackupProgress(result=f"{dump.series.name}:{dump.backup.id}"), *self._undo_notes()):
            yield step
        yield pb.BackupProgress(note=f"the data is restored; waiting for {slot} to be ready")
        await self._wait_for_task(healthy=True)

    def _note_loaded(self, draft: Draft) -> None:
        note_loaded(draft, self._plan)
        if self._is_placed:
            start_service(draft, self._plan.service_id)
        self._note_complete(draft)

    def _load_warnings(self) -> list[pb.BackupProgress]:
        """Say what can disturb a dump that a running task loads."""
        plan, warnings = self._plan, list[str]()
        if plan.open_way:
            warnings.append(
                f"clients can still reach {plan.service} {plan.open_way}, even before its dump is loaded; stop them"
            )
        if plan.database and (path := database_of(plan.database)[1]):
            warnings.append(
                f"{plan.service} starts before its database is loaded, and may change its other files: the directory "
                f"of {path} is not among the restored files of a named local volume"
            )
        return [pb.BackupProgress(warning=each) for each in warnings]

    async def _load_in_task(
        self, dump: ChosenBackup, command: str
    ) -> AsyncGenerator[pb.BackupProgress, None]:
        """Start the slot's task, and have it load the dump. Raises an error unless all of it was loaded."""
        plan, slot = self._plan, self._slot
        await self._store.update(lambda draft: start_service(draft, plan.service_id))
        clients = "" if plan.open_way else "; it accepts no connections yet"
        yield pb.BackupProgress(note=f"waiting for {slot} to run on {self._there}{clients}")
        task = await self._wait_for_task(healthy=not plan.defers_checks)
        yield pb.BackupProgress(note=f"loading the dump of {time_text(dump.backup)} into {slot}")
        self._may_be_written = True
        answer = await self._load_in_time(task, dump, command)
        loaded = answer.loaded_dump
        for step in (*_warnings_of(answer), *(pb.BackupProgress(note=each) for each in loaded.notes)):
            yield step
        if loaded.failure_count:
            for failure in loaded.failures:  # not in the error, whose length is limited
                yield pb.BackupProgress(warning=f"not loaded: {failure}")
            shown = (
                f"the first {len(loaded.failures)} " if loaded.failure_count > len(loaded.failures) else ""
            )
            raise StatementsFailed(
                f"{counted(loaded.failure_count, 'statement')} of the dump failed; see {shown}above for what is missing"
            )
        if plan.database and database_of(plan.database)[0].needs_restart and self._has_dumped_volumes():
            yield pb.BackupProgress(note=f"restarting {slot}, so that it reads the restored database")
            await self._store.update(partial(replace_task, task_id=task.id))
            await self._wait_for_task(healthy=not plan.defers_checks)

    def _unloaded_remedy(self) -> str:
        """Say how to go on after a load has failed."""
        plan = self._plan
        clients = (
            f"still accepts connections {plan.open_way}" if plan.open_way else "accepts no connections now"
        )
        unkept = [each.name for each in plan.volumes if each.name not in self._undo]
        except_ = f" (none were kept of {listed(unkept)})" if unkept else ""
        return (
            f"{self._slot} {clients}.\nTo accept the data as it is now: `covey service start --empty {self._target}`, "
            "which deletes nothing\n"
            + (f"To go back to the earlier files{except_}: `{self._undo_command()}`\n" if self._undo else "")
            + f"To try again: `{self._command(self._finish_advice())}`"
        )

    async def _remedy(self, error: CoveyError) -> str:
        """Say how to go on after an error; empty if it has left nothing half done."""
        if busy := busy_volumes(self._store, self._plan):
            return restoring_text(self._store, self._plan.service, busy)
        return self._unloaded_remedy() if self._plan.dump else ""

    def _finish_advice(self) -> Advice:
        """Say how to repeat this restore. The value of `--command` may have a password."""
        plan = self._plan
        names = " ".join(f"{each.series.name}:{each.backup.id}" for each in plan.chosen)
        words = (
            "" if self._keep else "--no-keep",
            f"--into {self._target}" if plan.original else "",
            "--command COMMAND" if plan.dump and not plan.database else "",
        )
        options = " ".join(filter(None, words))
        advice = Advice(AdviceKind.RESTORE_BACKUP, node_id=plan.node.id, force=True)
        if not (plan.service_id and self._keep) or is_spare_copy(self._store, plan):
            return replace(advice, source=f"{options} {names}".strip())
        advice = self._of_slot(replace(advice, source=names, options=options))
        return replace(advice, service=plan.original, slot="") if plan.original else advice

    def _of_slot(self, advice: Advice) -> Advice:
        """Make an advice one for the node of this restore, and for its slot if the service exists."""
        plan, advice = self._plan, replace(advice, node_id=self._plan.node.id)
        service = self._store.get(Service, plan.service_id)
        return for_slot(self._store, advice, service, plan.place) if service else advice

    def _command(self, advice: Advice) -> str:
        return advice_command(advice, NodeNames(self._store.all(Node)))

    def _has_dumped_volumes(self) -> bool:
        return any(each.is_dumped for each in self._plan.volumes)

    async def _load_in_time(self, task: Task, dump: ChosenBackup, command: str) -> NodeCallResponse:
        """Have the task load the dump, within the time limit. The node kills the command when the call ends."""
        load, limit_ns = await self._load_request(dump), self._plan.load_limit_ns
        load.command, load.database = command, self._plan.database
        load.keep_passwords = bool(self._plan.original)
        load.restored_paths.extend(each.mount.target for each in self._plan.volumes if each.mount)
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
            answer = await last_response(self._call_node, request)
            if answer.loaded_dump.damage and self._plan.dump is not None:
                chosen = self._plan.dump
                raise Corrupt(answer.loaded_dump.damage)
            return answer
        except Corrupt as error:
            if chosen.backup.repository == chosen.series.damaged_repositories:
                await self._store.update(
                    partial(record_restore_error, name=chosen.series.name, text=str(error))
                )
            raise FailedPrecondition(f"{error}; {self._other_backup(chosen.series)}") from None

    def _other_backup(self, series: SeriesEntry) -> str:
        return f"name another backup as SERIES:BACKUP (`covey backup ls {series.name}` lists them)"

    async def _prepare(self) -> list[pb.BackupProgress]:
        """Read the volumes as they are, and return the warnings to show before any is written."""
        plan, poll, warnings = self._plan, Poll(TASK_POLL_S, RETIRE_WAIT_S), list(self._plan.warnings)
        while retiring_volumes(self._store, plan) and await poll.again():
            pass
        if self._failed_loads:
            warnings.append(
                f"the files that the failed load left in {listed(sorted(self._failed_loads))} are not kept"
            )
        if plan.of_original:  # only the node knows the options of volumes that were created by hand
            request = NodeCallRequest(node_id=plan.node.id, list_volumes=ListVolumes())
            all_there = (await last_response(self._call_node, request)).volumes.volumes
            check_no_shared_storage(plan, {each.name: each.options.get("device", "") for each in all_there})
        for volume in plan.volumes if self._force else ():
            found = None
            if (present := await self._find_volume(volume.name)) is not None:
                found = self._before[volume.name] = volume_from(present, plan.node)
            elif volume.mount and volume.mount.volume_options:  # its directory or disk may have files already
                found = NodeVolume(volume.name, options=volume.mount.volume_options)
            if found is not None and volume.name not in self._failed_loads:
                warnings += not_kept_warnings(found, plan.node)
        return [pb.BackupProgress(warning=each) for each in warnings]

    async def _find_volume(self, name: str) -> volumes_pb2.Volume | None:
        request = NodeCallRequest(node_id=self._plan.node.id, list_volumes=ListVolumes(name=name))
        try:
            answer = await last_response(self._call_node, request)
        except NotFound:
            return None
        return answer.volumes.volumes[0]

    def _announce(self, volume: RestoredVolume) -> pb.BackupProgress:
        if volume.chosen is None:
            return pb.BackupProgress(note=f"making an empty volume {volume.name} on {self._there}")
        made = time_text(volume.chosen.backup)
        return pb.BackupProgress(note=f"restoring volume {volume.name} on {self._there}, as it was at {made}")

    async def _write_all(self) -> AsyncGenerator[pb.BackupProgress, None]:
        """Write the volumes. No task starts on them until all are written (`manager.volumes.restores`)."""
        plan, store = self._plan, self._store
        earlier = (
            e
            for v in plan.volumes
            for e in (store.get(Volume, v.former_id), at_place(store, plan.node.id, v.name))
        )
        is_takeover = any(map(is_restoring, filter(None, earlier)))
        try:
            begun, self._stopped = await store.update(partial(self._begin, now_ns=time.time_ns()))
            if names := sorted(each.name for each in self._stopped):
                yield pb.BackupProgress(note=f"stopping {listed(names)} until the data is restored")
            await wait_until_unused(store, plan.node, {each.name for each in plan.volumes})
            for volume, before in zip(plan.volumes, begun, strict=True):
                yield self._announce(volume)
                for step in await self._write(volume, before):
                    yield step
        finally:
            if not is_takeover and busy_volumes(store, plan):
                await self._call_off()

    async def _call_off(self) -> None:
        """Release the volumes after a failure, unless only some are written. One is replaced all or nothing."""
        if not self._may_be_written or len(self._plan.volumes) == 1:
            end = partial(call_off_restore, plan=self._plan, now_ns=time.time_ns())
            await self._store.update(partial(end, is_untouched=not self._may_be_written))

    def _begin(self, draft: Draft, now_ns: int) -> tuple[list[Volume], list[Service]]:
        """Make the volumes busy, and stop their services. A restore that is refused stops none."""
        running = services_to_stop(draft, self._plan)
        for each in running:
            stop_service(draft, each.id, restore_id=self._plan.id)
        return begin_restore(draft, self._plan, self._finish_advice(), now_ns, force=self._force), running

    def _earlier_undo(self, volume: Volume) -> Advice | None:
        """Say how to bring back the files that an earlier, unsuccessful attempt has set aside."""
        aside = self._before[volume.name].set_aside if volume.name in self._before else ()
        ways = [self._from_trash(each.id) for each in aside]
        if volume.operation is not None and volume.operation.undo in ways:
            return volume.operation.undo
        return ways[-1] if ways and volume.name in self._failed_loads else None

    def _from_trash(self, set_aside_id: str) -> Advice:
        advice = self._of_slot(Advice(AdviceKind.RESTORE_TRASH, source=entry_id(int(set_aside_id))))
        return replace(advice, service="", slot="") if is_spare_copy(self._store, self._plan) else advice

    async def _write(self, volume: RestoredVolume, before: Volume) -> list[pb.BackupProgress]:
        """Have the node restore or empty a volume, note that in the store, and return the progress to show."""
        name, undo = volume.name, self._earlier_undo(before)
        steps = _warnings_of(
            await self._replace_files(volume, mark_to_exceed(self._store, self._plan, before))
        )
        if (directory := await self._find_volume(name)) is None or directory.mark.id != before.id:
            raise FailedPrecondition(
                f"volume {name} was removed from {self._there} during its restore; repeat that"
            )
        after = volume_from(directory, self._plan.node)
        # A volume that did not exist had no files. Those of an earlier one of its name may still be in the trash.
        earlier = {each.id for each in self._before.get(name, after).set_aside}
        if undo is None and (aside := [each.id for each in after.set_aside if each.id not in earlier]):
            undo = self._from_trash(aside[-1])
        if undo:
            self._undo[name] = undo
        written = WrittenVolume(
            volume, before, from_message(directory.mark, VolumeMark), after.created_at_ns, undo
        )
        await self._store.update(partial(self._note_written, written=written, now_ns=time.time_ns()))
        if volume.chosen is not None:
            steps.append(pb.BackupProgress(result=f"{volume.chosen.series.name}:{volume.chosen.backup.id}"))
        return steps

    def _note_written(self, draft: Draft, written: WrittenVolume, now_ns: int) -> None:
        note_written(draft, self._plan, written, now_ns)
        if self._plan.dump is None and written.volume.name == self._plan.volumes[-1].name:
            self._note_complete(draft)

    async def _replace_files(self, volume: RestoredVolume, mark: VolumeMark) -> NodeCallResponse:
        node_id, mount = self._plan.node.id, volume.mount
        chosen = volume.chosen or self._plan.dump
        assert chosen is not None, "a volume is emptied only for a dump"
        load = await self._load_request(chosen)
        load.only_empty, load.no_keep = volume.chosen is None, volume.name not in self._to_set_aside
        load.volume, load.overwrite = volume.name, self._force
        load.mark.CopyFrom(to_message(mark, objects_pb2.VolumeMark))
        if volume.dump_file and self._plan.dump is not None:
            dump = await self._load_request(self._plan.dump)
            load.dump_file.repository.CopyFrom(dump.repository)
            load.dump_file.snapshot_id, load.dump_file.database = dump.snapshot_id, volume.dump_file
        was_written, self._may_be_written = self._may_be_written, True
        try:
            if mount is not None:  # create the volume with the labels and options that its task would give it
                create = CreateVolume(name=volume.name, labels=mount.labels, options=mount.volume_options)
                await last_response(self._call_node, NodeCallRequest(node_id=node_id, create_volume=create))
            answer = await self._load(NodeCallRequest(node_id=node_id, load_backup=load), chosen)
        except CoveyError as error:
            # Without an answer, the node may have replaced the files, or may do so when it is back.
            self._may_be_written = was_written or isinstance(error, Unavailable)
            raise type(error)(f"on {self._there}: {error}") from None
        self._is_placed |= answer.HasField("loaded_dump")
        return answer

    async def _load_request(self, chosen: ChosenBackup) -> pb.LoadBackup:
        assert self._catalog is not None, "a plan with backups has one"
        return await load_request(self._catalog, chosen)

    async def _wait_for_task(self, *, healthy: bool) -> Task:
        """Wait until the slot's task has started or is `healthy`. It must be on the node of the restored volumes."""
        slot, poll = self._slot, Poll(TASK_POLL_S, limits.backup_task_start_s)
        is_ready = is_healthy if healthy else _has_started
        while (task := task_of(self._store, self._plan)) is None or not is_ready(task) or _is_waiting(task):
            if not await poll.again():
                raise FailedPrecondition(
                    f"{slot} is not ready after {limits.backup_task_start_s:g} s; see "
                    f"`covey service why {self._plan.service}`"
                )
        if task.node_id != self._plan.node.id and self._plan.volumes:
            raise FailedPrecondition(
                f"{slot} has started with its existing data on another node, so nothing was loaded"
            )
        return task


def is_spare_copy(view: View, plan: RestorePlan) -> bool:
    """Tell whether the slot of a plan stays with its own data, on another node."""
    target = target_at(view, plan.service, view.get(Service, plan.service_id), plan.place)
    return any(each.id != plan.node.id for each in target.nodes_in_use(view))


def _warnings_of(answer: NodeCallResponse) -> list[pb.BackupProgress]:
    return [
        pb.BackupProgress(warning=each) for each in (*answer.volumes.warnings, *answer.loaded_dump.warnings)
    ]


def _has_started(task: Task) -> bool:
    return task.status.state in (TaskState.STARTING, TaskState.RUNNING)


def _is_waiting(task: Task) -> bool:
    """Tell whether a slot has yet to get its node: its task has none, is silent, or is to stop."""
    is_pending = task.status.state < TaskState.ASSIGNED
    return is_pending or not (task.node_id and task.desired_state.wants_up) or bool(task.silence)
