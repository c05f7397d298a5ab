from collections import Counter
from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from covey.model.objects import Node, NodeDescription, NodeStatus, Revision, Service, Task
from covey.model.specs import (
    EndpointSpec,
    NodeSpec,
    Placement,
    Platform,
    PortConfig,
    Resources,
    ServiceMode,
    ServiceSpec,
)
from covey.model.states import Availability, NodeState, Protocol, PublishMode
from manager.control.diagnostics.explainer import explain as explain_service
from manager.scheduler import placement, preferences
from manager.scheduler.demand import Demand, Reservation, demand_of
from manager.scheduler.filters import FILTERS, UNLIMITED, Filter, Reason
from manager.scheduler.node_set import NodeInfo, NodeSet
from manager.scheduler.pending_reason import explain, explain_bound
from manager.scheduler.task_group import TaskGroup, read_group
from manager.store.draft import Draft
from manager.store.tables import Tables
from tests.support.planners.planner_cluster import PlannerCluster

GIB, MIB = 1 << 30, 1 << 20
GOOD = Node(
    id="w1",
    status=NodeStatus(state=NodeState.READY),
    description=NodeDescription(
        hostname="w1",
        platform=Platform("linux", "amd64"),
        resources=Resources(nano_cpus=4_000_000_000, memory_bytes=8 * GIB),
    ),
)
SPEC = ServiceSpec(name="web")


def group(spec: ServiceSpec = SPEC) -> TaskGroup:
    draft = Draft(Tables())
    draft.put(Revision(id="r", service_id="s", number=1, restart_generation=1, spec=spec))
    draft.put(Service(id="s", name="web", revision_id="r", ports=spec.endpoint.ports))
    draft.put(Service(id="a", name="api"))
    draft.put(Task(id="t-api", service_id="a", slot=1))
    found = read_group(draft, ("s", "r"))
    assert found is not None
    return found


def placed(**placement: object) -> ServiceSpec:
    return replace(SPEC, task=replace(SPEC.task, placement=Placement(**placement)))


def reserving(cpus: float = 0, memory: int = 0) -> ServiceSpec:
    resources = replace(
        SPEC.task.resources, reservations=Resources(nano_cpus=int(cpus * 1e9), memory_bytes=memory)
    )
    return replace(SPEC, task=replace(SPEC.task, resources=resources))


def on_host_port(number: int) -> ServiceSpec:
    port = PortConfig(target_port=80, published_port=number, publish_mode=PublishMode.HOST)
    return replace(SPEC, endpoint=EndpointSpec(ports=(port,)))


def host(node: Node = GOOD, *claims: Reservation) -> NodeInfo:
    made = NodeInfo(node)
    for number, reservation in enumerate(claims):
        made.count_reservation("t-api" if not number else f"t{number}", reservation, 1)
    return made


def ask(spec: ServiceSpec, *hosts: NodeInfo) -> tuple[list[int], dict[Filter, list[NodeInfo]]]:
    """How many tasks each node can take, and which filter rules out those that can take none."""
    asked = [f for make in FILTERS if (f := make()).prepare(group(spec))]
    rooms, ruled_out = [], dict[Filter, list[NodeInfo]]()
    for one in hosts:
        room = min((f.capacity(one) for f in asked), default=UNLIMITED)
        rooms.append(room)
        if not room:
            first = next(f for f in asked if not f.capacity(one))
            ruled_out.setdefault(first, []).append(one)
    return rooms, ruled_out


def down(name: str) -> NodeInfo:
    return host(replace(GOOD, id=name, status=NodeStatus(state=NodeState.DOWN)))


@pytest.mark.parametrize(
    ("node", "says"),
    [
        (replace(GOOD, status=NodeStatus(state=NodeState.DOWN)), "down; hint: start w1 again"),
        (
            replace(GOOD, spec=NodeSpec(availability=Availability.DRAIN)),
            "drained; hint: covey node update --availability active w1",
        ),
        (
            replace(GOOD, spec=NodeSpec(availability=Availability.PAUSE)),
            "paused; hint: covey node update --availability active w1",
        ),
    ],
)
def test_a_node_must_be_ready_and_active(node: Node, says: str) -> None:
    rooms, ruled_out = ask(SPEC, host(node))
    assert rooms == [0]
    assert explain(ruled_out, 1) == f"no suitable node (1 checked): {says}"


def test_reservations_bound_how_many_fit() -> None:
    taken = Reservation("w1", "a", 1, True, Demand(nano_cpus=3_000_000_000, memory_bytes=GIB))
    rooms, _ = ask(reserving(cpus=0.5, memory=GIB), host(), host(GOOD, taken))
    assert rooms == [8, 2]


def test_the_reason_names_the_missing_resource_and_the_best_node() -> None:
    taken = Reservation("w1", "a", 1, True, Demand(nano_cpus=2_500_000_000))
    _, ruled_out = ask(reserving(cpus=2), host(GOOD, taken))
    assert explain(ruled_out, 1) == (
        "no suitable node (1 checked): needs 2.0 cpus, the most available is 1.5 on w1; hint: free 0.5 cpus on w1"
    )
    _, ruled_out = ask(reserving(memory=16 * GIB), host())
    assert "needs 16.0 GiB memory, the most available is 8.0 GiB on w1" in explain(ruled_out, 1)


