"""The agent's usage history: from the kernel's counters to the file, and what may happen to that."""

import asyncio
import os
import sqlite3
import threading
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from agent.history.history_file import HistoryFile
from agent.history.minute import NODE, Minute
from agent.history.readings import Readings
from agent.history.recorder import HistoryRecorder
from agent.metrics.container_usage import UsageReader
from agent.runtime.oci.cgroups import hierarchies
from agent.runtime.runtime import Exit
from agent.tasks.events import AssignmentsReceived, ContainerExited, ProcessesKilled, SavedTaskState
from covey import limits
from covey.client.usage_history import Usage
from covey.errors import FailedPrecondition, InvalidArgument, Unavailable
from covey.io.thread_lanes import LaneExecutor
from covey.model.states import TaskState
from covey.usage_metrics import DISK_FREE, ServiceTraffic
from covey.v1.usage_pb2 import ReadUsageHistory, UsageSeries
from tests.support.agents.task_host import TaskHost, full, task

HOUR, DAY = 3_600, 86_400
START = 20_000 * DAY


@pytest.fixture
def file(tmp_path: Path) -> Iterator[HistoryFile]:
    with closing(HistoryFile(tmp_path / "usage.db", 7 * DAY)) as opened:
        yield opened


def minute(at_s: int, *names: str, cpu: int = 1_000) -> Minute:
    made = Minute(at_s)
    made.add({name: {"cpu": cpu, "memory": 2**20} for name in (NODE, *names)}, 60)
    return made


def hours_recorded(file: HistoryFile, step_s: int, until_s: int = START + 9 * DAY) -> int:
    return sum(map(bool, file.series(NODE, START, until_s, step_s).sampled_ms))


def test_each_length_of_steps_is_kept_for_its_time_and_chosen_only_if_it_has_the_range(
    file: HistoryFile,
) -> None:
    for hour in range(9 * 24):
        file.add(minute(now_s := START + hour * HOUR, "web"))
        if hour == 3:
            assert file.step_s(now_s - 30 * HOUR, now_s, 0) == 60, "nothing older is missing"
    assert [hours_recorded(file, each) for each in (60, 600, HOUR)] == [26, 169, 169]
    now_s = START + 9 * DAY - HOUR
    assert [file.step_s(now_s - each * HOUR, now_s, 0) for each in (1, 25, 27, 168, 400)] == [
        60,
        60,
        600,
        600,
        HOUR,
    ]


def test_a_file_without_the_columns_of_response_times_keeps_its_history(
    file: HistoryFile, tmp_path: Path
) -> None:
    file.add(minute(START, "web"))
    file.close()
    with closing(sqlite3.connect(tmp_path / "usage.db")) as db:
        for column in ("answers_sum", "answers_peak", "response_time_sum", "response_time_peak"):
            db.execute(f"ALTER TABLE steps DROP COLUMN {column}")
    later = minute(START + 60, "web")
    later.add({"web": {"answers": 2, "response_time": 50}}, 15)
    file.add(later)
    found = file.series("web", START, START, HOUR).metrics
    assert (found["cpu"].sums, found["response_time"].sums) == ([2_000], [50])


def test_a_clock_that_jumps_for_a_minute_costs_one_hour_at_most(file: HistoryFile) -> None:
    for hour in range(10):
        file.add(minute(START + hour * HOUR))
    for at_s in (START + 400 * DAY, START + 10 * HOUR, 0, START + 11 * HOUR):
        file.add(minute(at_s))
    assert [hours_recorded(file, each) for each in (60, 600, HOUR)] == [11, 11, 11]


def test_thousands_of_short_jobs_stay_within_the_bound_and_long_steps_last_longest(tmp_path: Path) -> None:
    with closing(HistoryFile(tmp_path / "usage.db", 7 * DAY, bytes_max=600_000)) as file:
        for number in range(600):
            made = minute(START + 60 * number, "web", *(f"job-{number}-{n}" for n in range(10)))
            made.add({"web": {"cpu": 10**6}}, 15)
            file.add(made)
            assert (tmp_path / "usage.db").stat().st_size < 600_000
        assert hours_recorded(file, 60) <= 60 < 600
        assert hours_recorded(file, HOUR) > 2
        names, omitted = file.services(START, START + DAY)
        assert "web" in names
        assert len(names) <= 2 * limits.usage_history_services_max < omitted


