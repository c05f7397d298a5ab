"""Carries out the parts of a `covey restore`. If it does not get to the end, `restore_undo` goes on from its record."""

# shell: calls nodes, and commits

import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from contextlib import aclosing, nullcontext
from functools import partial
from typing import NamedTuple, Protocol

from msgspec.structs import replace

from covey import limits
from covey.backups.selection import ChosenBackup
from covey.client.volume_choices import directory_from
from covey.client.volume_restores import not_kept_warnings
from covey.client.volumes import volume_from
from covey.derived.lost_data import for_slot
from covey.errors import CoveyError, FailedPrecondition, NotFound
from covey.io.waiting import Poll
from covey.model.assignments import ReportedVolume
from covey.model.backups import SeriesEntry
from covey.model.names import listed, node_name
from covey.model.node_names import NodeNames
from covey.model.objects import (
    Advice,
    EarlierFiles,
    Node,
    Service,
    SpareCopy,
    Task,
    UnpackedFiles,
    Volume,
    VolumeMark,
)
from covey.model.services.slot_key import slot_number
from covey.model.standbys import StandbyStatus
from covey.model.states import VolumeState
from covey.model.volume_moves import PlannedMove
from covey.v1 import backups_pb2 as pb
from covey.v1 import volumes_pb2
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.v1.trash_pb2 import ListTrash, RestoreTrash
from covey.wording.advice import undo_command
from manager.backups.restore_plan import RestoredVolume
from manager.backups.restore_progress import failed_loads, open_slot
from manager.control.volumes.choices import InTrash
from manager.control.volumes.moves import begin_move, end_move, renew_move, what_waits
from manager.data_check.check import check_change
from manager.store.draft import Draft
from manager.store.lookup import name_of_node
from manager.store.store import Store
from manager.store.view import BY_VOLUME
from manager.volumes.records import at_place
from manager.volumes.restores import accept_restores

from .destination_access import DestinationAccess
from .left_behind import is_retiring, left_volumes, ways_to_undo
from .load_lease import loading_dump
from .node_files import POLL_S, NodeFiles, load_request
from .restore_records import amend_record, end_record, record_of, retire_unused
from .restore_undo import wait_for_report
from .restorer import RETIRE_WAIT_S, SET_ASIDE, Restorer, StatementsFailed
from .service_restore_plan import CopyFiles, Part, SwitchPart, UsePart, WritePart, use_copies
from .slot_copies import SlotData, slot_data

ProgressSteps = AsyncGenerator[pb.BackupProgress, None]


class StandbyCalls(Protocol):
    """The leader's calls for standbys (`manager.standbys.switches`)."""

    def statuses(self) -> list[StandbyStatus]:
        """Describe all standbys, as of their last passes."""
        ...

    def read_times(self, moves: Sequence[PlannedMove]) -> Awaitable[dict[str, int]]:
        """Ask until when the standbys of some switches have all writes."""
        ...

    def promote(self, move: PlannedMove) -> Awaitable[tuple[ReportedVolume, ...]]:
        """Make the directories of a switch."""
        ...


class RestoreTools(NamedTuple):
    """What the leader carries a restore out with."""

    store: Store
    access: DestinationAccess
    files: NodeFiles
    standbys: StandbyCalls


async def check_opens(tools: RestoreTools, part: Part) -> dict[str, str]:
    """Raise an error unless the nodes can read the copies of a part. Warns, by volume, of files that are not kept."""
    if isinstance(part, SwitchPart):
        return {}  # its standbys were read for the plan
    for each in part.files:
        await _check_files(tools, each)
    if isinstance(part, UsePart):
        return {}
    warnings, node = dict[str, str](), part.node
    for chosen in part.plan.chosen:
        request = await load_request(tools.access.catalog(), chosen)
        request.only_empty = not chosen.series.source.volume
        try:
            await tools.files.ask(NodeCallRequest(node_id=node.id, check_backup=request))
        except CoveyError as error:
            raise FailedPrecondition(
                f"node {node_name(node)} cannot open {chosen.series.name}:{chosen.backup.id}, so nothing was "
                f"changed: {error}"
            ) from None
    for volume in part.plan.volumes:
        if (found := await tools.files.directory(node.id, volume.name)) is not None and not found.fault:
            warnings.update((volume.name, e) for e in not_kept_warnings(volume_from(found, node), node))
    return warnings


