"""The month runs on the hosts of `tests/hosts`, with their check for crashes."""

from tests.hosts.conftest import hosts, pytest_runtest_makereport

__all__ = ["hosts", "pytest_runtest_makereport"]