@pytest.mark.parametrize("seed", range(12))
def test_a_damaged_file_costs_only_history(tmp_path: Path, file: HistoryFile, seed: int) -> None:
    for number in range(60):
        file.add(minute(START + 60 * number, "web", "db"))
    file.close()
    data, rng = bytearray((tmp_path / "usage.db").read_bytes()), Random(seed)
    for _ in range(10 * 2 ** (seed % 6)):
        data[rng.randrange(len(data))] = rng.randrange(256)
    (tmp_path / "usage.db").write_bytes(data[: len(data) // 2] if seed == 0 else data)
    try:
        file.step_s(START, START + HOUR, 0)
        for name in file.services(START, START + HOUR)[0]:
            file.series(name, START, START + HOUR, 60)
        file.add(minute(START + 2 * HOUR, "web"))
    except Unavailable as error:
        assert "was damaged" in str(error)  # noqa: PT017
    file.add(minute(START + 3 * HOUR, "new", cpu=7))
    assert file.series("new", START + 3 * HOUR, START + 3 * HOUR, 60).metrics["cpu"].sums == [7]


class Node:
    """Tasks of `web` with the files of cgroup v2, and clocks that move only with samples."""

    def __init__(self, folder: Path, patch: pytest.MonkeyPatch, runner: asyncio.Runner) -> None:
        self.folder, self.runner, self.host = folder, runner, TaskHost()
        self.now_s, self.free_bytes = 0, 10**9
        patch.setattr("agent.history.recorder.time", self)
        self.host.settle()
        self.assign("t1")
        self.file = HistoryFile(folder / "usage.db", 7 * DAY)
        self.start()

    def time(self) -> float:
        return START + self.now_s

    monotonic = time

    def measure_disk(self) -> int:
        if self.free_bytes < 0:
            raise OSError(5, "Input/output error")
        return self.free_bytes

    def start(self, *, is_on: bool = True) -> None:
        reader = UsageReader(hierarchies(f"1 0 0:1 / {self.folder}/v2 rw - cgroup2 cgroup2 rw"), self.folder)
        self.recorder = HistoryRecorder(
            self.host.tasks, Readings(reader, self.measure_disk), self.file, is_on=is_on
        )

    def assign(self, *ids: str, desired: TaskState = TaskState.RUNNING) -> None:
        self.host.step(AssignmentsReceived(full(*(task(id, desired) for id in ids))))
        self.host.run()

    def sample(self, after_s: int = 15, **tasks: tuple[float, int]) -> None:
        """`tasks` are the CPU seconds and the memory of each."""
        texts = {"100/cgroup": "".join(f"0::/covey/{id}\n" for id in self.host.tasks.records)}
        for id, (cpu_s, memory) in tasks.items():
            texts[f"v2/covey/{id}/cpu.stat"] = f"usage_usec {cpu_s * 1e6:.0f}\n"
            texts[f"v2/covey/{id}/memory.current"] = f"{memory}\n"
        for path, text in texts.items():
            (self.folder / path).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / path).write_text(text)
        self.now_s += after_s
        self.runner.run(self.recorder.sample())

    def happen(self, event: ContainerExited | ProcessesKilled) -> None:
        self.host.step(event)
        self.recorder.observe(event)

    def read(self, since_s: int = START) -> dict[str, UsageSeries]:
        async def read() -> dict[str, UsageSeries]:
            asked = ReadUsageHistory(since_s=since_s, until_s=START + self.now_s - 1, all_services=True)
            return {each.service_name: each async for each in self.recorder.read(asked)}

        return self.runner.run(read())

    def total(self, metric: str) -> int:
        return sum(self.read()["web"].metrics[metric].sums)


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Node]:
    with asyncio.Runner() as runner:
        runner.get_loop().set_default_executor(LaneExecutor())
        made = Node(tmp_path, monkeypatch, runner)
        made.sample(0, t1=(500, 100))  # what it used before this agent does not count
        yield made
        made.start(is_on=False)
        runner.run(made.recorder.run())
        assert not list(tmp_path.glob("usage.db*"))
        with pytest.raises(FailedPrecondition, match="usage-history is 0"):
            made.read()


