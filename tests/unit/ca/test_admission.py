from random import Random

import pytest
from msgspec.structs import replace

from covey.errors import AlreadyExists, FailedPrecondition, InvalidArgument, NotFound, Unauthenticated
from covey.feature_level import FEATURE_LEVEL, OLDEST_LEVEL
from covey.identity import Identity, make_token
from covey.ids import new_id
from covey.model.objects import Cluster, JoinSecrets, Node, RootCa
from covey.model.specs import ClusterSpec
from covey.model.states import Availability, NodeRole
from manager.ca.admission import admit, join_token, next_identity, role_of_token, rotate_token
from manager.control.clusters import update_cluster
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.tables import Tables
from tests.support.planners.cluster_objects import change

CLUSTER = Cluster(
    id="c" * 25,
    feature_level=FEATURE_LEVEL,
    root_ca=RootCa(digest="d" * 50),
    join_secrets=JoinSecrets(worker="w" * 25, manager="m" * 25),
)
WORKER_TOKEN = str(join_token(CLUSTER, NodeRole.WORKER))
NODE = "n" * 25


def a_draft() -> Draft:
    draft = Draft(Tables())
    draft.put(CLUSTER)
    return draft


def test_a_token_gives_its_role() -> None:
    for role in NodeRole:
        assert role_of_token(CLUSTER, str(join_token(CLUSTER, role))) is role


def test_a_token_of_another_cluster_is_refused_even_with_the_right_secret() -> None:
    with pytest.raises(Unauthenticated, match="a different cluster"):
        role_of_token(CLUSTER, str(make_token("e" * 50, "w" * 25)))


def test_a_rotated_token_is_refused_and_the_other_role_keeps_its_own() -> None:
    rotated = rotate_token(CLUSTER, NodeRole.WORKER, Random(1))
    with pytest.raises(Unauthenticated, match="replaced") as caught:
        role_of_token(rotated, WORKER_TOKEN)
    assert "w" * 25 not in str(caught.value)
    assert role_of_token(rotated, str(join_token(rotated, NodeRole.WORKER))) is NodeRole.WORKER
    assert role_of_token(rotated, str(join_token(CLUSTER, NodeRole.MANAGER))) is NodeRole.MANAGER


def test_a_host_with_a_token_becomes_a_node() -> None:
    draft = a_draft()
    cluster, identity = admit(draft, WORKER_TOKEN, NODE, "w1", Availability.DRAIN)
    assert identity == Identity(NODE, cluster.id, NodeRole.WORKER)
    node = draft.get(Node, NODE)
    assert node is not None
    assert (node.description.hostname, node.spec.availability) == ("w1", Availability.DRAIN)
    assert node.role is node.spec.role is NodeRole.WORKER


def test_new_workers_are_denied_routes_until_the_cluster_allows_them_again() -> None:
    tables = Tables()
    change(tables, CLUSTER)

    def joins_denied(id: str, role: NodeRole, setting: bool | None) -> bool | None:
        draft = Draft(tables)
        update_cluster(draft, get_cluster(draft).meta.version, ClusterSpec(new_node_routes_denied=setting))
        admit(draft, str(join_token(CLUSTER, role)), id * 25, "host", Availability.ACTIVE)
        tables.commit(draft.transaction(), 0)
        (node,) = (each for each in tables.all(Node) if each.id == id * 25)
        return node.spec.routes_denied

    assert not joins_denied("a", NodeRole.WORKER, None)
    assert joins_denied("b", NodeRole.WORKER, True)
    assert joins_denied("c", NodeRole.WORKER, None), "a client that does not know the setting keeps it"
    assert not joins_denied("d", NodeRole.MANAGER, None)
    assert not joins_denied("e", NodeRole.WORKER, False)
    assert joins_denied("b", NodeRole.WORKER, None), "asking again lifts nothing"


def test_asking_again_changes_nothing() -> None:
    draft = a_draft()
    first = admit(draft, WORKER_TOKEN, NODE, "w1", Availability.ACTIVE)
    node = draft.get(Node, NODE)
    assert admit(draft, WORKER_TOKEN, NODE, "w1", Availability.DRAIN) == first
    assert draft.get(Node, NODE) == node


def test_a_worker_token_does_not_demote_a_manager() -> None:
    draft = a_draft()
    draft.put(Node(id=NODE, role=NodeRole.MANAGER))
    with pytest.raises(AlreadyExists, match="manager"):
        admit(draft, WORKER_TOKEN, NODE, "w1", Availability.ACTIVE)


def test_a_manager_token_makes_a_manager_at_once() -> None:
    draft = a_draft()
    token = str(join_token(CLUSTER, NodeRole.MANAGER))
    first = admit(draft, token, NODE, "m2", Availability.DRAIN)
    assert first == (CLUSTER, Identity(NODE, CLUSTER.id, NodeRole.MANAGER))
    node = draft.get(Node, NODE)
    assert node is not None
    assert (node.role, node.spec.role) == (NodeRole.MANAGER, NodeRole.MANAGER)
    assert admit(draft, token, NODE, "m2", Availability.ACTIVE) == first
    with pytest.raises(AlreadyExists, match="as a manager"):
        admit(draft, WORKER_TOKEN, NODE, "m2", Availability.ACTIVE)


@pytest.mark.parametrize("hostname", ["", "a\nb", "x" * 300])
def test_a_node_name_is_bounded_and_printable(hostname: str) -> None:
    with pytest.raises(InvalidArgument, match="node name"):
        admit(a_draft(), WORKER_TOKEN, NODE, hostname, Availability.ACTIVE)


def test_without_a_cluster_nobody_joins() -> None:
    with pytest.raises(FailedPrecondition, match="not received the cluster's state yet"):
        admit(Draft(Tables()), WORKER_TOKEN, NODE, "w1", Availability.ACTIVE)


def test_a_renewed_certificate_has_the_current_role() -> None:
    draft = a_draft()
    admit(draft, WORKER_TOKEN, NODE, "w1", Availability.ACTIVE)
    assert next_identity(draft, NODE)[1] == Identity(NODE, CLUSTER.id, NodeRole.WORKER)
    node = draft.get(Node, NODE)
    assert node is not None
    draft.put(replace(node, role=NodeRole.MANAGER))
    assert next_identity(draft, NODE)[1].role is NodeRole.MANAGER
    with pytest.raises(NotFound, match="removed"):
        next_identity(draft, new_id(Random(2)))


def test_a_manager_that_could_not_read_the_state_is_refused() -> None:
    draft = a_draft()
    draft.put(replace(CLUSTER, feature_level=FEATURE_LEVEL))
    token = str(join_token(CLUSTER, NodeRole.MANAGER))
    with pytest.raises(FailedPrecondition, match="m2 runs an older release"):
        admit(draft, token, NODE, "m2", Availability.ACTIVE, OLDEST_LEVEL)
    admit(draft, WORKER_TOKEN, NODE, "w1", Availability.ACTIVE, OLDEST_LEVEL)


@pytest.mark.parametrize("role", list(NodeRole))
def test_a_host_that_is_too_old_is_refused(role: NodeRole) -> None:
    draft = a_draft()
    with pytest.raises(FailedPrecondition, match=r"h2 runs Covey 0\.7\.0, .*upgrade that host"):
        admit(draft, str(join_token(CLUSTER, role)), NODE, "h2", Availability.ACTIVE, 7)
    assert draft.get(Node, NODE) is None
