"""Tests with the real programs of other projects. Only `make clients` runs them.

A test asks for a program with `tests.support.docker_api.real_programs.program`, and for a cluster with the fixture `dev`.
"""

import pytest

from tests.e2e.conftest import dev, pytest_runtest_makereport, session_cluster
from tests.support.docker_api.real_programs import search_path

__all__ = ["dev", "pytest_runtest_makereport", "session_cluster"]


@pytest.fixture(autouse=True)
def programs_on_path(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let `docker` and the like be those of `COVEY_CLIENTS`, also for the helpers that other tests share."""
    monkeypatch.setenv("PATH", search_path())
