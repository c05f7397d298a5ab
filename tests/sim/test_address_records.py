"""The real planner and rounds for address records, with elections, late calls, lost quorums and a failing provider."""

from collections import deque
from collections.abc import Callable
from random import Random

import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import Unavailable
from covey.model.objects import AddressRecords, PublishedName
from covey.model.routing import address_records
from covey.model.routing.address_records import WantedAddresses, addresses_of, is_ipv6, wanted_addresses
from manager.address_records.planner import AddressPlanner
from manager.address_records.rounds import (
    AskServers,
    CallProvider,
    ConfirmLead,
    NameKeeper,
    RecordCall,
    RecordSteps,
    Served,
)
from manager.certificates.dns_zones import DnsZone
from tests.support.planners.published_nodes import down, rebooted, serving_node, up, with_reboot, with_setting
from tests.support.runs.campaign import in_campaign

NAME, FOREIGN = "shop.test", "198.51.100.9"
ZONE = DnsZone(NAME, "any", {}, (), 60, 0, 300 * 10**9)
TICK_MS, LATE_MS_MAX, FAULTS_MS, CALM_MS = 2_000, 120_000, 2_400_000, 1_200_000
KINDS = ("single records", "whole sets", "prerequisites")  # as Cloudflare, PowerDNS's API, and RFC 2136 write


class World:
    """One name. The second name server lags. A call takes a tick, or lands later than its caller has waited."""

    def __init__(self, seed: int) -> None:
        self.rng, self.kind, self.now_ms = Random(seed), KINDS[seed % 3], 0
        self.nodes, self.made = [serving_node(each) for each in (1, 2, 3)], 3
        self.foreign = frozenset([FOREIGN] * (seed % 2))
        self.listed = self.foreign | {"192.0.2.1"}
        self.history = deque([self.listed], maxlen=self.rng.choice((1, 3, 20)))
        self.records = AddressRecords("zones", (PublishedName(NAME),))
        self.late = list[tuple[int, CallProvider]]()
        self.quorum_at_ms = self.late_landed = self.provider_calls = 0
        self.is_calm = self.late_since_list = False
        self.call: RecordCall | None = None
        self.elect()

    def elect(self) -> None:
        if isinstance(self.call, CallProvider):
            self.delay(self.call)
        self.planner, self.keeper = AddressPlanner(), NameKeeper(self.records.names[0], ZONE, self.now_ms)
        self.steps: RecordSteps[None] | None = None
        self.call, self.begun_ms = None, 0

    def delay(self, call: CallProvider) -> None:
        self.late.append((self.now_ms + self.rng.randrange(LATE_MS_MAX), call))

    def disturb(self) -> None:
        at = self.rng.randrange(len(self.nodes))
        node = self.nodes[at]
        match self.rng.randrange(12):
            case 0 | 1:
                self.nodes[at] = down(node)
            case 2 | 3:
                self.nodes[at] = up(node)
            case 4 | 5 if len(self.nodes) > 1:
                del self.nodes[at]
            case 6 | 7:
                self.made += 1
                both = f"192.0.2.{self.made},2001:db8::{self.made}"
                self.nodes.append(with_setting(serving_node(self.made), self.rng.choice((None, both))))
            case 8:
                self.nodes[at] = with_setting(node, self.rng.choice((None, "none")))
            case 9:
                self.nodes[at] = rebooted(replace(node, reboot=None)) if node.reboot else with_reboot(node)
            case 10:
                self.nodes[1:] = [down(each, keeps_tasks=self.rng.random() < 0.5) for each in self.nodes[1:]]
            case _:
                self.quorum_at_ms = self.now_ms + self.rng.randrange(60_000)

    def apply(self, call: CallProvider, *, is_late: bool) -> None:
        before = call.expected if self.kind == "whole sets" else self.listed
        if call.action == "add":
            self.listed = before | call.addresses
        elif call.action == "remove" and (self.kind != "prerequisites" or self.listed == call.expected):
            self.listed = before - call.addresses
        self.late_since_list |= is_late
        assert self.foreign <= self.listed, "a foreign address was removed"
        # Where single records are removed unconditionally, only a repair can follow a late removal.
        if call.action == "remove" and not (self.kind == "single records" and self.late_since_list):
            assert not all(map(is_ipv6, self.listed - self.foreign)), "the last address was removed"

    def answer(self, call: RecordCall) -> object:
        if isinstance(call, ConfirmLead):
            return wanted_addresses(self.records, self.nodes)
        if isinstance(call, AskServers):
            return Served(self.listed | self.history[0], self.listed & self.history[0], 60)
        self.provider_calls += 1
        if not self.is_calm and (luck := self.rng.random()) < 0.2:
            if luck < 0.1:
                self.delay(call)
            raise Unavailable("no answer")
        self.apply(call, is_late=False)
        self.late_since_list = False
        return self.listed

    def advance(self, steps: RecordSteps[None]) -> None:
        """Answer the call under way, and check the next one."""
        last = self.call
        try:
            try:
                answer = None if last is None else self.answer(last)
            except Unavailable as error:
                self.call = steps.throw(error)
            else:
                self.call = steps.send(answer)
        except StopIteration:
            self.steps = self.call = None
            name = self.keeper.finish(self.records.names[0], self.now_ms, self.now_ms * 10**6)
            self.records = replace(self.records, names=(name,))
            self.planner.name_asked(NAME, self.begun_ms)
        if isinstance(self.call, CallProvider) and self.call.action != "list":
            assert isinstance(last, ConfirmLead), "a change without a confirmed lead"
            assert self.call.addresses <= {each.address for each in self.records.addresses}, (
                "not stored first"
            )
            is_silent = any(each.status.keeps_tasks for each in self.nodes)
            assert not (is_silent and self.call.action == "remove"), "a removal during a mass silence"

    def tick(self) -> None:
        self.now_ms += TICK_MS
        for each in [each for each in self.late if each[0] <= self.now_ms]:
            self.late.remove(each)
            self.late_landed += each[1].action in ("add", "remove")
            self.apply(each[1], is_late=True)
        self.history.append(self.listed)
        if self.now_ms < self.quorum_at_ms:
            self.elect()
            return
        self.records = self.planner.plan(self.records, self.nodes, self.now_ms, self.now_ms * 10**6)
        for probe in self.planner.take_probes(self.records, self.nodes):
            self.planner.probed(probe, "")
        wanted = wanted_addresses(self.records, self.nodes)
        if self.steps is None and self.keeper.is_due(wanted, self.now_ms):
            self.steps, self.begun_ms = self.keeper.round(wanted, self.now_ms), self.now_ms
        if self.steps is not None:
            self.advance(self.steps)


