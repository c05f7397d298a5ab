"""Which paths a node probes, and at which size."""

from dataclasses import replace
from typing import cast

from agent.network.desired.facts import NetworkFacts, NetworkHostInfo
from agent.network.desired.gateway import Gateway
from agent.network.networks import Attachment, Sandbox
from agent.paths.targets import PathKey, Target, Targets
from covey.model.networks.tables import EndpointRow, NetworkTable, PeerRow
from covey.model.objects import Endpoint, Network
from covey.model.specs import NetworkSpec

HOST = NetworkHostInfo("n1", "192.0.2.1", 1500, tunnel_address="fd00::1")


def table(network_id: str, prefix: str, *nodes: int) -> NetworkTable:
    """Node 9 is down, or of an older release."""
    rows = (EndpointRow(node_id=f"n{each}", vtep=f"{prefix}{each}", probed=each != 9) for each in nodes)
    peers = tuple(PeerRow(f"n{each}") for each in nodes if ":" in prefix)
    return NetworkTable(network_id, endpoints=tuple(rows), peers=peers)


def facts() -> NetworkFacts:
    networks = {
        "in": Network("in", spec=NetworkSpec(name="in", ingress=True, options={"mtu": "1300"}), vni=4096),
        "app": Network("app", spec=NetworkSpec(name="app"), vni=4097),
        "vault": Network("vault", spec=NetworkSpec(name="vault", options={"encrypted": ""}), vni=4098),
    }
    tables = (
        table("in", "192.0.2.", 1, 2, 3, 9),
        table("app", "192.0.2.", 1, 2),
        table("vault", "fd00::", 1, 3),
    )
    sandbox = Sandbox("t1", (Attachment(networks["app"], Endpoint()),))
    by_id = {each.network_id: each for each in tables}
    return NetworkFacts(HOST, cast("Gateway", None), networks, by_id, {"t1": sandbox})


def test_each_peer_is_probed_at_the_largest_mtu_that_it_shares() -> None:
    targets = Targets()
    targets.update(facts())
    assert targets.paths == {
        PathKey("n2", False): Target("192.0.2.2", 1450, "app", 50),
        PathKey("n3", False): Target("192.0.2.3", 1300, "in", 50),
        PathKey("n3", True): Target("fd00::3", 1350, "vault", 150),
    }
    assert targets.local_vteps == {False: "192.0.2.1", True: "fd00::1"}


def test_a_host_does_not_probe_the_node_that_it_was_before() -> None:
    targets = Targets()
    targets.update(replace(facts(), host=replace(HOST, node_id="n4")))
    assert {each.peer_id for each in targets.paths} == {"n2", "n3"}


def test_a_host_without_overlays_probes_nothing_and_has_no_device() -> None:
    targets = Targets()
    targets.update(facts())
    targets.update(replace(facts(), host=replace(HOST, vtep="2001:db8::1", mtu=0)))
    assert (targets.paths, targets.local_vteps) == ({}, {})
