"""Decisions on tunnels, case by case; the properties test that no packet is lost."""

from dataclasses import replace

from agent.network.firewall import Count, DestAddress, Drop, Family, Nfproto
from agent.tunnels import names
from agent.tunnels.audit_findings import audit_findings
from agent.tunnels.desired import TUNNEL_KEEPALIVE_S, LocalNode, desired, guard
from agent.tunnels.guard import digest, guard_nft_table
from agent.tunnels.handshake_retry import HandshakeRetry
from agent.tunnels.key_rotation import (
    TUNNEL_CLOCK_BACK_S,
    ClockSteps,
    KeyPair,
    KeyRotation,
    current_generation,
)
from agent.tunnels.plan import (
    CreateDevice,
    RemoveDevice,
    RemovePeer,
    SetGuard,
    SetPeer,
    SetTunnelRoute,
    plan,
)
from agent.tunnels.state import NO_TUNNELS, TunnelState, WireGuardDevice, WireGuardPeer
from agent.tunnels.unreachable_peers import UnreachablePeers
from covey import limits
from covey.model.networks.tables import PeerRow
from covey.model.networks.tunnels import tunnel_address, tunnel_prefix
from covey.model.objects import TunnelKey
from tests.support.networks.tunnel_model import state_after

OWN = LocalNode("n1", "fd00::1", "fd00::/48", 1500)
KEY = KeyPair(0, b"secret", "own0")


def row(number: int, *keys: str, generation: int = 0) -> PeerRow:
    said = tuple(TunnelKey(place, key, 4793 + place % 2) for place, key in enumerate(keys))
    return PeerRow(f"n{number}", f"192.0.2.{number}", f"fd00::{number}", said, generation)


ROWS = {"n1": row(1, "own0"), "n2": row(2, "k2"), "n3": row(3)}


def test_peers_are_the_other_nodes_with_keys() -> None:
    want = desired(OWN, (KEY,), ROWS, (5,), NO_TUNNELS)
    (device,) = want.devices.values()
    assert device.peers == {"k2": WireGuardPeer("192.0.2.2:4793", "fd00::2", TUNNEL_KEEPALIVE_S)}
    assert device.mtu == 1500 - limits.wireguard_overhead_bytes
    assert want.routes == {"fd00::2": names.device("n1", 0)}


def test_without_encrypted_networks_there_is_nothing() -> None:
    assert desired(OWN, (KEY,), ROWS, (), NO_TUNNELS) == NO_TUNNELS


def test_the_guard_comes_first_and_a_route_after_its_device() -> None:
    steps = plan(NO_TUNNELS, desired(OWN, (KEY,), ROWS, (5,), NO_TUNNELS), {})
    assert isinstance(steps[0], SetGuard)
    assert isinstance(steps[-1], SetTunnelRoute)
    kinds = [type(step) for step in steps]
    assert kinds.index(CreateDevice) < kinds.index(SetPeer) < kinds.index(SetTunnelRoute)


def test_the_guard_depends_on_the_networks() -> None:
    one, two = (guard(OWN, vnis) for vnis in ((5,), (5, 6)))
    assert digest(one) != digest(two)
    assert {each.name: set(each.elements) for each in guard_nft_table(two).maps} == {"encrypted": {"5", "6"}}
    outside = (Nfproto(Family.IPV6), DestAddress(OWN.prefix), Count(), Drop())
    assert all(outside in chain.rules for chain in guard_nft_table(one).chains), "whatever way it goes"


def test_a_device_is_removed_after_its_routes_and_the_guard_last() -> None:
    want = desired(OWN, (KEY,), ROWS, (5,), NO_TUNNELS)
    existing = state_after(NO_TUNNELS, plan(NO_TUNNELS, want, {}), want)
    kinds = [type(step).__name__ for step in plan(existing, NO_TUNNELS, {})]
    assert kinds == ["RemoveTunnelRoute", "RemoveDevice", "RemoveGuard"]