async def _check_files(tools: RestoreTools, files: CopyFiles) -> None:
    there = await tools.files.directory(files.node_id, files.name)
    node = name_of_node(tools.store, files.node_id)
    if files.entry is None:
        if there is None or there.fault:
            raise NotFound(f"node {node} no longer has volume {files.name}; name another copy")
        return
    answer = await tools.files.ask(NodeCallRequest(node_id=files.node_id, list_trash=ListTrash()))
    if all(each.id != files.entry.entry_id for each in answer.trash.entries):
        raise NotFound(f"the trash of node {node} no longer has {files.entry.entry_id}; name another copy")
    if there is not None and there.options:
        raise FailedPrecondition(
            f"volume {files.name} has options on node {node}, so it cannot take files from the trash; name a backup"
        )


def _is_pinned(files: CopyFiles) -> bool:
    return files.entry is not None and not files.entry.is_removed


class ServiceRestorer:
    """One restore, whose record is stored. Its risks are accepted."""

    def __init__(self, tools: RestoreTools, id: str, command: str) -> None:
        self._tools, self._store, self._id, self._command = tools, tools.store, id, command
        self._is_last = False

    async def run(self, parts: Sequence[Part]) -> ProgressSteps:
        """Carry out the parts in their order."""
        slot, earlier = self._slot(), {each.id for each in self._store.all(SpareCopy)}
        left = [each for each in left_volumes(self._store, slot, parts[0].node.id) if each.is_written]
        for part in parts:
            self._is_last = part is parts[-1]
            if isinstance(part, SwitchPart):
                steps = self._switch(part)
            else:
                steps = self._use(part) if isinstance(part, UsePart) else self._write(part)
            async with aclosing(steps):
                async for step in steps:
                    yield step
        if left:
            yield await self._undo_note(slot, left, earlier)

    async def _undo_note(
        self, slot: SlotData, left: Sequence[Volume], earlier: set[str]
    ) -> pb.BackupProgress:
        """Say how to go back to the volumes that a slot has `left` on another node, once they are in its trash."""
        store, poll = self._store, Poll(POLL_S, RETIRE_WAIT_S)
        while any(is_retiring(store, each) for each in left) and await poll.again():
            pass
        ways = [for_slot(store, e, slot.service, slot.place) for e in ways_to_undo(store, left, earlier)]
        if len(ways) < len(left):
            return pb.BackupProgress(
                warning=f"the previous files are not in the trash of node {name_of_node(store, left[0].home)} yet; "
                f"`covey restore {slot.target.shown}` lists the copies"
            )
        return pb.BackupProgress(note=SET_ASIDE + undo_command(ways, NodeNames(store.all(Node))))

    def _slot(self) -> SlotData:
        service, record = record_of(self._store, self._id)
        return slot_data(self._store, service, record.place)

    def _complete(self, draft: Draft) -> None:
        """A part is complete, and is never undone."""
        if self._is_last:
            end_record(draft, self._id)
        else:
            amend_record(draft, self._id, volumes=(), unpacked=())

    # --- a standby ---

    async def _switch(self, part: SwitchPart) -> ProgressSteps:
        move, slot = part.move, self._slot()
        earlier = tuple(EarlierFiles(e.id, e.name, e.home, e.generation) for e in slot.bound)

        def begin(draft: Draft) -> None:
            amend_record(draft, self._id, volumes=earlier)
            accept_restores(draft, slot.service, slot_number(slot.place), time.time_ns())
            begin_move(draft, move)
            check_change(draft, accepted=True)

        def end(draft: Draft) -> None:
            end_move(draft, move, verified=True, made=made, now_ns=time.time_ns())
            self._complete(draft)

        await self._store.update(begin)
        yield pb.BackupProgress(
            note=f"switching volume {listed(move.volumes)} to node {node_name(part.node)}"
        )
        await self._wait_for_stop(move)
        made = await self._tools.standbys.promote(move)
        await self._wait_for_stop(move, to_end=True)
        await self._store.update(end)

    async def _wait_for_stop(self, move: PlannedMove, *, to_end: bool = False) -> None:
        poll = Poll(POLL_S, limits.standby_stall_s)
        while waits_for := (
            await self._store.update(partial(renew_move, move=move))
            or what_waits(self._store, move, to_end=to_end)
        ):
            if not await poll.again():
                raise FailedPrecondition(f"waited {limits.standby_stall_s:g} s for {waits_for}")

    # --- files that get another home ---

    async def _unpack(self, files: CopyFiles, to_node_id: str, *, is_in_place: bool) -> NodeCallResponse:
        """Make a copy the directory of a node. The record first gets the directories that this makes."""
        made = [UnpackedFiles(files.node_id, files.name, _is_pinned(files))] if files.entry else []
        made += [UnpackedFiles(to_node_id, files.name)] if files.node_id != to_node_id else []
        if made := [each for each in made if not (is_in_place and each.node_id == to_node_id)]:
            unpacked = (*record_of(self._store, self._id)[1].unpacked, *made)
            await self._store.update(partial(amend_record, id=self._id, unpacked=unpacked))
        answer = NodeCallResponse()
        if files.entry is not None:
            wanted = RestoreTrash(id=files.entry.entry_id, name=files.name)
            answer = await self._tools.files.ask(NodeCallRequest(node_id=files.node_id, restore_trash=wanted))
        if files.node_id != to_node_id:
            answer = await self._tools.files.send(files.name, files.node_id, to_node_id)
            await wait_for_report(self._store, self._tools.files, UnpackedFiles(files.node_id, files.name))
        return answer

    def _announce(self, files: CopyFiles, to_node_id: str) -> pb.BackupProgress:
        source, target = (name_of_node(self._store, id) for id in (files.node_id, to_node_id))
        origin = f"the trash of node {source}" if files.entry else f"the copy on node {source}"
        return pb.BackupProgress(note=f"restoring volume {files.name} on node {target}, from {origin}")

    @staticmethod
    def _retire_sent(draft: Draft, part: UsePart | WritePart) -> None:
        """The slot has all writes of the files that were sent, so they may expire."""
        for each in (each for each in part.files if each.node_id != part.node.id):
            retire_unused(draft, each.node_id, each.name, is_pinned=False)

    async def _use(self, part: UsePart) -> ProgressSteps:
        for each in part.files:
            yield self._announce(each, part.node.id)
            for warning in (await self._unpack(each, part.node.id, is_in_place=False)).volumes.warnings:
                yield pb.BackupProgress(warning=warning)
        poll = Poll(POLL_S, limits.standby_stall_s)
        while not await self._try_to_use(part):
            if not await poll.again():
                raise FailedPrecondition(
                    f"the volumes of node {node_name(part.node)} keep changing; try again"
                )

    async def _try_to_use(self, part: UsePart) -> bool:
        """Not if the node has reported a change of the directories while it was asked for them."""
        names = [each.name for each in part.files]
        version = max(
            (e.meta.version for n in names for e in self._store.find(Volume, BY_VOLUME, n)), default=1
        )
        found = [(name, await self._tools.files.directory(part.node.id, name)) for name in names]
        directories = [directory_from(e) if e else ReportedVolume(name, lost=True) for name, e in found]

        def use(draft: Draft) -> None:
            service, record = record_of(draft, self._id)
            slot = slot_data(draft, service, record.place)
            use_copies(draft, slot, part, directories, time.time_ns(), version)
            check_change(draft, accepted=True)
            open_slot(draft, service.id, record.place)
            self._retire_sent(draft, part)
            self._complete(draft)

        try:
            await self._store.update(use)
        except InTrash:
            return False
        return True

    # --- files and backups that replace those of a volume ---

    async def _write(self, part: WritePart) -> ProgressSteps:
        plan, access, files = part.plan, self._tools.access, {each.name: each for each in part.files}

        def complete(draft: Draft) -> None:
            if files:  # they take the place of all that an unfinished restore has left
                accept_restores(draft, record_of(draft, self._id)[0], slot_number(plan.place), time.time_ns())
            self._retire_sent(draft, part)
            self._complete(draft)

        earlier = [await self._earlier(part, each, files.get(each.name)) for each in plan.volumes]
        await self._store.update(partial(amend_record, id=self._id, volumes=tuple(earlier)))
        hooks = _Hooks(complete, lambda name: self._announce(files[name], part.node.id), self._files_of(part))
        restorer = _HeldRestorer(self._tools, part, hooks)
        names = [each.series.name for each in plan.chosen]
        async with (
            (access.reading if plan.original else access.holding)(names),
            loading_dump(self._store, plan.service_id) if plan.dump else nullcontext(),
            aclosing(restorer.run(self._command)) as steps,
        ):
            async for step in steps:
                yield step

    def _files_of(self, part: WritePart) -> Callable[[str], Awaitable[NodeCallResponse]]:
        files = {each.name: each for each in part.files}
        return lambda name: self._unpack(files[name], part.node.id, is_in_place=True)

    async def _earlier(
        self, part: WritePart, restored: RestoredVolume, files: CopyFiles | None
    ) -> EarlierFiles:
        """Describe what a volume has before it is written."""
        store, node, name = self._store, part.node, restored.name
        volume = store.get(Volume, restored.former_id) or at_place(store, node.id, name)
        volume = volume or Volume(name=name, home=node.id)
        found = EarlierFiles(
            volume.id, volume.name, volume.home, volume.generation, is_written=volume.is_written
        )
        if volume.home != node.id:
            return found
        there = await self._tools.files.directory(node.id, name) or volumes_pb2.Volume()
        state = volume.operation.before if volume.operation else volume.state
        is_sound = not volume.fault and state is not VolumeState.IN_DOUBT
        is_failed_load = files is None and name in failed_loads(store, part.plan)
        is_from_trash = files is not None and files.node_id == node.id
        return replace(
            found,
            generation=max(there.mark.generation, volume.generation),
            last_aside_id=max((each.id for each in there.set_aside), default=0),
            is_kept=is_sound and not (there.options or there.trash_off or is_failed_load),
            may_stay=files is not None and not is_sound,
            is_from_trash=is_from_trash,
            pins_copy=files is not None and is_from_trash and _is_pinned(files),
        )


