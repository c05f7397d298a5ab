"""Fixtures for tests on Debian 13 hosts with systemd: see docs/contributing/test-on-hosts.md."""

from collections.abc import Iterator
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


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_makereport(call: pytest.CallInfo[None]) -> None:
    """Fetch the logs before `tests.support.clusters.crashes` reads them."""
    if call.when == "call" or call.excinfo:
        for each in systemd_hosts.running:
            each.save_logs()
