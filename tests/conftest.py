"""What every run of the tests shares: the rule for skips, the mark `campaign`, and cleaning up after killed runs."""

import gc
import os
import signal
import sys
from collections.abc import Generator
from pathlib import Path

import pytest
from hypothesis import settings

from tests.support.runs import leftovers, skips

# The same examples in every run, and no deadline for one example, which a busy machine would miss.
# `--hypothesis-profile default` tries new examples.
settings.load_profile("ci")


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(skips)
    # A run that a script begins in the background ignores Ctrl-C, and so would every command that a test interrupts.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    # On a machine without Docker, `make setup` puts its client into .venv/bin.
    if (Path(sys.executable).parent / "docker").exists():
        os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"


def pytest_sessionstart(session: pytest.Session) -> None:
    is_worker = hasattr(session.config, "workerinput")  # xdist's main process has cleaned up already
    is_dry_run = session.config.option.collectonly or session.config.option.setupplan
    if os.geteuid() == 0 and not is_worker and not is_dry_run:
        for each in leftovers.sweep():
            print(f"removed {each} of an earlier run")


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Keep the garbage collector from searching the modules and tests again and again, now and later."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leave the tests that are marked `campaign` to `make campaign`, which sets COVEY_E2E_LONG=1."""
    if os.environ.get("COVEY_E2E_LONG") != "1":
        config.hook.pytest_deselected(items=[item for item in items if item.get_closest_marker("campaign")])
        items[:] = [item for item in items if not item.get_closest_marker("campaign")]