def test_what_wireguard_says_of_endpoints_is_not_compared() -> None:
    want = desired(OWN, (KEY,), ROWS, (5,), NO_TUNNELS)
    existing = state_after(NO_TUNNELS, plan(NO_TUNNELS, want, {}), want)
    name = names.device("n1", 0)
    roamed = replace(existing.devices[name].peers["k2"], endpoint="198.51.100.9:1024")
    moved = TunnelState(
        {name: replace(existing.devices[name], peers={"k2": roamed})}, existing.routes, existing.guard
    )
    assert plan(moved, want, {(name, "k2"): "192.0.2.2:4793"}) == []
    assert plan(moved, want, {}) == [SetPeer(name, "k2", "192.0.2.2:4793")], "but told once by a new agent"


def test_a_peer_that_has_just_answered_is_no_finding() -> None:
    """It still gets keepalives until the next pass, and an audit may come before that."""
    want = desired(OWN, (KEY,), ROWS, (5,), NO_TUNNELS)
    existing = state_after(NO_TUNNELS, plan(NO_TUNNELS, want, {}), want)
    name = names.device("n1", 0)
    told = {(name, "k2"): "192.0.2.2:4793"}

    def found(keepalive_s: int, *, answered: bool) -> list[str]:
        peer = replace(existing.devices[name].peers["k2"], keepalive_s=keepalive_s, answered=answered)
        now = TunnelState(
            {name: replace(existing.devices[name], peers={"k2": peer})}, existing.routes, existing.guard
        )
        steps = plan(now, desired(OWN, (KEY,), ROWS, (5,), now), told)
        return [each.words for each in audit_findings(steps, now)]

    assert found(TUNNEL_KEEPALIVE_S, answered=True) == []
    assert found(0, answered=True) == []
    assert found(TUNNEL_KEEPALIVE_S, answered=False) == []
    assert found(25, answered=True) == ["k2 is set up wrongly"], "somebody else's doing"
    assert found(0, answered=False) == ["k2 is set up wrongly"]


def test_a_device_that_is_not_running_is_created_again_with_its_routes() -> None:
    want = desired(OWN, (KEY,), ROWS, (5,), NO_TUNNELS)
    existing = state_after(NO_TUNNELS, plan(NO_TUNNELS, want, {}), want)
    name = names.device("n1", 0)
    dead = TunnelState({name: WireGuardDevice("", 0, 1420, running=False)}, existing.routes, existing.guard)
    steps = plan(dead, want, {})
    assert steps[0] == CreateDevice(name)
    assert SetTunnelRoute("fd00::2", name) in steps
    assert [each.words for each in audit_findings(steps, dead)] == ["is not running"]


def test_keys_of_two_generations_at_most_and_on_two_devices() -> None:
    rotation = KeyRotation("n1")
    for number in (0, 1, 2, 5, 7):
        rotation.add(KeyPair(number, b"", f"k{number}"))
        devices = [names.device("n1", key.generation) for key in rotation.keys]
        assert len(set(devices)) == len(devices) <= names.GENERATIONS_MAX
        assert rotation.keys[-1].generation == number
    assert [key.generation for key in rotation.keys] == [7], "5 would need the same device"


def test_a_restored_cluster_may_count_from_less() -> None:
    rotation = KeyRotation("n1")
    rotation.add(KeyPair(9, b"", "k9"))
    assert rotation.missing_generation([row(2, generation=4)]) == 4
    rotation.add(KeyPair(4, b"", "k4"))
    assert [key.generation for key in rotation.keys] == [4]


def test_the_current_generation_is_the_highest_in_the_rows() -> None:
    assert current_generation([]) is None
    assert current_generation([row(1, generation=3), row(2, generation=4)]) == 4


def test_without_peers_all_keys_are_dropped() -> None:
    rotation = KeyRotation("n1", (KEY,))
    assert rotation.retire({}, NO_TUNNELS, 0)
    assert rotation.keys == ()


