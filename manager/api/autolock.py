"""Autolock in the manager: shows and rotates the cluster's unlock key, and tells coveyd which key is in force.

A new key is only offered at first. It is in force once a client confirms that it has passed it on to a person. So no
crash leaves a manager locked with a key that nobody has seen. What is encrypted with it is coveyd's matter
(`node.autolock`).
"""

# shell: serves requests, looks at the store now and then, and calls coveyd

import asyncio
import logging
from contextlib import suppress
from pathlib import Path

from covey import limits
from covey.errors import CoveyError
from covey.io import host_key
from covey.io.logs import RepeatFilter
from covey.model.objects import Cluster
from covey.v1 import control_pb2 as pb
from covey.v1 import node_pb2
from covey.wire.channel import connect_unix
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import ControlService, NodeDaemonService
from manager.control import clusters
from manager.store.lookup import get_cluster
from manager.store.store import Store

UNLOCK_KEY_CHECK_S = 0.25  # while the store changes
UNLOCK_KEY_RETRY_S = 1.0

log = logging.getLogger(__name__)


class KeyReporter:
    """`reported` is the key that coveyd has applied. With autolock it is unknown at the start: it may have changed."""

    def __init__(self, store: Store, daemon_socket: Path) -> None:
        self._store = store
        self._daemon_socket = daemon_socket
        self.reported = None if host_key.current() else ""

    async def run(self) -> None:
        """Report until cancelled."""
        errors = RepeatFilter()
        while True:
            try:
                if self._key() not in (None, self.reported):
                    await self._report()
                else:
                    with suppress(CoveyError):  # the store has stopped, and this is about to be cancelled
                        await self._store.wait_applied(self._store.index + 1, timeout_s=None)
                    if self._key() not in (None, self.reported):
                        continue
            except CoveyError as error:
                if errors.is_new(str(error)):
                    log.warning("cannot apply the cluster's unlock key yet, trying again: %s", error)
                await asyncio.sleep(UNLOCK_KEY_RETRY_S)
            await asyncio.sleep(UNLOCK_KEY_CHECK_S)

    async def _report(self) -> None:
        # A store that is catching up has earlier keys, or none, which would decrypt the files.
        await self._store.barrier()
        key, self.reported = self._key(), None
        request = node_pb2.FollowUnlockKeyRequest(key=key)
        async with connect_unix(self._daemon_socket) as channel:
            await channel.call(NodeDaemonService.follow_unlock_key, request, limits.membership_timeout_s)
        self.reported = key

    def _key(self) -> str | None:
        return next((cluster.unlock_keys.current for cluster in self._store.all(Cluster)), None)


class UnlockKeyServer:
    """Serves the methods of `covey.v1.Control` that are about the unlock key."""

    def __init__(self, store: Store, reporter: KeyReporter) -> None:
        self._store = store
        self._reporter = reporter

    def bindings(self) -> list[BoundMethod]:
        """List the methods this serves."""
        return [
            bind(ControlService.get_unlock_key, self._get),
            bind(ControlService.rotate_unlock_key, self._rotate),
            bind(ControlService.confirm_unlock_key, self._confirm),
        ]

    async def _get(self, request: pb.GetUnlockKeyRequest, caller: Caller) -> pb.GetUnlockKeyResponse:
        keys = get_cluster(self._store).unlock_keys
        return pb.GetUnlockKeyResponse(
            key=keys.offered or keys.current, applied=self._reporter.reported == keys.current
        )

    async def _rotate(self, request: pb.RotateUnlockKeyRequest, caller: Caller) -> pb.RotateUnlockKeyResponse:
        keys = await self._store.update(clusters.offer_unlock_key)
        return pb.RotateUnlockKeyResponse(key=keys.offered)

    async def _confirm(
        self, request: pb.ConfirmUnlockKeyRequest, caller: Caller
    ) -> pb.ConfirmUnlockKeyResponse:
        await self._store.update(lambda draft: clusters.confirm_unlock_key(draft, request.key))
        return pb.ConfirmUnlockKeyResponse()
