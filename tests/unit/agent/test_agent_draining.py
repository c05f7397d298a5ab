"""A running task that is to stop is drained first."""

import pytest
from msgspec.structs import replace

from agent.tasks.events import (
    Action,
    AssignmentsReceived,
    CancelAction,
    ClosePorts,
    DrainConnections,
    Effect,
    SignalContainer,
    TasksWithdrawn,
)
from agent.tasks.node_tasks import TASK_PROGRESS_REPORT_MS
from covey import limits
from covey.model.objects import Retirement, Revision, Volume
from covey.model.specs import EndpointSpec, Mount, PortConfig, ServiceSpec, TaskSpec
from covey.model.states import MountKind, PublishMode, TaskState, VolumeState
from tests.support.agents.task_host import FATAL, TRANSIENT, TaskHost, full, revision, task

S = TaskState
DRAINS = revision(drain_ns=5_000_000_000)
HOST_PORT = PortConfig(target_port=80, published_port=8080, publish_mode=PublishMode.HOST)


def running(*task_ids: str, of: Revision = DRAINS) -> TaskHost:
    host = TaskHost()
    host.settle()
    host.step(AssignmentsReceived(full(*map(task, task_ids), revisions=[of])))
    host.run()
    assert all(host.state(id) is S.RUNNING for id in task_ids)
    return host


def with_ports(of: Revision, *, networks: bool = True) -> Revision:
    spec = of.spec
    endpoint = EndpointSpec(ports=(HOST_PORT,), drain_ns=spec.endpoint.drain_ns)
    kept = spec.task if networks else TaskSpec(container=spec.task.container)
    return Revision(
        id=of.id, service_id="web", number=1, spec=ServiceSpec("web", task=kept, endpoint=endpoint)
    )


def under_way(host: TaskHost, task_id: str) -> Action | None:
    return host.pending.get(task_id)


def stop(host: TaskHost, *task_ids: str, of: Revision = DRAINS) -> list[Effect]:
    return host.step(AssignmentsReceived(full(*(task(id, S.SHUTDOWN) for id in task_ids), revisions=[of])))


def test_a_drain_waits_for_the_withdrawal_and_then_for_open_connections() -> None:
    host = running("t1")
    stop(host, "t1")
    assert host.pending == {}
    host.tick(1_000)
    assert host.pending == {}
    host.step(TasksWithdrawn(("t1", "another")))
    assert under_way(host, "t1") == DrainConnections("t1", 100, 5_000)
    host.finish("t1")
    assert isinstance(under_way(host, "t1"), SignalContainer)
    host.finish("t1")
    host.end("t1", 0)
    assert host.state("t1") is S.SHUTDOWN


def test_the_withdrawal_is_waited_for_a_limited_time() -> None:
    host = running("t1")
    stop(host, "t1")
    host.tick(TASK_PROGRESS_REPORT_MS)
    assert host.tasks.wake_ms == limits.withdrawal_wait_ms
    host.tick(limits.withdrawal_wait_ms - TASK_PROGRESS_REPORT_MS - 1)
    assert host.pending == {}
    host.tick(1)
    assert isinstance(under_way(host, "t1"), DrainConnections)


def test_an_early_withdrawal_counts() -> None:
    host = running("t1")
    host.step(TasksWithdrawn(("t1",)))
    stop(host, "t1")
    assert isinstance(under_way(host, "t1"), DrainConnections)


def test_published_ports_of_the_node_are_closed_first() -> None:
    of = with_ports(DRAINS)
    host = running("t1", of=of)
    stop(host, "t1", of=of)
    assert under_way(host, "t1") == ClosePorts("t1")
    host.finish("t1")
    assert host.pending == {}
    host.step(TasksWithdrawn(("t1",)))
    assert isinstance(under_way(host, "t1"), DrainConnections)


def test_a_task_with_only_published_ports_is_drained() -> None:
    of = with_ports(DRAINS, networks=False)
    host = TaskHost()
    host.step(AssignmentsReceived(full(task("t1"), revisions=[of])))
    host.settle()
    host.run()
    stop(host, "t1", of=of)
    assert under_way(host, "t1") == ClosePorts("t1")


def test_a_task_that_cannot_have_connections_is_not_drained() -> None:
    alone = Revision(id="r1", spec=ServiceSpec("web", task=TaskSpec(container=DRAINS.spec.task.container)))

    def told(desired: TaskState) -> AssignmentsReceived:
        message = full(task("t1", desired), revisions=[alone])
        return AssignmentsReceived(replace(message, changed=replace(message.changed, endpoints=())))

    host = TaskHost()
    host.step(told(S.RUNNING))
    host.run()
    assert host.state("t1") is S.RUNNING
    host.step(told(S.SHUTDOWN))
    assert isinstance(under_way(host, "t1"), SignalContainer)


def test_a_drain_time_of_zero_sends_the_stop_signal_at_once() -> None:
    none = with_ports(revision())
    host = running("t1", of=none)
    stop(host, "t1", of=none)
    assert isinstance(under_way(host, "t1"), SignalContainer)


def test_a_changed_drain_time_applies_at_once() -> None:
    host = running("t1")
    stop(host, "t1", of=revision(drain_ns=60_000_000_000))
    host.step(TasksWithdrawn(("t1",)))
    assert under_way(host, "t1") == DrainConnections("t1", 100, 60_000)


