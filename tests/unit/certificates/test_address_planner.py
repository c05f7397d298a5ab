"""Which addresses of nodes are published, and when people are told of faults."""

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument, Unavailable
from covey.model.nodes.conditions import PROXY_FAILED
from covey.model.objects import AddressRecords, Cluster, Node, NodeCondition, NodeStatus, PublishedName
from covey.model.routing.address_records import (
    WantedAddresses,
    addresses_of,
    dns_address_setting,
    unpublished_nodes,
    wanted_addresses,
)
from covey.model.specs import NodeSpec
from covey.model.states import Availability, NodeState
from covey.problems.routes import address_records
from covey.wording.address_records import (
    fault_texts,
    foreign_texts,
    progress_text,
    served_state_text,
    state_text,
)
from manager.address_records.planner import AddressPlanner
from manager.address_records.rounds import (
    AskServers,
    CallProvider,
    NameKeeper,
    RecordsFault,
    Served,
    call_provider,
)
from manager.certificates.dns_zones import DnsZone
from manager.control.nodes import update_node
from manager.store.draft import Draft
from manager.store.tables import Tables
from tests.support.planners.cluster_objects import change
from tests.support.planners.problems import texts_of
from tests.support.planners.published_nodes import down, rebooted, serving_node, up, with_reboot, with_setting

A, B, SIX = "192.0.2.1", "192.0.2.2", "2001:db8::1"


class Leader:
    """Plans each second. The probes of `closed` addresses fail."""

    def __init__(self, *nodes: Node, closed: str = "", served: tuple[str, ...] = ()) -> None:
        self.nodes, self.closed, self.now_ms = list(nodes), closed, 10**6
        self.records, self.planner = (
            AddressRecords("zones", (PublishedName("a.test", served),)),
            AddressPlanner(),
        )
        self.after(2)

    def after(self, seconds: int) -> list[str]:
        for _ in range(seconds):
            self.now_ms += 1_000
            self.records = self.planner.plan(self.records, self.nodes, self.now_ms, self.now_ms * 10**6)
            for probe in self.planner.take_probes(self.records, self.nodes):
                assert probe.address not in addresses_of(
                    next(e for e in self.nodes if e.id == probe.by_node_id)
                )
                self.planner.probed(probe, "port 80 does not answer" * (probe.address == self.closed))
        return [each.state for each in self.records.addresses]


def pair(**options: str) -> Leader:
    return Leader(serving_node(1), serving_node(2), closed=options.get("closed", ""))


def test_a_node_is_withdrawn_after_30_s_and_returns_after_two_healthy_minutes() -> None:
    leader = pair()
    leader.nodes[1] = down(leader.nodes[1])
    assert (leader.after(30), leader.after(1)) == (["published"] * 2, ["published", "down"])
    for seconds in (100, 120):
        leader.nodes[1] = down(leader.nodes[1])
        leader.after(1)
        leader.nodes[1] = up(leader.nodes[1])
        assert leader.after(seconds) == ["published", "returning"]
    assert leader.after(1) == ["published"] * 2


def test_an_election_does_not_prolong_the_30_s() -> None:
    leader = pair()
    leader.nodes[1] = replace(down(leader.nodes[1]), troubles_began_ns={"down": leader.now_ms * 10**6})
    leader.after(20)
    leader.planner = AddressPlanner()
    assert leader.after(10) == ["published", "down"]


def test_a_drained_node_stays_and_one_without_routes_goes_at_once() -> None:
    leader = Leader(*map(serving_node, (1, 2, 3, 4)))
    one, two, three, four = leader.nodes
    leader.nodes = [
        replace(one, spec=NodeSpec(availability=Availability.DRAIN)),
        replace(two, spec=NodeSpec(routes_denied=True)),
        replace(
            three,
            description=replace(three.description, conditions=(NodeCondition(PROXY_FAILED, "it fails"),)),
        ),
        with_setting(four, "none"),
    ]
    assert leader.after(1) == ["published", "no-routes", "no-routes", "kept-out"]


def test_a_host_is_withdrawn_until_it_has_rebooted_or_that_is_given_up() -> None:
    leader = pair()
    node = leader.nodes[1] = with_reboot(leader.nodes[1])
    assert leader.after(600) == ["published", "rebooting"]
    leader.nodes[1] = replace(node, reboot=None)
    assert leader.after(1) == ["published"] * 2
    leader.nodes[1] = node
    leader.after(1)
    leader.nodes[1] = rebooted(node)
    assert (leader.after(120)[1], leader.after(1)[1]) == ("returning", "published")


def test_the_only_healthy_node_is_published_even_if_it_returns_or_will_reboot() -> None:
    assert Leader(with_reboot(serving_node(1))).after(1) == ["last"]
    leader = pair()
    leader.nodes[1] = down(leader.nodes[1])
    leader.after(40)
    leader.nodes = [down(leader.nodes[0]), up(leader.nodes[1])]
    assert leader.after(1)[1] == "published"


