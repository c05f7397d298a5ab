"""A task without a health check is ready once it listens, and managers learn which routed ports are open."""

from ipaddress import ip_address

import pytest
from msgspec.structs import replace

from agent.network.networks import Listener
from agent.tasks.events import AssignmentsReceived
from covey import limits
from covey.model.assignments import Assignments
from covey.model.objects import PortScan, Revision, Task, TaskStatus
from covey.model.reasons import pending_check
from covey.model.routing.closed_routes import closed_route_text
from covey.model.specs import (
    EndpointSpec,
    HealthCheck,
    HttpRoute,
    NetworkAttachmentSpec,
    OneOff,
    PortConfig,
    ServiceMode,
)
from covey.model.states import HealthState, Protocol, PublishMode, ServiceModeKind, TaskState
from tests.support.agents.task_host import NETWORK, TaskHost, full, revision, task

S = TaskState
ROUTED = EndpointSpec(routes=(HttpRoute("shop.test", target_port=80),))
PUBLISHED = EndpointSpec(ports=(PortConfig(target_port=80, published_port=8080),))
ON_HOST = EndpointSpec(ports=(PortConfig(target_port=80, published_port=80, publish_mode=PublishMode.HOST),))


def sockets(*texts: str) -> tuple[Listener, ...]:
    parts = (text.rpartition(":") for text in ("127.0.0.11:41000", *texts))
    return tuple(Listener(ip_address(address), int(port)) for address, _, port in parts)


def web(endpoint: EndpointSpec, **fields: object) -> Revision:
    return replace(revision(), spec=replace(revision().spec, endpoint=endpoint, **fields))


def assigned(wanted: Revision, *others: Task) -> AssignmentsReceived:
    """The task `t`, which has the address 10.0.0.2 on the ingress network."""
    message: Assignments = full(task("t"), *others, revisions=(wanted, revision("r2")))
    ingress = replace(NETWORK, spec=replace(NETWORK.spec, ingress=True))
    return AssignmentsReceived(replace(message, changed=replace(message.changed, networks=(ingress,))))


def started(wanted: Revision, *listening: str) -> TaskHost:
    host = TaskHost(listening=sockets(*listening))
    host.step(assigned(wanted))
    host.settle()
    host.run()
    return host


def wait(host: TaskHost, seconds: float) -> None:
    for _ in range(int(seconds * 4)):
        host.tick(250)


def reported(host: TaskHost) -> TaskStatus:
    return [each.status for each in host.reports if each.task_id == "t"][-1]


def closed(host: TaskHost, endpoint: EndpointSpec) -> str:
    return closed_route_text(web(endpoint).spec, [replace(task("t"), status=reported(host))])


@pytest.mark.parametrize("endpoint", [ROUTED, PUBLISHED, ON_HOST])
@pytest.mark.parametrize("address", ["0.0.0.0:80", ":::80", "10.0.0.2:80"])
def test_a_task_is_ready_once_it_listens_and_stays_ready(endpoint: EndpointSpec, address: str) -> None:
    host = started(web(endpoint), "127.0.0.1:80", "0.0.0.0:9000")
    wait(host, 8)
    status = reported(host)
    assert (status.state, status.health, status.err) == (S.STARTING, HealthState.STARTING, "")
    assert pending_check(status) == "it does not listen on port 80 yet, only on 127.0.0.1:80, 9000"
    host.listening = sockets(address)
    host.tick(250)
    status = reported(host)
    assert (status.state, status.health, status.reason) == (S.RUNNING, HealthState.NONE, "")
    assert not closed(host, endpoint)
    host.listening, scans = (), host.scans
    wait(host, 70)
    assert (reported(host), host.scans, host.tasks.wake_ms) == (status, scans, None)
    assert host.restart().state("t") is S.RUNNING


@pytest.mark.parametrize("listening", [(), None], ids=["closed", "unreadable"])
def test_a_task_that_never_listens_is_ready_after_a_minute(listening: tuple[()] | None) -> None:
    host = started(web(ROUTED))
    host.listening = listening
    wait(host, limits.task_listen_wait_ms / 1000 - 1)
    assert host.state("t") is S.STARTING
    wait(host, 2)
    assert reported(host).state is S.RUNNING
    assert ("listens on no TCP port" in closed(host, ROUTED)) is (listening is not None)


