"""Follows what running tasks use, for `covey stats` and the dashboard."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress

from msgspec import Struct

from covey import limits
from covey.errors import CoveyError
from covey.io.waiting import cancel_and_wait
from covey.model.objects import Task
from covey.model.states import TaskState
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.usage_pb2 import ReadUsage, UsageSamples
from covey.wire.channel import Channel

from .node_calls import call_node

_TASKS_PERIOD_S = 5.0  # how soon new tasks are followed
_FIRST_S = 3.0  # how long all nodes are waited for before the first figures

ListTasks = Callable[[], Awaitable[tuple[Sequence[Task], Mapping[str, str]]]]
"""Returns the tasks to follow now, and the names of nodes by id."""


class TaskUsage(Struct, frozen=True):
    """What a task uses. One processor that is always busy is 100 %. Without a limit, that of the memory is the node's."""

    task_id: str
    name: str
    node: str
    cpu_percent: float
    memory_bytes: int
    memory_limit_bytes: int
    received_bytes: int
    sent_bytes: int
    read_bytes: int
    written_bytes: int
    pids: int


def task_usage(before: UsageSamples, now: UsageSamples, node: str) -> Iterator[TaskUsage]:
    """Yield what the tasks of a node use, from two samples. A task that is only in the second one shows no CPU time."""
    earlier = {each.task_id: each.cpu_ns for each in before.containers}
    passed_ns = now.at_ns - before.at_ns
    for each in now.containers:
        used_ns = each.cpu_ns - earlier.get(each.task_id, each.cpu_ns)
        yield TaskUsage(
            task_id=each.task_id,
            name=each.name,
            node=node,
            cpu_percent=round(100 * max(used_ns, 0) / passed_ns, 2) if passed_ns > 0 else 0.0,
            memory_bytes=each.memory_bytes,
            memory_limit_bytes=min(each.memory_limit_bytes or now.memory_bytes, now.memory_bytes),
            received_bytes=each.received_bytes,
            sent_bytes=each.sent_bytes,
            read_bytes=each.read_bytes,
            written_bytes=each.written_bytes,
            pids=each.pids,
        )


class UsageWatch:
    """Follows what some running tasks use. Each node with such tasks sends it each second."""

    def __init__(self, channel: Channel, list_tasks: ListTasks) -> None:
        self._channel = channel
        self._list_tasks = list_tasks
        self.tasks: Mapping[str, Collection[str]] = {}
        """The ids of the tasks, by node."""
        self._names: Mapping[str, str] = {}
        self._readers = dict[str, tuple[Collection[str], asyncio.Task[None]]]()
        self._samples = dict[str, list[UsageSamples]]()  # the last two
        self._heard_s = dict[str, float]()
        self._problems = dict[str, str]()
        self._news = asyncio.Event()
        self._listed_s = 0.0

    async def start(self) -> None:
        """Find the tasks, and wait until each node has sent two samples or failed, but not for long."""
        await self._list()
        with suppress(TimeoutError):
            async with asyncio.timeout(_FIRST_S):
                while any(
                    node not in self._problems and len(self._samples.get(node, [])) < 2 for node in self.tasks
                ):
                    await self._news.wait()
                    self._news.clear()

    async def next(self) -> None:
        """Wait for the next figures. Now and then, look for new tasks."""
        await asyncio.sleep(limits.usage_period_ms / 1000)
        if time.monotonic() > self._listed_s + _TASKS_PERIOD_S:
            await self._list()

    async def stop(self) -> None:
        """End all calls."""
        await cancel_and_wait(*(reader for _, reader in self._readers.values()))

    def figures(self) -> list[TaskUsage]:
        """Return what the tasks use, by name."""
        found = [
            each
            for node, samples in self._samples.items()
            if not self._problem(node)
            for each in task_usage(samples[0], samples[-1], self._names.get(node, node))
            if each.task_id in self.tasks.get(node, ())
        ]
        return sorted(found, key=lambda each: (each.name.rpartition(".")[0], len(each.name), each.name))

    def problems(self) -> list[str]:
        """Name the nodes that do not answer."""
        return [
            f"no statistics from node {self._names.get(node, node)}: {problem}"
            for node in sorted(self.tasks)
            if (problem := self._problem(node))
        ]

    def _problem(self, node: str) -> str:
        """Return why there are no figures of a node, if so."""
        silent_s = time.monotonic() - self._heard_s.get(node, 0)
        silence = f"it has sent none for {_FIRST_S:g} s" if silent_s > _FIRST_S else ""
        return self._problems.get(node, silence)

    async def _list(self) -> None:
        """Find the running tasks, and follow each node that has some."""
        self._listed_s = time.monotonic()
        tasks, self._names = await self._list_tasks()
        by_node = dict[str, set[str]]()
        for task in tasks:
            if task.status.state is TaskState.RUNNING:
                by_node.setdefault(task.node_id, set()).add(task.id)
        self.tasks = by_node
        for node in {*by_node, *self._readers}:
            followed, reader = self._readers.get(node, (None, None))
            if followed == by_node.get(node):
                continue
            if reader is not None:
                reader.cancel()
                del self._readers[node]
            if node in by_node:
                self._readers[node] = (by_node[node], asyncio.create_task(self._read(node, by_node[node])))

    async def _read(self, node: str, tasks: Collection[str]) -> None:
        """Take the samples of a node, and call it again when it has failed."""
        asked = ReadUsage(task_ids=tasks, period_ms=limits.usage_period_ms)
        while True:
            try:
                async with call_node(self._channel, NodeCallRequest(node_id=node, read_usage=asked)) as call:
                    async for response in call.responses:
                        self._samples[node] = [*self._samples.get(node, [])[-1:], response.usage]
                        self._heard_s[node] = time.monotonic()
                        self._problems.pop(node, None)
                        self._news.set()
            except CoveyError as error:
                self._problems[node] = str(error)
                self._news.set()
            await asyncio.sleep(_TASKS_PERIOD_S)
