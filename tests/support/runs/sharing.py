"""How the processes of `make test` share the tests: a plugin of pytest, for `-p tests.support.runs.sharing -n 4`.

End-to-end tests mostly wait, and most others compute. So half of the processes start with end-to-end tests, the longest
first, and the other half with the rest; a process that has none of its kind left helps the others. A file stays
together, since its tests may share fixtures. Each process that needs the fixture `dev` has a cluster of its own.
"""

import os
from collections.abc import Generator

import pytest
from xdist.scheduler import LoadFileScheduling
from xdist.workermanage import WorkerController

pytest_plugins = ["tests.support.runs.failures_at_once"]

E2E = "tests/e2e/"
LONGEST = tuple(
    f"{E2E}{name}.py"
    for name in (
        "docs/test_docs",
        "docs/test_docs_from_the_start",
        "managers/test_managers",
        "upgrades/test_upgrade",
        "networks/test_paths",
        "faults/test_kills",
        "traffic/test_no_request_lost",
    )
)
# These never wait for real time, so they can leave the processors to tests with elections and heartbeats.
CPU_BOUND = ("tests/properties/", "tests/scenarios/", "tests/sim/")
_NICE = 10


def rank(file: str, prefers_e2e: bool) -> tuple[bool, int]:
    """A process takes the file with the lowest rank next; of equal ones, the first that was collected."""
    return file.startswith(E2E) != prefers_e2e, LONGEST.index(file) if file in LONGEST else len(LONGEST)


class Sharing(LoadFileScheduling):
    """Hands out files by their rank."""

    def _assign_work_unit(self, node: WorkerController) -> None:
        # A process must know its next test before it runs one. Any more could wait behind a long test.
        if self._pending_of(self.assigned_work[node]) < 2:
            prefers_e2e = self.nodes.index(node) % 2 == 0
            self.workqueue.move_to_end(
                min(self.workqueue, key=lambda file: rank(file, prefers_e2e)), last=False
            )
            super()._assign_work_unit(node)


def pytest_xdist_make_scheduler(config: pytest.Config, log: object) -> Sharing:
    config.option.loadscopereorder = False
    return Sharing(config, log)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, None, None]:
    """Run CPU-bound tests at a low priority. Only root can raise it again afterwards."""
    if not item.nodeid.startswith(CPU_BOUND) or os.geteuid() != 0:
        return (yield)
    os.nice(_NICE)
    try:
        return (yield)
    finally:
        os.nice(-_NICE)
