"""Reads the kernel's counters, and turns them into what was used since the last reading. It blocks."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple

from agent.metrics.container_usage import UsageReader
from agent.metrics.host_usage import busy_cpu_ns, cpu_ticks, memory_used_bytes
from covey import usage_metrics as metrics

from .minute import NODE

_IDLE_SAMPLES_MAX = 20  # the kernel may take memory from a task that does not run
_COUNTERS = (
    (metrics.CPU.name, "cpu_s", 1e6),
    (metrics.RECEIVED.name, "received_bytes", 1),
    (metrics.SENT.name, "sent_bytes", 1),
    (metrics.READ.name, "read_bytes", 1),
    (metrics.WRITTEN.name, "written_bytes", 1),
)

Used = defaultdict[str, defaultdict[str, float]]


class SampledTask(NamedTuple):
    """What is needed to read the figures of a task, and its limits."""

    id: str
    service: str
    pid: int
    own_network: bool
    nano_cpus: int
    memory_bytes: int


class Readings:
    """`free_bytes` measures the node's disk."""

    def __init__(self, reader: UsageReader, free_bytes: Callable[[], int]) -> None:
        self._reader, self._free_bytes = reader, free_bytes
        self._last = dict[str, Mapping[str, float]]()  # by the id of the task
        self._number = 0

    def take(self, tasks: Sequence[SampledTask]) -> Used:
        """Return a `HistorySample`. The counters of a task that is new count from 0, so the first result is of no use."""
        used: Used = defaultdict(lambda: defaultdict(float))
        node = _read_node()
        before, self._last = self._last, dict[str, Mapping[str, float]]({NODE: node})
        _add(used[NODE], before.get(NODE, node), node)
        used[NODE][metrics.DISK_FREE.name] = self._free_bytes()
        self._number += 1
        for task in tasks:
            then = before.get(task.id, {})
            now = self._read_task(task, then)
            self._last[task.id] = now if now is then else {**then, **now}
            if now:  # else it has just ended
                _add(own := used[task.service], then, now)
                if task.nano_cpus:
                    own[metrics.CPU_LIMIT.name] += task.nano_cpus
                if task.memory_bytes:
                    own[metrics.MEMORY_LIMIT.name] += task.memory_bytes
        return used

    def _read_task(self, task: SampledTask, then: Mapping[str, float]) -> Mapping[str, float]:
        """For a task that has not run since the last sample, one file is read instead of up to eight."""
        may_skip = then and (self._number + task.pid) % _IDLE_SAMPLES_MAX
        if may_skip and self._reader.read_cpu_s(task.pid, task.id) == then.get("cpu_s"):
            return then
        return self._reader.read(task.pid, task.id, task.own_network)


def _add(used: defaultdict[str, float], then: Mapping[str, float], now: Mapping[str, float]) -> None:
    used[metrics.MEMORY.name] += now.get("memory_bytes", 0)
    for metric, key, factor in () if now is then else _COUNTERS:
        if (increase := now.get(key, 0) - then.get(key, 0)) > 0:  # it falls if an interface is removed
            used[metric] += increase * factor


def _read_node() -> dict[str, float]:
    """Return the figures of the whole host, named like those of a container."""
    pages = Path("/proc/vmstat").read_text()
    read_kib, written_kib = (int(pages.split(f"\n{key} ")[1].split("\n")[0]) for key in ("pgpgin", "pgpgout"))
    traffic = list(_traffic())
    return {
        "cpu_s": busy_cpu_ns(cpu_ticks()) / 1e9,
        "memory_bytes": memory_used_bytes(),
        "received_bytes": sum(received for received, _ in traffic),
        "sent_bytes": sum(sent for _, sent in traffic),
        "read_bytes": read_kib * 1024,
        "written_bytes": written_kib * 1024,
    }


def _traffic() -> Iterator[tuple[int, int]]:
    for line in Path("/proc/self/net/dev").read_text(errors="surrogateescape").split("\n")[2:-1]:
        name, _, counts = line.rpartition(":")
        if _leaves_host(name.strip()):
            words = counts.split()
            yield int(words[0]), int(words[8])


@lru_cache(4_096)
def _leaves_host(interface: str) -> bool:
    """Bridges, bonds, VLANs and tunnels would count bytes twice. A host in a container has only virtual `ethN`."""
    is_eth = interface.startswith("eth") and interface[3:].isdigit()
    return is_eth or Path("/sys/class/net", interface, "device").exists()
