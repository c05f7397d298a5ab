"""A sidecar starts after its owner and ends before it, without a word from the managers."""

import pytest
from msgspec.structs import replace

from agent.tasks.events import AssignmentsReceived, DrainConnections, RestoreNetworks, TasksWithdrawn
from covey.model.assignments import Assignments, AssignmentSet
from covey.model.objects import Volume
from covey.model.specs import HealthCheck, Mount
from covey.model.states import MountKind, TaskState, VolumeState
from tests.support.agents.task_host import TaskHost, full, revision, task

S = TaskState
APP = replace(task("app"), service_id="app", revision_id="r2", owner_id="vpn")
CHECK = HealthCheck(("CMD", "true"), interval_ns=10**9, retries=1)


def assign(host: TaskHost, desired: TaskState = S.RUNNING, added: tuple[str, ...] = (), **owner) -> TaskHost:
    own = revision("r2", capability_add=added)
    own = replace(own, spec=replace(own.spec, task=replace(own.spec.task, networks=(), network_of="web")))
    host.settle()
    host.step(AssignmentsReceived(full(APP, task("vpn", desired), revisions=[revision(**owner), own])))
    return host


def running(**options) -> TaskHost:
    host = assign(TaskHost(), **options)
    host.run()
    return host


def test_it_runs_only_while_its_owner_is_healthy() -> None:
    host = running(health=CHECK)
    assert host.starts == ["vpn"]
    assert "waits until the task whose" in host.tasks.records["app"].status.err
    host.tick(2_000)
    host.answer("vpn")
    host.run()
    assert host.starts == ["vpn", "app"]
    host.tick(2_000)
    host.answer("vpn", 1)
    assert {id: action.signal for id, action in host.pending.items()} == {"app": 15}


def test_the_owner_is_drained_then_the_sidecar_stops_and_then_the_owner() -> None:
    host = assign(running(drain_ns=10**9), S.SHUTDOWN, drain_ns=10**9)
    host.step(TasksWithdrawn(("vpn",)))
    assert list(map(type, host.pending.values())) == [DrainConnections]
    host.finish("vpn")
    assert list(host.pending) == ["app"]
    host.run()
    host.end("app", 0)
    assert (host.state("app"), host.pending["vpn"].signal) == (S.SHUTDOWN, 15)


@pytest.mark.parametrize("moment", ["running", "being signalled", "in its grace period", "without an agent"])
def test_it_is_killed_when_its_owner_has_ended(moment: str) -> None:
    host = running()
    host.tick(10)
    if moment in ("being signalled", "in its grace period"):
        assign(host, S.SHUTDOWN)
    if moment == "in its grace period":
        host.run()
    host.end("vpn", 1, notify=moment != "without an agent")
    host = host.restart() if moment == "without an agent" else host
    assert "vpn" not in host.pending, "its network goes only once nothing is in it"
    host.run()
    assert (host.state("app"), host.exits["app"].code, host.attached) == (S.SHUTDOWN, 137, set())


@pytest.mark.parametrize(
    ("options", "is_left"),
    [({}, False), ({"added": ("net_admin",)}, True), ({"capability_add": ("ALL",)}, True)],
)
def test_the_next_agent_leaves_a_network_alone_that_either_can_change(options: dict, is_left: bool) -> None:
    (restore,) = (each for each in running(**options).restart().effects if isinstance(each, RestoreNetworks))
    assert [(each.task_id, each.self_managed) for each in restore.sandboxes] == [("vpn", is_left)]


def test_an_owner_whose_volume_has_switched_does_not_wait_for_it() -> None:
    options = {"drain_ns": 10**9, "mounts": (Mount(MountKind.VOLUME, "data", "/data"),)}
    host = assign(running(**options), S.SHUTDOWN, **options)
    left = AssignmentSet(volumes=(Volume("v", name="data", state=VolumeState.OLD),))
    host.step(AssignmentsReceived(Assignments(changed=left, has_volumes=True)))
    assert {id: action.signal for id, action in host.pending.items()} == {"app": 15, "vpn": 15}
