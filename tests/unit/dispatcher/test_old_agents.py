"""An agent that is too old gets no session, but its node is not down: its containers still run."""

from msgspec.structs import replace

from covey import limits
from covey.feature_level import OLDEST_LEVEL
from covey.model.objects import ClusterVersion, Node, NodeDescription
from covey.model.states import NodeState
from covey.problems.old_hosts import refused_nodes
from covey.statemachine import Tick
from covey.supported_releases import release_of
from manager.dispatcher.events import Effect, EndSession, Registered, StartSession, WriteNode
from manager.dispatcher.node_writes import write_node
from manager.dispatcher.sessions import Sessions
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from tests.support.planners.cluster_objects import change, two_nodes_one_service
from tests.support.planners.problems import texts_of

LAST = NodeDescription(hostname="host1", engine_version="0.8.0", feature_level=OLDEST_LEVEL)
OLD = replace(LAST, feature_level=OLDEST_LEVEL - 1)


def register(sessions: Sessions, description: NodeDescription) -> list[Effect]:
    return list(sessions.step(Registered("s", "n1", "192.0.2.9", description, ClusterVersion())))


def after_refusal() -> Draft:
    tables = two_nodes_one_service()
    change(tables, replace(get_cluster(tables), feature_level=OLDEST_LEVEL))
    draft = Draft(tables)
    written, ended = register(Sessions(draft), OLD)
    assert isinstance(written, WriteNode)
    assert isinstance(ended, EndSession)
    assert ended.reason.startswith(written.message)
    assert "upgrade that host" in ended.reason
    write_node(draft, written)
    return draft


def states_after_a_minute(sessions: Sessions, *, keeps_asking: bool) -> set[NodeState]:
    effects = list[Effect]()
    for now_ms in range(0, 60_000, limits.heartbeat_period_ms):
        effects += sessions.step(Tick(now_ms))
        if keeps_asking and not now_ms % (5 * limits.heartbeat_period_ms):
            effects += register(sessions, OLD)
    return {each.state for each in effects if isinstance(each, WriteNode) and each.node_id == "n1"}


def test_the_status_names_the_host_and_its_release_and_the_description_stays() -> None:
    draft = after_refusal()
    node, before = draft.get(Node, "n1"), draft.base.get(Node, "n1")
    assert node is not None
    assert before is not None
    assert (node.status.state, node.description) == (NodeState.UNKNOWN, before.description)
    (text,) = texts_of(refused_nodes, draft)
    assert f"host1 runs Covey {release_of(OLD.feature_level)}" in text
    assert "covey cluster upgrade --together" in text


def test_it_is_down_only_once_it_stops_asking_also_under_the_next_leader() -> None:
    assert states_after_a_minute(Sessions(after_refusal()), keeps_asking=True) == {NodeState.UNKNOWN}
    assert states_after_a_minute(Sessions(after_refusal()), keeps_asking=False) == {NodeState.DOWN}


def test_an_agent_of_the_last_release_ends_the_refusal() -> None:
    draft = after_refusal()
    written, started, *_ = register(Sessions(draft), LAST)
    assert isinstance(written, WriteNode)
    assert isinstance(started, StartSession)
    write_node(draft, written)
    assert not texts_of(refused_nodes, draft)


def test_it_is_down_once_its_host_has_booted() -> None:
    tables = two_nodes_one_service()
    node = tables.get(Node, "n1")
    change(tables, replace(node, description=replace(node.description, boot_id="first")))
    writes = [register(Sessions(tables), replace(OLD, boot_id=each))[0] for each in ("first", "second")]
    assert [each.state for each in writes] == [NodeState.UNKNOWN, NodeState.DOWN]
    assert "keep running" not in writes[1].message