def test_a_minute_has_the_mean_and_the_peak_of_four_samples_across_a_deploy(node: Node) -> None:
    node.sample(t1=(503, 100))
    node.free_bytes = 5
    node.sample(t1=(503, 100))
    node.assign("t1", "t2")
    node.free_bytes = 7
    node.sample(t1=(504, 200), t2=(8, 400))
    node.assign("t2")
    node.recorder.count_answers(
        [ServiceTraffic("web", 20, 2, 10, 18, 900), ServiceTraffic("elsewhere", 5, 0)]
    )
    node.sample(t2=(9, 400))
    found = node.read()
    web = {name: (*each.sums, *each.peaks) for name, each in found["web"].metrics.items()}
    assert web["cpu"] == (13 * 10**6, 9 * 10**6)
    assert (web["requests"], web["answers"][0], web["response_time"][0]) == ((30, 30), 18, 900)
    assert web["memory"][1] == 600
    assert found["web"].sampled_ms == [60_000]
    assert found["elsewhere"].sampled_ms == [0]
    assert (found[NODE].metrics["disk_free"].peaks, found[NODE].metrics["requests"].sums) == ([5], [35])
    with pytest.raises(InvalidArgument, match="is not a range"):
        node.read(since_s=0)


def test_an_agent_that_stood_still_leaves_a_gap_but_loses_no_kill(node: Node) -> None:
    node.sample(t1=(501, 100))
    node.happen(ProcessesKilled("t1", 2))
    node.sample(165, t1=(600, 100))
    node.sample(t1=(602, 100))
    assert node.total("oom_kills") == 2
    assert node.read()["web"].metrics["cpu"].sums == [10**6, 0, 0, 2 * 10**6]


@pytest.mark.parametrize("failures", [1, 9])
def test_a_disk_that_cannot_be_measured_costs_only_its_own_figure(node: Node, failures: int) -> None:
    for number in range(1, 13):
        node.free_bytes = -1 if number <= failures else 10**9
        node.sample(t1=(500 + number, 100))
        assert ("free disk space: [Errno 5]" in node.read()[NODE].problem) == (number <= failures)
    assert node.total("cpu") == 12 * 10**6
    own = node.read()[NODE]
    points = list(Usage([own], own.sampled_ms).points(DISK_FREE))
    assert [each.peak for each in points] == [10**9] * (3 if failures == 1 else 2)
    assert own.sampled_ms == [60_000] * 3


@pytest.mark.parametrize("text", ["", "usage_usec nonsense\n"])
def test_a_failed_reading_of_a_task_makes_no_peak(node: Node, text: str) -> None:
    node.sample(t1=(501, 100))
    (node.folder / "v2/covey/t1/cpu.stat").write_text(text)
    node.sample()
    node.sample(t1=(503, 100))
    node.sample(t1=(504, 100))
    cpu = node.read()["web"].metrics["cpu"]
    assert (cpu.sums, cpu.peaks) == ([2 * 10**6], [10**6])


def test_kills_count_once_and_only_ends_that_nobody_asked_for_are_restarts(node: Node) -> None:
    node.happen(ProcessesKilled("t1", 2))
    node.happen(ContainerExited("t1", Exit(137, oom_killed=True, oom_kills=3)))
    node.assign("t2")
    node.assign("t2", desired=TaskState.SHUTDOWN)
    node.happen(ContainerExited("t2", Exit(0)))
    node.sample()
    assert (node.total("oom_kills"), node.total("restarts")) == (3, 1)


def test_a_task_that_a_power_cut_has_ended_is_a_restart(node: Node) -> None:
    node.happen(ProcessesKilled("t1", 2))
    saved = {id: each for (_, id), each in node.host.disk.items() if isinstance(each, SavedTaskState)}
    node.host = node.host.reboot()
    node.start()
    node.recorder.take_over(saved)
    node.sample()
    node.sample()
    assert (node.total("oom_kills"), node.total("restarts")) == (0, 1)


def test_a_full_disk_is_left_alone_and_said_until_it_has_room(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(os, "statvfs", lambda _: os.statvfs_result((4096, 4096, 10**6, 9, 9, 0, 0, 0, 0, 255)))
        node.sample(t1=(501, 100))
        assert "has less than 100MB free" in node.read()[NODE].problem
    node.sample(t1=(503, 100))
    assert (node.read()[NODE].problem, node.total("cpu")) == ("", 2 * 10**6)


def test_the_loop_runs_on_while_the_disk_hangs(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    connect, hanging, released = sqlite3.connect, threading.Event(), threading.Event()

    def hang(path: Path, timeout: float) -> sqlite3.Connection:
        hanging.set()
        assert released.wait(10)
        return connect(path, timeout=timeout)

    async def sample() -> None:
        sampling = asyncio.create_task(node.recorder.sample())
        assert await asyncio.to_thread(hanging.wait, 10)
        assert not sampling.done()
        released.set()
        await sampling

    monkeypatch.setattr(sqlite3, "connect", hang)
    node.now_s = 60
    node.runner.run(sample())
    assert node.read()["web"].sampled_ms == [60_000]
