"""Where the keys of routes go: to the agents that serve routes and into backups, and nowhere else."""

from collections.abc import Iterable

import msgspec

from agent.session.manager_streams import decode
from covey.feature_level import FEATURE_LEVEL
from covey.model.assignments import ProxyCertificates
from covey.model.cluster import bootstrap
from covey.model.objects import (
    Cluster,
    ClusterVersion,
    Node,
    NodeDescription,
    NodeNetworking,
    RouteAuthority,
    RouteCertificate,
)
from covey.model.route_certificates import CERTIFICATE_LABEL, UNTIL_ACME
from covey.model.routing.route_logins import login_digests
from covey.model.specs import NodeSpec, StoredFileSpec
from covey.v1.dispatcher_pb2 import ManagerMessage
from manager.api.feed.history import CommitHistory
from manager.certificates.authority import SECOND_NS
from manager.control.nodes import update_node
from manager.dispatcher.encoding import Encoder
from manager.dispatcher.events import CommitApplied, Effect, Registered, SendUpdate
from manager.dispatcher.sessions import Sessions
from tests.support.planners.cluster_objects import change
from tests.support.routes.certificate_cluster import CertificateCluster


class Nodes:
    """Nodes with sessions; all but `out` serve routes. `sent` has the last step's messages."""

    def __init__(self, *ids: str) -> None:
        self.cluster = CertificateCluster()
        change(self.cluster.tables, *(Node(id=id) for id in ids))
        self.held = dict.fromkeys(ids, ProxyCertificates())
        self.elect()

    def elect(self) -> None:
        self.sessions, self.encoder = Sessions(self.cluster.tables), Encoder()
        self.cluster.commits.clear()
        self._take(effect for id in self.held for effect in self.sessions.step(self._registered(id)))

    def _registered(self, id: str) -> Registered:
        description = NodeDescription(
            networking=NodeNetworking(serves_routes=id != "out"),
            feature_level=FEATURE_LEVEL,
        )
        return Registered(id, id, "", description, ClusterVersion(), certificates_digest=self.held[id].digest)

    def update(self, id: str, spec: NodeSpec) -> None:
        (node,) = (each for each in self.cluster.tables.all(Node) if each.id == id)
        self.cluster.write(lambda draft: update_node(draft, id, node.meta.version, spec))

    def deliver(self) -> None:
        commits, self.cluster.commits = self.cluster.commits, []
        self._take(effect for commit in commits for effect in self.sessions.step(CommitApplied(commit)))

    def _take(self, effects: Iterable[Effect]) -> None:
        self.sent = list[bytes]()
        for each in effects:
            if isinstance(each, SendUpdate) and isinstance(each.message, ProxyCertificates):
                self.sent.append(self.encoder.encode(each.message))
                received = decode(ManagerMessage.FromString(self.sent[-1]))
                assert isinstance(received, ProxyCertificates)
                self.held[each.session_id] = self.held[each.session_id].after(received)


def test_nodes_that_serve_routes_follow_every_change_and_others_get_nothing() -> None:
    nodes = Nodes("a", "out")
    assert not nodes.sent
    nodes.cluster.acme()
    nodes.cluster.route("one.test", "two.test")
    nodes.deliver()
    nodes.cluster.run(5)
    nodes.cluster.route("one.test")
    nodes.deliver()
    served = nodes.cluster.of("one.test").served
    assert nodes.cluster.of("two.test").unused
    assert nodes.held["a"].by_host == {"one.test": (served.chain_pem + served.key_pem).encode()}
    assert nodes.held["a"].thumbprint == "thumb"
    nodes.cluster.acme("")
    nodes.deliver()
    assert nodes.held["a"].thumbprint == ""
    nodes.elect()
    assert nodes.held["out"] == ProxyCertificates()


def test_nodes_answer_challenges_only_for_hosts_that_the_cluster_orders_for() -> None:
    nodes = Nodes("a")
    nodes.cluster.acme()
    nodes.cluster.secret("tls", "own.test")
    nodes.cluster.route("own.test", "ordered.test", "localhost")
    nodes.deliver()
    nodes.cluster.run(5)
    nodes.deliver()
    assert nodes.held["a"].unordered == ("localhost", "own.test")
    nodes.cluster.put_secret(StoredFileSpec(name="tls", labels={CERTIFICATE_LABEL: UNTIL_ACME}), None)
    nodes.cluster.route("own.test")
    nodes.deliver()
    assert (list(nodes.held["a"].by_host), nodes.held["a"].unordered) == (["own.test"], ())
    nodes.elect()
    assert not nodes.sent


