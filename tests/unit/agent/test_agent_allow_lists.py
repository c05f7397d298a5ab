"""The allow list of ports in host mode reaches the networks, also when it changes while the task is there."""

from msgspec.structs import replace

from agent.tasks.events import AssignmentsReceived, AttachNetwork, LimitPorts, RestoreNetworks
from covey.model.specs import PortConfig
from covey.model.states import PublishMode, TaskState
from tests.support.agents.task_host import TaskHost, full, revision, task

OFFICE, HOME = ("192.0.2.0/24",), ("198.51.100.7/32",)


def assign(
    host: TaskHost,
    allow_from: tuple[str, ...],
    mode: PublishMode = PublishMode.HOST,
    desired: TaskState = TaskState.RUNNING,
) -> None:
    plain, ports = (
        revision(drain_ns=10**9),
        (PortConfig(target_port=80, published_port=80, publish_mode=mode),),
    )
    spec = replace(plain.spec, endpoint=replace(plain.spec.endpoint, ports=ports, allow_from=allow_from))
    host.step(AssignmentsReceived(full(task("t1", desired), revisions=[replace(plain, spec=spec)])))


def told(host: TaskHost) -> list[tuple[str, ...]]:
    return [each.allow_from for each in host.effects if isinstance(each, LimitPorts)]


def test_a_port_comes_with_its_list_and_follows_each_change() -> None:
    host = TaskHost()
    assign(host, OFFICE)
    host.settle()
    host.run("t1")
    (attach,) = (each for each in host.effects if isinstance(each, AttachNetwork))
    assert attach.sandbox is not None
    assert attach.sandbox.allow_from == OFFICE
    for allow_from in (OFFICE, HOME, HOME, ()):
        assign(host, allow_from)
    assert told(host) == [HOME, ()]


def test_a_change_while_the_task_is_attached_is_applied_afterwards() -> None:
    host = TaskHost()
    assign(host, ())
    while not isinstance(host.pending["t1"], AttachNetwork):
        host.finish("t1")
    assign(host, OFFICE)
    assert not told(host), "the networks do not know the task yet"
    host.finish("t1")
    assert told(host) == [OFFICE]


def test_the_next_agent_restores_the_newest_list_also_for_a_task_that_drains() -> None:
    host = TaskHost()
    assign(host, ())
    host.settle()
    host.run("t1")
    assign(host, HOME, desired=TaskState.SHUTDOWN)
    (restore,) = (each for each in host.restart().effects if isinstance(each, RestoreNetworks))
    assert [(each.host_ports, each.allow_from) for each in restore.sandboxes] == [((), HOME)]


def test_lists_of_ingress_ports_are_left_to_the_table() -> None:
    host = TaskHost()
    assign(host, (), PublishMode.INGRESS)
    host.settle()
    host.run("t1")
    assign(host, OFFICE, PublishMode.INGRESS)
    assert not told(host)
