"""Sends the logs of this node's containers to their collectors, and counts what was sent and dropped."""

# shell: runs a sender for each container

import asyncio
import logging
import os
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from agent.runtime.runtime import ContainerFacts
from covey import limits
from covey.errors import InvalidArgument
from covey.io import call_errors
from covey.io.logs import RepeatFilter
from covey.io.waiting import Broadcast, cancel_and_wait
from covey.metrics.family import MetricFamily, counter, gauge
from covey.model.logs.log_drivers import CollectorAddress, collector_address
from covey.model.logs.log_origin import LogOrigin
from covey.model.nodes.conditions import LOG_COLLECTOR_DOWN
from covey.model.objects import NodeCondition
from covey.model.specs import FORWARDING_DRIVERS
from covey.statemachine.backoff import Backoff

from .backlog import Backlog, OpenLogFile
from .connection import CollectorConnection, connect, tls_context
from .formats import LogEncoder, Messages

LOG_FORWARD_CHECK_S = 0.25
# Of messages, for each round trip of TCP. A restart of the agent repeats one batch.
LOG_FORWARD_BATCH_BYTES = 256 * 1024
LOG_RETRY_S, LOG_RETRY_S_MAX = 0.25, 5.0
_COLLECTORS_SHOWN = 3
_DROP_REASONS = ("rotated", "removed", "too_large")

log = logging.getLogger(__name__)


@dataclass(slots=True)
class ForwardingStats:
    """What an agent has counted, by driver. `dropped` is by driver and reason."""

    sent: Counter[str] = field(default_factory=Counter[str])
    dropped: Counter[tuple[str, str]] = field(default_factory=Counter[tuple[str, str]])
    gaps: Counter[str] = field(default_factory=Counter[str])
    unsent_bytes: Counter[str] = field(default_factory=Counter[str])


@dataclass(slots=True, eq=False)
class _Sender:
    """The state of one container's log. `lines` were read, and wait since `waits_s` for the collector."""

    task_id: str
    origin: LogOrigin
    created_ns: int
    address: CollectorAddress
    backlog: Backlog
    wake: asyncio.Event = field(default_factory=asyncio.Event)
    connection: CollectorConnection | None = None
    lines: int = 0
    waits_s: float | None = None
    failure: str = ""
    unread_bytes: int = 0
    removed_s: float | None = None


