"""Runs the state machine of agents' sessions: queues its events, and performs its effects in order.

One task commits the writes, in order and many at a time, so that a slow disk delays no heartbeat. When they are
committed, the state machine gets an event.
"""

# shell: runs the sessions' state machine: one queue of events in, messages and writes out

import asyncio
import dataclasses
import logging
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import TypeVar

from covey import limits
from covey.errors import Conflict, ResourceExhausted
from covey.feature_level import FEATURE_LEVEL
from covey.io.clock import now_ms
from covey.io.waiting import Broadcast, give_way
from covey.model.objects import Network
from covey.statemachine import Tick
from covey.statemachine.backoff import Backoff
from covey.v1 import objects_pb2, types_pb2
from covey.v1.dispatcher_pb2 import (
    Alive,
    CheckInResponse,
    CloneRefused,
    ManagerMessage,
    Membership,
    Pace,
    Redirect,
    SessionStarted,
    StatusAcknowledged,
    Withdrawn,
)
from covey.wire.codec import to_message
from manager.dispatcher.applied_versions import AppliedVersions, applied_versions
from manager.dispatcher.encoding import Encoder
from manager.dispatcher.events import (
    AcknowledgeStatuses,
    AnswerHeartbeat,
    BacklogChanged,
    CheckedIn,
    CommitApplied,
    Effect,
    EndSession,
    Event,
    LeaderLost,
    LoopLagged,
    ManagersChanged,
    RefuseClone,
    Registered,
    SendKeptVolumes,
    SendMembership,
    SendPace,
    SendUpdate,
    SendWithdrawn,
    StartSession,
    StatusesWritten,
    WriteClones,
    WriteNode,
    WriteStatuses,
    WriteVolumes,
)
from manager.dispatcher.node_writes import (
    split_writes,
    write_clones,
    write_node,
    write_statuses,
    write_volumes,
)
from manager.dispatcher.send_queue import SendQueue
from manager.dispatcher.sessions import Sessions
from manager.store.draft import Draft
from manager.store.store import Store
from manager.store.transaction import Commit
from manager.store.view import BY_INGRESS
from manager.store.watch_queue import Lagged
from manager.timeline import AssignmentTimes

DISPATCHER_EVENTS_MAX = 20_000  # waiting to be handled; above this, managers stop reading from agents
REGISTRATIONS_PER_TURN = 32  # further agents wait, and cost nothing if they give up
LAG_SHARE = 10  # a turn that takes longer than this part of the heartbeat period counts as lag
YIELD_AFTER_MS = 20  # work that takes longer lets other work run in between
VOLUMES_COMPARED_MAX = 2_000  # with the store at a time, unless one node has more
COMMIT_RETRY_MS = 100  # after a transaction failed for another reason than a conflict; then doubled
COMMIT_RETRY_MS_MAX = 5_000

log = logging.getLogger(__name__)
T = TypeVar("T")


class PendingWrites:
    """The writes that wait to be committed, in order. Writes of the same node are merged.

    So an agent that describes itself again and again costs no more than one that does so once.
    """

    def __init__(self) -> None:
        self._nodes: dict[str, WriteNode] = {}
        self._clones: dict[str, WriteClones] = {}
        self._statuses: list[WriteStatuses] = []
        self._volumes: dict[str, WriteVolumes] = {}
        self._not_empty = asyncio.Event()

    def put(self, write: WriteNode | WriteClones | WriteStatuses | WriteVolumes) -> None:
        """Add a write."""
        if isinstance(write, WriteStatuses):
            self._statuses.append(write)
        elif isinstance(write, WriteClones):
            self._clones[write.node_id] = write
        elif isinstance(write, WriteVolumes):
            self._volumes[write.node_id] = write
        elif (before := self._nodes.get(write.node_id)) is None:
            self._nodes[write.node_id] = write
        else:
            self._nodes[write.node_id] = dataclasses.replace(
                write,
                address=write.address or before.address,
                description=before.description if write.description is None else write.description,
                lost_after=write.lost_after or before.lost_after,
            )
        self._not_empty.set()

    async def take(self) -> list[WriteNode | WriteClones | WriteStatuses]:
        """Wait for writes, and take all but those of volumes."""
        await self._not_empty.wait()
        self._not_empty.clear()
        batch: list[WriteNode | WriteClones | WriteStatuses] = [
            *self._nodes.values(),
            *self._clones.values(),
            *self._statuses,
        ]
        self._nodes, self._clones, self._statuses = {}, {}, []
        return batch

    def take_volumes(self) -> list[WriteVolumes]:
        """Take the oldest reports of volumes, as many as can be compared with the store in a moment."""
        taken, count = list[WriteVolumes](), 0
        while self._volumes and count < VOLUMES_COMPARED_MAX:
            taken.append(self._volumes.pop(next(iter(self._volumes))))
            count += len(taken[-1].report.volumes) + 1
        return taken

    def put_back(self, unfinished: Sequence[WriteVolumes]) -> None:
        """Let reports of volumes have another turn after the others, unless newer ones have come."""
        for write in unfinished:
            self._volumes.setdefault(write.node_id, write)
        if self._volumes:
            self._not_empty.set()


