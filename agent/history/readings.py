"""Reads the kernel's counters, and turns them into what was used since the last reading. It blocks.

* A node's CPU leaves out what the hypervisor steals, and its memory is what the kernel cannot free for programs.
* A node's traffic is that of physical interfaces and `ethN`. A task in the host's network has none of its own.
* Bytes count on the disk that they reach, not on the partitions, LVM or loop devices above it. Software RAID that fills
  most of its disks counts in their place. A mirror of Btrfs or ZFS counts on each disk. With cgroup v1, the kernel may
  count few or no bytes for a task.
* What a task uses after its last sample counts only for its node.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import lru_cache, partial
from pathlib import Path
from typing import NamedTuple

from agent.metrics.container_usage import UsageReader
from agent.metrics.host_usage import busy_cpu_ns, cpu_ticks, disk_bytes, memory_used_bytes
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
_LEVELS = ((metrics.MEMORY.name, "memory_bytes"), (metrics.DISK_FREE.name, "free_bytes"))
_NEW_TASK: Mapping[str, float] = {key: 0 for _, key, _ in _COUNTERS}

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
    """`free_bytes` measures the node's disk. `problem` says what the last sample lacks."""

    def __init__(self, reader: UsageReader, free_bytes: Callable[[], int]) -> None:
        self._reader, self.problem = reader, ""
        self._of_node: Mapping[str, Callable[[], Mapping[str, float]]] = {
            "the CPU time": lambda: {"cpu_s": busy_cpu_ns(cpu_ticks()) / 1e9},
            "the memory": lambda: {"memory_bytes": memory_used_bytes()},
            "the network's counters": _read_network,
            "the disks' counters": _read_disks,
            "the free disk space": lambda: {"free_bytes": max(free_bytes(), 1)},  # 0 is no reading
        }
        self._last = dict[str, Mapping[str, float]]()  # by the id of the task
        self._number = 0

    def take(self, tasks: Sequence[SampledTask]) -> Used:
        """Return a `HistorySample`. The counters of a task that is new count from 0, so the first result is of no use."""
        used: Used = defaultdict(lambda: defaultdict(float))
        self._number, self.problem = self._number + 1, ""
        node = {key: n for what, read in self._of_node.items() for key, n in self._try(what, read).items()}
        _add(used[NODE], self._last.get(NODE, {}), node)
        taken = dict[str, Mapping[str, float]]({NODE: node})
        for task in tasks:
            then = self._last.get(task.id, _NEW_TASK)
            taken[task.id] = now = self._try(f"task {task.id}", partial(self._read_task, task, then))
            if now:  # else it has just ended
                _add(own := used[task.service], then, now)
                if task.nano_cpus:
                    own[metrics.CPU_LIMIT.name] += task.nano_cpus
                if task.memory_bytes:
                    own[metrics.MEMORY_LIMIT.name] += task.memory_bytes
        self._last = taken
        return used

    def _try(self, what: str, read: Callable[[], Mapping[str, float]]) -> Mapping[str, float]:
        try:
            return read()
        except (OSError, ValueError, IndexError) as error:
            self.problem = f"cannot read {what}: {error}"
            return {}

    def _read_task(self, task: SampledTask, then: Mapping[str, float]) -> Mapping[str, float]:
        """For a task that has not run since the last sample, one file is read instead of up to eight."""
        may_skip = (
            "cpu_s" in then and "memory_bytes" in then and (self._number + task.pid) % _IDLE_SAMPLES_MAX
        )
        if may_skip and self._reader.read_cpu_s(task.pid, task.id) == then["cpu_s"]:
            return then
        return self._reader.read(task.pid, task.id, task.own_network)


def _add(used: defaultdict[str, float], then: Mapping[str, float], now: Mapping[str, float]) -> None:
    """A counter needs both readings, or two periods would count as one. The last level stands in for a missing one."""
    used[metrics.MEMORY.name] += 0  # it marks the sample as taken
    for metric, key in _LEVELS:
        if level := now.get(key, then.get(key)):
            used[metric] += level
    for metric, key, factor in () if now is then else _COUNTERS:
        if key in then and now.get(key, 0) > then[key]:  # it falls if an interface is removed
            used[metric] += (now[key] - then[key]) * factor


def _read_disks() -> dict[str, float]:
    read, written = disk_bytes(Path("/proc/diskstats").read_text())
    return {"read_bytes": read, "written_bytes": written}


def _read_network() -> dict[str, float]:
    traffic = list(_traffic())
    return {
        "received_bytes": sum(received for received, _ in traffic),
        "sent_bytes": sum(sent for _, sent in traffic),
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
