"""Tasks on macvlan networks go only to nodes that have the parent interface."""

from covey.model.objects import Network, Node, NodeDescription, NodeNetworking, Revision, Service
from covey.model.specs import NetworkAttachmentSpec, NetworkSpec, ServiceSpec, TaskSpec
from manager.scheduler.filters import ParentInterfaceFilter
from manager.scheduler.node_set import NodeInfo
from manager.scheduler.task_group import TaskGroup, read_group
from manager.store.draft import Draft
from manager.store.tables import Tables


def host(name: str, *interfaces: str) -> NodeInfo:
    networking = NodeNetworking(interfaces=interfaces)
    return NodeInfo(Node(id=name, description=NodeDescription(hostname=name, networking=networking)))


def group(*networks: NetworkSpec) -> TaskGroup:
    draft = Draft(Tables())
    for each in networks:
        draft.put(Network(id=each.name, spec=each))
    attachments = tuple(NetworkAttachmentSpec(target=each.name) for each in networks)
    spec = ServiceSpec(name="web", task=TaskSpec(networks=attachments))
    draft.put(Revision(id="r", service_id="s", number=1, restart_generation=1, spec=spec))
    draft.put(Service(id="s", name="web", revision_id="r"))
    found = read_group(draft, ("s", "r"))
    assert found is not None
    return found


LAN = NetworkSpec(name="lan", driver="macvlan", options={"parent": "eth1"})


def test_only_tasks_on_macvlan_networks_are_concerned() -> None:
    assert not ParentInterfaceFilter().prepare(group(NetworkSpec(name="plain")))
    assert ParentInterfaceFilter().prepare(group(NetworkSpec(name="plain"), LAN))


def test_a_node_without_the_interface_takes_none_and_says_so() -> None:
    asked = ParentInterfaceFilter()
    asked.prepare(group(LAN))
    assert asked.capacity(host("w1", "eth0", "eth1")) > 0
    assert asked.capacity(host("w2", "eth0")) == 0
    assert asked.capacity(host("w3")) > 0, "its agent knows better"
    detail, remedy = asked.explain([host("w2", "eth0")])
    assert detail == "network lan needs interface eth1, which w2 does not have"
    assert "create eth1 there" in remedy
