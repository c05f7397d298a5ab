"""The steps of a rotation of the root, what is refused, and what people and Docker's clients are shown."""

import time
from random import Random

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID
from msgspec.structs import replace

from covey import docker_json
from covey.errors import FailedPrecondition, InvalidArgument
from covey.feature_level import FEATURE_LEVEL
from covey.identity import new_key
from covey.model.cluster.root_rotation import (
    RotationPhase,
    phase_of,
    progress_text,
    trusted_roots,
    wanted_trust,
)
from covey.model.objects import (
    ClientCertificate,
    Cluster,
    Node,
    NodeDescription,
    NodeStatus,
    NodeTrust,
    RootCa,
)
from covey.model.states import Availability, NodeRole, NodeState
from manager.api.status.advice import notes_on_root
from manager.ca.admission import join_token
from manager.ca.rotation import advance_rotation, begin_rotation, choose_root, require_lasting_root
from manager.control.visible import visible
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.tables import Tables
from node.new_cluster import cluster_spec, create_cluster
from tests.support.hosts.pki import HOUR_NS, own_root

NODES = ("m1", "w1", "w2")


class Rotating:
    """A cluster of three nodes that report what a test tells them to."""

    def __init__(self) -> None:
        self.rng = Random(1)
        made = create_cluster(
            cluster_spec((), 0, 0), new_key(), "m1", Availability.ACTIVE, self.rng, time.time_ns()
        )
        self.first = made.bootstrap.cluster
        self.draft = Draft(Tables())
        self.draft.put(self.first)
        for name in NODES:
            about = NodeDescription(hostname=name, feature_level=FEATURE_LEVEL)
            self.draft.put(Node(id=name, description=about, status=NodeStatus(NodeState.READY)))

    @property
    def cluster(self) -> Cluster:
        return get_cluster(self.draft)

    def node(self, name: str) -> Node:
        node = self.draft.get(Node, name)
        assert node is not None
        return node

    def begin(self, certificate: str = "", key: str = "", *, revoke_clients: bool = False) -> RootCa:
        root = choose_root(self.cluster, certificate, key, time.time_ns())
        begin_rotation(self.draft, root, self.rng, time.time_ns(), revoke_clients=revoke_clients)
        return root

    def report(self, name: str, trust: NodeTrust) -> None:
        node = self.node(name)
        self.draft.put(replace(node, description=replace(node.description, trust=trust)))

    def step(self, names: tuple[str, ...] = NODES) -> None:
        for name in names:
            self.report(name, wanted_trust(self.cluster))
        advance_rotation(self.draft, self.rng)

    def finish(self) -> None:
        for _ in RotationPhase:
            self.step()
        assert phase_of(self.cluster) is None


def test_a_rotation_trusts_then_signs_then_drops_and_changes_both_tokens() -> None:
    world = Rotating()
    old, new = world.first.root_ca, world.begin()
    for trusted in ((old, new), (new, old), (new,)):
        assert world.cluster.root_rotation.in_progress
        assert trusted_roots(world.cluster) == trusted
        world.step()
    assert phase_of(world.cluster) is None
    assert old.key_pem.splitlines()[2] not in repr(world.cluster)
    for role in NodeRole:
        before, after = join_token(world.first, role), join_token(world.cluster, role)
        assert (after.digest, after.secret == before.secret) == (new.digest, False)


@pytest.mark.parametrize("phase", RotationPhase)
def test_a_node_that_is_down_is_named_and_blocks_each_step_until_it_is_removed(phase: RotationPhase) -> None:
    world = Rotating()
    world.begin()
    for _ in range(phase - 1):
        world.step()
    world.draft.put(replace(world.node("w2"), status=NodeStatus(NodeState.DOWN)))
    world.step(NODES[:2])
    assert phase_of(world.cluster) is phase
    (note,) = notes_on_root(world.draft, time.time_ns())
    assert f"step {phase.value} of 3: 2 of 3 nodes" in note
    assert (
        "waiting for w2 (down): start it, or run `covey node recover w2` for the data, and then `covey node rm w2`"
        in note
    )
    world.draft.delete(Node, "w2")
    world.step(())
    assert phase_of(world.cluster) is not phase


