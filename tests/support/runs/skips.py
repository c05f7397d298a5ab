"""A pytest plugin: a skipped test fails, unless the reason is on the list below. The end of a run says what was left out.

The list is only for what a machine or a checkout may lack. A program that `make setup` installs is not on it, and
neither is a test that takes too long: that one has the mark `campaign`.
"""

import re
from collections.abc import Generator
from typing import TypeVar

import pytest

Report = TypeVar("Report", pytest.TestReport, pytest.CollectReport)

ALLOWED = {  # the reason that a test gives, as a regular expression: what is not tested then
    r"the released commit (\w+ )?is not in this clone": "upgrades from a release, whose code comes from git's history",
    r"this host has no AppArmor": "that containers run under Covey's AppArmor profile",
    r"this host does not have cgroup v2 alone": "commands in a privileged container that manages its cgroups",
    r"this host has no loop devices": "that containers get disks, and limits for them",
    r"this kernel has no WireGuard": "devices of the kernel's WireGuard; the other tests of tunnels use wireguard-go",
    r"this kernel runs no programs for i386": "that the seccomp filter lets such programs make sockets",
    r"this machine has no dockerd": "the migration from a real Docker Swarm",
    r"this machine has no Nomad": "Nomad as a peer in the benchmarks",
    r"this machine has no node or no npm": "sticky sessions with the real Socket.IO",
    r"this machine has no SeaweedFS": "backups to an S3 server, and the restore of a database after a lost disk",
    r"this machine writes no core files": "that daemons write no core files, which would contain secrets",
    r"this is not the host's first network namespace": "raising the size of the kernel's neighbour tables",
}


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    return _checked((yield))


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_make_collect_report() -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    return _checked((yield))


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    skipped = terminalreporter.stats.get("skipped", [])
    if skipped:
        terminalreporter.section("not tested here", yellow=True)
    for reason in sorted({_reason(report) for report in skipped}):
        terminalreporter.line(f"{_left_out(reason)}\n  because {reason}")
        for name in sorted({report.nodeid for report in skipped if _reason(report) == reason}):
            terminalreporter.line(f"  {name}")


def _checked(report: Report) -> Report:
    if report.skipped and not _left_out(reason := _reason(report)):
        report.outcome = "failed"
        report.longrepr = f"skipped for a reason that tests/support/runs/skips.py does not allow: {reason}"
        vars(report).pop("wasxfail", None)  # pytest would not count the failure
    return report


def _reason(report: pytest.TestReport | pytest.CollectReport) -> str:
    if hasattr(report, "wasxfail"):
        return f"xfail {report.wasxfail}"
    _file, _line, reason = report.longrepr
    return reason.removeprefix("Skipped: ")


def _left_out(reason: str) -> str:
    return next((what for allowed, what in ALLOWED.items() if re.match(allowed, reason)), "")