def test_an_old_key_is_dropped_once_it_is_unused_for_a_while() -> None:
    rotation = KeyRotation("n1", (KEY, KeyPair(1, b"", "own1")))
    old, most_ms = names.device("n1", 0), int(limits.tunnel_overlap_s * 1000)

    def existing(received: int) -> TunnelState:
        return TunnelState(
            {
                old: WireGuardDevice(
                    "own0", 4793, 1420, peers={"k2": WireGuardPeer("e", "a", received_bytes=received)}
                )
            }
        )

    assert not rotation.retire(ROWS, existing(1), 0)
    assert not rotation.retire(ROWS, existing(2), most_ms), "it was used meanwhile"
    assert not rotation.retire(ROWS, existing(2), 2 * most_ms - 1)
    assert rotation.retire(ROWS, existing(2), 2 * most_ms)
    assert [key.generation for key in rotation.keys] == [1]


def test_peers_that_do_not_answer_are_named_after_a_while() -> None:
    name, unreachable = names.device("n1", 0), UnreachablePeers()
    peers = {
        "k2": WireGuardPeer("192.0.2.2:4793", "fd00::2"),
        "k3": WireGuardPeer("192.0.2.3:4793", "fd00::3", answered=True),
    }
    unreachable.note(TunnelState({name: WireGuardDevice("own0", 4793, 1420, peers=peers)}), 0)
    late_ms = int(limits.tunnel_unreachable_s * 1000)
    assert not list(unreachable.remarks(late_ms - 1))
    (said,) = unreachable.remarks(late_ms)
    assert "192.0.2.2:4793" in said
    assert "192.0.2.3" not in said
    assert f"{limits.tunnel_port} and {limits.tunnel_port + 1}" in said
    unreachable.note(NO_TUNNELS, late_ms)
    assert not list(unreachable.remarks(late_ms))


def test_a_peer_that_stops_answering_is_named() -> None:
    """A firewall came between; but who has nothing to say, or was told nothing, may be silent."""
    name, unreachable, most_ms = (
        names.device("n1", 0),
        UnreachablePeers(),
        int(limits.tunnel_unreachable_s * 1000),
    )

    def named(sent: int, received: int, now_ms: int) -> bool:
        peer = WireGuardPeer(
            "192.0.2.2:4793", "fd00::2", answered=True, received_bytes=received, sent_bytes=sent
        )
        unreachable.note(TunnelState({name: WireGuardDevice("own0", 4793, 1420, peers={"k2": peer})}), now_ms)
        return bool(list(unreachable.remarks(now_ms)))

    assert not named(1000, 1000, 0)
    assert not named(1032, 1000, 1), "an empty packet, which nobody answers"
    assert not named(1032, 1000, 10 * most_ms)
    assert not named(2000, 1000, 10 * most_ms + 1)
    assert not named(3000, 1032, 11 * most_ms), "it answers as late as it may"
    assert not named(4000, 1032, 12 * most_ms)
    assert not named(5000, 1032, 13 * most_ms)
    assert named(6000, 1032, 14 * most_ms)
    assert not named(7000, 1064, 15 * most_ms), "it is there again"


def test_a_peer_that_answers_with_another_key_is_not_named() -> None:
    old, new = names.device("n1", 0), names.device("n1", 1)
    unreachable = UnreachablePeers()
    answers = WireGuardDevice(
        "own0", 4793, 1420, peers={"k2": WireGuardPeer("192.0.2.2:4793", "fd00::2", answered=True)}
    )
    waits = WireGuardDevice("own1", 4794, 1420, peers={"k2b": WireGuardPeer("192.0.2.2:4794", "fd00::2")})
    unreachable.note(TunnelState({old: answers, new: waits}), 0)
    assert not list(unreachable.remarks(1_000_000))


