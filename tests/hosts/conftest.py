"""Fixtures for tests on Debian 13 hosts with systemd: see docs/contributing/test-on-hosts.md."""

from collections.abc import Generator, Iterator
from pathlib import Path

import pytest

from tests.support.hosts import systemd_hosts
from tests.support.hosts.systemd_hosts import Hosts, new_hosts


@pytest.fixture(scope="session")
def package() -> Path:
    """The package of this checkout, or of the commit COVEY_HOSTS_COMMIT."""
    return systemd_hosts.prepare()


@pytest.fixture(scope="module")
def hosts() -> Iterator[Hosts]:
    """A set of hosts that the tests of a file share. None is booted yet."""
    with new_hosts() as made:
        yield made


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Add the end of each host's journal to a failure."""
    report = yield
    if report.failed:
        for host in (host for each in systemd_hosts.running for host in each):
            done = host.attempt("timeout 30 journalctl --no-pager -n 60 -u coveyd")
            report.sections.append((f"journal of {host.name}", done.stdout + done.stderr))
    return report
