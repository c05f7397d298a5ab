"""What only nodes know: how full they are, what fills their disks, and the last words of tasks that have failed.

Nodes are asked only while a page that shows it is open, and all open pages share the answers. A page waits for them only
for a moment. What comes later is there when it is made next.

Readings come every 2 s, and in large clusters at about 20 calls a second. Measuring images, logs and volumes scans their
directories, so a node's page does that at most every 5 minutes.
"""

# shell: asks nodes in the background

import asyncio
import time
from collections.abc import Callable, Collection, Coroutine, Iterable, Sequence
from contextlib import aclosing, suppress
from typing import NamedTuple

from covey import limits
from covey.client.all_nodes import NodeAnswer, ask_nodes
from covey.client.cluster import ClusterClient
from covey.client.views import LogOptions
from covey.errors import CoveyError, Unavailable
from covey.io.waiting import cancel_and_wait
from covey.model.objects import Node
from covey.model.states import NodeState
from covey.v1.images_pb2 import DiskUsage, ReadDiskUsage
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.usage_pb2 import ReadUsage, UsageSamples

from .log_lines import LineBuffer, last_words
from .node_use import NodeUse, node_use

NODE_CALLS_PER_S = 20  # for how full nodes are, once each has sent two samples
_DISK_KEPT_S = 300
_PATIENCE_S = 0.3
_ANSWER_S = 5.0
_PERIOD_S_MIN = 1.5  # open pages are made again every 2 s, or sooner
_OUTDATED_S = 15.0  # after the next sample was due
_RETRY_S = 10.0
_LAST_RECORDS = 20
_LAST_LINES_KEPT = 200

GetClient = Callable[[], ClusterClient]


class MeasuredDisk(NamedTuple):
    """What fills the disk of a node. Without `usage` and `error`, it is being measured."""

    at_ns: int = 0
    usage: DiskUsage | None = None
    error: str = ""


class _Sampled(NamedTuple):
    at_s: float
    samples: Sequence[UsageSamples]
    use: NodeUse


class NodeReadings:
    """The last answers of nodes. Without a connection, nobody is asked."""

    def __init__(self) -> None:
        self._work = set[asyncio.Task[None]]()
        self._sampled = dict[tuple[str, bool], _Sampled]()
        self._sampling = set[tuple[str, bool]]()
        self._last_lines = dict[str, Sequence[str]]()
        self.disks = dict[str, MeasuredDisk]()
        """By the id of the node."""

    async def use(
        self, client: GetClient, nodes: Iterable[Node], *, tasks: bool = False
    ) -> dict[str, NodeUse]:
        """Return how full those of these nodes are that are ready, by id. The more there are, the rarer each is asked."""
        ready = [node for node in nodes if node.status.state is NodeState.READY]
        period_s, now_s = max(_PERIOD_S_MIN, len(ready) / NODE_CALLS_PER_S), time.monotonic()
        due, is_first = list[Node](), False
        for node in ready:
            known = self._sampled.get(key := (node.id, tasks))
            if known is not None and now_s - known.at_s > period_s + _OUTDATED_S:
                del self._sampled[key]
                known = None
            if key not in self._sampling and (
                known is None
                or now_s - known.at_s >= (_PERIOD_S_MIN if len(known.samples) == 1 else period_s)
            ):
                due.append(node)
                is_first |= known is None
        if due and (connected := _connected(client)):
            self._sampling.update((node.id, tasks) for node in due)
            await self._begin(self._sample(connected, due, tasks), wait=is_first)
        return {node.id: known.use for node in ready if (known := self._sampled.get((node.id, tasks)))}

    async def _sample(self, client: ClusterClient, nodes: Sequence[Node], tasks: bool) -> None:
        def take(answer: NodeAnswer) -> None:
            before = self._sampled.get(key := (answer.node.id, tasks))
            self._sampling.discard(key)
            if answer.responses:
                samples = [*(before.samples[-1:] if before else ()), answer.responses[-1].usage]
                self._sampled[key] = _Sampled(time.monotonic(), samples, node_use(samples))
            else:
                self._sampled[key] = _Sampled(time.monotonic(), (), NodeUse(error=str(answer.error)))

        request = NodeCallRequest(read_usage=ReadUsage(host=True, no_containers=not tasks))
        await ask_nodes(client.channel, nodes, request, take, _ANSWER_S)

    async def measure_disks(self, client: GetClient, nodes: Iterable[Node], now_ns: int) -> None:
        """Have `disks` measured, unless that was done lately: it reads all directories, and viewers take turns at it."""

        def is_due(known: MeasuredDisk | None) -> bool:
            age_s = _RETRY_S if known and known.error else _DISK_KEPT_S
            return known is None or 0 < known.at_ns < now_ns - age_s * 1e9

        due = [n for n in nodes if n.status.state is NodeState.READY and is_due(self.disks.get(n.id))]
        if due and (connected := _connected(client)):
            self.disks.update({node.id: MeasuredDisk() for node in due})
            await self._begin(self._measure(connected, due))

    async def _measure(self, client: ClusterClient, nodes: Sequence[Node]) -> None:
        def take(answer: NodeAnswer) -> None:
            usage = answer.responses[-1].disk_usage if answer.responses else None
            self.disks[answer.node.id] = MeasuredDisk(time.time_ns(), usage, str(answer.error or ""))

        request = NodeCallRequest(read_disk_usage=ReadDiskUsage())
        await ask_nodes(client.channel, nodes, request, take, 2 * limits.disk_usage_timeout_s)

    async def last_lines(self, client: GetClient, task_ids: Collection[str]) -> dict[str, Sequence[str]]:
        """Return the `last_words` of tasks that have ended; none if they are not known."""
        new = [id for id in task_ids if id not in self._last_lines]
        if new and (connected := _connected(client)):
            self._last_lines = dict(list(self._last_lines.items())[-_LAST_LINES_KEPT:]) | dict.fromkeys(
                new, ()
            )
            await asyncio.gather(*(self._begin(self._read_last_line(connected, id)) for id in new))
        return {id: self._last_lines.get(id, ()) for id in task_ids}

    async def _read_last_line(self, client: ClusterClient, task_id: str) -> None:
        buffer = LineBuffer("")
        with suppress(CoveyError, TimeoutError):  # the page of its log says why there is none
            records = client.logs(LogOptions(tail=_LAST_RECORDS), "", task_id)
            async with asyncio.timeout(_ANSWER_S), aclosing(records):
                async for record in records:
                    if not isinstance(record, str):
                        buffer.add(record)
        self._last_lines[task_id] = last_words(buffer.take(last=True))

    async def _begin(self, work: Coroutine[None, None, None], *, wait: bool = True) -> None:
        ended = {each for each in self._work if each.done()}
        self._work = {*(self._work - ended), task := asyncio.create_task(work)}
        for each in ended:
            each.result()  # raises a bug
        if wait:
            await asyncio.wait([task], timeout=_PATIENCE_S)

    async def stop(self) -> None:
        """End all calls, and forget the answers."""
        work, self._work = self._work, set()
        await cancel_and_wait(*work)
        for known in (self._sampled, self._sampling, self._last_lines, self.disks):
            known.clear()


def _connected(client: GetClient) -> ClusterClient | None:
    try:
        return client()
    except Unavailable:
        return None  # every page says so
