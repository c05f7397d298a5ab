"""The figures of `covey stats`. Pure."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from msgspec import Struct

from covey.gotemplate import Fields
from covey.v1.usage_pb2 import UsageSamples

from .sizes import data_size, memory_size
from .text import short, table

HEADERS = ("NAME", "TASK", "NODE", "CPU %", "MEMORY / LIMIT", "MEMORY %", "NETWORK I/O", "BLOCK I/O", "PIDS")
FIELD_HEADERS: Mapping[str, str] = {
    "Container": "CONTAINER",
    "ID": "CONTAINER ID",
    "Name": "NAME",
    "Node": "NODE",
    "CPUPerc": "CPU %",
    "MemUsage": "MEM USAGE / LIMIT",
    "MemPerc": "MEM %",
    "NetIO": "NET I/O",
    "BlockIO": "BLOCK I/O",
    "PIDs": "PIDS",
}
"""Those of `docker stats`, and the node."""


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


def usage_table(tasks: Sequence[TaskUsage], *, whole: bool) -> str:
    """Return the table, with a sum below if there are several tasks."""
    lines = [(each.name, short(each.task_id, whole), each.node, *_cells(each)) for each in tasks]
    if len(tasks) > 1:
        total = _total(tasks)
        _, _, _, *cells = ("", "", "", *_cells(total))
        cells[1], cells[2] = memory_size(total.memory_bytes), ""
        lines.append((f"{len(tasks)} tasks", "", "", *cells))
    return table(HEADERS, lines)


def usage_fields(task: TaskUsage) -> Fields:
    """Return the fields that templates have."""
    cpu, memory, share, network, block, pids = _cells(task)
    return Fields(
        Container=short(task.task_id),
        ID=short(task.task_id),
        Name=f"{task.name}.{task.task_id}",
        Node=task.node,
        CPUPerc=cpu,
        MemUsage=memory,
        MemPerc=share,
        NetIO=network,
        BlockIO=block,
        PIDs=pids,
    )


def _cells(task: TaskUsage) -> tuple[str, ...]:
    share = 100 * task.memory_bytes / task.memory_limit_bytes if task.memory_limit_bytes else 0
    return (
        f"{task.cpu_percent:.2f}%",
        f"{memory_size(task.memory_bytes)} / {memory_size(task.memory_limit_bytes)}",
        f"{share:.2f}%",
        f"{data_size(task.received_bytes)} / {data_size(task.sent_bytes)}",
        f"{data_size(task.read_bytes)} / {data_size(task.written_bytes)}",
        str(task.pids),
    )


def _total(tasks: Iterable[TaskUsage]) -> TaskUsage:
    added = [name for name in TaskUsage.__struct_fields__ if name not in ("task_id", "name", "node")]
    sums = {name: sum(getattr(each, name) for each in tasks) for name in added}
    return TaskUsage(task_id="", name="", node="", **sums)
