"""OOM kills and CPU throttling get from the files of cgroup v1 and v2 into the status of a task."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from agent.metrics.container_usage import UsageReader
from agent.runtime.oci.cgroups import hierarchies
from agent.starvation_watcher import StarvationWatcher
from agent.tasks.events import AssignmentsReceived
from covey.model.objects import LimitsHit
from tests.support.agents.task_host import TaskHost, full, revision, task


class Kernel:
    """The files of one container with a CPU limit, and an agent that watches them."""

    def __init__(self, folder: Path, *, v2: bool) -> None:
        plain = revision()
        resources = plain.spec.task.resources
        resources = replace(resources, limits=replace(resources.limits, nano_cpus=10**8))
        spec = replace(plain.spec, task=replace(plain.spec.task, resources=resources))
        self.host = TaskHost()
        self.host.settle()
        self.host.step(AssignmentsReceived(full(task("t1"), revisions=[replace(plain, spec=spec)])))
        self.host.run()
        self.folder, self.v2, self.now_s = folder, v2, 0
        mounts = [f"1 0 0:1 / {folder}/unified rw - cgroup2 cgroup2 rw"]
        mounts += [
            f"2 0 0:2 / {folder}/{each} rw - cgroup cgroup rw,{each}" for each in ("cpu", "memory") if not v2
        ]
        self.write("100/cgroup", "0::/covey/t1")
        self.reader = UsageReader(hierarchies("\n".join(mounts)), folder)
        self.watcher = StarvationWatcher(self.host.tasks, self.reader)

    def write(self, path: str, text: str) -> None:
        (self.folder / path).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / path).write_text(f"{text}\n")

    def reports(self, *, kills: int = 0, periods: int = 0) -> list[LimitsHit]:
        """Set the counters, and return what the next check reports."""
        self.write("vmstat", f"pgfault 9\noom_kill {kills + 7}")
        if self.v2:
            self.write("unified/covey/t1/memory.events", f"max 50\noom 9\noom_kill {kills}\noom_group_kill 0")
        else:
            self.write(
                "memory/covey/t1/memory.oom_control", f"oom_kill_disable 0\nunder_oom 0\noom_kill {kills}"
            )
        self.write(
            f"{'unified' if self.v2 else 'cpu'}/covey/t1/cpu.stat",
            f"nr_periods {periods}\nnr_throttled {periods}",
        )
        self.now_s += 5
        self.host.reports.clear()
        for event in list(self.watcher.check(self.now_s)):
            self.host.step(event)
        return [each.status.limits_hit or LimitsHit() for each in self.host.reports]


@pytest.fixture(params=[1, 2], ids=["v1", "v2"])
def kernel(tmp_path: Path, request: pytest.FixtureRequest) -> Kernel:
    return Kernel(tmp_path, v2=request.param == 2)


def test_each_kill_is_reported_once_also_across_restarts_of_the_agent(kernel: Kernel) -> None:
    assert kernel.reports() == []
    assert [each.oom_kills for each in kernel.reports(kills=2)] == [2]
    assert kernel.reports(kills=2) == []
    assert kernel.host.tasks.records["t1"].saved_state.status.limits_hit is None, (
        "older agents refuse it there"
    )
    for kills, reported in ((2, []), (3, [3])):
        kernel.host = kernel.host.restart()
        kernel.watcher = StarvationWatcher(kernel.host.tasks, kernel.reader)
        assert [each.oom_kills for each in kernel.reports(kills=kills)] == reported


def test_throttling_is_shown_for_a_minute_and_a_short_burst_is_not(kernel: Kernel) -> None:
    assert kernel.reports(periods=100) == kernel.reports(periods=103) == []
    assert kernel.reports(periods=150) == [LimitsHit(throttled=True)]
    assert [kernel.reports(periods=150) for _ in range(12)] == [[]] * 11 + [[LimitsHit()]]
