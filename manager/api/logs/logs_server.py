"""Serves logs: readers subscribe to them, and agents publish them."""

# shell: passes log lines on from agents' streams to readers' streams

import asyncio
import time
from collections import Counter
from collections.abc import AsyncIterable, AsyncIterator, Iterable
from dataclasses import dataclass, field
from random import Random

from covey.errors import InvalidArgument, NotFound, PeerFault, Unavailable
from covey.ids import new_id
from covey.io.call_errors import unless_failed
from covey.io.clock import now_ms
from covey.io.waiting import cancel_and_wait, within
from covey.model.objects import Node, Revision, Service, Task
from covey.model.quantity import counted
from covey.model.states import HealthState, TaskState
from covey.v1.dispatcher_pb2 import LogOptions, LogSubscription, ManagerMessage
from covey.v1.logs_pb2 import (
    LogPosition,
    LogRecord,
    PublishLogsRequest,
    PublishLogsResponse,
    ReadLogsRequest,
    ReadLogsResponse,
)
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import LogBrokerService, LogsService
from manager.dispatcher.agent_session import SendToNode, SessionIdOf
from manager.store.lookup import name_of_node
from manager.store.store import Store, Watch
from manager.store.view import BY_SERVICE
from manager.store.watch_queue import Lagged

from .log_order import WaitingLines, in_messages, take_in_order
from .positions import advance, selection

LOG_ORDER_CHECK_S = 0.1
LOG_SOURCE_CHECK_S = 1.0  # how often a log reader checks which nodes are gone, and which are back
LOG_SOURCE_START_MS = 10_000  # after which an agent that has not started to publish is asked again
LOG_ABSENCE_MS = 5_000  # after which a reader who follows is told that a node is away

_NOT_KEPT = (
    "the log driver of tasks is none, so their output is not kept; to change that for new tasks, use covey service "
    "update --log-driver json-file"
)


@dataclass(slots=True)
class LogSource:
    """What one agent was asked for: in which of its sessions, for which tasks, and whether it has started to publish.

    It publishes into `lines` when `room` is set, which is when its last ones were taken out. `is_broken`: it will
    not send all that it was asked for.
    """

    session_id: str
    task_ids: frozenset[str]
    asked_ms: int
    started: bool = False
    is_broken: bool = False
    lines: WaitingLines = field(default_factory=WaitingLines)
    room: asyncio.Event = field(default_factory=asyncio.Event)


