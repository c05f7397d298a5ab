"""The pytest plugin of a batch. It reports progress to the runner, and writes failures to the journal at once."""

from collections.abc import Generator
from pathlib import Path

import msgspec
import pytest
from msgspec import Struct, field
from msgspec.structs import replace

from tests.everything import cpu, journal
from tests.everything.journal import Result
from tests.everything.parts import ALONE, BACKGROUND
from tests.support.runs import campaign

pytest_plugins = ["tests.support.runs.failures_at_once"]

_SLOWDOWN = 3  # of a test beside three others
_BACKGROUND_SLOWDOWN = 10


class Progress(Struct):
    """The file that `--batch` names. The runner writes the first three fields, and the plugin the others."""

    journal: str
    queue: str
    blank: Result  # what all results of the batch have in common
    collected: dict[str, list[str]] = field(default_factory=dict)
    current: str = ""
    results: dict[str, Result] = field(default_factory=dict)
    is_torn_down: bool = False  # the last teardown has passed, which includes the checks of shared clusters

    def save(self, file: Path) -> None:
        (new := file.with_suffix(".new")).write_bytes(msgspec.json.encode(self))
        new.replace(file)


def load(file: Path) -> Progress:
    return msgspec.json.decode(file.read_bytes(), type=Progress)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--batch", type=Path, help="the progress file of a batch of tests/everything")


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(Recorder(config.getoption("batch")))


class Recorder:
    def __init__(self, file: Path) -> None:
        self._file, self._progress = file, load(file)
        self._finished = dict[str, list[str]]()
        self._cpu_seconds = 0.0
        campaign.is_side_by_side = self._progress.queue != ALONE

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        factor = {ALONE: 1, BACKGROUND: _BACKGROUND_SLOWDOWN}.get(self._progress.queue, _SLOWDOWN)
        for item in session.items:
            self._progress.collected.setdefault(item.nodeid.partition("::")[0], []).append(item.nodeid)
            own = item.get_closest_marker("timeout")
            alone_s = float(own.args[0] if own else item.config.getini("timeout"))
            item.add_marker(pytest.mark.timeout(factor * alone_s), append=False)

    def pytest_runtest_logstart(self, nodeid: str) -> None:
        if (file := nodeid.partition("::")[0]) != self._progress.current:
            self._count_cpu()
            self._progress.current = file
            self._progress.results.setdefault(file, replace(self._progress.blank, file=file))
            self._progress.save(self._file)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        result = self._progress.results[self._progress.current]
        result.seconds += report.duration
        result.passed += report.passed and report.when == "call"
        result.skipped += report.skipped
        if report.failed and not result.failure:
            result.failure = report.nodeid
            journal.append(Path(self._progress.journal), result)  # so that a kill cannot hide it
        if report.when == "teardown":
            self._finished.setdefault(result.file, []).append(report.nodeid)
        self._progress.is_torn_down = report.when == "teardown" and report.passed

    @pytest.hookimpl(wrapper=True)
    def pytest_sessionfinish(self) -> Generator[None, None, None]:
        yield
        self._count_cpu()
        for file, tests in self._finished.items():
            self._progress.results[file].tests = journal.digest(tests)
        self._progress.save(self._file)

    def _count_cpu(self) -> None:
        before, self._cpu_seconds = self._cpu_seconds, cpu.own_seconds()
        if self._progress.current:
            self._progress.results[self._progress.current].cpu_seconds += max(self._cpu_seconds - before, 0)
