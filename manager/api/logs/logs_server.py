"""Serves logs: readers subscribe to them, and agents publish them."""

# shell: passes log lines on from agents' streams to readers' streams

import asyncio
import contextlib
from collections.abc import AsyncIterable, AsyncIterator, Iterable
from dataclasses import dataclass, field
from random import Random

from covey.errors import InvalidArgument, NotFound, PeerFault, Unavailable
from covey.ids import new_id
from covey.io.call_errors import unless_failed
from covey.io.clock import now_ms
from covey.model.objects import Revision, Service, Task
from covey.model.states import TaskState
from covey.v1.dispatcher_pb2 import LogOptions, LogSubscription, ManagerMessage
from covey.v1.logs_pb2 import PublishLogsRequest, PublishLogsResponse, ReadLogsRequest, ReadLogsResponse
from covey.wire.method import Binding, Caller, bind
from covey.wire.services import LogBrokerService, LogsService
from manager.dispatcher.agent_session import SendToNode, SessionIdOf
from manager.store.lookup import name_of_node
from manager.store.store import Store, Watch
from manager.store.view import BY_SERVICE
from manager.store.watch_queue import Lagged

from .log_order import WaitingLines, in_messages, take_in_order

LOG_ORDER_CHECK_S = 0.1
LOG_SOURCE_CHECK_S = 2.0  # how long a log reader waits in silence before it checks which nodes are gone

_NOT_KEPT = (
    "the log driver of tasks is none, so their output is not kept; to change that for new tasks, use covey service "
    "update --log-driver json-file"
)


@dataclass(slots=True)
class LogSource:
    """What one agent was asked for: in which of its sessions, for which tasks, and whether it has started to publish.

    It publishes into `lines` when `room` is set, which is when its last ones were taken out.
    """

    session_id: str
    task_ids: frozenset[str]
    started: bool = False
    lines: WaitingLines = field(default_factory=WaitingLines)
    room: asyncio.Event = field(default_factory=asyncio.Event)


