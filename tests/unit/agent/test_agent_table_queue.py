import pytest

from agent.tasks.table_queue import (
    TABLE_REST_FACTOR,
    TABLE_REST_MS_MAX,
    ApplyUpdate,
    KernelTableApplied,
    NetworkUpdate,
    TableQueue,
    UpdateApplied,
    UpdateFailed,
    UpdateRequested,
    only_adds_endpoints,
)
from covey import limits
from covey.model.networks.tables import EndpointRow, NetworkTable, NetworkTableDelta, ServiceRow
from covey.model.objects import ClusterVersion, Network
from covey.model.states import EndpointState
from covey.statemachine import Tick

NET = Network(id="net")


def table(index: int) -> NetworkTable:
    return NetworkTable("net", ClusterVersion(1, index))


def test_while_one_table_is_applied_only_the_newest_other_waits() -> None:
    queue = TableQueue()
    assert queue.step(UpdateRequested("net", NetworkUpdate(table=table(1)))) == (
        ApplyUpdate("net", NetworkUpdate(table=table(1))),
    )
    assert queue.step(UpdateRequested("net", NetworkUpdate(table=table(2)))) == ()
    assert queue.step(UpdateRequested("net", NetworkUpdate(table=table(3)))) == ()
    assert queue.step(UpdateApplied("net")) == (
        KernelTableApplied("net", ClusterVersion(1, 1)),
        ApplyUpdate("net", NetworkUpdate(table=table(3))),
    )
    assert queue.step(UpdateApplied("net")) == (KernelTableApplied("net", ClusterVersion(1, 3)),)


def test_networks_do_not_wait_for_each_other() -> None:
    queue = TableQueue()
    queue.step(UpdateRequested("net", NetworkUpdate(table=table(1))))
    assert queue.step(UpdateRequested("other", NetworkUpdate(network=NET))) == (
        ApplyUpdate("other", NetworkUpdate(network=NET)),
    )


def test_a_removal_replaces_earlier_updates_and_comes_before_later_ones() -> None:
    queue = TableQueue()
    queue.step(UpdateRequested("net", NetworkUpdate(table=table(1))))
    queue.step(UpdateRequested("net", NetworkUpdate(table=table(2))))
    queue.step(UpdateRequested("net", NetworkUpdate(removed=True)))
    queue.step(UpdateRequested("net", NetworkUpdate(network=NET)))
    queue.step(UpdateRequested("net", NetworkUpdate(table=table(3))))
    assert queue.step(UpdateApplied("net"))[-1] == ApplyUpdate("net", NetworkUpdate(True, NET, table(3)))


def test_a_failed_update_is_reported_and_tried_again() -> None:
    queue = TableQueue()
    queue.step(UpdateRequested("net", NetworkUpdate(network=NET)))
    queue.step(UpdateRequested("net", NetworkUpdate(table=table(1))))
    assert queue.step(UpdateApplied("net", "no such device")) == (
        UpdateFailed("net", "no such device"),
        ApplyUpdate("net", NetworkUpdate(network=NET, table=table(1))),
    )
    assert queue.step(UpdateApplied("net", "no such device")) == (UpdateFailed("net", "no such device"),)
    assert queue.wake_ms == limits.task_retry_delay_ms
    assert queue.step(Tick(limits.task_retry_delay_ms)) == [
        ApplyUpdate("net", NetworkUpdate(network=NET, table=table(1)))
    ]
    assert queue.wake_ms is None


def test_after_a_table_those_wait_that_only_add_endpoints() -> None:
    queue = TableQueue()
    added = NetworkUpdate(table=table(2), can_wait=True)
    queue.step(UpdateRequested("net", NetworkUpdate(table=table(1))))
    queue.step(Tick(10))
    queue.step(UpdateApplied("net"))
    pause_over_ms = 10 + 10 * TABLE_REST_FACTOR
    assert queue.step(UpdateRequested("net", added)) == ()
    assert queue.wake_ms == pause_over_ms
    assert queue.step(Tick(pause_over_ms)) == [ApplyUpdate("net", added)]
    queue.step(Tick(pause_over_ms + 1000))
    queue.step(UpdateApplied("net"))
    assert queue.step(UpdateRequested("net", added)) == ()
    assert queue.wake_ms == pause_over_ms + 1000 + TABLE_REST_MS_MAX
    without = NetworkUpdate(table=table(3))
    assert queue.step(UpdateRequested("net", without)) == (ApplyUpdate("net", without),)
    assert queue.wake_ms is None


@pytest.mark.parametrize(
    ("change", "adds"),
    [
        (None, False),
        (NetworkTableDelta(endpoints=(EndpointRow(state=EndpointState.ACTIVE),)), True),
        (NetworkTableDelta(endpoints=(EndpointRow(state=EndpointState.DRAINING),)), False),
        (NetworkTableDelta(endpoints_removed=("e",)), False),
        (NetworkTableDelta(services=(ServiceRow(),)), False),
    ],
)
def test_what_only_adds_endpoints(change: NetworkTableDelta | None, *, adds: bool) -> None:
    assert only_adds_endpoints(change) is adds
