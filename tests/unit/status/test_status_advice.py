"""What people are told about problems with the managers."""

import pytest
from msgspec.structs import replace

from covey.client.views import Reachability
from covey.model.objects import Node, NodeStatus
from covey.model.states import NodeState
from covey.problems.manager_facts import ClusterFacts, ManagerInfo
from manager.api.status.advice import notes_on_moved_manager
from tests.support.planners.problems import advise

YES, NO, UNKNOWN = Reachability.REACHABLE, Reachability.UNREACHABLE, Reachability.UNKNOWN


def manager(number: int, reachability: Reachability = YES, **fields: object) -> ManagerInfo:
    made = ManagerInfo(
        f"n{number}",
        f"m{number}",
        f"10.0.0.{number}:2377",
        number,
        leader=number == 1,
        voter=True,
        reachability=reachability,
    )
    return replace(made, **fields)


def facts(*managers: ManagerInfo, answered_by: str = "n1", store: str = "raft") -> ClusterFacts:
    return ClusterFacts(managers, answered_by, store)


@pytest.mark.parametrize("number", [1, 3, 5])
def test_there_is_no_advice_if_all_is_well(number: int) -> None:
    found = facts(*(manager(each) for each in range(1, number + 1)))
    assert advise(found) == ()
    assert found.has_quorum


def test_a_lost_majority_names_the_missing_managers_and_what_to_do() -> None:
    (sentence,) = advise(
        facts(
            manager(1, leader=False), manager(2, NO, silent_ms=40_300), manager(3, UNKNOWN), answered_by="n1"
        )
    )
    assert sentence.startswith(
        "2 of 3 managers do not answer: m2 (10.0.0.2:2377) for 40 s, m3 (10.0.0.3:2377)."
    )
    assert "Start one of them again" in sentence
    assert "`covey node set-address --manager-addr ADDRESS`" in sentence
    assert "`covey init --force-new-cluster` on this host, and never start the lost ones again" in sentence


def test_the_only_manager_names_its_address_if_no_node_finds_it() -> None:
    def notes(*states: NodeState) -> list[str]:
        nodes = [Node(id=f"n{number}", status=NodeStatus(state)) for number, state in enumerate(states, 1)]
        return list(notes_on_moved_manager(nodes, facts(manager(1))))

    assert "--manager-addr 10.0.0.1:2377` on each" in notes(NodeState.READY, NodeState.DOWN)[0]
    assert notes(NodeState.READY) == notes(NodeState.READY, NodeState.READY, NodeState.DOWN) == []


def test_of_five_two_must_come_back() -> None:
    found = facts(manager(1, leader=False), *(manager(each, NO) for each in (2, 3, 4, 5)))
    assert "4 of 5" in advise(found)[0]
    assert "Start two of them again" in advise(found)[0]


def test_of_two_managers_one_is_no_majority() -> None:
    found = facts(manager(1, leader=False), manager(2, NO))
    assert not found.has_quorum
    assert "1 of 2 managers does not answer" in advise(found)[0]
    assert len(advise(found)) == 1, "no role can change now"
    assert "2 managers tolerate the loss of none" in advise(facts(manager(1, leader=True), manager(2)))[0]


@pytest.mark.parametrize(
    ("total", "missing", "left"),
    [
        (3, 1, "the cluster cannot lose another one"),
        (5, 1, "the cluster can lose one more"),
        (5, 2, "the cluster cannot lose another one"),
    ],
)
def test_missing_managers_are_named_even_with_a_majority(total: int, missing: int, left: str) -> None:
    found = facts(*(manager(each, NO if each > total - missing else YES) for each in range(1, total + 1)))
    assert found.has_quorum
    (sentence,) = advise(found)
    assert left in sentence
    assert "covey node demote" in sentence


def test_an_election_is_reported() -> None:
    found = facts(*(manager(each, leader=False) for each in (1, 2, 3)))
    (sentence,) = advise(found)
    assert "electing a leader" in sentence


def test_an_even_number_of_managers_is_advised_against() -> None:
    found = facts(*(manager(each) for each in (1, 2, 3, 4)))
    assert advise(found) == (
        "4 managers tolerate the loss of 1, no more than 3 would; promote or demote a node to get an odd number",
    )
    leaving = facts(*(manager(each, departs=each == 4) for each in (1, 2, 3, 4)))
    assert advise(leaving) == ("m4 (10.0.0.4:2377) is being demoted",)


def test_managers_without_a_vote_are_named() -> None:
    learner = manager(3, voter=False, behind_entries=1234)
    waiting = ManagerInfo("n4", "m4")
    said = advise(facts(manager(1), manager(2), learner, waiting))
    assert any("m3 (10.0.0.3:2377) is catching up, 1234 entries behind," in sentence for sentence in said)
    assert any("m4 has not joined the other managers yet" in sentence for sentence in said)


def test_a_manager_outside_the_group_says_so() -> None:
    assert any(
        "not a member of the Raft group" in each for each in advise(facts(manager(1), answered_by="n9"))
    )
    assert "has not joined the other managers yet" in advise(facts(answered_by="n9"))[0]


def test_a_manager_that_cannot_join_only_says_why() -> None:
    said = advise(replace(facts(answered_by="n9"), join_error="192.0.2.1:2377: node m9 is a worker"))
    assert len(said) == 1
    assert "could not join the others yet, and keeps trying: 192.0.2.1:2377: node m9 is a worker" in said[0]


def test_with_etcd_only_the_leader_counts() -> None:
    assert advise(facts(manager(1), manager(2, UNKNOWN), store="etcd")) == ()
    leaderless = facts(manager(1, leader=False), store="etcd")
    assert not leaderless.has_quorum
    assert "electing a leader" in advise(leaderless)[0]
    full = "etcd at 192.0.2.5:2379 says: database space exceeded"
    assert advise(replace(leaderless, problem=full)) == (f"the cluster has no leader: {full}",)