class _Hooks(NamedTuple):
    """The last change of a part, and by the name of a volume, how it gets files that are no backup."""

    complete: Callable[[Draft], None]
    announce: Callable[[str], pb.BackupProgress]
    write: Callable[[str], Awaitable[NodeCallResponse]]


class _HeldRestorer(Restorer):
    """A restorer that leaves the slot held after a failure, so that it can be undone."""

    def __init__(self, tools: RestoreTools, part: WritePart, hooks: _Hooks) -> None:
        catalog = None if part.files else tools.access.catalog()
        super().__init__(tools.store, catalog, tools.files.call_node, part.plan, force=True)
        self._hooks, self._has_files = hooks, bool(part.files)
        if part.files:  # the trash keeps what they replace
            self._failed_loads = set[str]()

    def _note_complete(self, draft: Draft) -> None:
        super()._note_complete(draft)
        self._hooks.complete(draft)

    async def _call_off(self) -> None:
        """The undo finds out what the node has written."""

    async def _outcome(self) -> None:
        """The command waits for the service."""

    async def _remedy(self, error: CoveyError) -> str:
        if not isinstance(error, StatementsFailed):
            return ""
        outcome = f"{self._slot} has the rest of the dump, and waits for your choice"
        await self._store.update(partial(end_record, id=self._plan.id, outcome=outcome))
        return self._unloaded_remedy()

    def _finish_advice(self) -> Advice:
        service: Service | None = self._store.get(Service, self._plan.service_id)
        again = service and service.restore and service.restore.again
        return again if again and self._has_files else super()._finish_advice()

    def _other_backup(self, series: SeriesEntry) -> str:
        return f"name another copy with --from (`covey backup ls {series.name}` lists the backups)"

    def _announce(self, volume: RestoredVolume) -> pb.BackupProgress:
        return self._hooks.announce(volume.name) if self._has_files else super()._announce(volume)

    async def _replace_files(self, volume: RestoredVolume, mark: VolumeMark) -> NodeCallResponse:
        if self._has_files:
            return await self._hooks.write(volume.name)
        return await super()._replace_files(volume, mark)

    async def _load_in_time(self, task: Task, dump: ChosenBackup, command: str) -> NodeCallResponse:
        if self._plan.overwrites:
            await self._store.update(partial(amend_record, id=self._plan.id, has_overwritten=True))
        return await super()._load_in_time(task, dump, command)
