"""One deploy can move routes among the services of a stack, and replace a proxy by routes."""

import pytest
from msgspec.structs import replace

from covey.errors import Refused
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Node
from covey.model.specs import EndpointSpec
from covey.parse.routes import routes
from manager.control.stacks.deploy import deploy_stack
from manager.store.routes import current_routes
from tests.unit.stacks.test_deploy_stack import service, stack
from tests.unit.stacks.test_moved_ports import Shop, mesh


def deploy(shop: Shop, **routed: str) -> dict[str, str]:
    """Deploy services with these routes, and return the service of each host."""
    specs = (
        replace(service(name), endpoint=EndpointSpec(routes=routes(text))) for name, text in routed.items()
    )
    wanted = stack(*specs, prune=True)
    shop.write(lambda draft: deploy_stack(draft, wanted, shop.rng, 1))
    shop.run(8)
    return {route.host: each.name for each, route in current_routes(shop.tables)}


def test_routes_are_swapped_but_not_shared() -> None:
    shop = Shop({})
    deploy(shop, a="a.test", b="b.test")
    assert deploy(shop, a="b.test", b="a.test") == {"b.test": "shop_a", "a.test": "shop_b"}
    with pytest.raises(Refused, match=r"service shop_a: route a\.test is taken by service shop_b"):
        deploy(shop, a="a.test", b="a.test")


@pytest.mark.parametrize("others", [{}, {"proxy": ""}])
def test_routes_take_over_the_ports_of_a_proxy(others: dict[str, str]) -> None:
    shop = Shop({"a": [], "proxy": [mesh(80), mesh(443)]})
    assert deploy(shop, a="a.test", **others) == {"a.test": "shop_a"}


def test_a_redirect_turns_around_in_one_deploy_but_closes_no_loop() -> None:
    shop = Shop({})
    for node in shop.tables.all(Node):
        shop.describe(node.id, feature_level=FEATURE_LEVEL)
    deploy(shop, a="a.test", b="b.test,redirect=a.test")
    deploy(shop, a="a.test,redirect=b.test", b="b.test")
    with pytest.raises(Refused, match=r"service shop_b: .* which is a loop"):
        deploy(shop, a="a.test,redirect=b.test", b="b.test,redirect=a.test")
    assert {route.host: route.redirect_host for _, route in current_routes(shop.tables)} == {
        "a.test": "b.test",
        "b.test": "",
    }
