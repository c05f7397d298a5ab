"""Gives a slot back the files that it had before a `covey restore` that has not succeeded.

Each step reads the record and asks the node, so it is safe to repeat, and a new leader needs nothing from the last one.
A directory was replaced if its generation has risen. Its earlier files are the first that were set aside since.
"""

# shell: calls the node, and commits

import time
from functools import partial

from msgspec.structs import replace

from covey import limits
from covey.derived.known_copies import PINNED_FOR_GOOD, is_up
from covey.errors import Unavailable
from covey.io.waiting import Poll
from covey.model.names import listed, node_name
from covey.model.objects import EarlierFiles, Node, SpareCopy, UnpackedFiles, Volume, VolumeMark, location_id
from covey.model.states import VolumeState
from covey.model.volume_states import has_directory
from covey.trash.entries import entry_id
from covey.v1 import volumes_pb2
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.codec import from_message
from manager.store.draft import Draft
from manager.store.store import Store
from manager.store.view import BY_VOLUME

from .node_files import POLL_S, NodeFiles, wait_until_unused
from .restore_records import (
    begin_revert,
    call_off_switch,
    end_undone,
    go_back,
    holds_slot,
    record_of,
    retire_unused,
    volume_of,
)

_REVERT = "revert"  # the cause of the files that the undo itself sets aside


async def wait_for_report(store: Store, files: NodeFiles, made: UnpackedFiles) -> None:
    """Wait until the store has the directory that a restore has made, if there is one, and its node is up."""
    if not is_up(store, made.node_id) or await files.directory(made.node_id, made.name) is None:
        return
    poll = Poll(POLL_S, limits.volume_node_answer_s)
    while not any(
        e.home == made.node_id and has_directory(e) for e in store.find(Volume, BY_VOLUME, made.name)
    ):
        if not await poll.again():
            return  # it stays where it is, and is listed as a copy later


class RestoreUndo:
    """One attempt. It raises `Unavailable` while the node does not answer."""

    def __init__(self, store: Store, files: NodeFiles, id: str) -> None:
        self._store, self._files, self._id = store, files, id
        self._marks = dict[str, VolumeMark]()  # of the directories that have their earlier files again
        self._stayed = list[str]()  # the volumes that had no files, and keep the restored ones

    async def run(self) -> None:
        """Go back as far as possible, and end the record."""
        store, id = self._store, self._id
        await store.update(partial(call_off_switch, id=id))
        _, record = record_of(store, id)
        for each in record.unpacked:
            await wait_for_report(store, self._files, each)
        why = await self._revert_all() if holds_slot(store, id) else ""
        await store.update(partial(self._end, why=why, now_ns=time.time_ns()))

    def _end(self, draft: Draft, why: str, now_ns: int) -> None:
        _, record = record_of(draft, self._id)
        for each in record.unpacked:
            retire_unused(draft, each.node_id, each.name, is_pinned=each.is_pinned)
        if not holds_slot(draft, self._id):
            found = ((each, volume_of(draft, each)) for each in record.volumes)
            is_changed = any(now and now.generation > each.generation for each, now in found)
            why = "another command has taken over, so nothing was undone" if is_changed else ""
        elif record.was_closed:
            why = "an earlier restore has left it so"
        elif not why:
            go_back(draft, self._id, self._marks, now_ns)
            if self._stayed:
                why = f"only volume {listed(self._stayed)} has got the files of the copy, as it had none"
        end_undone(draft, self._id, why)

    async def _revert_all(self) -> str:
        """Revert the volumes that were replaced. Returns why the slot cannot go on with them; empty if it can."""
        _, record = record_of(self._store, self._id)
        if record.has_overwritten:
            return "a part of the dump was loaded over data that was not set aside"
        found = ((each, volume_of(self._store, each)) for each in record.volumes)
        lacking = [e.name for e, now in found if now and (now.home != e.home or now.state is VolumeState.OLD)]
        if lacking and all(each.home != record.node_id for each in record.volumes):
            return "it has no files to go back to"
        if there := [each for each in record.volumes if each.home == record.node_id]:
            if (node := self._store.get(Node, record.node_id)) is None:
                return "its node was removed"
            if not is_up(self._store, node.id):
                raise Unavailable(f"node {node_name(node)} is not up")
            had_data = any(each.is_written for each in record.volumes)
            lacking += [each.name for each in there if not await self._revert(node, each, had_data=had_data)]
        if not lacking:
            return ""
        had = [
            each.name for each in record.volumes if each.name in lacking and each.is_kept and each.is_written
        ]
        if had:
            return f"the trash no longer has the earlier files of volume {listed(had)}"
        return f"volume {listed(lacking)} had no files that could be set aside"

    async def _revert(self, node: Node, earlier: EarlierFiles, *, had_data: bool) -> bool:
        """Bring back the earlier files of a volume, if it has got others. Tell whether it is fit for use."""
        name = earlier.name
        now = await self._files.directory(node.id, name)
        if now is None or now.mark.generation <= earlier.generation:
            return True
        if not 0 < earlier.reverted_from < now.mark.generation:
            aside = next(
                (e for e in now.set_aside if e.id > earlier.last_aside_id and e.cause != _REVERT), None
            )
            if not earlier.is_kept or (aside is None and (earlier.is_written or not had_data)):
                self._stayed += [name] if earlier.may_stay else []
                return earlier.may_stay
            await self._store.update(
                partial(begin_revert, id=self._id, generations={name: now.mark.generation})
            )
            await wait_until_unused(self._store, node, [name])
            await self._bring_back(node, earlier, aside)
            now = await self._files.directory(node.id, name) or now
        self._marks[name] = from_message(now.mark, VolumeMark)
        if earlier.pins_copy:
            await self._pin(node, [each.id for each in now.set_aside if each.id > earlier.last_aside_id])
        return True

    async def _bring_back(
        self, node: Node, earlier: EarlierFiles, aside: volumes_pb2.SetAside | None
    ) -> None:
        """Files from the trash go back there. Those of a backup are deleted, since that still has them."""
        if aside is None:  # an empty directory leaves no entry
            await self._files.empty(node.id, earlier.name, keep=earlier.is_from_trash)
            return
        wanted = volumes_pb2.RevertVolume(name=earlier.name, set_aside_id=aside.id)
        wanted.no_keep = not earlier.is_from_trash
        await self._files.ask(NodeCallRequest(node_id=node.id, revert_volume=wanted))

    async def _pin(self, node: Node, aside_ids: list[int]) -> None:
        """Keep the entry that has the copy now. Nobody has discarded it."""
        ids, poll = (
            [location_id(node.id, entry_id(e)) for e in aside_ids],
            Poll(POLL_S, limits.standby_stall_s),
        )
        while not all(self._store.get(SpareCopy, id) for id in ids):
            if not await poll.again():
                raise Unavailable(f"node {node_name(node)} has not reported its trash")

        def pin(draft: Draft) -> None:
            for each in filter(None, (draft.get(SpareCopy, id) for id in ids)):
                draft.put(replace(each, is_removed=False, pinned_for=PINNED_FOR_GOOD))

        await self._store.update(pin)
