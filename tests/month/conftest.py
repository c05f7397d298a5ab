"""The month runs on the hosts of `tests/hosts`, with their check for crashes."""

from tests.hosts.conftest import hosts, package, pytest_runtest_makereport

__all__ = ["hosts", "package", "pytest_runtest_makereport"]
