"""Lists and deletes the entries of this node's trash. `volume_operations.py` restores them."""

# shell: asks the runtime for its trash

import time
from collections.abc import AsyncGenerator

from agent.runtime.node_trash import Disposal
from covey.errors import CoveyError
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
        return {"list_trash": self.list, "remove_trash": self.remove, "preview_trash": self.preview}

    async def list(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Describe all entries."""
        found = await self._node.runtime.trash.list(sizes=call.request.list_trash.sizes)
        entries = [trash_message(self._node, Disposal(each.note, entry=each)) for each in found]
        yield NodeCallResponse(trash=TrashList(entries=entries))

    async def remove(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Delete entries. One that fails does not keep the others."""
        trash, ids = self._node.runtime.trash, set(call.request.remove_trash.ids)
        removed, problems = Removed(), list[CoveyError]()
        for entry in await trash.list():
            try:
                if entry.id in ids and await trash.remove(entry):
                    removed.names.append(entry.id)
            except CoveyError as error:
                problems.append(error)
        if problems:
            raise type(problems[0])("; ".join(map(str, problems)))
        yield NodeCallResponse(removed=removed)

    async def preview(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Say what would become of the files of some services' containers."""
        request, runtime = call.request.preview_trash, self._node.runtime
        ids = set(request.service_ids)
        tasks = [id for id, each in self._node.tasks.records.items() if each.task.service_id in ids]
        found = [*await runtime.preview_removal(tasks)]
        for owner_id in sorted(ids.intersection(runtime.kept.containers)):
            found += await runtime.kept.preview_removal(owner_id, volumes=request.volumes)
        yield NodeCallResponse(trash=TrashList(entries=[trash_message(self._node, each) for each in found]))


def trash_message(node: NodeParts, disposal: Disposal) -> TrashEntry:
    """Describe removed files for a caller."""
    note, entry = disposal.note, disposal.entry
    message = TrashEntry(kind=note.kind, name=note.name, cause=note.cause, unwritten=note.unwritten, bytes=-1)
    message.deleted_because = disposal.deleted_because
    if entry is not None:
        message.id, message.path, message.bytes = entry.id, str(entry.files), entry.bytes
        message.removed_ns = entry.note.at_ns
        expires_ns = entry.note.kept_since_ns(time.time_ns()) + node.runtime.trash.policy.retention_ns
        message.expires_ns = 0 if note.pinned else min(expires_ns, _NS_MAX)
    return message
