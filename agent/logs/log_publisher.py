"""Publishes logs: for each subscription, one stream to the manager that asked."""

# shell: writes logs to gRPC streams

import asyncio
import logging
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import aclosing
from pathlib import Path

from agent.session.manager_streams import Spawn
from agent.session.messages import LogSubscription
from covey.io import call_errors
from covey.v1.logs_pb2 import PublishLogsRequest
from covey.wire.channel import Channel
from covey.wire.services import LogBrokerService

from .log_reader import open_logs, read_files, with_records

log = logging.getLogger(__name__)

_GAP = (
    "lines of task {} may be missing: its log file was deleted before they were sent; to keep "
    "more, raise --log-opt max-size or max-file"
)


class LogPublisher:
    """Serves the log subscriptions of the session.

    `log_path` returns the path of a task's log, `ended` whether the task writes nothing more.
    """

    def __init__(
        self,
        connect: Callable[[str], Channel],
        spawn: Spawn,
        log_path: Callable[[str], Path],
        ended: Callable[[str], bool],
        node_id: str,
    ) -> None:
        self._connect = connect
        self._spawn = spawn
        self._log_path = log_path
        self._ended = ended
        self._node_id = node_id
        self._running: dict[str, asyncio.Task[None]] = {}

    def subscribe(self, subscription: LogSubscription, address: str) -> None:
        """Start to publish to the manager at `address`, or stop, as the subscription says."""
        id = subscription.subscription_id
        if subscription.cancel:
            if id in self._running:
                self._running[id].cancel()
        elif id not in self._running:
            self._running[id] = self._spawn(self._publish(subscription, address), f"logs {id}")
            self._running[id].add_done_callback(lambda _: self._running.pop(id, None))

    def session_ended(self) -> None:
        """Stop all streams. For readers who follow, the leader asks again in the next session."""
        for task in self._running.values():
            task.cancel()

    async def _publish(self, subscription: LogSubscription, address: str) -> None:
        try:
            async with self._connect(address) as channel:
                await channel.send(LogBrokerService.publish_logs, self._requests(subscription))
        except Exception as error:  # noqa: BLE001
            _log_failure(subscription, error)

    async def _requests(self, subscription: LogSubscription) -> AsyncIterator[PublishLogsRequest]:
        yield PublishLogsRequest(subscription_id=subscription.subscription_id)
        warnings = list[str]()
        try:
            async with aclosing(self._lines(subscription)) as requests:
                async for request in requests:
                    yield request
        except Exception as error:  # noqa: BLE001
            # Raising would cancel the stream, perhaps before the manager knows of it. Its reader would then wait forever.
            _log_failure(subscription, error)
            warnings.append(f"node {self._node_id} could not read all logs; its own log has the details")
        yield PublishLogsRequest(warnings=warnings, finished=True)

    async def _lines(self, subscription: LogSubscription) -> AsyncGenerator[PublishLogsRequest, None]:
        paths = {task_id: self._log_path(task_id) for task_id in subscription.task_ids}
        with open_logs(paths, subscription.options, subscription.cursors) as files:
            if gaps := [_GAP.format(task_id) for task_id, each in files.items() if each.has_gap]:
                yield PublishLogsRequest(warnings=gaps)
            async with aclosing(
                read_files(files, self._ended, follow=subscription.options.follow)
            ) as batches:
                async for batch in batches:
                    if batch:
                        yield with_records(PublishLogsRequest(), batch, self._node_id)
                    else:  # before new lines: the manager delays lines of other nodes no longer than needed
                        yield PublishLogsRequest(cursors={id: each.cursor for id, each in files.items()})


def _log_failure(subscription: LogSubscription, error: Exception) -> None:
    what = f"sending logs for subscription {subscription.subscription_id}"
    if call_errors.is_unexpected(error):
        call_errors.report(what, error)
    else:
        log.warning("%s failed: %s", what, error)
