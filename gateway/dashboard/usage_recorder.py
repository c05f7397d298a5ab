"""Records what single tasks use, for the live plots. Nodes keep only sums, so it begins when somebody looks."""

# shell: follows the nodes of the tasks that somebody looks at

import asyncio
import time
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from covey import limits
from covey.client.usage import TaskUsage, UsageWatch
from covey.errors import Unavailable
from covey.model.names import node_name
from covey.model.objects import Task

from ..read_model import StateTables
from .live_cluster import LiveCluster

_RECORDINGS_MAX = 8

ChooseTasks = Callable[[StateTables], Sequence[Task]]


class UsageMoment(NamedTuple):
    """What tasks used at one time, by their ids."""

    at_ns: int
    tasks: Mapping[str, TaskUsage]


@dataclass(slots=True)
class UsageRecording:
    """The last minutes of some tasks, oldest first. `problems` name the nodes that send nothing now."""

    moments: deque[UsageMoment] = field(default_factory=deque[UsageMoment])
    problems: Sequence[str] = ()
    seen_s: float = 0.0


class UsageRecorder:
    """Has a recording for each of the last few plots. One ends when nobody has looked for as long as it reaches back."""

    def __init__(self, cluster: LiveCluster) -> None:
        self._cluster = cluster
        self._recordings = dict[str, tuple[UsageRecording, asyncio.Task[None]]]()

    def recording(self, key: str, choose: ChooseTasks) -> UsageRecording:
        """Return the recording with this key, or begin one of the tasks that `choose` returns from time to time."""
        recording, work = self._recordings.pop(key, (UsageRecording(), None))
        recording.seen_s = time.monotonic()
        if work is not None and work.done():
            work.result()  # raises a bug
        if work is None or work.done():
            work = asyncio.create_task(self._record(recording, choose))
        self._recordings[key] = recording, work
        if len(self._recordings) > _RECORDINGS_MAX:
            self._recordings.pop(next(iter(self._recordings)))[1].cancel()
        return recording

    async def stop(self) -> None:
        """End all recordings, and forget them."""
        running = [work for _, work in self._recordings.values() if work.cancel()]
        self._recordings.clear()
        if running:
            await asyncio.wait(running)

    async def _record(self, recording: UsageRecording, choose: ChooseTasks) -> None:
        """Record until the connection is lost. The next look goes on with the new one."""

        async def list_tasks() -> tuple[Sequence[Task], dict[str, str]]:
            tables = self._cluster.tables
            tasks = choose(tables)
            nodes = (tables.node[task.node_id] for task in tasks if task.node_id in tables.node)
            return tasks, {node.id: node_name(node) for node in nodes}

        try:
            client = self._cluster.client()
        except Unavailable:
            return  # every page says so
        watch, moments = UsageWatch(client.channel, list_tasks), recording.moments
        try:
            await watch.start()
            while time.monotonic() < recording.seen_s + limits.dashboard_usage_s and self._is_current(client):
                moments.append(UsageMoment(time.time_ns(), {each.task_id: each for each in watch.figures()}))
                while moments[0].at_ns < moments[-1].at_ns - limits.dashboard_usage_s * 10**9:
                    moments.popleft()
                recording.problems = watch.problems()
                await watch.next()
        finally:
            await watch.stop()

    def _is_current(self, client: object) -> bool:
        return not self._cluster.lost and self._cluster.client() is client