@dataclass(slots=True)
class LogReader:
    """One reader's request, the agents that have not finished, and warnings that were not passed on yet.

    `follows` is True while new tasks of the service may still come.
    `publishing` has what agents were asked for, by (subscription id, node id): tasks that come later get a subscription
    of their own. `lost` is True once this manager no longer leads, and agents publish to another one. `told_none` is
    True once the reader knows of tasks whose output is not kept. `news` is set when any of this has changed.

    `positions` has the tasks whose logs were asked for, and `moved` the positions that have changed without a line. If
    the reader follows, `interrupted` has the tasks whose agents must be asked again, and since when; `absent` has the
    nodes that it was warned of.
    """

    options: LogOptions
    follows: bool
    lost: bool = False
    told_none: bool = False
    positions: dict[str, LogPosition] = field(default_factory=dict[str, LogPosition])
    moved: list[LogPosition] = field(default_factory=list[LogPosition])
    interrupted: dict[str, int] = field(default_factory=dict[str, int])
    absent: set[str] = field(default_factory=set[str])
    publishing: dict[tuple[str, str], LogSource] = field(default_factory=dict[tuple[str, str], LogSource])
    warnings: list[str] = field(default_factory=list[str])
    news: asyncio.Event = field(default_factory=asyncio.Event)

    @property
    def finished(self) -> bool:
        """Tell whether nothing more will come."""
        return not (self.follows or self.publishing or self.interrupted or self.warnings)

    def warn(self, warnings: Iterable[str]) -> None:
        """Have the reader told that something is missing."""
        self.warnings += warnings
        self.news.set()

    async def put(self, source: LogSource, request: PublishLogsRequest) -> None:
        """Add what an agent has sent, once there is room. An empty message says that it follows its containers now."""
        follows_now = source.started and not (request.records or request.warnings or request.finished)
        while (request.records or follows_now) and source.lines.records:
            source.room.clear()
            await source.room.wait()
        if source.is_broken:
            return
        if request.records:
            source.lines.records, source.lines.arrived_ms = list(request.records), now_ms()
        elif follows_now:
            source.lines.is_live = True
            for task_id in source.task_ids:
                position = self.positions[task_id]
                position.cursor, position.after_ns = request.cursors.get(task_id, b""), position.after_ns
                self.moved.append(position)
        self.warn(request.warnings)

    def take(self) -> list[ReadLogsResponse]:
        """Take out what can be passed on now, and let the agents go on."""
        records = take_in_order([each.lines for each in self.publishing.values()], now_ms())
        for key, source in list(self.publishing.items()):
            if not source.lines.records:
                source.room.set()
                if source.lines.finished:
                    del self.publishing[key]
                    if source.is_broken and self.options.follow:
                        self.interrupted |= dict.fromkeys(source.task_ids, now_ms())
        responses = [self.response(positions=self.moved)] if self.moved else []
        for part in in_messages(records):
            moved = advance(self.positions, part) if self.options.follow else ()
            responses.append(self.response(records=part, positions=moved))
        if self.warnings:
            responses.append(self.response(warnings=self.warnings))
        self.moved, self.warnings = [], []
        return responses

    def response(
        self,
        records: Iterable[LogRecord] = (),
        positions: Iterable[LogPosition] = (),
        warnings: Iterable[str] = (),
    ) -> ReadLogsResponse:
        """Return a response to this reader."""
        return ReadLogsResponse(
            records=records, positions=positions, warnings=warnings, resumable=self.options.follow
        )

    async def wait(self) -> None:
        """Wait for news, or until lines have waited long enough for earlier ones."""
        lines_wait = any(source.lines.records for source in self.publishing.values())
        await within(LOG_ORDER_CHECK_S if lines_wait else LOG_SOURCE_CHECK_S, self.news.wait())
        self.news.clear()

    def finish(self, source: LogSource, problem: str = "") -> None:
        """Record that an agent sends no more, and wake the reader. One who follows gets the rest, not the `problem`."""
        if not source.lines.finished:
            source.lines.finished, source.is_broken = True, bool(problem)
            self.warn([problem] if problem and not self.options.follow else [])


