"""The scheduler, with its caches, chooses the same nodes as the reference implementation in `plain_placement.py`."""

import itertools
from collections import Counter

from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from covey.model.objects import Node, NodeDescription, NodeStatus, Revision, Service
from covey.model.specs import (
    EndpointSpec,
    GenericResource,
    NodeSpec,
    Placement,
    Platform,
    PortConfig,
    ResourceRequirements,
    Resources,
    ServiceSpec,
    SpreadPreference,
    TaskSpec,
)
from covey.model.states import Availability, NodeState, PublishMode
from manager.scheduler.demand import Reservation
from manager.scheduler.node_set import NodeSet
from manager.scheduler.placement import Placer, reject
from manager.scheduler.task_group import TaskGroup, read_group
from manager.store.draft import Draft
from manager.store.tables import Tables
from tests.support.planners import plain_placement

NUMBERS = itertools.count()
IDS = tuple(f"n{number}" for number in range(7))

nodes = st.builds(
    Node,
    id=st.sampled_from(IDS),
    spec=st.builds(
        NodeSpec,
        availability=st.sampled_from((Availability.ACTIVE, Availability.ACTIVE, Availability.PAUSE)),
        labels=st.fixed_dictionaries(
            {}, optional={"zone": st.sampled_from("xyz"), "rack": st.sampled_from("12")}
        ),
    ),
    description=st.builds(
        NodeDescription,
        platform=st.sampled_from((Platform("linux", "amd64"), Platform("linux", "arm64"))),
        resources=st.builds(
            Resources,
            nano_cpus=st.integers(0, 6),
            memory_bytes=st.integers(0, 6),
            generic=st.sampled_from(((), (GenericResource("gpu", count=2),))),
        ),
    ),
    status=st.builds(NodeStatus, state=st.sampled_from((NodeState.READY, NodeState.READY, NodeState.DOWN))),
)
HOST_PORT = PortConfig(target_port=80, published_port=80, publish_mode=PublishMode.HOST)
specs = st.builds(
    ServiceSpec,
    name=st.just("web"),
    task=st.builds(
        TaskSpec,
        placement=st.builds(
            Placement,
            constraints=st.sampled_from(((), (), ("node.labels.zone==x",), ("node.labels.rack!=1",))),
            preferences=st.sampled_from(
                (
                    (),
                    (),
                    (SpreadPreference("node.labels.zone"),),
                    (SpreadPreference("node.labels.zone"), SpreadPreference("node.labels.rack")),
                )
            ),
            platforms=st.sampled_from(((), (Platform("linux", "amd64"),))),
            max_replicas_per_node=st.sampled_from((0, 0, 2)),
        ),
        resources=st.builds(
            ResourceRequirements,
            reservations=st.builds(
                Resources,
                nano_cpus=st.integers(0, 2),
                memory_bytes=st.integers(0, 2),
                generic=st.sampled_from(((), (), (GenericResource("gpu", count=1),))),
            ),
        ),
    ),
    endpoint=st.builds(EndpointSpec, ports=st.sampled_from(((), (), (HOST_PORT,)))),
)
# A step changes or removes a node, or ends some tasks and then places new ones of one of two services.
STEPS = st.lists(
    st.one_of(
        nodes,
        st.sampled_from(IDS),
        st.tuples(st.sampled_from("ab"), st.integers(1, 30), st.lists(st.integers(0, 30), max_size=4)),
    ),
    min_size=1,
    max_size=12,
)
LAST_FAILURES = st.dictionaries(st.sampled_from(IDS), st.integers(0, 3))


def group_of(name: str, spec: ServiceSpec) -> TaskGroup:
    draft = Draft(Tables())
    draft.put(Service(id=name, name=name, revision_id=name))
    draft.put(Revision(id=name, service_id=name, spec=replace(spec, name=name)))
    group = read_group(draft, (name, name))
    assert group is not None
    return group


@given(st.lists(nodes, min_size=1, max_size=7), specs, specs, STEPS, LAST_FAILURES)
def test_nodes_are_chosen_as_by_the_plain_implementation(
    first: list[Node], a: ServiceSpec, b: ServiceSpec, steps: list[object], failed_ms: dict[str, int]
) -> None:
    groups = {"a": group_of("a", a), "b": group_of("b", b)}
    groups["a"].last_failure_ms = failed_ms
    node_set = NodeSet()
    placer = Placer(node_set)
    held: dict[str, Reservation] = {}
    for step in (*first, *steps):
        match step:
            case Node(id=id):
                node_set.observe_node(id, step)
            case str(id):
                node_set.observe_node(id, None)
            case (str(name), int(amount), list(ended)):
                for number in ended:
                    if held:
                        id = sorted(held)[number % len(held)]
                        del held[id]
                        node_set.observe_reservation(id, None)
                replaced = Counter(
                    each.node_id for each in list(held.values())[: len(ended)] if each.service_id == name
                )
                check(groups[name], node_set, placer, amount, replaced, held)


def check(
    group: TaskGroup,
    node_set: NodeSet,
    placer: Placer,
    amount: int,
    replaced: Counter[str],
    held: dict[str, Reservation],
) -> None:
    """Place tasks, compare with the reference implementation, and reserve their resources."""
    infos = node_set.sorted()
    expected = plain_placement.choose(group, infos, amount, replaced)
    found = placer.place(group, amount, replaced)
    assert [info.node.id for info in found.nodes] == expected
    ruled_out = {info for rejected in reject(group, infos).values() for info in rejected}
    assert found.feasible == len(infos) - len(ruled_out)
    for info in found.nodes:
        generic = info.pick_generic(group.demand.generic)
        reservation = Reservation(info.node.id, group.service.id, 0, True, group.demand, generic)
        held[id := f"t{next(NUMBERS)}"] = reservation
        node_set.observe_reservation(id, reservation)


def test_a_replaced_task_of_a_node_that_is_gone_changes_nothing() -> None:
    node_set = NodeSet()
    for id, zone in (("n1", "x"), ("n2", "x"), ("n3", "y")):
        spec = NodeSpec(availability=Availability.ACTIVE, labels={"zone": zone})
        node_set.observe_node(id, Node(id=id, spec=spec, status=NodeStatus(state=NodeState.READY)))
    placement = Placement(preferences=(SpreadPreference("node.labels.zone"),))
    group = group_of("a", ServiceSpec(name="a", task=TaskSpec(placement=placement)))
    placer = Placer(node_set)
    assert placer.place(group, 4, {"gone": 3}) == placer.place(group, 4)