def test_a_denied_node_loses_its_keys_and_gets_none_whatever_it_says() -> None:
    nodes = Nodes("a", "denied")
    nodes.cluster.route("one.test")
    nodes.deliver()
    nodes.update("denied", NodeSpec(routes_denied=True))
    nodes.deliver()
    assert (nodes.held["denied"].denied, nodes.held["denied"].by_host) == (True, {})
    nodes.update("denied", NodeSpec(labels={"by": "a client that does not know the setting"}))
    nodes.cluster.route("one.test", "two.test")
    nodes.deliver()
    assert len(nodes.sent) == 1
    for claimed in (ProxyCertificates(), nodes.held["a"]):
        nodes.held["denied"] = claimed
        nodes.elect()
        assert (nodes.held["denied"].denied, nodes.held["denied"].by_host) == (True, {})
    nodes.update("denied", NodeSpec(routes_denied=False))
    nodes.deliver()
    assert nodes.held["denied"] == nodes.held["a"]


def test_logins_go_as_digests_to_the_nodes_that_may_have_keys() -> None:
    nodes, staff = Nodes("a", "out", "denied"), StoredFileSpec(name="staff")
    nodes.update("denied", NodeSpec(routes_denied=True))
    nodes.cluster.put_secret(staff, b"ada:first")
    nodes.cluster.put_secret(StoredFileSpec(name="unused"), b"bob:his")
    nodes.cluster.route("http://one.test", login="staff")
    for data in (b"ada:first", b"ada:second"):
        nodes.cluster.put_secret(staff, data)
        nodes.deliver()
        wanted = {"a": {"staff": login_digests("staff", data)[0]}, "out": {}, "denied": {}}
        assert {id: each.logins for id, each in nodes.held.items()} == wanted
        assert not any(data in each for each in nodes.sent)
    nodes.elect()
    assert not nodes.sent
    nodes.cluster.route("http://one.test")
    nodes.deliver()
    assert not nodes.held["a"].logins


def test_a_key_made_after_the_denial_is_not_sent_with_an_earlier_commit() -> None:
    nodes = Nodes("denied")
    nodes.cluster.route("one.test")
    nodes.update("denied", NodeSpec(routes_denied=True))
    nodes.cluster.secret("tls", "one.test")
    nodes.deliver()
    assert [b"PRIVATE" in each for each in nodes.sent] == [False]


def test_a_node_that_was_allowed_while_it_was_away_learns_it_without_any_certificate() -> None:
    nodes = Nodes("a")
    for is_denied in (True, False):
        nodes.update("a", NodeSpec(routes_denied=is_denied))
        nodes.elect()
        assert nodes.held["a"].denied is is_denied


def test_a_change_is_encoded_once_for_a_thousand_nodes_and_an_election_sends_nothing() -> None:
    nodes = Nodes(*map(str, range(1_000)))
    nodes.cluster.route("one.test", "two.test")
    nodes.deliver()
    nodes.cluster.route("one.test", "two.test", "three.test")
    nodes.deliver()
    assert (len(nodes.sent), len(set(map(id, nodes.sent)))) == (1_000, 1)
    assert b"one.test" not in nodes.sent[0]
    nodes.elect()
    assert not nodes.sent


def test_an_agent_that_has_missed_changes_or_has_restarted_gets_everything() -> None:
    nodes = Nodes("away", "restarted")
    nodes.cluster.route("one.test")
    nodes.deliver()
    nodes.cluster.route("two.test")
    nodes.held["restarted"] = ProxyCertificates()
    nodes.elect()
    assert [list(each.by_host) for each in nodes.held.values()] == [["two.test"], ["two.test"]]


def test_keys_are_in_backups_but_not_in_the_feed_or_in_what_is_logged() -> None:
    nodes = Nodes("a")
    cluster = nodes.cluster
    history = CommitHistory(cluster.tables.index)
    start = cluster.tables.index
    cluster.acme()
    cluster.route("one.test")
    cluster.now_ns += 5 * SECOND_NS
    cluster.step()
    for commit in cluster.commits:
        history.add(commit)
    kinds = {each.kind for commit in history.after(start) or () for each in commit.changes}
    assert kinds
    assert not kinds & {RouteAuthority, RouteCertificate}
    nodes.deliver()
    objects = [*cluster.tables.all(RouteAuthority), *cluster.tables.all(RouteCertificate)]
    assert cluster.of("one.test").order is not None
    assert "PRIVATE" not in repr((objects, cluster.calls, nodes.held))
    encoded = bootstrap.encode(bootstrap.content_of(Cluster(), objects))
    assert list(msgspec.msgpack.decode(encoded, type=bootstrap.ClusterContent).objects())[:-1] == objects
