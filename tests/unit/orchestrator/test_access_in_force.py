"""Which allow list and login nodes are told, through holds and rollbacks. With the real requests and planners."""

import pytest
from msgspec.structs import replace

from covey.model.access import Access, merged, without_loosening
from covey.model.objects import Node
from covey.model.specs import PortConfig, ServiceSpec
from covey.model.states import PublishMode
from manager.dispatcher.assignments import assignment_set
from tests.unit.orchestrator.test_stable_revision import Shop, with_image

OFFICE, HOME, BOTH = ("192.0.2.0/24",), ("2001:db8::/32",), ("192.0.2.0/24", "2001:db8::/32")


def limited(spec: ServiceSpec, allow_from: tuple[str, ...], login: str = "") -> ServiceSpec:
    return replace(spec, endpoint=replace(spec.endpoint, allow_from=allow_from, route_login=login))


def told(shop: Shop) -> tuple[str, ...]:
    """Return the allow list that nodes get. It is the same for the mesh and for the ports of each task."""
    (row,) = shop.table("ingress").services
    sets = (assignment_set(shop.tables, node.id) for node in shop.tables.all(Node))
    assert {each.spec.endpoint.allow_from for found in sets for each in found.revisions} == {row.allow_from}
    return row.allow_from


@pytest.mark.parametrize(
    ("before", "asked", "during"),
    [
        ((), OFFICE, OFFICE),
        (BOTH, OFFICE, OFFICE),
        (OFFICE, ("192.0.2.7/32",), ("192.0.2.7/32",)),
        (OFFICE, HOME, HOME),
        (OFFICE, BOTH, OFFICE),
        (OFFICE, ("0.0.0.0/0",), OFFICE),
        (OFFICE, (), OFFICE),
    ],
)
def test_a_new_or_narrower_list_holds_at_once_and_a_wider_one_after_the_promotion(
    before: tuple[str, ...], asked: tuple[str, ...], during: tuple[str, ...]
) -> None:
    shop = Shop()
    tasks = shop.ids()
    shop.ask(limited(shop.spec, before))
    assert (told(shop), shop.ids()) == (before, tasks)
    shop.ask(limited(with_image(shop.spec, "v2"), asked))
    assert (told(shop), shop.images()) == (during, {"v1": 3, "v2*": 3})
    shop.promote()
    assert told(shop) == asked


def test_running_tasks_get_the_list_for_their_ports_in_host_mode() -> None:
    shop = Shop("0")
    port = PortConfig(target_port=81, published_port=81, publish_mode=PublishMode.HOST)
    endpoint = shop.spec.endpoint
    shop.ask(replace(shop.spec, endpoint=replace(endpoint, ports=(*endpoint.ports, port))), 60)
    tasks = shop.ids()
    shop.ask(limited(shop.spec, (*HOME, "192.0.2.7/32", *OFFICE)))
    assert (told(shop), shop.ids()) == (BOTH, tasks)


def test_lists_are_compared_by_their_addresses() -> None:
    halves = ("192.0.2.128/25", "192.0.2.0/25")
    assert merged(halves) == OFFICE
    assert without_loosening(Access(OFFICE), Access((*halves, *HOME))).allow_from == OFFICE
    assert without_loosening(Access(("::/0",)), Access(("0.0.0.0/0",))).allow_from == ("0.0.0.0/0",)
