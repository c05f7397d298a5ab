"""Who gets a certificate without having a valid one."""

import time
from pathlib import Path
from random import Random

import pytest
from msgspec.structs import replace

from covey.errors import FailedPrecondition, Unauthenticated
from covey.identity import NodeIdentity, new_key, node_identity, read_certificate
from covey.model.objects import Node, NodeStatus
from covey.model.states import Availability, NodeRole, NodeState
from covey.wording.nodes import expired_warnings
from manager.ca.admission import check_clock, join_token, readmit, record_expiry
from manager.ca.own_certificate import OwnCertificate, sign_own
from manager.store.draft import Draft
from manager.store.tables import Tables
from node.new_cluster import cluster_spec, create_cluster
from tests.support.hosts.pki import HOUR_NS

DAY_NS = 24 * HOUR_NS
FOUNDED_NS = time.time_ns() - 100 * DAY_NS
MADE = create_cluster(cluster_spec((), 0, 0), new_key(), "m1", Availability.ACTIVE, Random(1), FOUNDED_NS)
CLUSTER, MANAGER, EXPIRED = MADE.bootstrap.cluster, MADE.bootstrap.node, MADE.identity
WORKER = Node(id="w" * 25)
TOKENS = {role: str(join_token(CLUSTER, role)) for role in NodeRole}


def state(*nodes: Node) -> Draft:
    draft = Draft(Tables())
    draft.put(CLUSTER)
    for node in nodes:
        draft.put(node)
    return draft


def checked(folder: Path, view: Draft, own: NodeIdentity) -> NodeIdentity:
    def load() -> NodeIdentity:
        found = node_identity.load(folder)
        assert found is not None
        return found

    node_identity.save(folder, own)
    OwnCertificate(view, folder, load).check()
    return load()


def test_a_manager_replaces_only_a_certificate_that_is_not_valid(tmp_path: Path) -> None:
    view = state(MANAGER)
    future = sign_own(view, EXPIRED, time.time_ns() + 75 * DAY_NS)
    for own, why in ((EXPIRED, "expired on 20"), (future, "check the clock")):
        assert why in own.problem(time.time_ns())
        renewed = checked(tmp_path, view, own)
        assert (renewed.problem(time.time_ns()), renewed.identity) == ("", own.identity)
        assert checked(tmp_path, view, renewed) == renewed


@pytest.mark.parametrize("nodes", [(), (replace(MANAGER, role=NodeRole.WORKER),)], ids=["removed", "demoted"])
def test_a_former_manager_signs_nothing(
    nodes: tuple[Node, ...], tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    assert checked(tmp_path, state(*nodes), EXPIRED) == EXPIRED
    assert "which expired on 20" in caplog.text


def test_a_clock_before_the_root_signs_nothing() -> None:
    with pytest.raises(FailedPrecondition, match=r"root certificate is not valid before .*check the clock"):
        sign_own(state(MANAGER), EXPIRED, FOUNDED_NS - 11 * 365 * DAY_NS)


def test_a_cluster_that_was_created_with_a_clock_far_ahead_gets_valid_certificates() -> None:
    now_ns = FOUNDED_NS - 75 * DAY_NS
    assert not sign_own(state(MANAGER), EXPIRED, now_ns).problem(now_ns)


@pytest.mark.parametrize("token", NodeRole)
def test_a_worker_stays_a_worker_with_either_token(token: NodeRole) -> None:
    _, identity = readmit(state(WORKER), TOKENS[token], WORKER.id, WORKER.id)
    assert (identity.node_id, identity.role) == (WORKER.id, NodeRole.WORKER)


def test_a_manager_needs_the_managers_token() -> None:
    with pytest.raises(Unauthenticated, match="join-token manager"):
        readmit(state(MANAGER), TOKENS[NodeRole.WORKER], MANAGER.id, MANAGER.id)
    assert readmit(state(MANAGER), TOKENS[NodeRole.MANAGER], MANAGER.id, MANAGER.id)[1] == EXPIRED.identity


def test_a_removed_node_is_told_the_remedy() -> None:
    with pytest.raises(FailedPrecondition, match=r"was removed .*covey leave --force"):
        readmit(state(), TOKENS[NodeRole.WORKER], WORKER.id, WORKER.id)


def test_the_end_of_a_certificate_is_stored() -> None:
    draft = state(MANAGER)
    record_expiry(draft, read_certificate(EXPIRED.certificate_pem))
    assert [node.certificate_expires_at_ns for node in draft.all(Node)] == [EXPIRED.not_after_ns]


def test_only_workers_that_cannot_return_are_named() -> None:
    down = replace(WORKER, status=NodeStatus(NodeState.DOWN), certificate_expires_at_ns=DAY_NS)
    others = [
        replace(down, role=NodeRole.MANAGER),
        replace(down, status=NodeStatus(NodeState.READY)),
        replace(down, certificate_expires_at_ns=0),
        replace(down, certificate_expires_at_ns=3 * DAY_NS),
    ]
    assert not expired_warnings(others, 2 * DAY_NS)
    (warning,) = expired_warnings([down, *others], 2 * DAY_NS)
    assert "expired on 1970-01-02" in warning
    assert "covey join-token worker" in warning


def test_workers_with_a_certificate_from_the_future_are_named() -> None:
    down = replace(WORKER, status=NodeStatus(NodeState.DOWN), certificate_begins_at_ns=3 * DAY_NS)
    assert not expired_warnings([replace(down, status=NodeStatus(NodeState.READY))], DAY_NS)
    assert not expired_warnings([down], 4 * DAY_NS)
    (warning,) = expired_warnings([down], DAY_NS)
    assert "not valid before 1970-01-04" in warning
    assert "covey join-token worker" in warning


def test_both_clocks_are_named() -> None:
    noon_ns = 12 * HOUR_NS
    with pytest.raises(
        FailedPrecondition, match=r"host says 1970-01-01 09:00 UTC.* says 1970-01-01 12:00 UTC"
    ):
        check_clock(CLUSTER, noon_ns - 3 * HOUR_NS, noon_ns)
    for usable_ns in (0, noon_ns - HOUR_NS // 2, noon_ns + 3 * HOUR_NS):
        check_clock(CLUSTER, usable_ns, noon_ns)