def test_free_cpus_and_free_memory_on_different_nodes_are_explained() -> None:
    no_cpus = host(GOOD, Reservation("w1", "a", 1, True, Demand(nano_cpus=4_000_000_000)))
    no_memory = host(
        replace(GOOD, id="w2", description=replace(GOOD.description, hostname="w2")),
        Reservation("w2", "a", 1, True, Demand(memory_bytes=8 * GIB)),
    )
    _, ruled_out = ask(reserving(cpus=1, memory=GIB), no_cpus, no_memory)
    assert "no node has both free; hint: free 1.0 cpus on w1" in explain(ruled_out, 2)


def test_no_hint_says_to_free_more_than_a_node_has() -> None:
    small = host(replace(GOOD, description=replace(GOOD.description, resources=Resources(10**9, GIB))))
    _, ruled_out = ask(reserving(cpus=2), small)
    assert explain(ruled_out, 1).endswith(
        "hint: reserve less, or add a larger node: all of them are too small, even when empty"
    )
    # b has the most free, and would never be enough; on a, which is full, there could be room.
    full = host(GOOD, Reservation("w1", "a", 1, True, Demand(4 * 10**9, 8 * GIB)))
    named = replace(GOOD, id="b", description=replace(small.node.description, hostname="b"))
    _, ruled_out = ask(reserving(cpus=2, memory=2 * GIB), host(named), full)
    assert explain(ruled_out, 2).endswith("hint: free 2.0 cpus and 2.0 GiB memory on w1")


def test_amounts_that_are_nearly_the_same_are_told_apart() -> None:
    taken = Reservation("w1", "a", 1, True, Demand(memory_bytes=4 * GIB + 3 * MIB))
    _, ruled_out = ask(reserving(memory=4 * GIB), host(GOOD, taken))
    assert "needs 4096 MiB memory, the most available is 4093 MiB on w1; hint: free 3 MiB" in explain(
        ruled_out, 1
    )


def test_constraints_that_fail_are_named() -> None:
    rooms, ruled_out = ask(
        placed(constraints=("node.labels.disk==ssd", "node.platform.os==linux")),
        host(),
        host(replace(GOOD, spec=NodeSpec(labels={"disk": "SSD"}))),
    )
    assert rooms == [0, UNLIMITED]
    assert explain(ruled_out, 2) == (
        "no suitable node (2 checked): needs node.labels.disk == ssd; hint: label a node disk=ssd"
    )
    _, ruled_out = ask(placed(constraints=("engine.labels.rack==r7",)), host())
    assert explain(ruled_out, 1).endswith(
        "engine.labels.rack == r7; hint: set label rack=r7 in the coveyd settings of a host"
    )
    _, ruled_out = ask(placed(constraints=("node.hostname==n9",)), host())
    assert explain(ruled_out, 1).endswith("needs node.hostname == n9")


def test_the_image_must_be_made_for_the_node() -> None:
    assert ask(placed(platforms=(Platform("linux", "x86_64"), Platform("linux", "arm64"))), host())[0] == [
        UNLIMITED
    ]
    _, ruled_out = ask(placed(platforms=(Platform("linux", "arm64"),)), host())
    assert "the image is for linux/arm64, not linux/amd64" in explain(ruled_out, 1)


def test_a_host_port_is_taken_once_and_by_whom() -> None:
    spec = on_host_port(8080)
    taken = Reservation("w1", "a", 1, True, demand_of(group(spec).revision, None))
    rooms, ruled_out = ask(spec, host(), host(GOOD, taken))
    assert rooms == [1, 0]
    assert "8080/tcp is taken on w1 by api.1" in explain(ruled_out, 2)


def test_no_more_replicas_than_allowed_on_a_node() -> None:
    mine = Reservation("w1", "s", 1, True, Demand())
    ending = Reservation("w1", "s", 2, False, Demand())
    rooms, ruled_out = ask(
        placed(max_replicas_per_node=2),
        host(),
        host(GOOD, mine, ending),
        host(GOOD, mine, mine),
    )
    assert rooms == [2, 1, 0]
    assert "runs at most 2 per node" in explain(ruled_out, 3)


def test_permanent_properties_of_a_node_are_reported_before_its_state() -> None:
    """To bring back or to free a node that a constraint rules out anyway would help nobody."""
    labelled = replace(GOOD, id="w3", spec=NodeSpec(labels={"disk": "ssd"}))
    away = host(replace(labelled, status=NodeStatus(state=NodeState.DOWN)))
    spec = placed(constraints=("node.labels.disk==ssd",), max_replicas_per_node=1)
    full = host(labelled, Reservation("w3", "s", 1, True, Demand()))
    _, ruled_out = ask(spec, full, host(), down("w2"), away)
    text = explain(dict(sorted(ruled_out.items(), key=lambda item: FILTERS.index(type(item[0])))), 4)
    assert text == (
        "no suitable node (4 checked): 2 nodes: needs node.labels.disk == ssd; 1 node: down; "
        "1 node: runs at most 1 per node; hint: label a node disk=ssd, or start w1 again, "
        "or add a node, or raise --replicas-max-per-node"
    )


