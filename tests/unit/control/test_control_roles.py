"""Which changes of a node's role are refused, and with which message."""

import pytest
from msgspec.structs import replace

from covey.errors import Conflict, FailedPrecondition
from covey.model.objects import Cluster, Node, NodeDescription, NodeStatus
from covey.model.specs import NodeSpec
from covey.model.states import NodeRole, NodeState
from manager.control.nodes import remove_node, update_node
from manager.group.roles.raft_group import GroupState, group_state
from manager.raft.entry import Member
from manager.store.draft import Draft
from manager.store.tables import Tables
from tests.fakes.fake_group import FakeGroup
from tests.support.planners.cluster_objects import change

M, W = NodeRole.MANAGER, NodeRole.WORKER
MEMBERS = tuple(Member(i, f"m{i}", f"192.0.2.{i}:2377") for i in (1, 2, 3))


def node(
    id: str, role: NodeRole = M, state: NodeState = NodeState.READY, wanted: NodeRole | None = None
) -> Node:
    return Node(
        id=id,
        spec=NodeSpec(role=role if wanted is None else wanted),
        role=role,
        description=NodeDescription(hostname=f"host-{id}"),
        status=NodeStatus(state=state),
    )


def cluster(*nodes: Node) -> Tables:
    tables = Tables()
    change(tables, *nodes)
    return tables


def ask(tables: Tables, id: str, role: NodeRole, group: GroupState | None) -> Draft:
    draft = Draft(tables)
    present = draft.get(Node, id)
    assert present is not None
    update_node(draft, id, present.meta.version, replace(present.spec, role=role), group)
    return draft


def three(*silent: int) -> GroupState:
    group = FakeGroup(MEMBERS[0], MEMBERS[1:])
    for id in silent:
        group.peers[id].silent_ticks = 100
    return group_state(group)


@pytest.fixture
def tables() -> Tables:
    return cluster(node("m1"), node("m2"), node("m3"), node("w", W))


def test_a_ready_node_is_promoted_and_a_manager_demoted(tables: Tables) -> None:
    for id, role in (("w", M), ("m1", W), ("m2", W)):
        draft = ask(tables, id, role, three())
        changed = draft.get(Node, id)
        assert changed is not None
        assert changed.spec.role is role
        assert changed.role is not role, "the fact follows once the group agrees"


@pytest.mark.parametrize("state", [NodeState.DOWN, NodeState.UNKNOWN, NodeState.DISCONNECTED])
def test_a_node_that_is_down_cannot_be_promoted(state: NodeState) -> None:
    tables = cluster(node("m1"), node("w", W, state))
    with pytest.raises(FailedPrecondition, match=rf"host-w is {state.name.lower()}.*start it"):
        ask(tables, "w", M, None)


def test_the_last_manager_cannot_be_demoted() -> None:
    tables = cluster(node("m1"), node("w", W))
    for group in (group_state(FakeGroup(MEMBERS[0])), None):
        with pytest.raises(FailedPrecondition, match=r"last manager.*covey node promote"):
            ask(tables, "m1", W, group)


def test_with_etcd_another_manager_must_be_ready() -> None:
    tables = cluster(node("m1"), node("m2", state=NodeState.DOWN))
    with pytest.raises(
        FailedPrecondition, match="host-m1 is the only ready manager; start one of the others first: host-m2"
    ):
        ask(tables, "m1", W, None)
    ask(tables, "m2", W, None)


def test_a_manager_that_is_being_demoted_does_not_count() -> None:
    tables = cluster(node("m1"), node("m2", wanted=W), node("m3", wanted=W))
    with pytest.raises(FailedPrecondition, match="last manager"):
        ask(tables, "m1", W, three())


def test_the_last_two_managers_cannot_be_demoted_at_once() -> None:
    tables = cluster(node("m1"), node("m2"))
    pair = group_state(FakeGroup(MEMBERS[0], MEMBERS[1:2]))
    first, second = ask(tables, "m1", W, pair), ask(tables, "m2", W, pair)
    tables.commit(first.transaction())
    with pytest.raises(Conflict):
        tables.commit(second.transaction())


def test_a_demotion_that_would_lose_quorum_names_the_missing_managers(tables: Tables) -> None:
    with pytest.raises(FailedPrecondition, match=r"only 1 of 2 .*: host-m3 \(192\.0\.2\.3:2377\)"):
        ask(tables, "m2", W, three(3))
    ask(tables, "m3", W, three(3))  # the one that does not answer may go: the rest is better off


def test_a_learner_does_not_count_as_another_manager() -> None:
    tables = cluster(node("m1"), node("m2"))
    group = FakeGroup(MEMBERS[0], (replace(MEMBERS[1], voter=False),))
    with pytest.raises(FailedPrecondition, match="have not caught up yet: host-m2"):
        ask(tables, "m1", W, group_state(group))
    ask(tables, "m2", W, group_state(group))


def test_a_manager_that_never_joined_can_be_demoted(tables: Tables) -> None:
    group = group_state(FakeGroup(MEMBERS[0], MEMBERS[1:2]))
    ask(tables, "m3", W, group)


def test_managers_are_removed_only_after_demotion() -> None:
    tables = cluster(
        node("m1"), node("m2", state=NodeState.DOWN), node("m3", wanted=W), node("p", W, wanted=M)
    )
    for id, remedy in (
        ("m2", "covey node demote host-m2"),
        ("m3", "being demoted"),
        ("p", "demote it first"),
    ):
        with pytest.raises(FailedPrecondition, match=remedy):
            remove_node(Draft(tables), id, force=True)


def test_a_node_with_an_older_release_is_not_promoted() -> None:
    old = node("w", W)
    new = replace(old, id="new", description=replace(old.description, feature_level=2))
    tables = cluster(old, new)
    change(tables, Cluster(id="c", feature_level=2))
    with pytest.raises(FailedPrecondition, match="host-w runs an older release"):
        ask(tables, "w", M, None)
    ask(tables, "new", M, None)