@pytest.mark.parametrize("steps", range(3))
def test_another_rotation_supersedes_the_one_in_progress(steps: int) -> None:
    world = Rotating()
    world.begin()
    for _ in range(steps):
        world.step()
    last = world.begin()
    world.finish()
    assert trusted_roots(world.cluster) == (last,)


def test_the_current_root_cancels_a_rotation_at_once_and_the_tokens_stay() -> None:
    world = Rotating()
    world.begin()
    world.step(NODES[:2])
    world.begin(world.first.root_ca.certificate_pem)
    assert progress_text(world.cluster, list(world.draft.all(Node))) == ""
    assert wanted_trust(world.cluster).roots == (world.first.root_ca.digest,)
    assert world.cluster.join_secrets == world.first.join_secrets


def test_the_old_root_can_be_taken_back_without_its_key_while_nodes_renew() -> None:
    world = Rotating()
    new = world.begin()
    world.step()
    world.begin(world.first.root_ca.certificate_pem)
    assert trusted_roots(world.cluster) == (new, world.first.root_ca)
    world.finish()
    assert trusted_roots(world.cluster) == (world.first.root_ca,)


def test_reports_of_a_cancelled_rotation_do_not_count_for_the_next_one_to_the_same_root() -> None:
    world, own = Rotating(), own_root()
    world.begin(*own)
    for name in NODES:
        world.report(name, wanted_trust(world.cluster))
    before = world.cluster
    world.begin(*own)
    assert world.cluster == before, "a repeated request changes nothing"
    world.begin(world.first.root_ca.certificate_pem)
    world.begin(*own)
    assert advance_rotation(world.draft, world.rng) is None


@pytest.mark.parametrize("seed", range(10))
def test_all_nodes_trust_all_certificates_whenever_they_renew_and_report(seed: int) -> None:
    world, rng = Rotating(), Random(seed)
    has = dict.fromkeys(NODES, NodeTrust("", (world.first.root_ca.digest,)))
    unreported = {name: list[NodeTrust]() for name in NODES}
    world.begin()
    for _ in range(300):
        name, chance = rng.choice(NODES), rng.random()
        if chance < 0.04:
            world.begin(rng.choice(["", *(root.certificate_pem for root in trusted_roots(world.cluster))]))
        elif chance < 0.4 and has[name] != wanted_trust(world.cluster):
            has[name] = wanted_trust(world.cluster)
            unreported[name].append(has[name])
        elif unreported[name]:
            world.report(name, unreported[name].pop(0))
        world.step(())
        assert all(one.roots[0] in other.roots for one in has.values() for other in has.values())
    assert world.cluster.root_ca != world.first.root_ca


def test_client_certificates_are_named_beforehand_and_end_when_the_new_root_signs() -> None:
    world = Rotating()
    people = (ClientCertificate("anna", expires_at_ns=time.time_ns() + HOUR_NS), ClientCertificate("expired"))
    world.draft.put(replace(world.cluster, client_certificates=people))
    with pytest.raises(FailedPrecondition, match=r"--revoke-clients.*client-certificate NAME.*: anna$"):
        world.begin()
    new = world.begin(revoke_clients=True)
    assert world.cluster.client_certificates == people
    with pytest.raises(FailedPrecondition, match="being rotated"):
        require_lasting_root(world.draft, world.first.root_ca)
    world.step()
    assert world.cluster.client_certificates == ()
    require_lasting_root(world.draft, new)


def test_no_key_of_any_root_is_shown() -> None:
    world = Rotating()
    world.begin()
    world.step()
    world.begin()
    shown = visible(world.cluster).SerializeToString()
    assert (shown.count(b"BEGIN CERTIFICATE"), shown.count(b"PRIVATE KEY")) == (3, 0)