def test_an_address_needs_a_probe_unless_it_is_stated_or_in_the_records_already() -> None:
    leader = pair(closed=B)
    assert leader.after(60) == ["published", "untested"]
    assert B not in set[str]().union(*wanted_addresses(leader.records, leader.nodes))
    assert f"h2 at {B}: port 80 does not answer" in unpublished_nodes(leader.records, leader.nodes)[0]
    leader.nodes[0] = down(leader.nodes[0])
    assert leader.after(60) == ["down", "untested"]
    leader.nodes[1] = with_setting(leader.nodes[1], B)
    assert leader.after(1) == ["down", "published"]
    assert Leader(serving_node(1), serving_node(2), closed=B, served=(B,)).after(1) == ["published"] * 2


@pytest.mark.parametrize(
    "private", ["10.0.0.1", "192.168.1.1", "100.64.0.1", "127.0.0.1", "fd00::1", "fe80::1%eth0"]
)
def test_a_private_address_is_not_published(private: str) -> None:
    leader = Leader(node := serving_node(1, private))
    assert leader.after(1) == []
    assert "h1: no public address is known" in unpublished_nodes(leader.records, leader.nodes)[0]
    assert addresses_of(replace(node, status=NodeStatus(NodeState.READY, address=SIX))) == (SIX,)
    assert unpublished_nodes(leader.records, [with_setting(node, "none")]) == []


def test_a_shared_address_stays_while_one_of_its_nodes_is_up() -> None:
    leader = Leader(*(with_setting(serving_node(each), A) for each in (1, 2)))
    leader.nodes[0] = down(leader.nodes[0])
    assert (leader.after(60), leader.records.addresses[0].node_id) == (["published"], "n2")


def test_the_number_of_addresses_is_limited() -> None:
    leader = Leader(*map(serving_node, range(1, limits.dns_addresses_max + 2)))
    assert len(leader.after(1)) == limits.dns_addresses_max
    assert "h33: a name gets at most 32" in unpublished_nodes(leader.records, leader.nodes)[0]


@pytest.mark.parametrize("leave", [down, lambda node: with_setting(node, "none")])
@pytest.mark.parametrize("count", [1, limits.dns_addresses_max])
def test_a_withdrawn_address_gives_up_its_place_and_returns_only_to_a_free_one(
    leave: Callable[[Node], Node], count: int
) -> None:
    most = limits.dns_addresses_max
    leader = Leader(*(nodes := [serving_node(each) for each in range(1, most + 2)]))
    leader.nodes[:count] = map(leave, nodes[:count])
    assert leader.after(40)[count:] == ["published"] * (most + 1 - count)
    assert unpublished_nodes(leader.records, leader.nodes) == []
    leader.nodes = nodes
    assert leader.after(125).count("published") == most
    assert state_text(leader.records.addresses[count - 1]) == "withdrawn: the names have no room for it"
    assert f"h{count}: a name gets at most 32" in unpublished_nodes(leader.records, leader.nodes)[0]
    leader.nodes[-1] = leave(nodes[-1])
    assert leader.after(155)[:most] == ["published"] * most
    assert unpublished_nodes(leader.records, leader.nodes) == []


def test_a_last_address_that_should_go_is_a_problem() -> None:
    leader = Leader(serving_node(1), serving_node(2, "10.0.0.2"), served=(A,))
    del leader.nodes[0]
    for setting, count in ((None, 1), (SIX, 1), (B, 0)):
        leader.nodes[0] = with_setting(leader.nodes[0], setting)
        leader.after(1)
        change(tables := Tables(), Cluster("c", address_records=leader.records), *leader.nodes)
        faults = fault_texts(leader.records, wanted_addresses(leader.records, leader.nodes))
        assert [each.partition(",")[0] for each in faults] == [f"a.test keeps {A} (h1)"] * count
        assert [each for each in texts_of(address_records, tables) if "keeps" in each] == faults


@pytest.mark.parametrize(
    ("settings", "served", "progress", "state"),
    [
        ((None, "none"), (A,), "in sync", "withdrawn:"),
        ((None, "none"), (A, B), "changing", "still in DNS"),
        ((None, None), (A,), "changing", "published"),
        (("none", "none"), (B,), "failing", "still in DNS"),
    ],
)
def test_what_is_shown_follows_the_name_servers_while_a_round_hangs(
    settings: tuple[str | None, ...], served: tuple[str, ...], progress: str, state: str
) -> None:
    leader = pair()
    leader.nodes = list(map(with_setting, leader.nodes, settings))
    leader.after(1)
    records = replace(leader.records, names=(name := PublishedName("a.test", served, is_settled=True),))
    assert progress_text(name, wanted_addresses(records, leader.nodes)) == progress
    assert served_state_text(records, records.addresses[1]).startswith(state)