class LogForwarder:
    """Forwards logs on the event loop, in small steps, and with at most half of its time. It is a `ConditionSource`.

    `ended` tells whether a task writes nothing more.
    """

    def __init__(self, log_path: Callable[[str], Path], ended: Callable[[str], bool]) -> None:
        self._log_path = log_path
        self._ended = ended
        self._senders = dict[_Sender, asyncio.Task[None]]()
        self._added = Broadcast()
        self._turn = asyncio.Lock()
        self._threads = ThreadPoolExecutor(4, "logs")  # a silent name server must not take those of the agent
        self._warnings = RepeatFilter()
        self._stats = ForwardingStats()

    def take_over(self, containers: Mapping[str, ContainerFacts]) -> None:
        """Go on with the containers of the previous agent."""
        for task_id, facts in containers.items():
            self.add(task_id, facts.log_origin, facts.created_ns)

    async def check(self, origin: LogOrigin | None) -> None:
        """Raise `InvalidArgument` if this node lacks a file that the options name. The collector is not asked."""
        if origin is not None and collector_address(origin.log).has_tls:
            await asyncio.to_thread(tls_context, origin.log)

    def add(self, task_id: str, origin: LogOrigin | None, created_ns: int = 0) -> None:
        """Begin to forward a container's log, if it has a driver for that. Without `created_ns`, it is new."""
        if origin is not None:
            address, backlog = collector_address(origin.log), Backlog(self._log_path(task_id))
            sender = _Sender(task_id, origin, created_ns or time.time_ns(), address, backlog)
            self._refresh(sender)
            self._senders[sender] = asyncio.create_task(self._forward(sender), name=f"log of {task_id}")
            self._added.notify()

    def before_removal(self, task_id: str) -> None:
        """Open what a container's log has now. It is still sent for a while after the files are deleted."""
        for sender in self._senders:
            if sender.task_id == task_id and sender.removed_s is None:
                self._refresh(sender)
                sender.removed_s = time.monotonic()
                sender.wake.set()

    async def run(self, is_connected: Callable[[], bool] = bool) -> None:
        """Look for new lines and files until cancelled, and then end all senders."""
        try:
            while True:
                if not self._senders:
                    await self._added.wait()
                await asyncio.sleep(LOG_FORWARD_CHECK_S)
                for sender in list(self._senders):
                    await self._watch(sender)
        finally:
            await self.close()

    async def close(self, wait_s: float = 0) -> None:
        """End all senders, after waiting up to `wait_s` for them to finish."""
        tasks = list(self._senders.values())
        if tasks and wait_s:
            await asyncio.wait(tasks, timeout=wait_s)
        await cancel_and_wait(*tasks)
        self._threads.shutdown(wait=False, cancel_futures=True)

    async def _watch(self, sender: _Sender) -> None:
        if sender not in self._senders:
            return
        if sender.removed_s is None:
            deleted = self._refresh(sender, give_up=True)
            if sender.unread_bytes or self._ended(sender.task_id):
                sender.wake.set()
            await self._drop(sender, "rotated", deleted)
        elif time.monotonic() - sender.removed_s > limits.log_removed_keep_s:
            self._senders[sender].cancel()

    def _refresh(self, sender: _Sender, *, give_up: bool = False) -> list[OpenLogFile]:
        """Open new files. With `give_up`, returns those that the collector is too far behind for."""
        backlog, deleted = sender.backlog, list[OpenLogFile]()
        try:
            backlog.refresh()
            deleted = backlog.take_deleted() if give_up else []
            sender.unread_bytes = backlog.unread_bytes
        except OSError as error:
            self._warn(f"task {sender.task_id}: its log cannot be read, trying again: {error}")
        if backlog.gaps:
            self._stats.gaps[sender.origin.log.driver] += backlog.gaps
            backlog.gaps = 0
            self._warn(f"task {sender.task_id}: a log file was deleted, perhaps before all of it was sent")
        return deleted

    async def _drop(self, sender: _Sender, reason: str, files: Iterable[OpenLogFile], lines: int = 0) -> None:
        for file in files:
            try:
                lines += await asyncio.to_thread(file.count_and_close)
            except OSError:
                self._stats.gaps[sender.origin.log.driver] += 1
        if lines:
            self._stats.dropped[sender.origin.log.driver, reason] += lines
            self._warn(
                f"task {sender.task_id}: lines were not sent to {sender.address}, and are dropped: {reason}"
            )

    def _warn(self, text: str) -> None:
        if self._warnings.is_new(text):
            log.warning("%s", text)

    async def _forward(self, sender: _Sender) -> None:
        """Send one log until its container has ended. An error here ends nothing else."""
        try:
            await self._send_all(sender)
        except Exception as error:  # noqa: BLE001
            self._stats.gaps[sender.origin.log.driver] += 1
            call_errors.report(f"sending the log of task {sender.task_id}", error)
        finally:
            del self._senders[sender]
            if sender.connection is not None:
                sender.connection.close()
            files = sender.backlog.take_all()
            if sender.removed_s is not None:
                await self._drop(sender, "removed", files, sender.lines)
            else:
                for file in files:
                    os.close(file.fd)

    async def _send_all(self, sender: _Sender) -> None:
        form = LogEncoder(sender.origin, sender.created_ns, sender.address, os.getpid(), os.urandom(16))
        while True:
            sender.wake.clear()
            over = sender.removed_s is not None or self._ended(sender.task_id)
            if over and sender.removed_s is None:
                self._refresh(sender)
            batch, at_end = await self._read(sender, form, flush=over)
            if sender.lines:
                cursor = sender.backlog.cursor()
                await self._deliver(sender, batch)
                self._save(sender, cursor)
            elif at_end and over:
                return
            elif at_end:
                await sender.wake.wait()

    async def _read(self, sender: _Sender, form: LogEncoder, *, flush: bool) -> tuple[list[Messages], bool]:
        """Encode the next lines. Returns them, and whether there are no more."""
        batch, size = list[Messages](), 0
        most = LOG_FORWARD_BATCH_BYTES if sender.address.port and sender.address.scheme != "udp" else 1
        while size < most:
            async with self._turn:
                begun_s = time.monotonic()
                read = sender.backlog.read()
                lines = sender.backlog.flush() if read is None and flush else read or []
                if lines:
                    batch.append(form.messages(lines))
                    sender.lines += len(lines)
                    size += sum(map(len, batch[-1].pieces)) + len(lines)
                if read is None:
                    return batch, True
                await asyncio.sleep(time.monotonic() - begun_s)
        return batch, False

    async def _deliver(self, sender: _Sender, batch: Sequence[Messages]) -> None:
        """Send a batch, again and again until it has arrived."""
        sender.waits_s, backoff_s = time.monotonic(), Backoff(LOG_RETRY_S, LOG_RETRY_S_MAX)
        while True:
            try:
                if sender.connection is not None and not sender.connection.is_open():
                    sender.connection.close()
                    sender.connection = None
                if sender.connection is None:
                    sender.connection = await connect(sender.address, sender.origin.log, self._threads)
                too_large = await sender.connection.send(batch) + sum(each.too_large for each in batch)
                break
            except (OSError, InvalidArgument) as error:
                sender.failure = sender.failure or _reason(error)
            if sender.connection is not None:
                sender.connection.close()
                sender.connection = None
            await asyncio.sleep(backoff_s.take())
        self._stats.sent[sender.origin.log.driver] += max(0, sender.lines - too_large)
        sender.lines, sender.waits_s, sender.failure = 0, None, ""
        await self._drop(sender, "too_large", (), too_large)

    def _save(self, sender: _Sender, cursor: bytes) -> None:
        try:
            if sender.removed_s is None:
                sender.backlog.save(cursor)
        except OSError as error:
            self._warn(f"task {sender.task_id}: after a restart, its log may be sent again: {error}")

    def conditions(self) -> tuple[NodeCondition, ...]:
        """Name the collectors that have taken nothing for a while."""
        since_s, down = time.monotonic() - limits.log_collector_down_s, dict[str, str]()
        for sender in self._senders:
            if sender.waits_s is not None and sender.waits_s < since_s:
                name = f"{sender.origin.log.driver} at {sender.address}"
                down.setdefault(name, sender.failure or "it does not answer")
        remedy = (
            "start the collector, or correct --log-opt; lines wait in the log files until these are rotated"
        )
        return tuple(
            NodeCondition(LOG_COLLECTOR_DOWN, f"logs cannot be sent to {name}: {why}", remedy)
            for name, why in sorted(down.items())[:_COLLECTORS_SHOWN]
        )

    def stats(self) -> ForwardingStats:
        """Copy what was counted."""
        unsent = Counter[str]()
        for sender in self._senders:
            unsent[sender.origin.log.driver] += sender.unread_bytes
        return ForwardingStats(
            self._stats.sent.copy(), self._stats.dropped.copy(), self._stats.gaps.copy(), unsent
        )


