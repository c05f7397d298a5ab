"""Runs the planner of standbys on the leader, and the chores that are due."""

# shell: commits plans, and starts tasks

import asyncio
import logging
import time
from collections.abc import AsyncGenerator, Callable, Collection
from contextlib import asynccontextmanager

from covey.errors import Refused, Unavailable
from covey.io import call_errors, clock
from covey.io.waiting import Broadcast, aligned_s, within
from covey.model.standbys import StandbyStatus
from manager.api.node_calls import NodeCallServer
from manager.standbys.progress import RETRY_MS_MAX
from manager.store.draft import Draft
from manager.store.store import Store
from manager.store.view import View

from .chores import Chore, Chores
from .node_link import NodeLink
from .passes import read_standbys

STANDBY_PLAN_PERIOD_S = 1.0  # the end of a chore does not wait for it
STANDBY_PAUSE_FACTOR = 5  # of a round's processor time: so the ends of many passes share one round

log = logging.getLogger(__name__)


class _StoreLeader:
    """Implements `chores.ChoreLeader`."""

    def __init__(self, store: Store) -> None:
        self._store = store

    @property
    def view(self) -> View:
        return self._store

    def now_ms(self) -> int:
        return clock.now_ms()

    def now_ns(self) -> int:
        return time.time_ns()

    async def barrier(self) -> None:
        await self._store.barrier()

    async def update(self, change: Callable[[Draft], None]) -> None:
        await self._store.update(change)


class StandbyLoop:
    """Keeps the standbys while this manager leads. Each term has a new loop. `nodes` makes the calls of a switch."""

    def __init__(self, store: Store, node_calls: NodeCallServer) -> None:
        self.nodes = NodeLink(store, node_calls, is_urgent=True)
        self._store = store
        self._chores = Chores(_StoreLeader(store), NodeLink(store, node_calls))
        self._running = dict[asyncio.Task[None], Chore]()
        self._locked = set[str]()
        self._wanted = list[Collection[str]]()  # the locks that switches wait for
        self._due, self._unlocked = asyncio.Event(), Broadcast()

    async def run(self) -> None:
        """Plan and send until cancelled."""
        async with asyncio.TaskGroup() as group:
            while True:
                self._due.clear()
                begun_s = time.thread_time()
                try:
                    await self._chores.plan()
                except (Refused, Unavailable) as error:
                    log.warning("cannot update the standbys now: %s", error)
                for task, chore in self._running.items():
                    if self._chores.is_obsolete(chore):
                        task.cancel()
                for chore in self._chores.due(self._is_free):
                    if self._is_free(chore.locks):
                        self._locked.update(chore.locks)
                        task = group.create_task(self._run(chore), name="standby")
                        self._running[task] = chore
                        task.add_done_callback(lambda done: self._unlock(self._running.pop(done).locks))
                left_s = aligned_s(STANDBY_PLAN_PERIOD_S)
                await asyncio.sleep(
                    pause_s := min(STANDBY_PAUSE_FACTOR * (time.thread_time() - begun_s), left_s)
                )
                await within(left_s - pause_s, self._due.wait())

    def _is_free(self, locks: Collection[str]) -> bool:
        return self._locked.isdisjoint(locks) and not any(
            e in wanted for wanted in self._wanted for e in locks
        )

    @staticmethod
    async def _run(chore: Chore) -> None:
        try:
            await chore.run()
        except Exception as error:  # noqa: BLE001  whatever a node has answered, only this chore fails
            call_errors.report(f"the standby of {', '.join(chore.locks)}", error)
            await asyncio.sleep(RETRY_MS_MAX / 1000)

    def _unlock(self, locks: Collection[str]) -> None:
        self._locked.difference_update(locks)
        self._unlocked.notify()
        self._due.set()

    def statuses(self) -> list[StandbyStatus]:
        """Describe all standbys."""
        return self._chores.planner.statuses(self._store, time.time_ns())

    @asynccontextmanager
    async def holding(self, names: Collection[str]) -> AsyncGenerator[None, None]:
        """Wait for the chores of these volumes, each of which has a bound, and begin no others meanwhile."""
        self._wanted.append(names)
        try:
            while self._locked.intersection(names):
                await self._unlocked.wait()
        finally:
            self._wanted.remove(names)
        self._locked.update(names)
        try:
            yield
        finally:
            self._unlock(names)

    async def pass_now(self, source_node_id: str, name: str) -> list[StandbyStatus]:
        """Make a new pass of a volume's set, also during a move, and describe the set. Raises if it fails."""
        names = self._chores.find(source_node_id, name)[0].names
        async with self.holding(names):
            await self._chores.pass_now(source_node_id, name, self.nodes)
            await self._chores.plan()
            return self._statuses_of(source_node_id, names)

    async def read_now(self, source_node_id: str, name: str) -> list[StandbyStatus]:
        """Describe a volume's set by what the disk of its standby has now. The source may be down."""
        names = self._chores.find(source_node_id, name)[0].names
        async with self.holding(names):
            await read_standbys(self.nodes, self._chores.find(source_node_id, name)[1])
            return self._statuses_of(source_node_id, names)

    async def store_progress(self) -> None:
        """Store what has been read of the standbys whose sources are lost."""
        await self._chores.plan()

    def _statuses_of(self, source_node_id: str, names: Collection[str]) -> list[StandbyStatus]:
        return [e for e in self.statuses() if e.source_node_id == source_node_id and e.volume in names]