def test_a_container_that_exits_while_it_drains_has_ended() -> None:
    host = running("t1", "t2")
    stop(host, "t1", "t2")
    host.end("t1", 3)
    assert (host.state("t1"), host.reports[-1].status.exit_code) == (S.SHUTDOWN, 3)
    host.step(TasksWithdrawn(("t2",)))
    host.end("t2", 4)
    assert CancelAction("t2") in host.effects
    assert host.state("t2") is S.RUNNING, "the waiting has not ended yet"
    host.finish("t2", TRANSIENT, done=False)
    assert (host.state("t2"), host.reports[-1].status.exit_code) == (S.SHUTDOWN, 4)


def test_a_removal_does_not_shorten_the_drain() -> None:
    host = running("t1", "t2")
    stop(host, "t1", "t2")
    host.step(AssignmentsReceived(full(revisions=[])))
    assert host.pending == {}
    host.step(TasksWithdrawn(("t1",)))
    assert under_way(host, "t1") == DrainConnections("t1", 100, 5_000)
    host.tick(limits.withdrawal_wait_ms)
    assert isinstance(under_way(host, "t2"), DrainConnections)


def test_a_running_task_that_is_removed_is_drained_too() -> None:
    host = running("t1")
    host.step(AssignmentsReceived(full(revisions=[])))
    assert host.pending == {}
    host.tick(limits.withdrawal_wait_ms)
    assert under_way(host, "t1") == DrainConnections("t1", 100, 5_000, withdrawn=False)


def test_a_failed_drain_does_not_prevent_the_stop() -> None:
    of = with_ports(DRAINS)
    host = running("t1", of=of)
    stop(host, "t1", of=of)
    host.finish("t1", TRANSIENT, done=False)
    host.step(TasksWithdrawn(("t1",)))
    host.finish("t1", FATAL, done=False)
    assert isinstance(under_way(host, "t1"), SignalContainer)
    assert host.tasks.records["t1"].failure is None


def test_a_starting_task_is_not_drained() -> None:
    host = TaskHost()
    host.settle()
    host.step(AssignmentsReceived(full(task("t1"), revisions=[DRAINS])))
    for _ in range(3):
        host.finish("t1")
    assert host.state("t1") is S.STARTING
    stop(host, "t1")
    host.finish("t1")
    assert isinstance(under_way(host, "t1"), SignalContainer)


def test_after_a_restart_the_drain_starts_again_without_published_ports() -> None:
    of = with_ports(DRAINS)
    host = running("t1", of=of)
    stop(host, "t1", of=of)
    host.finish("t1")
    host.tick(1_500)
    host = host.restart()
    (rebuild,) = [e for e in host.effects if type(e).__name__ == "RestoreNetworks"]
    assert [s.host_ports for s in rebuild.sandboxes] == [()]  # type: ignore[union-attr]
    assert under_way(host, "t1") == ClosePorts("t1")
    host.finish("t1")
    host.tick(limits.withdrawal_wait_ms - 1)
    assert host.pending == {}
    host.tick(1)
    assert isinstance(under_way(host, "t1"), DrainConnections)


def test_a_task_removed_before_a_restart_is_not_drained() -> None:
    host = running("t1")
    host.step(AssignmentsReceived(full(revisions=[])))
    host = host.restart()
    assert isinstance(under_way(host, "t1"), SignalContainer)


WRITES = revision(drain_ns=5_000_000_000, mounts=(Mount(MountKind.VOLUME, "data", "/data"),))
CURRENT = Volume("v1", name="data", home="n1", state=VolumeState.READY)
LEFT = Volume("v2", name="data", home="n1", state=VolumeState.OLD, origin="v1", retirement=Retirement(1))


def tell(
    host: TaskHost, desired: TaskState, *volumes: Volume, ids: tuple[str, ...] = ("v1",)
) -> list[Effect]:
    message = full(replace(task("t1", desired), volume_ids=ids), revisions=[WRITES])
    changed = replace(message.changed, volumes=volumes)
    return host.step(AssignmentsReceived(replace(message, changed=changed, has_volumes=True)))


def writing() -> TaskHost:
    host = TaskHost()
    host.settle()
    tell(host, S.RUNNING, CURRENT)
    host.run()
    assert host.state("t1") is S.RUNNING
    return host


@pytest.mark.parametrize("ids", [("v1",), ()])
@pytest.mark.parametrize("restarts", [False, True])
def test_a_task_whose_volume_has_switched_is_not_drained(ids: tuple[str, ...], restarts: bool) -> None:
    host = writing()
    tell(host, S.SHUTDOWN, LEFT, ids=ids)
    assert isinstance(under_way(host.restart() if restarts else host, "t1"), SignalContainer)


def test_a_switch_ends_a_drain_that_has_begun() -> None:
    host = writing()
    tell(host, S.SHUTDOWN, replace(CURRENT, state=VolumeState.BUSY))
    host.step(TasksWithdrawn(("t1",)))
    assert isinstance(under_way(host, "t1"), DrainConnections), "a planned move loses no request"
    assert CancelAction("t1") in tell(host, S.SHUTDOWN, LEFT)
    host.run()
    assert host.tasks.records["t1"].kill_at_ms


def test_an_old_volume_beside_its_own_does_not_shorten_a_drain() -> None:
    host = writing()
    tell(host, S.SHUTDOWN, CURRENT, LEFT)
    assert host.pending == {}