def simulate(seed: int) -> World:
    world = World(seed)
    world.tick()  # a node that is removed before this was never known to the feature
    while world.now_ms < FAULTS_MS:
        if world.rng.random() < 0.04:
            world.disturb()
        if world.rng.random() < (0.2 if isinstance(world.call, CallProvider) else 0.002):
            world.elect()
        world.tick()
    world.is_calm, world.nodes = True, [up(replace(each, reboot=None)) for each in world.nodes]
    world.nodes[0] = with_setting(world.nodes[0], None)
    while world.now_ms < FAULTS_MS + CALM_MS:
        world.tick()
    kept = {
        address for each in world.nodes if each.spec.dns_address != "none" for address in addresses_of(each)
    }
    assert world.listed == kept | world.foreign, "the records stay wrong"
    assert {each.node_id for each in world.records.addresses} <= {each.id for each in world.nodes}
    assert (world.records.names[0].is_settled, world.records.names[0].error) == (True, "")
    calls = world.provider_calls
    for _ in range(300):
        world.tick()
    assert world.provider_calls == calls, "calls at rest"
    return world


@pytest.mark.parametrize(
    "seeds", [range(6), *(in_campaign(range(n, n + 30)) for n in range(6, 126, 30))], ids=str
)
def test_the_records_are_never_made_worse_and_end_right(seeds: range) -> None:
    late_calls = 0
    for seed in seeds:
        print("seed", seed)
        late_calls += simulate(seed).late_landed
    assert late_calls > len(seeds)


PLANTS: dict[str, Callable[[pytest.MonkeyPatch], None]] = {
    "stay wrong": lambda patch: patch.setattr(limits, "dns_late_call_ms", 0),
    "last address": lambda patch: patch.setattr(
        WantedAddresses, "removable", lambda self, found: self.absent & found
    ),
    "mass silence": lambda patch: patch.setattr(address_records, "is_mass_silence", lambda _nodes: False),
}


@pytest.mark.campaign
@pytest.mark.parametrize("expected", PLANTS)
def test_a_planted_bug_is_detected(expected: str, monkeypatch: pytest.MonkeyPatch) -> None:
    PLANTS[expected](monkeypatch)
    with pytest.raises(AssertionError, match=expected):
        list(map(simulate, range(600)))
