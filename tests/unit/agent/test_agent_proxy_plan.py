"""What the proxy is told, and in which order. tests/integration/proxy shows what HAProxy makes of it."""

import pytest
from msgspec.structs import replace

from agent.proxy.config import FILLED, ROUTES
from agent.proxy.desired import served_routes
from agent.proxy.plan import ProxyCommand, choose_backends, plan_certificates, plan_routes
from agent.proxy.state import ProxyState, ServerPhase, ServerState
from covey.model.assignments import ProxyCertificates
from covey.model.networks.tables import EndpointRow, NetworkTable, ServiceRow
from covey.model.specs import HttpRoute
from covey.model.states import EndpointState

SHOP = HttpRoute("shop.test", "", 80)
TASK = EndpointRow("e2", 2, ("fd00::2", "10.0.0.2"), state=EndpointState.ACTIVE, service_id="s")
TABLE = NetworkTable("n", endpoints=(TASK,), services=(ServiceRow("s", "shop", routes=(SHOP,)),))
OLD, NEW = "r7/e1_10.0.0.1_80", "r7/e2_10.0.0.2_80"
READY = ServerState(ServerPhase.READY, 0)


def commands(servers: dict[str, ServerState], *referenced: str) -> list[str]:
    served = served_routes(TABLE)
    assert served
    state = ProxyState(
        {ROUTES: {FILLED: "1", "shop.test/": "r7:https:0:0:0"}}, servers, frozenset(referenced)
    )
    changes = plan_routes(served, state, choose_backends(served, state), {})
    steps = [step for each in changes for step in each.steps]
    return [" ".join(step.line.split()[:5]) if isinstance(step, ProxyCommand) else "map" for step in steps]


def test_a_server_is_drained_after_its_successor_is_ready() -> None:
    assert commands({OLD: READY}) == [
        f"add server {NEW} 10.0.0.2:80",
        f"set server {NEW} state ready",
        f"set server {OLD} state drain",
    ]


def test_a_server_is_closed_only_without_requests_and_deleted_only_without_streams() -> None:
    draining, closed = ServerState(ServerPhase.DRAIN, 1), ServerState(ServerPhase.MAINT, 0)
    assert commands({NEW: READY, OLD: draining}) == []
    assert commands({NEW: READY, OLD: draining._replace(requests=0)}) == [f"set server {OLD} state maint"]
    assert commands({NEW: READY, OLD: closed}, OLD) == []
    assert commands({NEW: READY, OLD: closed}) == [f"del server {OLD}"]


def test_a_server_that_a_killed_agent_left_half_added_is_made_ready() -> None:
    assert commands({NEW: ServerState(ServerPhase.MAINT, 0)}) == [f"set server {NEW} state ready"]


@pytest.mark.parametrize("text", ["a;help", "a\nhelp", "a b", "a\\", ""])
def test_what_could_become_a_command_is_left_out(text: str) -> None:
    routes = (replace(SHOP, host=text), replace(SHOP, path=f"/{text}"), SHOP)
    served = served_routes(replace(TABLE, services=(ServiceRow("s", "shop", routes=routes),)))
    assert served
    assert list(served.routes) == ["shop.test"]
    assert (
        plan_certificates(served, ProxyCertificates(True, {text: b"pem"}, thumbprint=text), ProxyState())
        == []
    )


def test_keys_are_in_no_text_of_an_object() -> None:
    served, certificates = served_routes(TABLE), ProxyCertificates(True, {"shop.test": b"SECRET"})
    assert served
    (change,) = plan_certificates(served, certificates, ProxyState())
    assert "SECRET" not in f"{change} {certificates}"
