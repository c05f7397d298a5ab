"""What the agent tells of containers, in Docker's words."""

from agent.calls.container_observer import ContainerObserver
from agent.calls.node_events import NodeEvents
from agent.health.health_checks import ProbeFinished
from agent.runtime.runtime import ExecResult, Exit
from agent.tasks.events import AssignmentsReceived, ContainerExited, Event
from covey.v1.containers_pb2 import ContainerEvent
from tests.support.agents.task_host import TaskHost, full, revision, task


def told(host: TaskHost, *happened: Event) -> list[ContainerEvent]:
    events = NodeEvents()
    observer = ContainerObserver(host.tasks, events)
    observer.take_over()
    for event in happened:
        host.step(event)
        observer.observe(event)
    return list(events._last)


def running(**container: object) -> TaskHost:
    host = TaskHost()
    host.settle()
    host.step(AssignmentsReceived(full(task("t1"), revisions=(revision(**container),))))
    host.run()
    return host


def test_a_container_without_memory() -> None:
    oom, left, die = told(running(labels={"team": "blue"}), ContainerExited("t1", Exit(137, oom_killed=True)))
    assert (oom.action, die.action) == ("oom", "die")
    assert (left.action, left.attributes["name"], left.attributes["container"]) == (
        "disconnect",
        "front",
        "t1",
    )
    about = dict(die.attributes)
    assert (about["exitCode"], about["image"], about["team"]) == ("137", "demo/web:1", "blue")
    assert about["com.docker.swarm.task.id"] == "t1"


def test_an_exit_with_an_unknown_code() -> None:
    _, die = told(running(), ContainerExited("t1", Exit(None)))
    assert die.attributes["exitCode"] == "255"


def test_what_concerns_no_container_here_is_not_told() -> None:
    assert not told(TaskHost(), ContainerExited("gone", Exit(0)))


def test_health_is_told_when_it_changes() -> None:
    host = running()
    events = NodeEvents()
    observer = ContainerObserver(host.tasks, events)
    observer.take_over()
    record = host.tasks.records["t1"]
    for health in (record.health.STARTING, record.health.HEALTHY, record.health.HEALTHY):
        record.health = health
        observer.observe(ProbeFinished("t1", ExecResult(0)))
    assert [each.action for each in events._last] == ["health_status: starting", "health_status: healthy"]
