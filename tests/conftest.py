"""What every run of the tests shares: the rules for skips and crashes, which run has a test, and removing leftovers.

* A test that needs root has the mark `root`; `pyproject.toml` explains all marks. Such tests run in several processes,
  and beside other people's clusters.
* `make test` runs only the case of each main feature that `tests/support/runs/main_features.py` lists. The marks
  `campaign` and `longer` need `COVEY_E2E_LONG=1`.
* Kills by `dev.kill`, `devcluster.nodes` and `covey dev` are expected. Declare any other crash with
  `@pytest.mark.may_crash(REGEX)`.
* No test bed asks registries for newer images: coveyd has `COVEY_IMAGE_CHECKS=off` in its environment there, which
  changes the default of `--image-checks`. A test that turns it on uses only a registry that it has started.
* End-to-end tests share a cluster, the fixture `dev`, which is reset after each test, also its settings. `dev.create`
  creates a service with short delays, and waits until all nodes send it traffic. With the fixture `quick_commands`,
  commands return as soon as all tasks run, not two seconds later.
* To see what the kernel has in a namespace, use `tests/support/networks/kernel_view.py`: it shares no code with Covey.
* Property tests use the same examples in every run; `--hypothesis-profile default` tries new ones. They try all
  examples in `make campaign`, and a quarter in `make test`. For other than 100, write `max_examples=examples(n)`.
"""

import gc
import os
import signal
import sys
from collections.abc import Generator
from pathlib import Path

import pytest
from hypothesis import settings

from tests.support.clusters import crashes
from tests.support.runs import campaign, leftovers, main_features, skips

# With Python's 700, a test that keeps many objects, such as syntax trees, spends half its time collecting garbage.
_OBJECTS_BETWEEN_COLLECTIONS = 50_000

# The same examples in every run, and no deadline for one example, which a busy machine would miss.
# `--hypothesis-profile default` tries new examples.
settings.register_profile("covey", settings.get_profile("ci"), max_examples=campaign.examples(100))
settings.load_profile("covey")
# The modules of tests/support whose failed assertions show their values, as those of a test do.
_WITH_ASSERTIONS = (
    "agents.container_scripts", "clusters.rejoining", "commands.outputs", "data.node_volumes",
    "data.row_writer", "data.source_swarm", "docker_api.compared_hosts", "networks.dns_process",
    "networks.kernel_model", "networks.reachability", "networks.tunnel_bed", "planners.backup_clusters",
    "planners.dispatchers", "planners.file_store", "planners.switching_cluster", "planners.trial_cluster",
    "runs.bench_workloads", "stacks.compose_folder", "stacks.release_scenarios", "stacks.stack_clusters",
    "stacks.stack_store", "store.log_contract", "store.raft_schedule", "store.store_contract",
)  # fmt: skip
pytest.register_assert_rewrite(
    "tests.apps", "tests.month", *(f"tests.support.{each}" for each in _WITH_ASSERTIONS)
)


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(skips)
    config.pluginmanager.register(crashes)
    # A run that a script begins in the background ignores Ctrl-C, and so would every command that a test interrupts.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    os.environ["COVEY_IMAGE_CHECKS"] = (
        "off"  # no manager of a test asks a registry unless the test turns that on
    )
    # On a machine without Docker, `make setup` puts its client into .venv/bin.
    if (Path(sys.executable).parent / "docker").exists():
        os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"


def pytest_report_header() -> list[str]:
    return [f"COVEY_E2E_SEED={campaign.SEED}"] if campaign.LONG else []


def pytest_sessionstart(session: pytest.Session) -> None:
    # For a worker, xdist's main process or tests/everything has cleaned up already.
    is_worker = hasattr(session.config, "workerinput") or session.config.getoption("batch", None)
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
        gc.set_threshold(_OBJECTS_BETWEEN_COLLECTIONS)
        gc.enable()


def pytest_itemcollected(item: pytest.Item) -> None:
    if main_features.is_extended(item.nodeid):
        item.add_marker("extended")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leave the tests that are marked `campaign` to the long runs, which set COVEY_E2E_LONG=1."""
    if not campaign.LONG:
        config.hook.pytest_deselected(items=[item for item in items if item.get_closest_marker("campaign")])
        items[:] = [item for item in items if not item.get_closest_marker("campaign")]
