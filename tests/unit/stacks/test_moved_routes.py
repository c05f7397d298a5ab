"""One deploy can move routes among the services of a stack, and replace a proxy by routes."""

import pytest
from msgspec.structs import replace

from covey.errors import Refused
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Node
from covey.model.specs import EndpointSpec, ServiceSpec
from covey.parse.routes import routes
from manager.control.services.route_notes import route_warnings
from manager.control.stacks.deploy import deploy_stack
from manager.store.routes import current_routes
from tests.support.stacks.stack_clusters import ShopWithPorts, mesh
from tests.support.stacks.stack_store import StoreWithDatabase, service, stack


def deploy(shop: ShopWithPorts, **routed: str) -> dict[str, str]:
    """Deploy services with these routes, and return the service of each host."""
    specs = (
        replace(service(name), endpoint=EndpointSpec(routes=routes(text))) for name, text in routed.items()
    )
    wanted = stack(*specs, prune=True)
    shop.write(lambda draft: deploy_stack(draft, wanted, shop.rng, 1))
    shop.run(8)
    return {route.host: each.name for each, route in current_routes(shop.tables)}


def test_routes_are_swapped_but_not_shared() -> None:
    shop = ShopWithPorts({})
    deploy(shop, a="a.test", b="b.test")
    assert deploy(shop, a="b.test", b="a.test") == {"b.test": "shop_a", "a.test": "shop_b"}
    with pytest.raises(Refused, match=r"service shop_a: route a\.test is taken by service shop_b"):
        deploy(shop, a="a.test", b="a.test")


@pytest.mark.parametrize("others", [{}, {"proxy": ""}])
def test_routes_take_over_the_ports_of_a_proxy(others: dict[str, str]) -> None:
    shop = ShopWithPorts({"a": [], "proxy": [mesh(80), mesh(443)]})
    assert deploy(shop, a="a.test", **others) == {"a.test": "shop_a"}


def test_a_redirect_turns_around_in_one_deploy_but_closes_no_loop() -> None:
    shop = ShopWithPorts({})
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


def routed(name: str, allow_from: tuple[str, ...] = (), login: str = "", at: str = "a.test") -> ServiceSpec:
    endpoint = EndpointSpec(routes=routes(at), allow_from=allow_from, route_login=login)
    return replace(service(name), endpoint=endpoint)


@pytest.mark.parametrize("others", [(), (routed("a", ("192.0.2.0/24",), at="b.test"),)])
def test_a_route_leaves_its_limits_behind_only_on_request(others: tuple[ServiceSpec, ...]) -> None:
    project = StoreWithDatabase()
    project.deploy(stack(routed("a", ("192.0.2.0/24",))))
    with pytest.raises(
        Refused, match=r"shop_b: it would take route a\.test from shop_a, but not its allow list"
    ):
        project.deploy(stack(routed("b"), *others, prune=True))
    opened = replace(routed("b"), labels={**routed("b").labels, "covey.allow-from": "any"})
    project.deploy(stack(opened, *others, prune=True))
    assert project.spec("b").endpoint == opened.endpoint


OFFICE = ("192.0.2.0/24",)


@pytest.mark.parametrize(
    ("before", "after", "taken"),
    [
        (("a.test/admin", "a.test"), (None, "a.test"), "a.test/admin"),
        (("a.test/admin c.test", "a.test"), ("c.test", "a.test"), "a.test/admin"),
        (("a.test", None), ("a.test", "a.test/api"), "a.test/api"),
        (("*.a.test/admin", None), ("*.a.test/admin", "www.a.test"), "www.a.test/admin"),
        (("a.test/admin", None), ("a.test/admin", "a.test"), ""),
        (("a.test", "b.test"), (None, "b.test"), ""),
        (("a.test", None), ("a.test", "a.test/old,redirect=b.test"), ""),
        ((None, None), ("a.test", "a.test/api"), ""),
    ],
)
def test_requests_go_from_a_limited_service_to_an_open_one_only_on_request(
    before: tuple[str | None, str | None], after: tuple[str | None, str | None], taken: str
) -> None:
    project = StoreWithDatabase()

    def deploy_both(limited: str | None, other: str | None, words: dict[str, str]) -> None:
        specs = [routed("a", OFFICE, at=limited)] if limited else []
        specs += [replace(routed("b", at=other), labels=service("b").labels | words)] if other else []
        project.deploy(stack(*specs, prune=True))

    deploy_both(*before, {})
    if taken:
        with pytest.raises(
            Refused, match=f"shop_b: it would take route {taken} from shop_a, but not its allow"
        ):
            deploy_both(*after, {})
    deploy_both(*after, {"covey.allow-from": "any"} if taken else {})
    deploy_both(*after, {})
    assert not project.spec("b").endpoint.allow_from


def said(before: list[ServiceSpec], after: list[ServiceSpec]) -> list[str]:
    return route_warnings(ShopWithPorts({}).tables, before, after)


def test_only_limits_that_held_for_what_moves_and_are_gone_are_named() -> None:
    office = ("192.0.2.0/24",)
    before = routed("a", office, "staff")
    assert said([before], [routed("b", office, "staff")]) == []
    (warning,) = said([before], [routed("b", office)])
    assert "removes its login (staff)" in warning
    (warning,) = said([before], [routed("b", office, "guests")])
    assert "asks for the login guests in place of staff" in warning
    port = service("b", port=8080)
    before = replace(before, endpoint=replace(before.endpoint, ports=port.endpoint.ports))
    (warning,) = said([before], [port])
    assert "takes port 8080/tcp from shop_a; there, this removes its allow list" in warning


@pytest.mark.parametrize(
    ("limited", "other", "taken"),
    [
        ("a.test", "a.test/api", "a.test/api"),
        ("a.test/api", "a.test/api/v1", "a.test/api/v1"),
        ("*.a.test", "www.a.test", "www.a.test"),
        ("*.a.test", "*.a.test/api", "*.a.test/api"),
        ("*.a.test/admin", "www.a.test", "www.a.test/admin"),
        ("*.a.test/admin www.a.test/admin", "www.a.test", ""),
        ("a.test/api", "a.test a.test/apix b.test/api/v1", ""),
        ("www.a.test", "*.a.test/api", ""),
    ],
)
def test_a_path_below_a_limit_is_named_once_whichever_came_first(
    limited: str, other: str, taken: str
) -> None:
    a, b = routed("a", login="staff", at=limited), routed("b", at=other)
    wanted = [f"service shop_b: it takes {taken} from shop_a"] if taken else []
    for before in ([], [a], [b], [routed("a", at=limited), b]):
        assert [each.partition(";")[0] for each in said(before, [a, b])] == wanted
    assert said([a, b], [a, b, routed("c", at="c.test")]) == []


def test_a_protocol_that_changes_with_the_containers_gets_a_warning() -> None:
    before, after = routed("a"), routed("a", at="a.test,protocol=https")
    assert said([before], [after]) == []
    task = replace(after.task, container=replace(after.task.container, image="other"))
    (warning,) = said([before], [replace(after, task=task)])
    assert "the protocol of a.test changes for all tasks at once" in warning


def test_the_first_route_for_grpc_says_what_an_older_haproxy_cannot_do() -> None:
    first = routed("a", at="a.test,protocol=h2c")
    (warning,) = said([], [first])
    assert "use HAProxy 3.0, or a published port" in warning
    assert said([first], [routed("a", at="b.test,protocol=h2c")]) == []
