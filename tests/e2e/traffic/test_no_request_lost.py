"""No change to a service loses a request. Without draining, the same clients do lose some."""

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.runs.campaign import LONG
from tests.support.traffic.load import Load
from tests.support.traffic.service_under_load import ServiceUnderLoad

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

PAUSE_MS = 40  # between two requests of a client; the cluster shares the processors with them
REPLICAS = 10 if LONG else 4


@pytest.mark.longer
@pytest.mark.alone
def test_no_request_is_lost_whatever_is_done_to_a_service(dev: DevCluster) -> None:
    service = ServiceUnderLoad(dev, REPLICAS)
    service.begin()
    load = _everything(service)
    service.lose_nothing(load)
    asked = {phase.name: phase for phase in load.phases()}
    for name in service.changes:
        assert asked[name].requests > 100, f"few requests during {name}: {asked[name]}"
        assert asked[name].connections > 30, f"few connections during {name}: {asked[name]}"
        assert asked[name].tasks > 1, f"only one task answered during {name}: {asked[name]}"

    if LONG:
        _without_draining(service)


def _everything(service: ServiceUnderLoad) -> Load:
    """Make every kind of change, under load."""
    with service.load(PAUSE_MS) as load:
        for name, change in service.changes.items():
            with load.phase(name):
                change()
    return load


def _without_draining(service: ServiceUnderLoad) -> None:
    """The control: the same clients lose requests if tasks stop without draining."""
    tasks = {task.id for task in service.dev.running("web")}
    service.covey("service", "update", "--drain-time", "0s", "web")
    assert {task.id for task in service.dev.running("web")} == tasks, (
        "a change of the drain time stops no task"
    )

    def lost_in_a_restart() -> bool:
        with service.load(PAUSE_MS) as load:
            service.covey("service", "restart", "web")
        return bool(load.failures())

    service.dev.until("a restart without draining to lose a request", lost_in_a_restart)