@pytest.mark.parametrize(
    "wanted",
    [
        web(EndpointSpec()),
        web(EndpointSpec(ports=(PortConfig(protocol=Protocol.UDP, target_port=53, published_port=53),))),
        web(EndpointSpec(routes=(HttpRoute("www.shop.test", redirect_host="shop.test"),))),
        web(PUBLISHED, mode=ServiceMode(ServiceModeKind.REPLICATED_JOB)),
        web(PUBLISHED, one_off=OneOff()),
        web(ON_HOST, task=replace(revision().spec.task, networks=(NetworkAttachmentSpec("host"),))),
    ],
    ids=["no port", "udp", "redirect", "job", "single container", "host network"],
)
def test_some_tasks_are_ready_at_once(wanted: Revision) -> None:
    host = started(wanted)
    assert (host.state("t"), host.scans) == (S.RUNNING, 0)


def test_an_owner_does_not_wait_for_the_port_that_its_sidecar_opens() -> None:
    host = TaskHost(listening=())
    host.step(assigned(web(ROUTED), replace(task("side"), revision_id="r2", owner_id="t")))
    host.settle()
    host.run()
    assert host.state("t") is host.state("side") is S.RUNNING
    assert closed(host, ROUTED)
    host.listening = sockets("0.0.0.0:80")
    wait(host, 1)
    assert not closed(host, ROUTED)


def test_a_health_check_alone_decides_but_a_closed_route_is_told() -> None:
    checked = revision(health=HealthCheck(test=("CMD", "check"), interval_ns=10**9)).spec.task
    host = started(web(ROUTED, task=checked), "0.0.0.0:8080")
    wait(host, 1)
    host.answer("t")
    assert reported(host).state is S.RUNNING
    assert closed(host, ROUTED).startswith("routed port 80 is closed: task web.1 listens only on 8080;")


@pytest.mark.parametrize("before", [ROUTED, PUBLISHED])
def test_sockets_are_read_again_when_a_route_gets_another_port(before: EndpointSpec) -> None:
    host = started(web(before), "0.0.0.0:80", "0.0.0.0:81")
    moved = EndpointSpec(routes=(HttpRoute("shop.test", target_port=81),))
    host.listening = sockets("0.0.0.0:80", "10.9.0.5:81")
    assert closed(host, moved), "what was seen before the change proves nothing"
    host.step(assigned(web(moved)))
    assert "listens only on 80, 10.9.0.5:81;" in closed(host, moved)
    host = host.restart()
    assert "listens only on 80, 10.9.0.5:81;" in closed(host, moved)
    host.listening = sockets("0.0.0.0:81")
    wait(host, 1)
    assert (reported(host).state, reported(host).ports) == (S.RUNNING, PortScan((81,), "81"))


def test_a_published_port_is_told_when_it_opens_late_and_after_the_end_of_the_task() -> None:
    host = started(web(PUBLISHED), "0.0.0.0:3000")
    wait(host, limits.task_listen_wait_ms / 1000 + 1)
    assert (reported(host).state, reported(host).ports) == (S.RUNNING, PortScan((), "3000"))
    host = host.restart()
    host.listening = sockets("0.0.0.0:80")
    wait(host, 3)
    assert (reported(host).ports, host.tasks.wake_ms) == (PortScan((80,), "80"), None)
    host.end("t", 0)
    host.run()
    assert (reported(host).state, reported(host).ports) == (S.COMPLETE, PortScan((80,), "80"))


def test_the_next_agent_goes_on_waiting() -> None:
    host = started(web(ROUTED))
    wait(host, 5)
    host = host.restart()
    wait(host, 5)
    assert host.state("t") is S.STARTING
    host.listening = sockets("0.0.0.0:80")
    wait(host, 1)
    assert (reported(host).state, reported(host).health) == (S.RUNNING, HealthState.NONE)


def test_a_task_that_the_last_release_has_started_is_ready_and_judged_only_once_it_is_scanned() -> None:
    host = started(web(EndpointSpec()))
    assert not closed(host, ROUTED)
    host.disk["revision", "r1"] = web(ROUTED)
    host = host.restart()
    assert host.states("t") == [S.RUNNING]
    assert closed(host, ROUTED)


def test_a_task_that_waits_for_its_port_can_fail_or_be_stopped() -> None:
    crashing, stopped = started(web(ROUTED)), started(web(ROUTED))
    wait(crashing, 2)
    crashing.end("t", 3)
    assert (reported(crashing).state, reported(crashing).err) == (S.FAILED, "exit code 3")
    wait(stopped, 2)
    stopped.step(AssignmentsReceived(full(task("t", S.SHUTDOWN), revisions=(web(ROUTED),))))
    stopped.run()
    stopped.end("t", 143)
    assert pending_check(reported(stopped)) == "it does not listen on port 80 yet"
    wait(stopped, 2)
    scans = stopped.scans
    wait(stopped, 2)
    assert stopped.scans == scans
