"""The RPC `Backup`: streams the store's present state, while the store goes on changing."""

# shell: streams the backup, and lets elections go on in between

import asyncio
import time
from collections.abc import AsyncGenerator, AsyncIterator

from covey.errors import Unavailable
from covey.model.objects import Cluster
from covey.v1 import control_pb2 as pb
from covey.version import VERSION
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import ControlService
from manager.store import snapshot
from manager.store.store import Store

from .archive import BackupHeader, pack


class BackupServer:
    """Handles `ControlService.Backup`, from this manager's own store."""

    def __init__(self, store: Store) -> None:
        self._store = store

    def bindings(self) -> list[BoundMethod]:
        """List the RPCs that this server handles."""
        return [bind(ControlService.backup, self.backup)]

    async def backup(self, request: pb.BackupRequest, caller: Caller) -> AsyncIterator[pb.BackupResponse]:
        """Stream a backup of the state at one index."""
        async for piece in state_pieces(self._store):
            yield pb.BackupResponse(data=piece)


async def state_pieces(store: Store) -> AsyncGenerator[bytes, None]:
    """Yield a backup file of the state at one index."""
    index, objects = store.stored_objects()
    cluster = next(iter(objects[Cluster].values()), None)
    if not isinstance(cluster, Cluster):
        raise Unavailable("the cluster is still being set up; try again in a moment")
    header = BackupHeader(cluster.id, cluster.epoch, index, time.time_ns(), VERSION)
    for piece in pack(header, snapshot.encode(objects)):
        yield piece
        await asyncio.sleep(0)  # encoding a large cluster takes a second, and must not delay heartbeats
