"""A pytest plugin: a test fails if a daemon of a cluster crashes during it, which the restart would otherwise hide.

Signals from `DevCluster.kill`, `devcluster.nodes` and `covey dev` are expected. A test that causes another exit or a
traceback declares it with `@pytest.mark.may_crash(REGEX, ...)`. The whole logs of any failed test stay in build/logs.
"""

import os
import re
from collections.abc import Generator
from pathlib import Path

import pytest

from tests.support.clusters.node_log import NodeLog

DEV_LOGS = "*/log/output.log"
_SHOWN_MAX = 5

_watched = dict[Path, str]()
_logs = dict[Path, NodeLog]()
_unreported = list[str]()
_removed = dict[Path, bytes]()  # the logs of clusters that the current test has removed


def watch(folder: Path, pattern: str = DEV_LOGS) -> None:
    """Check the logs of a cluster, which match `pattern` in its `folder`, after each test."""
    _watched[folder] = pattern


def release(folder: Path, pattern: str = DEV_LOGS) -> None:
    """Check the logs of a cluster for the last time. Call it before the cluster is stopped."""
    pattern = _watched.pop(folder, pattern)
    _check(folder, pattern)
    _removed.update(_contents(folder, pattern))
    for file in [each for each in _logs if each.is_relative_to(folder)]:
        del _logs[file]


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers", "may_crash(*patterns): the test causes these tracebacks or exits of daemons"
    )


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.when != "setup":
        for folder, pattern in list(_watched.items()):
            _check(folder, pattern)
        expected = [pattern for mark in item.iter_markers("may_crash") for pattern in mark.args]
        if crashes := [text for text in _unreported if not any(re.search(each, text) for each in expected)]:
            title = (
                f"daemons crashed ({len(crashes)}); if the test causes that on purpose, mark it `may_crash`"
            )
            text = "\n".join(crashes[:_SHOWN_MAX])
            if report.failed:
                report.sections.append((title, text))
            else:
                report.outcome, report.longrepr = "failed", f"{title}:\n{text}"
        _unreported.clear()
    if report.failed and (_watched or _removed):
        report.sections.append(("the whole logs of the nodes", str(_keep_logs(item))))
    if report.when == "teardown":
        _removed.clear()
    return report


def _check(folder: Path, pattern: str) -> None:
    for file in sorted(folder.glob(pattern)):
        crashes = _logs.setdefault(file, NodeLog(file)).new_crashes()
        _unreported.extend(f"--- {file.relative_to(folder.parent)}\n{each}" for each in crashes)


def _contents(folder: Path, pattern: str) -> dict[Path, bytes]:
    return {file.relative_to(folder.parent): file.read_bytes() for file in folder.glob(pattern)}


def _keep_logs(item: pytest.Item) -> Path:
    name = re.sub(r"[^\w.]+", "-", f"{item.path.stem}-{item.name}"[:150] + f"-{os.getpid()}")
    kept = item.config.rootpath / "build" / "logs" / name
    for contents in (_removed, *(_contents(*each) for each in _watched.items())):
        for file, content in contents.items():
            (kept / file).parent.mkdir(parents=True, exist_ok=True)
            (kept / file).write_bytes(content)
    return kept
