"""Templates are filled in for each task, with the labels of its node."""

from agent.tasks.events import AssignmentsReceived, CreateContainer
from covey import limits
from covey.model.assignments import Assignments, AssignmentSet
from covey.model.objects import ClusterVersion, Node
from covey.model.specs import Mount, NodeSpec
from covey.model.states import MountKind, TaskState
from tests.support.agents.task_host import TaskHost, full, revision, task

TEMPLATES = revision(
    hostname="web-{{.Task.Slot}}",
    env=("ZONE={{.Node.Labels.zone}}",),
    mounts=(Mount(kind=MountKind.VOLUME, source="data-{{.Task.Slot}}", target="/data"),),
)


def node(**labels: str) -> Assignments:
    """A delta: the node has these labels."""
    return Assignments(
        version=ClusterVersion(1, 1),
        changed=AssignmentSet(nodes=(Node(id="n1", spec=NodeSpec(labels=labels)),)),
    )


def created(host: TaskHost) -> CreateContainer:
    return next(effect for effect in reversed(host.effects) if isinstance(effect, CreateContainer))


def test_templates_are_filled_in_for_each_task_and_node() -> None:
    host = TaskHost()
    host.step(AssignmentsReceived(node(zone="a")))
    whole = full(task("t1"), revisions=(TEMPLATES,))
    host.step(AssignmentsReceived(Assignments(version=ClusterVersion(1, 2), changed=whole.changed)))
    host.settle()
    host.run()
    container = created(host).container
    assert container.hostname == "web-1"
    assert {"ZONE=a", "HOSTNAME=web-1"} <= set(container.env)
    assert container.mounts[0].source == "data-1"
    assert "\tweb-1\n" in container.hosts


def test_an_invalid_result_of_a_template_rejects_the_task() -> None:
    host = TaskHost()
    host.step(AssignmentsReceived(full(task("t1"), revisions=(revision(hostname="{{.Node.Labels.zone}}"),))))
    host.step(AssignmentsReceived(node(zone="a b")))
    host.settle()
    host.run()
    assert host.state("t1") is TaskState.REJECTED
    err = host.reports[-1].status.err
    assert err.startswith("hostname: '{{.Node.Labels.zone}}' becomes 'a b', which is not a host name")


def test_templates_wait_until_the_node_is_known() -> None:
    host = TaskHost()
    host.step(AssignmentsReceived(full(task("t1"), revisions=(TEMPLATES,))))
    host.settle()
    host.run()
    assert "have not sent node n1 yet" in host.reports[-1].status.err
    host.step(AssignmentsReceived(node(zone="b")))
    host.tick(limits.task_retry_delay_ms)
    host.run()
    assert host.state("t1") is TaskState.RUNNING
    assert "ZONE=b" in created(host).container.env


def test_the_node_is_known_again_after_a_restart_without_managers() -> None:
    host = TaskHost()
    host.step(AssignmentsReceived(full(task("t1", TaskState.READY), revisions=(TEMPLATES,))))
    host.step(AssignmentsReceived(node(zone="a")))
    host = host.restart()
    host.settle()
    host.run()
    assert "ZONE=a" in created(host).container.env
