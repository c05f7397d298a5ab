"""A rollback takes routes and ports back from the services that the undone release has created."""

import pytest
from msgspec.structs import replace

from covey.model.objects import Release
from covey.model.specs import EndpointSpec
from covey.model.states import ReleaseOutcome
from covey.parse.routes import routes
from manager.control.stacks.deploy import deploy_stack
from manager.control.stacks.rollback import RolledBackStack, roll_back_stack
from manager.releases.automatic_rollback import roll_back_release
from tests.support.stacks.stack_clusters import ShopWithPorts, host, mesh
from tests.support.stacks.stack_store import service, stack

ROUTE, NONE = EndpointSpec(routes=routes("a.test")), EndpointSpec()


def moved(had: EndpointSpec, taken: EndpointSpec) -> ShopWithPorts:
    shop = ShopWithPorts({})
    for endpoints in ({"web": had}, {"web": NONE, "front": taken}):
        wanted = stack(*(replace(service(name), endpoint=each) for name, each in endpoints.items()))
        shop.write(lambda draft, wanted=wanted: deploy_stack(draft, wanted, shop.rng, 1))
        shop.run(8)
    return shop


def endpoints(shop: ShopWithPorts) -> dict[str, EndpointSpec]:
    shop.run(8)
    assert not any(each.allocation_error for each in shop.members().values())
    return {name: shop.revision(each.id).spec.endpoint for name, each in shop.members().items()}


def roll_back(shop: ShopWithPorts, to: int = 0) -> RolledBackStack:
    done = list[RolledBackStack]()
    shop.write(lambda draft: done.append(roll_back_stack(draft, "shop", shop.rng, 1, to=to)))
    return done[0]


def undo_automatically(shop: ShopWithPorts) -> tuple[str, ...]:
    (release,) = (each for each in shop.tables.all(Release) if each.number == 2)
    shop.write(lambda draft: roll_back_release(draft, release, "errors", shop.rng, 1))
    return shop.tables.get(Release, release.id).notes


def published(*ports) -> EndpointSpec:
    return EndpointSpec(ports=ports)


@pytest.mark.parametrize("how", ["last", "to", "automatic"])
@pytest.mark.parametrize(
    ("had", "taken", "left", "what"),
    [
        (ROUTE, ROUTE, NONE, "route a.test"),
        (published(mesh(81)), published(mesh(81), mesh(82)), published(mesh(82)), "port 81/tcp"),
        (published(host(81)), published(host(81)), NONE, "port 81/tcp"),
        (ROUTE, published(mesh(80)), NONE, "port 80/tcp"),
        (published(mesh(80)), ROUTE, NONE, "route a.test"),
    ],
)
def test_what_was_moved_goes_back_and_forth(how, had, taken, left, what) -> None:
    shop = moved(had, taken)
    notes = undo_automatically(shop) if how == "automatic" else roll_back(shop, int(how == "to")).notes
    assert f"Service shop_front gives back {what}" in notes
    assert endpoints(shop) == {"web": had, "front": left}
    assert [each.outcome for each in shop.tables.all(Release) if each.number == 3] == [
        ReleaseOutcome.SUCCEEDED
    ]
    roll_back(shop, 2)
    assert endpoints(shop) == {"web": NONE, "front": taken}


def test_a_protection_ends_only_if_somebody_accepts_that() -> None:
    shop = moved(ROUTE, limited := replace(ROUTE, allow_from=("192.0.2.0/24",)))
    assert "whose allow list then ends" in undo_automatically(shop)[0]
    assert endpoints(shop)["front"] == limited
    assert "whose allow list then ends" in roll_back(shop).risks[0]
