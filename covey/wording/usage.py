"""The figures of `covey stats`. Pure."""

from collections.abc import Iterable, Mapping, Sequence

from covey.client.usage import TaskUsage
from covey.gotemplate import Fields
from covey.model.quantity import data_size, memory_size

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


def usage_table(tasks: Sequence[TaskUsage], *, whole: bool) -> str:
    """Return the table, with a sum below if there are several tasks."""
    lines = [(each.name, short(each.task_id, whole), each.node, *usage_cells(each)) for each in tasks]
    if len(tasks) > 1:
        total = _total(tasks)
        _, _, _, *cells = ("", "", "", *usage_cells(total))
        cells[1], cells[2] = memory_size(total.memory_bytes), ""
        lines.append((f"{len(tasks)} tasks", "", "", *cells))
    return table(HEADERS, lines)


def usage_fields(task: TaskUsage) -> Fields:
    """Return the fields that templates have."""
    cpu, memory, share, network, block, pids = usage_cells(task)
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


def usage_cells(task: TaskUsage) -> tuple[str, ...]:
    """Return the figures of a task as text, in the order of the table."""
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
