"""Runs the planner of copies on the leader, and has the nodes make them."""

# shell: commits plans, and calls nodes

import asyncio
import logging
import time
from collections import Counter
from contextlib import aclosing, suppress

from covey import limits
from covey.errors import FailedPrecondition, NotLeader, Refused, Unavailable
from covey.io import call_errors
from covey.io.clock import now_ms
from covey.io.waiting import Broadcast, aligned_s, within
from covey.model.images.image_copies import available_holders, is_available
from covey.model.objects import ClusterImage, Node
from covey.v1.images_pb2 import Blob, HoldImage
from covey.v1.node_calls_pb2 import NodeCallRequest
from manager.api.node_calls import NodeCallServer
from manager.images.changes import add_holder, loaded_image
from manager.images.copy_planner import CopyPlanner, ImageCopy, expire_untagged
from manager.store.lookup import name_of_node
from manager.store.store import Store

COPY_PLAN_PERIOD_S = 2.0  # loads and finished copies do not wait for it
COPIES_PER_NODE = 3  # that a node makes at the same time
LOAD_FAILURES_MAX = 6  # failed copies after which a load fails, however many nodes are left

log = logging.getLogger(__name__)


class ImageCopier:
    """Makes the copies of images while this manager leads. Each term has a new one."""

    def __init__(self, store: Store, node_calls: NodeCallServer) -> None:
        self._store = store
        self._node_calls = node_calls
        self._planner = CopyPlanner()
        self._running = set[ImageCopy]()
        self._asked = set[ImageCopy]()  # by loads, and not begun yet
        self._confirmed: dict[
            str, set[str]
        ] = {}  # by digest: the nodes that had all blobs since its load began
        self._due, self._progress = asyncio.Event(), Broadcast()

    async def run(self) -> None:
        """Plan and copy until cancelled."""
        async with asyncio.TaskGroup() as copies:
            while True:
                self._due.clear()
                await self._plan()
                busy = Counter(copy.node_id for copy in self._running)
                asked, self._asked = self._asked, set()
                for copy in (*asked, *self._planner.wanted_copies(self._store, now_ms())):
                    if copy not in self._running and (copy in asked or busy[copy.node_id] < COPIES_PER_NODE):
                        busy[copy.node_id] += 1
                        self._running.add(copy)
                        copies.create_task(self._copy(copy), name="copy of an image")
                self._progress.notify()
                await within(aligned_s(COPY_PLAN_PERIOD_S), self._due.wait())

    async def _plan(self) -> None:
        self._confirmed = {
            id: ids for id, ids in self._confirmed.items() if self._store.get(ClusterImage, id)
        }
        try:
            await self._store.update(lambda draft: expire_untagged(draft, time.time_ns()))
            await self._store.update(lambda draft: self._planner.plan(draft, now_ms()))
        except (Refused, Unavailable) as error:
            log.warning("cannot update which nodes store images now: %s", error)

    async def _copy(self, copy: ImageCopy) -> None:
        """Have a node fetch the blobs that it lacks. It ends the call if they stall, and so does its going down."""
        node = name_of_node(self._store, copy.node_id)
        try:
            image = loaded_image(self._store, copy.digest)
            blobs = [Blob(digest=blob.digest, size=blob.size_bytes) for blob in image.blobs]
            request = NodeCallRequest(
                node_id=copy.node_id, hold_image=HoldImage(digest=image.id, blobs=blobs)
            )
            async with aclosing(self._node_calls.call_for_manager(request)) as responses:
                async for _ in responses:
                    pass
            await self._store.update(lambda draft: add_holder(draft, *copy))
            self._confirmed.setdefault(copy.digest, set()).add(copy.node_id)
            log.info("node %s holds image %s", node, image.title)
        except Exception as error:  # noqa: BLE001  whatever the node has said, only this copy fails
            text = call_errors.failure_text(f"a copy of image {copy.digest}", error)
            log.warning("node %s could not get a copy of image %s: %s", node, copy.digest, text)
            self._planner.note_failure(copy, f"node {node}: {text}", now_ms())
        finally:
            self._running.discard(copy)
            self._due.set()

    def begin_load(self, digest: str) -> None:
        """Forget what is known of the copies of an image, which a load checks anew."""
        self._confirmed.pop(digest, None)
        self._planner.forget_failures(digest)

    async def wait_for_copies(self, digest: str, source: str, most_s: float) -> bool:
        """Wait until enough nodes have confirmed the image that was written to `source`. False: not yet.

        Raises `FailedPrecondition` if they cannot.
        """
        if digest not in self._confirmed:
            self._confirmed[digest] = set()
            self._planner.forget_failures(digest)  # of attempts while the blobs were still being written
        with suppress(TimeoutError):
            async with asyncio.timeout(most_s):
                while not self._has_enough(loaded_image(self._store, digest), source):
                    await self._progress.wait()
                return True
        if not self._store.leader_status.leads:
            raise NotLeader("this manager is no longer the leader")
        return False

    def _has_enough(self, image: ClusterImage, source: str) -> bool:
        """Tell whether a load has its copies. If not, ask the nodes that should have the image, and have not said so."""
        holders, failures = available_holders(self._store, image), self._planner.failures(image.id)
        confirmed = self._confirmed.get(image.id, set()).intersection(holders)
        nodes = {node.id for node in self._store.all(Node) if is_available(node)}
        if confirmed and len(confirmed) >= min(limits.cluster_image_copies_min, len(nodes)):
            return True
        # The source has a second attempt, as the first may have begun before the last blob was written.
        failed = {id for id, failure in failures.items() if id != source or failure.times > 1}
        left = (nodes if holders else nodes & {source}) - confirmed - failed
        if not left or sum(each.times for each in failures.values()) >= LOAD_FAILURES_MAX:
            reasons = "; ".join(each.reason for each in failures.values())
            reasons = reasons or f"node {name_of_node(self._store, source)} has gone down; load it again"
            what = (
                "no second node could store a copy of the image"
                if confirmed
                else "no node has the complete image"
            )
            raise FailedPrecondition(f"{what}, so no name was changed: {reasons}")
        running = {copy.node_id for copy in self._running if copy.digest == image.id}
        silent = (nodes & {source, *holders}) - self._confirmed.get(image.id, set()) - running
        if unasked := silent - failed if running or image.receivers else silent:
            self._asked |= {ImageCopy(image.id, id) for id in unasked}
            self._due.set()
        return False
