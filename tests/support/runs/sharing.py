"""How several processes share the tests: a plugin of pytest, for `-p tests.support.runs.sharing -n 4`.

End-to-end tests mostly wait, and most others compute. So every other process starts with end-to-end tests, and the
others with the rest; a process that has none of its kind left helps the others. Each takes the longest file first, so
that no long one is left for the end. A file stays together, since its tests may share fixtures. Each process that needs
the fixture `dev` has a cluster of its own.

`seconds.json` has the times of the longer files. It only decides order and batches, so an old figure only costs
time. With `COVEY_SAVE_SECONDS=1`, a run rewrites the times of its files.
"""

import json
import os
from collections import Counter
from collections.abc import Generator, Mapping
from pathlib import Path

import pytest
from xdist.scheduler import LoadFileScheduling
from xdist.workermanage import WorkerController

pytest_plugins = ["tests.support.runs.failures_at_once"]

E2E = "tests/e2e/"
# These never wait for real time, so they can leave the processors to tests with elections and heartbeats.
CPU_BOUND = ("tests/properties/", "tests/scenarios/", "tests/sim/")
_NICE = 5
_SECONDS = Path(__file__).with_name("seconds.json")
_SECONDS_RECORDED_MIN = 20
_SLOWEST_SHOWN = 10


def recorded() -> dict[str, dict[str, int]]:
    """The seconds of files, for `test` (with `extended`) and for `campaign`."""
    return json.loads(_SECONDS.read_text())


def save_seconds(run: str, seconds: Mapping[str, float]) -> None:
    if os.environ.get("COVEY_SAVE_SECONDS"):
        known = {**recorded()[run], **seconds}
        longer = {file: round(took_s) for file, took_s in known.items() if took_s >= _SECONDS_RECORDED_MIN}
        _SECONDS.write_text(json.dumps(recorded() | {run: longer}, indent=2, sort_keys=True) + "\n")


def rank(file: str, prefers_e2e: bool, seconds: Mapping[str, int]) -> tuple[bool, int]:
    """A process takes the file with the lowest rank next; of equal ones, the first that was collected."""
    return file.startswith(E2E) != prefers_e2e, -seconds.get(file, 0)


class Sharing(LoadFileScheduling):
    """Hands out files by their rank."""

    def __init__(self, config: pytest.Config, log: object) -> None:
        super().__init__(config, log)
        self._seconds = recorded()["test"]

    def _assign_work_unit(self, node: WorkerController) -> None:
        # A process must know its next test before it runs one. Any more could wait behind a long test.
        if self._pending_of(self.assigned_work[node]) < 2:
            prefers_e2e = self.nodes.index(node) % 2 == 0
            best = min(self.workqueue, key=lambda file: rank(file, prefers_e2e, self._seconds))
            self.workqueue.move_to_end(best, last=False)
            super()._assign_work_unit(node)


def pytest_xdist_make_scheduler(config: pytest.Config, log: object) -> Sharing:
    config.option.loadscopereorder = False
    return Sharing(config, log)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, None, None]:
    """Run CPU-bound tests at a low priority. Only root can raise it again afterwards."""
    if not item.nodeid.startswith(CPU_BOUND) or os.geteuid() != 0:
        return (yield)
    os.nice(_NICE)
    try:
        return (yield)
    finally:
        os.nice(-_NICE)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    seconds = Counter[str]()
    for reports in terminalreporter.stats.values():
        for report in (each for each in reports if isinstance(each, pytest.TestReport)):
            seconds[report.fspath] += report.duration
    terminalreporter.section(f"slowest {_SLOWEST_SHOWN} files")
    for file, took_s in seconds.most_common(_SLOWEST_SHOWN):
        terminalreporter.line(f"{took_s:.0f}s {file}")
    save_seconds("test", seconds)