class LogsServer:
    """Serves `covey.v1.Logs` to people and `covey.v1.LogBroker` to agents."""

    def __init__(
        self, store: Store, send_to_node: SendToNode, session_id_of: SessionIdOf, rng: Random
    ) -> None:
        self._store = store
        self._send_to_node = send_to_node
        self._session_id_of = session_id_of
        self._rng = rng
        self._readers: list[LogReader] = []
        self._by_subscription: dict[str, LogReader] = {}

    def reader_bindings(self) -> list[BoundMethod]:
        """List the methods people call."""
        return [bind(LogsService.read_logs, self._read_logs)]

    def broker_bindings(self) -> list[BoundMethod]:
        """List the methods agents call."""
        return [bind(LogBrokerService.publish_logs, self._publish_logs)]

    def step_down(self) -> None:
        """End all requests: this manager no longer leads, and agents publish to the one that does."""
        for reader in self._readers:
            reader.lost = True
            reader.news.set()

    def _tasks(self, request: ReadLogsRequest) -> list[Task]:
        if request.task_id:
            task = self._store.get(Task, request.task_id)
            if task is None:
                raise NotFound(f"there is no task {request.task_id!r}")
            return [task]
        if self._store.get(Service, request.service_id) is None:
            raise NotFound(f"there is no service {request.service_id!r}")
        return list(self._store.find(Task, BY_SERVICE, request.service_id))

    async def _read_logs(self, request: ReadLogsRequest, caller: Caller) -> AsyncIterator[ReadLogsResponse]:
        tasks = self._tasks(request)
        reader = LogReader(request.options, follows=request.options.follow and not request.task_id)
        self._readers.append(reader)
        following_tasks = None
        if reader.follows:
            # The watch opens without a wait after the tasks were read, so that it misses none.
            following_tasks = asyncio.create_task(self._follow(reader, request, self._store.watch()))
        try:
            self._begin(reader, request, tasks)
            if request.options.follow:
                yield reader.response(positions=reader.positions.values())
            checked_ms = now_ms()
            while not reader.finished:
                await unless_failed([following_tasks] if following_tasks else [], reader.wait())
                if now_ms() - checked_ms >= LOG_SOURCE_CHECK_S * 1000:
                    checked_ms = now_ms()
                    self._drop_disconnected(reader)
                    self._ask_again(reader)
                for response in reader.take():
                    yield response
                if reader.lost:
                    raise Unavailable(
                        "another manager is now the leader, and logs are read from it; run the command again"
                    )
        finally:
            self._readers.remove(reader)
            self._unsubscribe(reader)
            await cancel_and_wait(following_tasks, reraise=True)

    def _begin(self, reader: LogReader, request: ReadLogsRequest, tasks: Iterable[Task]) -> None:
        """Ask for the logs of the tasks that exist."""
        tasks = self._new_tasks(reader, tasks)
        if request.resumed:
            known = {each.task_id: each for each in request.positions}
            for task in tasks:
                reader.positions[task.id] = known.get(task.id) or _beginning(task)
            self._subscribe(reader, tasks)  # after an election, agents need a moment
            return
        reader.positions |= {task.id: LogPosition(task_id=task.id) for task in tasks}
        absent = self._subscribe(reader, tasks)
        # The logs of a removed node never return, which matters only to whoever asks for such a task.
        self._warn_absent(reader, (e for e in absent if request.task_id or self._store.get(Node, e.node_id)))
        if request.options.HasField("tail") and request.options.tail == 0:
            for position in reader.positions.values():
                # This is by another clock, so it counts only until the agent says where that is.
                position.after_ns = time.time_ns()

    async def _follow(self, reader: LogReader, request: ReadLogsRequest, watch: Watch) -> None:
        """Subscribe to new tasks while the reader reads, until the service is removed.

        Their logs are read from the beginning, whatever part of the older tasks' logs was asked for.
        """
        try:
            while self._store.get(Service, request.service_id) is not None:
                try:
                    commits = await watch.batch()
                except Lagged:
                    watch.close()
                    watch = self._store.watch()
                    changed = list(self._store.find(Task, BY_SERVICE, request.service_id))
                else:
                    if not commits:
                        break
                    objects = [change.after for commit in commits for change in commit.changes]
                    changed = [
                        t for t in objects if isinstance(t, Task) and t.service_id == request.service_id
                    ]
                new = self._new_tasks(reader, changed)
                reader.positions |= {task.id: _beginning(task) for task in new}
                self._subscribe(reader, new)
        finally:
            watch.close()
        reader.follows = False
        reader.news.set()

    def _new_tasks(self, reader: LogReader, tasks: Iterable[Task]) -> list[Task]:
        """Return the tasks with logs that the reader has not asked for yet.

        Tasks that have not started are left out: they have written nothing, and their agents may not know them.
        """
        new = dict[str, Task]()
        for task in tasks:
            is_checked = task.status.health is not HealthState.NONE  # it is STARTING until a check passes
            has_run = task.node_id and (task.status.state >= TaskState.RUNNING or is_checked)
            if not has_run or task.id in reader.positions:
                continue
            if self._keeps_logs(task):
                new[task.id] = task
            elif not reader.told_none:
                reader.told_none = True
                reader.warn([_NOT_KEPT])
        return list(new.values())

    def _subscribe(self, reader: LogReader, tasks: Iterable[Task]) -> list[Task]:
        """Ask agents for the logs of tasks, from the reader's positions on. Return those whose node is not connected."""
        groups: dict[tuple[str, int, int], list[Task]] = {}
        for task in tasks:
            groups.setdefault(
                (task.node_id, *selection(reader.options, reader.positions[task.id])), []
            ).append(task)
        missing = list[Task]()
        for (node_id, tail, since_ns), group in sorted(groups.items()):
            ids = [task.id for task in group]
            cursors = {id: cursor for id in ids if (cursor := reader.positions[id].cursor)}
            subscription = LogSubscription(
                subscription_id=new_id(self._rng), task_ids=ids, options=reader.options, cursors=cursors
            )
            subscription.options.tail, subscription.options.since_ns = tail, since_ns
            session_id = self._session_id_of(node_id)
            if session_id is None or not self._send_to_node(
                node_id, ManagerMessage(log_subscription=subscription)
            ):
                missing += group
                continue
            self._by_subscription[subscription.subscription_id] = reader
            reader.publishing[subscription.subscription_id, node_id] = LogSource(
                session_id, frozenset(ids), now_ms()
            )
            reader.absent.discard(node_id)
        if reader.options.follow:
            reader.interrupted |= {task.id: now_ms() for task in missing}
        return missing

    def _ask_again(self, reader: LogReader) -> None:
        """Ask for the rest of the logs that were interrupted, as long as their tasks exist."""
        since_ms, reader.interrupted = reader.interrupted, {}
        tasks = (self._store.get(Task, id) for id in since_ms)
        missing = self._subscribe(
            reader, (t for t in tasks if t and t.status.state is not TaskState.ORPHANED)
        )
        reader.interrupted = {task.id: since_ms[task.id] for task in missing}
        self._warn_absent(
            reader, (task for task in missing if now_ms() - since_ms[task.id] >= LOG_ABSENCE_MS)
        )

    def _warn_absent(self, reader: LogReader, tasks: Iterable[Task]) -> None:
        """Warn of the nodes of these tasks, once for each time that they are away."""
        until = " until it is back" if reader.options.follow else ""
        for node_id, count in Counter(task.node_id for task in tasks).items():
            if node_id not in reader.absent:
                reader.absent.add(node_id)
                reader.warn([self._missing(node_id, "is not connected", count) + until])

    def _keeps_logs(self, task: Task) -> bool:
        """Return whether nodes store the output of a task."""
        revision = self._store.get(Revision, task.revision_id)
        log = revision.spec.task.container.log if revision is not None else None
        return log is None or log.driver != "none"

    def _missing(self, node_id: str, why: str, tasks: int) -> str:
        """Return the warning that logs of a node are missing."""
        logs = f"the logs of {counted(tasks, 'task')} are"
        return f"node {name_of_node(self._store, node_id)} {why}: {logs} missing"

    def _drop_disconnected(self, reader: LogReader) -> None:
        """Stop waiting for agents whose session has ended. If a link is down, their streams would stay open for long."""
        for (subscription_id, node_id), source in reader.publishing.items():
            is_gone = self._session_id_of(node_id) != source.session_id
            if reader.options.follow:
                is_gone |= not source.started and now_ms() - source.asked_ms >= LOG_SOURCE_START_MS
            elif source.started:
                continue  # the rest may be on its way
            if is_gone and not source.lines.finished:
                reader.finish(source, self._missing(node_id, "disconnected", len(source.task_ids)))
                self._cancel(subscription_id, node_id)

    def _cancel(self, subscription_id: str, node_id: str) -> None:
        cancel = LogSubscription(subscription_id=subscription_id, cancel=True)
        self._send_to_node(node_id, ManagerMessage(log_subscription=cancel))
        self._by_subscription.pop(subscription_id, None)

    def _unsubscribe(self, reader: LogReader) -> None:
        """Tell the agents that still publish for a reader to stop."""
        for (subscription_id, node_id), source in reader.publishing.items():
            self._cancel(subscription_id, node_id)
            source.lines.records.clear()
            source.room.set()  # its stream may wait for that

    async def _publish_logs(
        self, requests: AsyncIterable[PublishLogsRequest], caller: Caller
    ) -> PublishLogsResponse:
        reader: LogReader | None = None
        source: LogSource | None = None
        subscription_id = ""
        try:
            async for request in requests:
                if reader is None or source is None:
                    subscription_id = request.subscription_id
                    reader, source = self._find_subscription(subscription_id, caller)
                if subscription_id not in self._by_subscription:
                    break
                _check_records(request, source, caller)
                await reader.put(source, request)
                source.started = True
                if request.finished:
                    reader.finish(source)
                    break
        finally:
            if reader is not None and source is not None and subscription_id in self._by_subscription:
                del self._by_subscription[subscription_id]
                warning = f"node {name_of_node(self._store, caller.node_id)} stopped sending logs early"
                reader.finish(source, warning)
        return PublishLogsResponse()

    def _find_subscription(self, subscription_id: str, caller: Caller) -> tuple[LogReader, LogSource]:
        reader = self._by_subscription.get(subscription_id)
        source = reader.publishing.get((subscription_id, caller.node_id)) if reader is not None else None
        if reader is None or source is None:
            raise InvalidArgument(f"{caller} was not asked for the logs of subscription {subscription_id!r}")
        return reader, source


def _beginning(task: Task) -> LogPosition:
    """Return the position of a task that came after the request: its whole log is wanted."""
    return LogPosition(task_id=task.id, after_ns=0)


def _check_records(request: PublishLogsRequest, source: LogSource, caller: Caller) -> None:
    """Check that an agent sends only the logs it was asked for, and name its node in them."""
    for record in request.records:
        if record.task_id not in source.task_ids:
            raise PeerFault(f"{caller} sent logs of task {record.task_id!r}, which it was not asked for")
        record.node_id = caller.node_id