def test_a_provider_that_hangs_is_a_problem_after_the_timeout_of_the_zone() -> None:
    name = PublishedName("a.test")
    keeper = NameKeeper(name, DnsZone("a.test", "any", {}, (), 60, 0, 60 * 10**9), 0)
    steps = keeper.round(WantedAddresses(frozenset({A}), frozenset(), frozenset({A})), 0)
    next(steps)
    steps.send(Served())
    with pytest.raises(StopIteration):
        steps.throw(Unavailable("no answer in time"))
    assert keeper.finish(name, 120_000, 1).detail == "no answer in time"


@pytest.mark.parametrize(
    ("error", "remedy"),
    [
        ("HTTP status 403 {}", "; check the credentials"),
        ("HTTP status 429 {}", "limits the rate"),
        ("HTTP status 502 Bad Gateway", "a fault of its own"),
        ("cloudflare does not answer within 120 s", "the managers reach it"),
    ],
)
def test_the_remedy_fits_the_failure_of_the_provider(error: str, remedy: str) -> None:
    next(steps := call_provider(CallProvider("a.test", "list")))
    with pytest.raises(RecordsFault, match=remedy):
        steps.throw(Unavailable(error))


def test_a_second_change_gets_the_whole_timeout_if_the_first_has_arrived() -> None:
    name = PublishedName("a.test")
    keeper = NameKeeper(name, DnsZone("a.test", "any", {}, (), 60, 0, 60 * 10**9), 0)
    for now_ms, given, listed in (
        (0, frozenset[str](), frozenset({A})),
        (70_000, frozenset({A}), frozenset({A, B})),
    ):
        steps = keeper.round(wanted := WantedAddresses(listed, frozenset(), listed), now_ms)
        next(steps)
        steps.send(Served(given, given))
        steps.send(listed)
        with pytest.raises(StopIteration):
            steps.send(wanted)
        assert keeper.finish(name, now_ms, 1).error == ""


def test_nobody_is_advised_to_state_the_address_of_a_proxy() -> None:
    name = PublishedName("a.test", (A,))
    assert len(foreign_texts(AddressRecords("zones", (name,)))) == 1
    assert foreign_texts(AddressRecords("zones", (replace(name, error="turn a proxy off"),))) == []


def test_an_aaaa_record_does_not_replace_the_last_a_record() -> None:
    assert WantedAddresses(frozenset({SIX}), frozenset({A}), frozenset({SIX})).removable({A, SIX}) == set()
    assert WantedAddresses(frozenset({A}), frozenset({SIX}), frozenset({A})).removable({A, SIX}) == {SIX}


@pytest.mark.parametrize(
    "text", ["", "host", f"{A},{B}", f"{A}/24", f"{A},none", "127.0.0.1", "::", "fe80::1", "::ffff:1.2.3.4"]
)
def test_a_setting_that_is_no_address_is_refused(text: str) -> None:
    with pytest.raises(InvalidArgument, match="give"):
        dns_address_setting(text)


def test_a_client_that_does_not_know_the_setting_keeps_it() -> None:
    change(tables := Tables(), serving_node(1))
    for given, stored in ((f" 2001:DB8:0::1, {A}", f"{A},{SIX}"), (None, f"{A},{SIX}"), ("Auto", None)):
        draft, (node,) = Draft(tables), tables.all(Node)
        assert (
            update_node(draft, node.id, node.meta.version, NodeSpec(dns_address=given)).spec.dns_address
            == stored
        )
        tables.commit(draft.transaction())


@pytest.mark.parametrize(
    ("refuses", "seconds", "words"), [(True, 10, "does not list"), (False, 400, "after 5m")]
)
def test_a_refusal_and_records_that_stay_wrong_become_a_problem(
    refuses: bool, seconds: int, words: str
) -> None:
    wanted, name = WantedAddresses(frozenset({A}), frozenset(), frozenset({A})), PublishedName("a.test")
    keeper, errors = NameKeeper(name, DnsZone("a.test", "any", {}, (), 60, 0, 300 * 10**9), 0), list[str]()
    for now_ms in (each for each in range(0, seconds * 1_000, 1_000) if keeper.is_due(wanted, each)):
        steps = keeper.round(wanted, now_ms)
        call = next(steps, None)
        try:
            while True:
                if isinstance(call, CallProvider):
                    call = (
                        steps.throw(Unavailable("HTTP status 403")) if refuses else steps.send(frozenset({A}))
                    )
                else:
                    call = steps.send(Served() if isinstance(call, AskServers) else wanted)
        except StopIteration:
            errors.append((name := keeper.finish(name, now_ms, 1)).error)
    assert errors[:2] == ["", ""]
    assert len(errors) < 12
    cluster = Cluster("c", address_records=AddressRecords("zones", (name,)))
    change(tables := Tables(), cluster)
    assert words in texts_of(address_records, tables)[0]
    change(tables := Tables(), replace(cluster, is_paused=True))
    assert texts_of(address_records, tables) == []
