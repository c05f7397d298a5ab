"""Serves the change feed."""

# shell: follows the store, and streams its commits to readers

import asyncio
from collections.abc import AsyncIterator, Iterator
from itertools import tee

from covey.errors import Unavailable
from covey.io.waiting import Broadcast, within
from covey.model.objects import Cluster, ClusterVersion
from covey.v1 import control_pb2 as pb
from covey.v1 import objects_pb2
from covey.wire.codec import to_message
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import ControlService
from manager.control.paging import split_pages
from manager.control.visible import HIDDEN_KINDS, visible_change
from manager.store.store import Store
from manager.store.transaction import Change, Commit
from manager.store.watch_queue import Lagged

from .history import CommitHistory, merged

FEED_REST_MS = 10  # between responses to readers who keep a copy; what changes meanwhile comes as one
FEED_IDLE_REST_MS = 250  # the same, while nobody reads from this manager
FEED_HURRY_S = 1.0  # how long after a read `FEED_REST_MS` counts
FEED_PROGRESS_S = 10.0  # how often readers are told that nothing has changed


class FeedServer:
    """Serves `WatchChanges`. `run` must be running: it reads the store's commits for all readers."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._history = CommitHistory(store.index)
        self._grown = Broadcast()
        # What is sent next to all readers that keep up: after and up to which index it is, and the responses.
        self._newest: tuple[int, int, Iterator[pb.WatchChangesResponse]] = (0, 0, iter(()))
        self._hurried = asyncio.Event()  # set when somebody reads
        self._hurry_until_s = 0.0  # of the loop's clock
        self._ended = False

    def bindings(self) -> list[BoundMethod]:
        """List the methods this serves."""
        return [bind(ControlService.watch_changes, self._watch)]

    async def run(self) -> None:
        """Follow the store until it is closed."""
        try:
            while not self._ended:
                self._history = CommitHistory(self._store.index)
                watch = self._store.watch()
                try:
                    while commits := await watch.batch():
                        for commit in commits:
                            self._history.add(commit)
                        self._grown.notify()
                    return
                except Lagged:
                    continue  # readers are told that they have missed something
                finally:
                    watch.close()
        finally:
            self._ended = True
            self._hurried.set()
            self._grown.notify()

    def hurry(self) -> None:
        """Send changes soon for a while: somebody reads, and a gateway may answer from its copy."""
        self._hurry_until_s = asyncio.get_running_loop().time() + FEED_HURRY_S
        self._hurried.set()

    async def _rest(self) -> None:
        """Let changes come together before the next response, which costs far more than what is in it."""
        await asyncio.sleep(FEED_REST_MS / 1000)
        if self._hurry_until_s < asyncio.get_running_loop().time() and not self._ended:
            self._hurried.clear()
            await within(FEED_IDLE_REST_MS / 1000, self._hurried.wait())

    async def _watch(
        self, request: pb.WatchChangesRequest, caller: Caller
    ) -> AsyncIterator[pb.WatchChangesResponse]:
        epoch = self._version(0).epoch
        position = await self._first_position(request)
        missed = request.HasField("after")
        told_all = False  # that it has everything up to now
        while not self._ended:
            grown = self._grown.next
            commits = self._history.after(position)
            if request.objects and epoch != (epoch := self._version(0).epoch):
                commits = None  # a loss was accepted, and the reader's copy may have what was lost
            if commits is None:
                if request.objects:
                    position = self._store.index
                    for page in self._all_objects(missed):
                        yield page
                        await asyncio.sleep(0)  # there may be thousands, and heartbeats must not wait
                else:
                    position = self._history.start
                    yield pb.WatchChangesResponse(missed=True)
                missed = True
                continue
            if commits and not request.objects:
                self.hurry()  # a gateway looks up in its copy what it tells readers of events
            for commit in [merged(commits)] if request.objects and commits else commits:
                after, position = position, commit.index
                if not commit.changes:  # readers take an empty response for the end of what there is
                    told_all = False
                    continue
                for page in self._shared_pages(after, commit):
                    yield page
                    await asyncio.sleep(0)  # as above
            if request.objects and commits:  # whoever keeps a copy needs no history
                await self._rest()
            if not commits and (not told_all or not await within(FEED_PROGRESS_S, grown.wait())):
                yield pb.WatchChangesResponse(version=self._version(max(position, self._history.index)))
                told_all = True
            missed = True
        raise Unavailable("this manager is stopping; resume from your last version on another manager")

    async def _first_position(self, request: pb.WatchChangesRequest) -> int:
        """Return the index after which the reader's changes begin; -1 if it needs all objects first."""
        if request.HasField("after"):
            if request.after.epoch != self._version(0).epoch:
                return -1
            await self._store.wait_applied(request.after.index)
            return request.after.index
        if request.objects:
            return -1
        return self._history.index_before(request.since_ns) if request.since_ns else self._store.index

    def _all_objects(self, missed: bool) -> Iterator[pb.WatchChangesResponse]:
        index, by_kind = self._store.objects()
        version = self._version(index)
        objects = [
            item for kind, items in by_kind.items() if kind not in HIDDEN_KINDS for item in items.values()
        ]
        pages = list(split_pages(objects))
        for number, page in enumerate(pages):
            last = number == len(pages) - 1
            yield pb.WatchChangesResponse(
                version=version if last else None,
                changes=[visible_change(Change(type(item), None, item)) for item in page],
                missed=missed and not number,
                complete=last,
            )

    def _shared_pages(self, after: int, commit: Commit) -> Iterator[pb.WatchChangesResponse]:
        """Yield what has changed after an index, in pages. Each is encoded once, when the first reader takes it."""
        pages = self._newest[2] if self._newest[:2] == (after, commit.index) else self._encode(commit)
        own, kept = tee(pages)
        self._newest = after, commit.index, kept
        return own

    def _encode(self, commit: Commit) -> Iterator[pb.WatchChangesResponse]:
        """Only the last page has the version, as a reader cannot go on between them."""
        pages = list(split_pages(commit.changes))
        for number, page in enumerate(pages, 1):
            version = self._version(commit.index) if number == len(pages) else None
            yield pb.WatchChangesResponse(
                version=version, at_ns=commit.at_ns, changes=map(visible_change, page)
            )

    def _version(self, index: int) -> objects_pb2.ClusterVersion:
        epoch = max((cluster.epoch for cluster in self._store.all(Cluster)), default=0)
        return to_message(ClusterVersion(epoch, index), objects_pb2.ClusterVersion)