def _reason(error: Exception) -> str:
    if isinstance(error, ConnectionError) and error.errno:
        return os.strerror(error.errno)  # asyncio has other words
    return str(error) or "it does not answer"


def forwarding_families(stats: ForwardingStats) -> Iterator[MetricFamily]:
    """Return the metrics of the log drivers."""
    yield counter(
        "covey_log_lines_sent_total",
        "Lines of containers that a log driver has sent.",
        {driver: stats.sent[driver] for driver in FORWARDING_DRIVERS},
        ("driver",),
    )
    yield counter(
        "covey_log_lines_dropped_total",
        "Lines that a log driver could not send before their file was `rotated` away or their "
        "task `removed`, or that were `too_large`.",
        {(driver, why): stats.dropped[driver, why] for driver in FORWARDING_DRIVERS for why in _DROP_REASONS},
        ("driver", "reason"),
    )
    yield counter(
        "covey_log_gaps_total",
        "How often lines may have been lost that could not be counted, as when a file was deleted while no agent ran.",
        {driver: stats.gaps[driver] for driver in FORWARDING_DRIVERS},
        ("driver",),
    )
    yield gauge(
        "covey_log_unsent_bytes",
        "Size of the log data that a log driver has not read yet.",
        {driver: stats.unsent_bytes[driver] for driver in FORWARDING_DRIVERS},
        ("driver",),
    )
