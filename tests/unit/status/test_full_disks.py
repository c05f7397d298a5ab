"""What managers refuse and say while their disks are full, and that a silent program still has a reason."""

import pytest

from covey.client.views import Reachability
from covey.errors import ResourceExhausted
from covey.io.process import ProcessResult
from covey.model.nodes.conditions import LOG_DISK_FULL
from covey.model.objects import Node, NodeCondition, NodeDescription, NodeStatus
from covey.model.states import NodeState
from covey.problems.manager_facts import ClusterFacts, ManagerInfo
from manager.api.status.log_room import require_room
from manager.raft.entry import Member, RaftMembership
from manager.store.tables import Tables
from tests.support.planners.cluster_objects import change
from tests.support.planners.problems import advise


@pytest.mark.parametrize(
    ("managers", "full", "refused"), [(1, 0, False), (1, 1, True), (2, 1, True), (3, 1, False), (3, 2, True)]
)
def test_creating_needs_a_majority_with_room(managers: int, full: int, refused: bool) -> None:
    tables, condition = Tables(), NodeCondition(LOG_DISK_FULL, "no space", "free some")
    for number in range(managers):
        description = NodeDescription(f"m{number}", conditions=(condition,) * (number < full))
        change(tables, Node(f"n{number}", description=description, status=NodeStatus(NodeState.READY)))
    members = RaftMembership(tuple(Member(n + 1, f"n{n}", voter=True) for n in range(managers)))
    if refused:
        with pytest.raises(ResourceExhausted, match="m0: no space; free some"):
            require_room(tables, members)
    else:
        require_room(tables, members)


def test_a_manager_that_cannot_write_is_not_electing() -> None:
    alone = (ManagerInfo("n1", raft_id=1, voter=True, reachability=Reachability.REACHABLE),)
    (said,) = advise(ClusterFacts(alone, "n1", write_error="no space left"))
    assert said.startswith("this manager cannot write its log: no space left. Containers keep running")


def test_a_program_that_fails_in_silence_has_a_reason() -> None:
    assert ProcessResult(-9, b"", b"\n").reason == "it was killed by signal 9 without a message"
    assert ProcessResult(1, b"", b"no\n").reason == "no"