@dataclass(slots=True)
class LogReader:
    """One reader's request, the agents that have not finished, and warnings that were not passed on yet.

    `follows` is True while new tasks of the service may still come. `tasks` are those whose logs were asked for.
    `publishing` has what agents were asked for, by (subscription id, node id): tasks that come later get a subscription
    of their own. `lost` is True once this manager no longer leads, and agents publish to another one. `told_none` is
    True once the reader knows of tasks whose output is not kept. `news` is set when any of this has changed.
    """

    follows: bool
    lost: bool = False
    told_none: bool = False
    tasks: set[str] = field(default_factory=set[str])
    publishing: dict[tuple[str, str], LogSource] = field(default_factory=dict[tuple[str, str], LogSource])
    warnings: list[str] = field(default_factory=list[str])
    news: asyncio.Event = field(default_factory=asyncio.Event)

    @property
    def finished(self) -> bool:
        """Tell whether nothing more will come."""
        return not self.follows and not self.publishing and not self.warnings

    def warn(self, warnings: Iterable[str]) -> None:
        """Have the reader told that something is missing."""
        self.warnings += warnings
        self.news.set()

    async def put(self, source: LogSource, request: PublishLogsRequest) -> None:
        """Add what an agent has sent, once there is room. An empty message says that it follows its containers now."""
        if request.records:
            while source.lines.records:
                source.room.clear()
                await source.room.wait()
            source.lines.records, source.lines.arrived_ms = list(request.records), now_ms()
        elif source.started:
            source.lines.is_live = True
        self.warn(request.warnings)

    def take(self) -> list[ReadLogsResponse]:
        """Take out what can be passed on now, and let the agents go on."""
        records = take_in_order([each.lines for each in self.publishing.values()], now_ms())
        for key, source in list(self.publishing.items()):
            if not source.lines.records:
                source.room.set()
                if source.lines.finished:
                    del self.publishing[key]
        responses = [ReadLogsResponse(records=part) for part in in_messages(records)]
        if self.warnings:
            responses.append(ReadLogsResponse(warnings=self.warnings))
            self.warnings = []
        return responses

    async def wait(self) -> bool:
        """Wait for news, or until lines have waited long enough for earlier ones; tell whether there was any."""
        lines_wait = any(source.lines.records for source in self.publishing.values())
        try:
            async with asyncio.timeout(LOG_ORDER_CHECK_S if lines_wait else LOG_SOURCE_CHECK_S):
                await self.news.wait()
        except TimeoutError:
            return False
        self.news.clear()
        return True

    def finish(self, subscription_id: str, node_id: str, warning: str = "") -> None:
        """Record that an agent has finished, and wake the reader."""
        source = self.publishing.get((subscription_id, node_id))
        if source is not None and not source.lines.finished:
            source.lines.finished = True
            self.warn([warning] if warning else [])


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

    def reader_bindings(self) -> list[Binding]:
        """List the methods people call."""
        return [bind(LogsService.read_logs, self._read_logs)]

    def broker_bindings(self) -> list[Binding]:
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
        reader = LogReader(follows=request.options.follow and not request.task_id)
        self._readers.append(reader)
        following_tasks = None
        if reader.follows:
            # The watch opens without a wait after the tasks were read, so that it misses none.
            following_tasks = asyncio.create_task(self._follow(reader, request, self._store.watch()))
        try:
            reader.warn(self._subscribe(reader, tasks, request.options))
            while not reader.finished:
                if not await unless_failed([following_tasks] if following_tasks else [], reader.wait()):
                    reader.warn(self._drop_disconnected(reader))
                for response in reader.take():
                    yield response
                if reader.lost:
                    raise Unavailable(
                        "another manager leads now, and logs are read from it; run the command again"
                    )
        finally:
            self._readers.remove(reader)
            self._unsubscribe(reader)
            if following_tasks is not None:
                following_tasks.cancel()
                with contextlib.suppress(asyncio.CancelledError):
                    await following_tasks

    async def _follow(self, reader: LogReader, request: ReadLogsRequest, watch: Watch) -> None:
        """Subscribe to new tasks while the reader reads, until the service is removed.

        Their logs are read from the beginning, whatever part of the older tasks' logs was asked for.
        """
        options = LogOptions()
        options.CopyFrom(request.options)
        options.tail = -1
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
                reader.warn(self._subscribe(reader, changed, options))
        finally:
            watch.close()
        reader.follows = False
        reader.news.set()

    def _subscribe(self, reader: LogReader, tasks: Iterable[Task], options: LogOptions) -> list[str]:
        """Ask agents for the logs of their tasks, unless that was done. Returns a warning for each that is not connected.

        Tasks that do not run yet are left out: they have written nothing, and their agents may not know them.
        """
        by_node: dict[str, list[str]] = {}
        warnings = []
        for task in tasks:
            has_run = task.node_id and task.status.state >= TaskState.RUNNING
            if not has_run or task.id in reader.tasks:
                continue
            reader.tasks.add(task.id)
            if self._keeps_logs(task):
                by_node.setdefault(task.node_id, []).append(task.id)
            elif not reader.told_none:
                reader.told_none = True
                warnings.append(_NOT_KEPT)
        for node_id, task_ids in sorted(by_node.items()):
            subscription = LogSubscription(
                subscription_id=new_id(self._rng), task_ids=task_ids, options=options
            )
            session_id = self._session_id_of(node_id)
            message = ManagerMessage(log_subscription=subscription)
            if session_id is None or not self._send_to_node(node_id, message):
                warnings.append(self._missing(node_id, "is not connected", len(task_ids)))
                continue
            self._by_subscription[subscription.subscription_id] = reader
            source = LogSource(session_id, frozenset(task_ids))
            reader.publishing[subscription.subscription_id, node_id] = source
        return warnings

    def _keeps_logs(self, task: Task) -> bool:
        """Return whether nodes store the output of a task."""
        revision = self._store.get(Revision, task.revision_id)
        log = revision.spec.task.container.log if revision is not None else None
        return log is None or log.driver != "none"

    def _missing(self, node_id: str, why: str, tasks: int) -> str:
        """Return the warning that logs of a node are missing."""
        logs = "the logs of 1 task are" if tasks == 1 else f"the logs of {tasks} tasks are"
        return f"node {name_of_node(self._store, node_id)} {why}: {logs} missing"

    def _drop_disconnected(self, reader: LogReader) -> list[str]:
        """Stop waiting for agents whose session ended before they started to publish; return a warning for each."""
        warnings = []
        for (subscription_id, node_id), source in list(reader.publishing.items()):
            if not source.started and self._session_id_of(node_id) != source.session_id:
                del reader.publishing[subscription_id, node_id]
                warnings.append(self._missing(node_id, "disconnected", len(source.task_ids)))
        return warnings

    def _unsubscribe(self, reader: LogReader) -> None:
        """Tell the agents that still publish for a reader to stop."""
        for (subscription_id, node_id), source in reader.publishing.items():
            cancel = LogSubscription(subscription_id=subscription_id, cancel=True)
            self._send_to_node(node_id, ManagerMessage(log_subscription=cancel))
            source.lines.records.clear()
            source.room.set()  # its stream may wait for that
        self._by_subscription = {
            id: other for id, other in self._by_subscription.items() if other is not reader
        }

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
                    reader.finish(subscription_id, caller.node_id)
                    break
        finally:
            if reader is not None and subscription_id in self._by_subscription:
                warning = (
                    f"node {name_of_node(self._store, caller.node_id)} stopped sending logs before their end"
                )
                reader.finish(subscription_id, caller.node_id, warning)
        return PublishLogsResponse()

    def _find_subscription(self, subscription_id: str, caller: Caller) -> tuple[LogReader, LogSource]:
        reader = self._by_subscription.get(subscription_id)
        source = reader.publishing.get((subscription_id, caller.node_id)) if reader is not None else None
        if reader is None or source is None:
            raise InvalidArgument(f"{caller} was not asked for the logs of subscription {subscription_id!r}")
        return reader, source


def _check_records(request: PublishLogsRequest, source: LogSource, caller: Caller) -> None:
    """Check that an agent sends only the logs it was asked for, and name its node in them."""
    for record in request.records:
        if record.task_id not in source.task_ids:
            raise PeerFault(f"{caller} sent logs of task {record.task_id!r}, which it was not asked for")
        record.node_id = caller.node_id