class Dispatcher:
    """The leader's connection to all agents. It is created when this manager becomes leader, and ends with its term.

    `managers` returns the control addresses of all managers, the leader's first. `core` is the state machine.
    """

    def __init__(self, store: Store, managers: Callable[[], tuple[str, ...]], vxlan_port: int) -> None:
        self._store = store
        self._term = store.leader_status.term
        self._managers = managers
        self._vxlan_port = vxlan_port
        self._events: asyncio.Queue[Event] = asyncio.Queue()
        self._first_posted_ms = 0  # of the events in the queue
        self._admission = asyncio.Semaphore(REGISTRATIONS_PER_TURN)
        self._turn_ended = Broadcast()
        self._writes = PendingWrites()
        self._queues: dict[str, SendQueue] = {}
        self._encoder = Encoder()
        self._times = AssignmentTimes()
        # `core` reads the store as it is now. The watch opens without a wait in between, so it misses nothing after.
        self._watch = store.watch()
        self.core = Sessions(store, managers())

    def open(self, session_id: str) -> SendQueue:
        """Create the queue of a new session. The caller passes its first event to `register`."""
        queue = SendQueue(lambda is_backlogged: self.post(BacklogChanged(session_id, is_backlogged)))
        self._queues[session_id] = queue
        return queue

    async def register(self, event: Registered) -> None:
        """Wait for a new session's turn, and queue its event. So the sessions that exist are served meanwhile."""
        async with self._admission:
            self.post(event)
            await self._turn_ended.wait()

    def check_in(self, event: CheckedIn) -> CheckInResponse:
        """Count a check-in as a heartbeat, and say who leads."""
        self.post(event)
        status = self._store.leader_status
        return CheckInResponse(leader=status.address, leader_id=status.leader)

    def close(self, session_id: str) -> None:
        """Delete the queue of a session whose stream has ended."""
        self._queues.pop(session_id, None)

    def post(self, event: Event) -> None:
        """Queue an event for the state machine."""
        if self._events.empty():
            self._first_posted_ms = now_ms()
        self._events.put_nowait(event)

    async def wait_for_room(self) -> None:
        """Wait while the event queue is full, so that agents cannot flood it."""
        while self._events.qsize() >= DISPATCHER_EVENTS_MAX:  # noqa: ASYNC110  rare, and short
            await asyncio.sleep(YIELD_AFTER_MS / 1000)

    def send_to_node(self, node_id: str, message: ManagerMessage) -> bool:
        """Send another component's message to a node's agent; False if it has no session here."""
        session_id = self.session_id_of(node_id)
        if session_id is None:
            return False
        self._send(session_id, message.SerializeToString())
        return True

    def session_id_of(self, node_id: str) -> str | None:
        """Return the id of a node's session if one has started here."""
        return self.core.session_id_of(node_id)

    def boot_id_of(self, node_id: str) -> str | None:
        """Return the boot id with which a node's agent registered here; None if it has no session."""
        return self.core.boot_id_of(node_id)

    def applied_versions(self, network_id: str) -> AppliedVersions:
        """Return which nodes have applied which version of a network's table."""
        return applied_versions(self.core, network_id)

    def has_all_applied_ingress(self) -> bool:
        """Tell whether every node that is up has applied the table of the ingress network that it was sent last."""
        ingress = {each.id for each in self._store.find(Network, BY_INGRESS, True)}
        lags = any(network_id in ingress for (_, network_id), _ in self.core.lagging_tables())
        return not lags and self.core.by_node.keys() >= self.core.ready.ids

    async def run(self) -> None:
        """Run until cancelled or broken."""
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(self._follow_store())
                group.create_task(self._write())
                group.create_task(self._drive())
        finally:
            self._watch.close()

    async def look_for(self, lost_leader: Callable[[float], Awaitable[str]]) -> None:
        """Give the former leader's node only the time that any node has, if `lost_leader` names it after so long.

        The election has taken about as long as `heartbeat_margin_ms`, so the periods are left.
        """
        core = self.core
        wait_s = core.liveness.period_ms * limits.heartbeat_grace_periods / 1000
        if (node_id := await lost_leader(wait_s)) and core is self.core:  # a new one has forgotten check-ins
            log.warning("the host of the former leader, node %s, has not answered for %g s", node_id, wait_s)
            self.post(LeaderLost(node_id))

    def redirect_agents(self, redirect: Redirect) -> None:
        """End every session, as this manager no longer leads. Agents keep what was not acknowledged."""
        for queue in self._queues.values():
            queue.put(ManagerMessage(redirect=redirect).SerializeToString())
            queue.end("")

    async def _follow_store(self) -> None:
        while True:
            try:
                async for commit in self._watch:
                    self._post_commit(commit)
                return
            except Lagged as error:
                log.warning("all agents must register again: %s", error)
                self._restart_sessions()

    def _post_commit(self, commit: Commit) -> None:
        self._times.observe(commit, time.time_ns())
        self.post(CommitApplied(commit))

    def _restart_sessions(self) -> None:
        """Read the store again. It is no longer known what agents were sent, so all of them get everything again."""
        for queue in self._queues.values():
            queue.end("this manager fell behind the store; register again")
        self._watch.close()
        self._watch = self._store.watch()
        self._times = AssignmentTimes()
        self.core = Sessions(self._store, self._managers())

    async def _drive(self) -> None:
        ticked_ms = now_ms()
        while True:
            idle_ms = await self._wait_for_work()
            begun_s = await self._step_events()
            if (managers := self._managers()) != self.core.managers:
                self._step(ManagersChanged(managers))
            before_ms, ticked_ms = ticked_ms, now_ms()
            lag_ms = ticked_ms - before_ms - idle_ms - self.core.liveness.period_ms // LAG_SHARE
            if lag_ms > 0:
                self._step(LoopLagged(lag_ms))
            self._step(Tick(ticked_ms))
            self._encoder.forget(ticked_ms)
            self._turn_ended.notify()
            await give_way(begun_s)

    async def _wait_for_work(self) -> int:
        """Wait for an event or for the time of a `Tick`. Returns for how many milliseconds there was nothing to do.

        Changes of the managers reach agents half a period late at most.
        """
        begun_ms = now_ms()
        due_ms = begun_ms + self.core.liveness.period_ms // 2
        if (flush_at_ms := self.core.flush_at_ms) is not None:
            due_ms = min(due_ms, flush_at_ms)
        if due_ms <= begun_ms or not self._events.empty():
            return 0
        with suppress(TimeoutError):
            async with asyncio.timeout((due_ms - begun_ms) / 1000):
                event = await self._events.get()
                due_ms = min(due_ms, self._first_posted_ms)
                self._step(event)
        return due_ms - begun_ms

    async def _step_events(self) -> float:
        """Pass on all events, and in the end all commits: then the state machine need not rebuild whole tables.

        Returns since when no other work has run.
        """
        begun_s = time.monotonic()
        while not self._events.empty():
            self._step(self._events.get_nowait())
            if time.monotonic() - begun_s > YIELD_AFTER_MS / 1000:
                begun_s = await give_way(begun_s)
        with suppress(Lagged):  # `_follow_store` gets it, too
            for commit in self._watch.take():
                self._post_commit(commit)
                self._step(self._events.get_nowait())
        return begun_s

    def _step(self, event: Event | Tick) -> None:
        if self._store.leader_status.term != self._term:
            return  # its end is on the way. The next leader would take agents that got its entries here for ahead
        for effect in self.core.step(event):
            self._perform(effect)

    def _perform(self, effect: Effect) -> None:
        match effect:
            case WriteNode() | WriteClones() | WriteStatuses() | WriteVolumes():
                self._writes.put(effect)
            case EndSession(session_id, reason):
                log.info("session %s ends: %s", session_id, reason)
                if (queue := self._queues.get(session_id)) is not None:
                    queue.end(reason)
            case SendUpdate(session_id, message):
                self._send(session_id, self._encoder.encode(message))
            case SendKeptVolumes(session_id, volumes, can_wait):
                self._send(session_id, self._encoder.encode(volumes), can_wait=can_wait)
            case _:
                can_wait = isinstance(effect, AcknowledgeStatuses) and effect.can_wait
                self._send(effect.session_id, self._message(effect).SerializeToString(), can_wait=can_wait)

    def _message(
        self,
        effect: StartSession
        | AnswerHeartbeat
        | RefuseClone
        | SendMembership
        | SendWithdrawn
        | AcknowledgeStatuses
        | SendPace,
    ) -> ManagerMessage:
        match effect:
            case StartSession(session_id, period_ms, version, managers):
                started = SessionStarted(
                    session_id=session_id,
                    heartbeat_period_ms=period_ms,
                    version=to_message(version, objects_pb2.ClusterVersion),
                    managers=managers,
                    vxlan_port=self._vxlan_port,
                    takes_volumes=True,  # agents of 0.8.0 still read it
                    feature_level=FEATURE_LEVEL,
                )
                return ManagerMessage(session_started=started)
            case RefuseClone(_, reason):
                return ManagerMessage(clone_refused=CloneRefused(reason=reason))
            case AnswerHeartbeat(_, sent_ns, common_ns):
                alive = Alive(heartbeat_sent_ns=sent_ns, now_ns=time.time_ns(), common_offset_ns=common_ns)
                return ManagerMessage(alive=alive)
            case SendMembership(_, role, managers, trust):
                roots = to_message(trust, objects_pb2.NodeTrust)
                membership = Membership(role=types_pb2.NodeRole.Name(role), managers=managers, trust=roots)
                return ManagerMessage(membership=membership)
            case SendWithdrawn(_, task_ids):
                return ManagerMessage(withdrawn=Withdrawn(task_ids=task_ids))
            case AcknowledgeStatuses(_, sequence):
                return ManagerMessage(status_acknowledged=StatusAcknowledged(sequence=sequence))
            case SendPace(_, period_ms, spread_ms):
                return ManagerMessage(pace=Pace(heartbeat_period_ms=period_ms, reconnect_spread_ms=spread_ms))

    def _send(self, session_id: str, encoded: bytes, *, can_wait: bool = False) -> None:
        if (queue := self._queues.get(session_id)) is not None:
            queue.put(encoded, can_wait=can_wait)

    async def _write(self) -> None:
        """Commit the pending writes, and tell the state machine which reports can be acknowledged."""
        while True:
            batch = await self._writes.take()
            # Volumes first, so that who sees a task run finds its volume. But only one commit: statuses are urgent.
            if volumes := self._writes.take_volumes():
                self._writes.put_back(
                    await self._commit(partial(write_volumes, writes=volumes, now_ns=time.time_ns()))
                )
                await asyncio.sleep(0)  # nothing was waited for if nothing has changed
            for part in split_writes(batch):
                await self._commit(partial(self._write_part, part, time.time_ns()))
            done = [pair for item in batch if isinstance(item, WriteStatuses) for pair in item.acknowledged]
            if done:
                self.post(StatusesWritten(tuple(done)))

    def _write_part(
        self, part: Sequence[WriteNode | WriteClones | WriteStatuses], now_ns: int, draft: Draft
    ) -> None:
        for item in part:
            if isinstance(item, WriteNode):
                write_node(draft, item, now_ns)
            elif isinstance(item, WriteClones):
                write_clones(draft, item)
            else:
                write_statuses(draft, item.reports, self._times, now_ns)

    async def _commit(self, write: Callable[[Draft], T]) -> T:
        """Commit some writes. Repeats after conflicts, and while the disk is full."""
        backoff_ms = Backoff(COMMIT_RETRY_MS, COMMIT_RETRY_MS_MAX)
        while True:
            try:
                return await self._store.update(write)
            except Conflict as conflict:
                log.warning("retrying to commit status updates: %s", conflict)
            except ResourceExhausted as error:
                pause_ms = backoff_ms.take()
                log.warning("status updates cannot be committed now: %s; retrying in %d ms", error, pause_ms)
                await asyncio.sleep(pause_ms / 1000)
