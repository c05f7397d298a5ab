"""Serves the cluster's unlock key."""

# shell: serves requests for the unlock key

import logging

from covey.v1 import control_pb2 as pb
from covey.wire.method import Binding, Caller, bind
from covey.wire.services import ControlService
from manager.ca.admission import get_cluster
from manager.control import clusters
from manager.store.store import Store

from .key_reporter import KeyReporter

log = logging.getLogger(__name__)


class UnlockKeyServer:
    """Serves the methods of `covey.v1.Control` that are about the unlock key."""

    def __init__(self, store: Store, reporter: KeyReporter) -> None:
        self._store = store
        self._reporter = reporter

    def bindings(self) -> list[Binding]:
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
        log.info("%s rotated the unlock key", caller)
        return pb.RotateUnlockKeyResponse(key=keys.offered)

    async def _confirm(
        self, request: pb.ConfirmUnlockKeyRequest, caller: Caller
    ) -> pb.ConfirmUnlockKeyResponse:
        await self._store.update(lambda draft: clusters.confirm_unlock_key(draft, request.key))
        return pb.ConfirmUnlockKeyResponse()
