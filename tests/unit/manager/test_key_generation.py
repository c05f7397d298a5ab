"""When tunnels get new keys."""

from msgspec.structs import replace

from covey.model.objects import Cluster, Network, TunnelTurn
from covey.model.specs import ClusterSpec, NetworkSpec
from manager.leader.tunnels import next_generation
from manager.store.draft import Draft
from manager.store.tables import Tables

HOUR_NS = 3_600_000_000_000
CLUSTER = Cluster(id="c", spec=ClusterSpec(), tunnels=TunnelTurn(7, 100 * HOUR_NS))


def view(options: dict[str, str] | None = None) -> Draft:
    draft = Draft(Tables())
    draft.put(Network(id="net", spec=NetworkSpec(name="n", options=options or {})))
    return draft


SECRET = view({"encrypted": ""})


def test_a_key_generation_lasts_as_long_as_configured() -> None:
    assert next_generation(SECRET, CLUSTER, 112 * HOUR_NS - 1) is None
    turned = next_generation(SECRET, CLUSTER, 112 * HOUR_NS)
    assert turned == replace(CLUSTER, tunnels=TunnelTurn(8, 112 * HOUR_NS))
    hourly = replace(CLUSTER, spec=ClusterSpec(tunnel_rotation_ns=HOUR_NS))
    assert next_generation(SECRET, hourly, 101 * HOUR_NS) is not None


def test_the_time_is_counted_from_the_first_encrypted_network() -> None:
    fresh = replace(CLUSTER, tunnels=TunnelTurn())
    assert next_generation(view(), fresh, HOUR_NS) is None
    assert next_generation(SECRET, fresh, HOUR_NS) == replace(fresh, tunnels=TunnelTurn(0, HOUR_NS))


def test_without_encrypted_networks_there_are_no_keys() -> None:
    assert next_generation(view(), CLUSTER, 1000 * HOUR_NS) is None


def test_a_clock_that_was_set_back_restarts_the_generations_time() -> None:
    assert next_generation(SECRET, CLUSTER, HOUR_NS) == replace(CLUSTER, tunnels=TunnelTurn(7, HOUR_NS))
