"""Serves `RotateRoot`, and takes the steps that `manager.ca.rotation` decides while this manager leads.

All of a rotation is in the `Cluster` object and in what nodes report, so any leader continues it.
"""

# shell: serves the request, and commits a step when all nodes have reported

import asyncio
import logging
import time
from functools import partial
from random import Random

from msgspec.structs import replace

from covey.errors import FailedPrecondition, Refused, Unavailable
from covey.feature_level import needed_by_managers
from covey.io.waiting import aligned_s
from covey.model.cluster.root_rotation import progress_text
from covey.model.objects import Node
from covey.model.specs import ClusterSpec
from covey.v1 import control_pb2 as pb
from covey.version_gate import require
from covey.wire.codec import from_message
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import ControlService
from manager.ca.rotation import advance_rotation, begin_rotation, choose_root, is_step_complete
from manager.control.clusters import update_cluster
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.store import Store

ROOT_ROTATION_CHECK_S = 0.25  # how often the leader looks whether all nodes have completed a step
ROOT_ROTATION_IDLE_S = 2.0  # how often it looks whether a rotation has begun
ROOT_ROTATION_RETRY_S = 5.0  # after a step could not be committed

log = logging.getLogger(__name__)


class RotationServer:
    """Rotates the root. `rng` must be cryptographically secure, because it makes the join secrets."""

    def __init__(self, store: Store, rng: Random) -> None:
        self._store = store
        self._rng = rng

    def bindings(self) -> list[BoundMethod]:
        """List the methods this serves."""
        return [bind(ControlService.rotate_root, self._rotate)]

    async def _rotate(self, request: pb.RotateRootRequest, caller: Caller) -> pb.RotateRootResponse:
        if caller.serial:
            raise FailedPrecondition(
                f"a new root would invalidate the client certificate {caller.certificate}, which made this "
                "request; run `covey cluster ca --rotate` on a manager, or with -H ssh://MANAGER"
            )
        spec = from_message(request.spec, ClusterSpec) if request.HasField("spec") else None
        if spec is not None:
            require(self._store, needed_by_managers(spec))
        now_ns = time.time_ns()
        root = await asyncio.to_thread(  # checking a large RSA key takes seconds
            choose_root, get_cluster(self._store), request.certificate_pem, request.key_pem, now_ns
        )

        def change(draft: Draft) -> None:
            if spec is not None:
                update_cluster(draft, request.version, spec)
            begin_rotation(draft, root, self._rng, now_ns, revoke_clients=request.revoke_clients)
            if request.force_rotate:
                cluster = get_cluster(draft)
                rotation = replace(cluster.root_rotation, force_rotate=request.force_rotate)
                draft.put(replace(cluster, root_rotation=rotation))

        await self._store.update(change)
        return pb.RotateRootResponse(digest=root.digest)

    async def run(self) -> None:
        """Take each step of a rotation when it is due. The leader runs this until it is cancelled."""
        while True:
            rotating = get_cluster(self._store).root_rotation.in_progress
            await asyncio.sleep(aligned_s(ROOT_ROTATION_CHECK_S if rotating else ROOT_ROTATION_IDLE_S))
            if not is_step_complete(self._store):
                continue
            try:
                cluster = await self._store.update(partial(advance_rotation, rng=self._rng))
            except (Refused, Unavailable) as error:
                log.warning("cannot continue the rotation of the root certificate now: %s", error)
                await asyncio.sleep(ROOT_ROTATION_RETRY_S)
                continue
            if cluster is not None:
                state = progress_text(cluster, list(self._store.all(Node))) or "done"
                log.info("rotation to the root certificate %s: %s", cluster.root_ca.digest, state)