def test_a_device_of_no_generation_is_removed() -> None:
    name = names.device("n1", 1)
    have = TunnelState({name: WireGuardDevice("strange", 4794, 1420)})
    assert plan(have, NO_TUNNELS, {}) == [RemoveDevice(name)]


def test_addresses_follow_from_ids_alone() -> None:
    prefix = tunnel_prefix("c1")
    assert prefix.prefixlen == 48
    assert str(prefix).startswith("fd")
    assert tunnel_prefix("c2") != prefix
    found = {tunnel_address("c1", f"node{number}") for number in range(1000)}
    assert len(found) == 1000
    assert tunnel_address("c1", "n1") == tunnel_address("c1", "n1")


def test_of_two_nodes_one_begins_the_handshake_and_the_other_waits() -> None:
    low, high = HandshakeRetry("fd00::1"), HandshakeRetry("fd00::2")
    assert low.is_initiator("fd00::2")
    assert not high.is_initiator("fd00::1")
    assert low.should_call("d", "k", "fd00::2")
    assert not high.should_call("d", "k", "fd00::1")
    calls = dict[str, list[int]]()
    for name, handshakes, peer in (("low", low, "fd00::2"), ("high", high, "fd00::1")):
        devices = {"d": WireGuardDevice("own", 1, 1420, peers={"k": WireGuardPeer("e", peer)})}
        calls[name] = [ms for ms in range(0, 10_000, 10) if handshakes.due(devices, ms) == {("d", "k")}]
        assert handshakes.is_pending(3_000)
        assert not handshakes.is_pending(10_000), "from then on it is WireGuard's affair"
    assert len(calls["low"]) > len(calls["high"]) > 0
    assert not set(calls["low"]) & set(calls["high"])
    assert high.should_call("d", "k", "fd00::1"), "it was called by now"


def test_a_peer_that_has_answered_gets_no_new_handshake() -> None:
    handshakes = HandshakeRetry("fd00::1")
    waiting = {"d": WireGuardDevice("own", 1, 1420, peers={"k": WireGuardPeer("e", "fd00::2")})}
    answered = {
        "d": WireGuardDevice("own", 1, 1420, peers={"k": WireGuardPeer("e", "fd00::2", answered=True)})
    }
    assert not handshakes.due(waiting, 0)
    assert not handshakes.due(answered, 5_000)
    assert not handshakes.due(waiting, 6_000), "it is counted anew: it is another process"
    assert handshakes.due(waiting, 6_100)


def test_to_repeat_a_handshake_a_peer_is_added_again() -> None:
    want = desired(OWN, (KEY,), ROWS, (5,), NO_TUNNELS)
    existing = state_after(NO_TUNNELS, plan(NO_TUNNELS, want, {}), want)
    name = names.device("n1", 0)
    steps = plan(existing, want, {(name, "k2"): "192.0.2.2:4793"}, {(name, "k2")})
    made = SetPeer(name, "k2", "192.0.2.2:4793", "fd00::2", TUNNEL_KEEPALIVE_S, new=True)
    assert steps == [RemovePeer(name, "k2"), made]
    assert state_after(existing, steps, want) == existing


def test_a_clock_is_set_back_if_sessions_do_not_last_that_long() -> None:
    clock, most_ms = ClockSteps(), int(TUNNEL_CLOCK_BACK_S * 1000)
    assert not clock.was_set_back(1_000_000, 0)
    assert not clock.was_set_back(1_000_000 - most_ms, 0)
    assert clock.was_set_back(1_000_000 - most_ms - 1, 0), "little by little"
    assert not clock.was_set_back(1_000_000 - most_ms - 1, 0), "it is told once"
    assert not clock.was_set_back(9_000_000, 500_000), "the host slept, or its clock was set on"
    assert not clock.was_set_back(9_500_000, 1_000_000)
    assert clock.was_set_back(9_500_000, 1_000_000 + most_ms + 1)
