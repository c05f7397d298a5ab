"""A plugin of pytest that leaves out the test files which have a result, and records each other one as it ends."""

import os
from collections import Counter
from collections.abc import Generator
from pathlib import Path

import msgspec
import pytest

from tests.everything.results import Result, Results

pytest_plugins = ["tests.support.runs.failures_at_once"]

VARIABLE = "COVEY_EVERYTHING"


def environment(results: Results, blank: Result) -> dict[str, str]:
    """What makes the runs of pytest below a command record their files, with the part and commit of `blank`."""
    return {
        "PYTEST_ADDOPTS": f"-p {__name__}",
        VARIABLE: msgspec.json.encode([str(results.path), blank]).decode(),
    }


def pytest_configure(config: pytest.Config) -> None:
    del os.environ["PYTEST_ADDOPTS"]  # some tests run pytest themselves
    path, blank = msgspec.json.decode(os.environ.pop(VARIABLE), type=tuple[str, Result])
    config.pluginmanager.register(_Recorder(Results(Path(path)), blank))


def _file(node: pytest.Item | pytest.TestReport) -> str:
    return node.nodeid.partition("::")[0]


class _Recorder:
    def __init__(self, results: Results, blank: Result) -> None:
        self._results, self._blank = results, blank
        self._left, self._outcomes, self._seconds = Counter[str](), Counter[str](), 0.0
        self._has_left_out = False

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, config: pytest.Config, items: list[pytest.Item]) -> None:
        part, code = self._blank.part, self._blank.code
        due = {file for file in set(map(_file, items)) if self._results.is_due(part, file, code)}
        done = [item for item in items if _file(item) not in due]
        config.hook.pytest_deselected(items=done)
        items[:] = [item for item in items if _file(item) in due]
        self._left.update(map(_file, items))
        self._has_left_out = bool(done)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._seconds += report.duration
        if report.when == "call" or not report.passed:
            self._outcomes[report.outcome] += 1

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None, object, object]:
        """Record a file after its last test. A failure is recorded at once, or an interruption would hide it."""
        ended = yield
        self._left[_file(item)] -= 1
        if not self._left[_file(item)] or self._outcomes["failed"]:
            self._results.add(
                msgspec.structs.replace(
                    self._blank, piece=_file(item), seconds=self._seconds, **self._outcomes
                )
            )
        if not self._left[_file(item)]:
            self._outcomes, self._seconds = Counter(), 0.0
        return ended

    def pytest_sessionfinish(self, session: pytest.Session, exitstatus: int) -> None:
        if exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and self._has_left_out:
            session.exitstatus = pytest.ExitCode.OK
