"""The work of the planners grows no faster than the number of volumes."""

import pytest
from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Task
from covey.model.specs import Mount
from covey.model.states import MountKind, NodeState, TaskState
from tests.support.planners.counted_lines import counted_lines
from tests.support.planners.data_cluster import DataCluster, mount, with_mounts
from tests.support.planners.scenario import FRESH, spec_with

SMALL, LARGE = 15, 120
FOLDER = Mount(MountKind.BIND, "/srv/data", "/data")
SHAPES = {
    "members": lambda n: [(f"replicas={n}", mount("data-{{.Task.Slot}}"))],
    "shared": lambda n: [(f"replicas={n}", mount("data"))],
    "separate": lambda n: [(f"replicas={n} sharing=separate", mount("data"))],
    "folders": lambda n: [(f"replicas={n}", FOLDER)],
    "global": lambda n: [("mode=global", mount("data"))],
    "services": lambda n: [("", mount(f"data{each}")) for each in range(n)],
}


class Counting(DataCluster):
    lines = 0

    def plan(self) -> None:
        with counted_lines() as count:
            super().plan()
        self.lines += count.lines


def lines_by_step(shape: str, size: int) -> dict[str, int]:
    cluster, found = Counting(), dict[str, int]()
    cluster.checked = False
    for number in range(size - 3 if shape in ("separate", "global") else 0):
        cluster.node(f"n{number}")
        cluster.describe(f"n{number}", feature_level=FEATURE_LEVEL)
    specs = [
        with_mounts(spec_with(replace(FRESH, name=f"s{number}"), words.split()), each)
        for number, (words, each) in enumerate(SHAPES[shape](size))
    ]
    steps = {
        "create": lambda: [cluster.create(each) for each in specs],
        "crash": lambda: [cluster.crash(f"svc-{each.name}") for each in specs],
        "lose": lambda: cluster.set_node("a", NodeState.DOWN),
    }
    for name, step in steps.items():
        cluster.plan()
        cluster.lines = 0
        step()
        cluster.run(1.5)
        cluster.run(6 if name == "crash" else 0, step_ms=500)
        found[name] = cluster.lines
        assert sum(each.status.state is TaskState.RUNNING for each in cluster.tables.all(Task)) == size
    return found


@pytest.mark.parametrize("shape", SHAPES)
def test_eight_times_the_volumes_cost_about_eight_times_the_work(shape: str) -> None:
    small, large = lines_by_step(shape, SMALL), lines_by_step(shape, LARGE)
    growth = {step: round(large[step] / small[step], 1) for step in small}
    assert max(growth.values()) <= 1.15 * LARGE / SMALL, growth