class Quiet:
    """A filter as somebody might add one: no node with an odd name."""

    name = "quiet"

    def prepare(self, group: TaskGroup) -> bool:
        return group.service.name == "web"

    def capacity(self, host: NodeInfo) -> int:
        return 0 if host.name.startswith("odd") else UNLIMITED

    def explain(self, hosts: Sequence[NodeInfo]) -> Reason:
        return Reason(f"{hosts[0].name} is odd", "name it otherwise")


class OldestFirst:
    """A preference as somebody might add one: the nodes whose ids come first are filled first."""

    def prepare(self, group: TaskGroup) -> bool:
        return True

    def tier(self, host: NodeInfo) -> int:
        return ord(host.name[-1])


def test_a_new_filter_and_a_new_preference_are_a_class_and_a_line_each(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(placement, "FILTERS", (*FILTERS, Quiet))
    monkeypatch.setattr(preferences, "PREFERENCES", (*preferences.PREFERENCES, OldestFirst))
    cluster = PlannerCluster()
    for name in ("odd0", "a1", "a2"):
        cluster.node(name, cpus=1)
    half = reserving(cpus=0.5)
    service = cluster.create(replace(half, mode=ServiceMode(replicas=5)))
    cluster.run(1)
    tasks = cluster.tasks(service)
    assert Counter(task.node_id for task in tasks) == {"a1": 2, "a2": 2, "": 1}
    assert [task.node_id for task in sorted(tasks, key=lambda task: task.slot)][:2] == ["a1", "a1"]
    (waiting,) = (task for task in tasks if not task.node_id)
    assert "1 node: odd0 is odd" in waiting.status.err
    assert waiting.status.err.endswith("or name it otherwise")
    explained = explain_service(cluster.tables, "web")
    assert [ruled.filter for ruled in explained.ruled_out] == ["resources", "quiet"]
    assert "quiet: name it otherwise" in explained.advice


def test_the_reason_of_a_task_bound_to_a_node_is_about_that_node() -> None:
    _, ruled_out = ask(placed(constraints=("node.labels.a==b",)), host())
    assert explain_bound(ruled_out) == (
        "node w1 is not suitable: needs node.labels.a == b; hint: label a node a=b"
    )


def test_an_empty_cluster_is_said_to_be_empty() -> None:
    assert explain({}, 0) == "no suitable node: the cluster has no nodes; hint: join one"


def test_the_node_set_counts_each_reservation_once_in_any_order() -> None:
    node_set = NodeSet()
    reservation = Reservation("w1", "s", 1, True, Demand(nano_cpus=1_000_000_000))
    node_set.observe_reservation("t", reservation)  # before its node is known
    node_set.observe_node("w1", GOOD)
    node_set.observe_reservation("t", reservation)
    assert (node_set.nodes["w1"].active_tasks, node_set.nodes["w1"].reserved_nano_cpus) == (1, 1_000_000_000)
    node_set.observe_node("w1", None)
    node_set.observe_node("w1", GOOD)
    assert node_set.nodes["w1"].count_tasks("s") == 1
    version = node_set.version
    node_set.observe_reservation("t", None)
    assert (node_set.nodes["w1"].active_tasks, node_set.nodes["w1"].reserved_nano_cpus) == (0, 0)
    assert node_set.version > version, "what waits may find room now"


def test_one_port_number_on_two_addresses_is_two_reservations() -> None:
    ports = tuple(
        PortConfig(
            target_port=80,
            published_port=8080,
            publish_mode=PublishMode.HOST,
            published_address=address,
        )
        for address in ("192.0.2.1", "127.0.0.1")
    )
    demand = demand_of(
        Revision(id="r", service_id="a", spec=ServiceSpec(endpoint=EndpointSpec(ports=ports))), None
    )
    assert demand.ports == ((Protocol.TCP, 8080, "192.0.2.1"), (Protocol.TCP, 8080, "127.0.0.1"))


@pytest.mark.parametrize(("asked", "room"), [("192.0.2.1", 0), ("", 0), ("127.0.0.1", 1), ("192.0.2.2", 1)])
def test_host_ports_conflict_on_the_same_address_or_on_all(asked: str, room: int) -> None:
    node_set = NodeSet()
    node_set.observe_node("w1", GOOD)
    demand = Demand(ports=((Protocol.TCP, 8080, "192.0.2.1"),))
    node_set.observe_reservation("t", Reservation("w1", "s", 1, True, demand))
    host = node_set.nodes["w1"]
    assert bool(host.port_holders((Protocol.TCP, 8080, asked))) is not bool(room)
    assert not host.port_holders((Protocol.UDP, 8080, asked))
    node_set.observe_reservation("t", None)
    assert not host.ports
