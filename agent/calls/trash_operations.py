"""Lists, pins and deletes the entries of this node's trash. `volume_operations.py` restores them."""

# shell: asks the runtime for its trash

import asyncio
import time
from collections.abc import AsyncGenerator, Collection, Sequence

from agent.runtime.runtime import ContainerState
from agent.volumes.node_trash import Disposal
from covey.errors import CoveyError
from covey.trash.entries import TrashedFiles, check_entry_id
from covey.v1.node_calls_pb2 import NodeCallResponse
from covey.v1.trash_pb2 import TrashEntry, TrashList
from covey.v1.volumes_pb2 import Removed

from .node_parts import NodeParts
from .received_call import Operations, ReceivedCall

_NS_MAX = 2**63 - 1


class TrashOperations:
    """What calls can do with the trash."""

    def __init__(self, node: NodeParts) -> None:
        self._node = node

    def operations(self) -> Operations:
        """List the operations."""
        return {
            "list_trash": self.list,
            "remove_trash": self.remove,
            "preview_trash": self.preview,
            "pin_trash": self.pin,
        }

    async def list(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Describe all entries."""
        trash, sizes = self._node.runtime.trash, call.request.list_trash.sizes
        ended, found = await asyncio.gather(_of_ended_tasks(self._node, sizes=sizes), trash.list(sizes=sizes))
        by_id = {each.id: each for each in (*ended, *found)}  # a task may be removed meanwhile
        oldest_first = sorted(by_id.values(), key=lambda each: each.note.at_ns)
        entries = [trash_message(self._node, Disposal(each.note, entry=each)) for each in oldest_first]
        yield NodeCallResponse(trash=TrashList(entries=entries))

    async def remove(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Delete entries. One that fails does not keep the others."""
        trash, ids = self._node.runtime.trash, set(call.request.remove_trash.ids)
        removed, problems = Removed(), list[CoveyError]()
        for entry in await take_entries(self._node, ids):
            try:
                if await trash.remove(entry):
                    removed.names.append(entry.id)
            except CoveyError as error:
                problems.append(error)
        if problems:
            raise type(problems[0])("; ".join(map(str, problems)))
        yield NodeCallResponse(removed=removed)

    async def pin(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Set and clear the managers' marks."""
        request = call.request.pin_trash
        for id in (*request.pin, *request.unpin):
            check_entry_id(id)
        await self._node.runtime.trash.mark(request.pin, request.unpin)
        yield NodeCallResponse()

    async def preview(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Say what would become of the files of some services' containers."""
        request, runtime = call.request.preview_trash, self._node.runtime
        ids = set(request.service_ids)
        tasks = [id for id, each in self._node.tasks.records.items() if each.task.service_id in ids]
        found = [*await runtime.preview_removal(tasks)]
        for owner_id in sorted(ids.intersection(runtime.kept.containers)):
            found += await runtime.kept.preview_removal(owner_id, volumes=request.volumes)
        yield NodeCallResponse(trash=TrashList(entries=[trash_message(self._node, each) for each in found]))


async def _of_ended_tasks(node: NodeParts, *, sizes: bool = False) -> Sequence[TrashedFiles]:
    """The anonymous volumes of the tasks in the history. They stay in their containers, from which users may copy."""
    runtime = node.runtime
    exited = {each.id for each in await runtime.list() if each.state is ContainerState.EXITED}
    ids = [
        id
        for id, each in node.tasks.records.items()
        if id in exited and each.status.state.terminal and each.task.service_id not in runtime.kept.containers
    ]
    return await runtime.trash.list_ended(ids, sizes=sizes)


async def take_entries(node: NodeParts, ids: Collection[str]) -> Sequence[TrashedFiles]:
    """Find entries in order to restore or delete them. Those of ended tasks are first moved to the trash."""
    for each in await _of_ended_tasks(node):
        if each.id in ids:
            await node.runtime.trash.admit(each)
    return [each for each in await node.runtime.trash.list() if each.id in ids]


def trash_message(node: NodeParts, disposal: Disposal) -> TrashEntry:
    """Describe removed files for a caller."""
    note, entry = disposal.note, disposal.entry
    message = TrashEntry(kind=note.kind, name=note.name, cause=note.cause, unwritten=note.unwritten, bytes=-1)
    message.deleted_because = disposal.deleted_because
    message.id = "" if disposal.deleted_because else note.id
    message.task_id, message.ended_ns = note.task_id, note.ended_ns
    if entry is not None:
        message.id, message.path, message.bytes = entry.id, str(entry.files), entry.bytes
        message.removed_ns = entry.note.at_ns
        expires_ns = entry.note.kept_since_ns(time.time_ns()) + node.runtime.trash.policy.retention_ns
        message.expires_ns = 0 if note.stays or not entry.number else min(expires_ns, _NS_MAX)
    return message