def test_dockers_clients_see_each_node_get_the_issuer_and_then_the_trust_root() -> None:
    world = Rotating()
    world.begin()
    seen = list[tuple[bool, int, int]]()
    for _ in range(4):
        world.report("m1", wanted_trust(world.cluster))
        swarm = docker_json.swarm(world.cluster)
        nodes = [
            docker_json.node(world.node(name), None, world.cluster).Description.TLSInfo for name in NODES
        ]
        issued = sum(each.CertIssuerPublicKey == swarm.TLSInfo.CertIssuerPublicKey for each in nodes)
        seen.append((swarm.RootRotationInProgress, issued, nodes.count(swarm.TLSInfo)))
        world.step()
    assert seen == [(True, 0, 0), (True, 1, 0), (True, 3, 1), (False, 3, 3)]


def test_the_status_says_when_the_root_expires_soon() -> None:
    world = Rotating()
    world.begin(*own_root(days=(-1, 400)))
    world.finish()
    assert not list(notes_on_root(world.draft, time.time_ns()))
    (note,) = notes_on_root(world.draft, time.time_ns() + 300 * 24 * HOUR_NS)
    assert "covey cluster ca --rotate" in note


def _encrypted(key: str) -> str:
    loaded = serialization.load_pem_private_key(key.encode(), None)
    locked = serialization.BestAvailableEncryption(b"x")
    return loaded.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, locked
    ).decode()


GOOD, KEY = own_root()
BAD_ROOTS = {
    "expired on": own_root(days=(-800, -1)),
    "at least 365 more days": own_root(days=(-1, 360)),
    "not valid before": own_root(days=(1, 800)),
    "is not a CA": own_root(is_ca=False),
    "issued by CN=Another": own_root(issuer="Another"),
    "not EC P-256": own_root(key=ec.generate_private_key(ec.SECP256K1())),
    "lacks keyCertSign": own_root(x509.KeyUsage(True, *[False] * 8)),
    "without both": own_root(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH])),
    "name constraints": own_root(x509.NameConstraints([x509.DNSName("example.com")], None)),
    "critical extension 1.2.3": own_root(x509.UnrecognizedExtension(x509.ObjectIdentifier("1.2.3"), b"\5\0")),
    "does not match": (GOOD, own_root()[1]),
    "is encrypted": (GOOD, _encrypted(KEY)),
    "has 2 certificates": (GOOD + own_root()[0], KEY),
    "not a certificate": (KEY, GOOD),
    "not a private key": (GOOD, GOOD),
    "needs --ca-key": (GOOD, ""),
    "needs --ca-cert": ("", KEY),
    "bytes, and at most": (GOOD + " " * 20_000, KEY),
}


@pytest.mark.parametrize("reason", BAD_ROOTS)
def test_a_bad_root_is_refused_without_quoting_its_key(reason: str) -> None:
    world = Rotating()
    with pytest.raises(InvalidArgument, match=reason) as refused:
        world.begin(*BAD_ROOTS[reason])
    assert KEY.splitlines()[1] not in str(refused.value)
    assert world.cluster == world.first


def test_a_root_that_tls_would_confuse_with_the_current_one_is_refused() -> None:
    world, key = Rotating(), ec.generate_private_key(ec.SECP256R1())
    world.begin(*own_root(key=key))
    world.finish()
    with pytest.raises(InvalidArgument, match="needs a new key"):
        world.begin(*own_root(key=key))
    with pytest.raises(InvalidArgument, match="has the subject of a root"):
        world.begin(*own_root())


def test_windows_line_ends_and_a_key_in_the_file_of_the_certificate_are_not_stored() -> None:
    both = "\ufeff" + (GOOD + KEY).replace("\n", "\r\n")
    assert Rotating().begin(both, both) == Rotating().begin(GOOD, KEY)
