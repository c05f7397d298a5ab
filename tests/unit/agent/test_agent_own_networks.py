"""Tasks on the networks that every node has: `host`, `none` and `bridge`."""

from agent.dns.feed import Upstream
from agent.images.images import ImageConfig, LocalImage
from agent.network.desired.task import uses_gateway
from agent.network.networks import Sandbox
from agent.runtime.runtime import HOST_NETNS
from agent.tasks.container import build_container
from agent.tasks.container_files import NodeFacts, static_resolv_conf
from agent.tasks.events import (
    AssignmentsReceived,
    AttachNetwork,
    CreateContainer,
    RestoreNetworks,
    StateRestored,
)
from covey.model.assignments import AssignmentSet
from covey.model.objects import Revision, Task
from covey.model.specs import ContainerSpec, DnsConfig, NetworkAttachmentSpec, ServiceSpec, TaskSpec
from tests.support.agents.task_host import TaskHost, full, revision, task

NODE = NodeFacts(
    "n1", "host1", (Upstream("127.0.0.53"),), ("example.org",), ("timeout:1",), address="192.0.2.1"
)


def on(name: str) -> Revision:
    spec = ServiceSpec(
        name="web",
        task=TaskSpec(
            container=ContainerSpec(image="i", command=("run",)), networks=(NetworkAttachmentSpec(name),)
        ),
    )
    return Revision(id=revision().id, service_id="web", spec=spec)


def assigned(name: str) -> AssignmentsReceived:
    message = full(task("t1"))
    return AssignmentsReceived(
        type(message)(
            full=True,
            version=message.version,
            changed=AssignmentSet(tasks=message.changed.tasks, revisions=(on(name),)),
        )
    )


def actions_of(name: str) -> dict[type, object]:
    host = TaskHost()
    host.settle()
    host.step(assigned(name))
    host.run()
    assert host.starts == ["t1"]
    return {type(effect): effect for effect in host.effects}


def test_a_task_on_the_host_network_has_no_namespace_of_its_own() -> None:
    actions = actions_of("host")
    attach, create = actions[AttachNetwork], actions[CreateContainer]
    assert isinstance(attach, AttachNetwork)
    assert attach.sandbox is None
    assert isinstance(create, CreateContainer)
    assert (create.resolver, create.container.netns) == (None, HOST_NETNS)


def test_a_task_without_networks_has_loopback_only_and_no_dns() -> None:
    actions = actions_of("none")
    attach, create = actions[AttachNetwork], actions[CreateContainer]
    assert isinstance(attach, AttachNetwork)
    assert attach.sandbox == Sandbox("t1", loopback_only=True)
    assert not uses_gateway(Sandbox("t1", loopback_only=True))
    assert isinstance(create, CreateContainer)
    assert create.resolver is None
    assert create.container.netns != HOST_NETNS


def test_the_bridge_network_is_the_same_as_no_named_network() -> None:
    attach = actions_of("bridge")[AttachNetwork]
    assert isinstance(attach, AttachNetwork)
    assert attach.sandbox == Sandbox("t1")


def test_after_a_restart_nothing_is_rebuilt_for_the_host_network() -> None:
    before = TaskHost()
    before.settle()
    before.step(assigned("host"))
    before.run()
    tasks = before.tasks
    locals_ = {id: record.saved_state for id, record in tasks.records.items()}
    after = TaskHost()
    rebuilt = after.tasks.step(StateRestored(assigned("host").assignments.changed, locals_, ()))
    rebuild = next(effect for effect in rebuilt if isinstance(effect, RestoreNetworks))
    assert (rebuild.sandboxes, rebuild.resolvers) == ((), ())


def container(name: str, **spec: object) -> tuple[str, str, str]:
    own = ContainerSpec(image="i", command=("run",), **spec)  # type: ignore[arg-type]
    networks = (NetworkAttachmentSpec(name),)
    wanted = Revision(id="r", spec=ServiceSpec(name="web", task=TaskSpec(container=own, networks=networks)))
    image = LocalImage("i", ("/l",), ImageConfig())
    made = build_container(Task(id="t" * 25), wanted, NODE, image, (), "/netns/t", None)
    return made.hostname, made.resolv_conf, made.hosts.splitlines()[-1]


def test_on_the_host_network_a_container_has_the_nodes_name_and_dns_servers() -> None:
    assert container("host") == (
        "host1",
        "nameserver 127.0.0.53\nsearch example.org\noptions timeout:1\n",
        "192.0.2.1\thost1",
    )
    assert container("host", hostname="mine")[0] == "mine"
    assert container("none") == ("t" * 12, "# this container has no network\n", f"127.0.1.1\t{'t' * 12}")
    dns = DnsConfig(nameservers=("192.0.2.53",), search=(".",))
    own = static_resolv_conf(ContainerSpec(dns=dns), NODE, shared=True)
    assert own == "nameserver 192.0.2.53\noptions timeout:1\n"
