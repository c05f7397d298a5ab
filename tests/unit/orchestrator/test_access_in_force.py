"""Which allow list and login nodes are told, through holds and rollbacks. With the real requests and planners."""

import pytest
from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.model.objects import Node, StoredFile
from covey.model.routing.access import Access, merged, without_loosening
from covey.model.specs import PortConfig, ServiceSpec, StoredFileSpec, UpdateConfig
from covey.model.states import FailureAction, PublishMode, TaskState, UpdateState
from manager.control.files.changes import create_file, remove_file
from manager.dispatcher.assignments import assignment_set
from tests.support.planners.trial_cluster import TrialCluster, with_image

OFFICE, HOME, BOTH = ("192.0.2.0/24",), ("2001:db8::/32",), ("192.0.2.0/24", "2001:db8::/32")


def limited(spec: ServiceSpec, allow_from: tuple[str, ...], login: str = "") -> ServiceSpec:
    return replace(spec, endpoint=replace(spec.endpoint, allow_from=allow_from, route_login=login))


def told(shop: TrialCluster) -> tuple[str, ...]:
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
    shop = TrialCluster()
    tasks = shop.ids()
    shop.ask(limited(shop.spec, before))
    assert (told(shop), shop.ids()) == (before, tasks)
    shop.ask(limited(with_image(shop.spec, "v2"), asked))
    assert (told(shop), shop.images()) == (during, {"v1": 3, "v2*": 3})
    shop.promote()
    assert told(shop) == asked


def test_running_tasks_get_the_list_for_their_ports_in_host_mode() -> None:
    shop = TrialCluster("0")
    port = PortConfig(target_port=81, published_port=81, publish_mode=PublishMode.HOST)
    endpoint = shop.spec.endpoint
    shop.ask(replace(shop.spec, endpoint=replace(endpoint, ports=(*endpoint.ports, port))), 60)
    tasks = shop.ids()
    shop.ask(limited(shop.spec, (*HOME, "192.0.2.7/32", *OFFICE)))
    assert (told(shop), shop.ids()) == (BOTH, tasks)


def test_a_port_in_host_mode_that_goes_with_its_list_is_not_open_until_its_task_ends() -> None:
    shop = TrialCluster("0")
    without = shop.spec
    port = PortConfig(target_port=81, published_port=81, publish_mode=PublishMode.HOST)
    shop.ask(replace(without, endpoint=replace(without.endpoint, ports=(*without.endpoint.ports, port))), 60)
    shop.ask(limited(shop.spec, OFFICE))
    shop.fails = lambda task: None if port in shop.spec_of(task).endpoint.ports else TaskState.FAILED
    shop.ask(without)
    assert shop.service(shop.id).update_status.state is UpdateState.PAUSED
    sets = (assignment_set(shop.tables, node.id) for node in shop.tables.all(Node))
    endpoints = (each.spec.endpoint for found in sets for each in found.revisions)
    assert {(port in each.ports, each.allow_from) for each in endpoints} == {(True, OFFICE), (False, ())}


def test_lists_are_compared_by_their_addresses() -> None:
    halves = ("192.0.2.128/25", "192.0.2.0/25")
    assert merged(halves) == OFFICE
    assert without_loosening(Access(OFFICE), Access((*halves, *HOME))).allow_from == OFFICE
    assert without_loosening(Access(("::/0",)), Access(("0.0.0.0/0",))).allow_from == ("0.0.0.0/0",)


def with_login(shop: TrialCluster) -> None:
    shop.write(lambda draft: create_file(draft, StoredFileSpec(name="staff"), b"ada:pw", shop.rng, 1))


def login_told(shop: TrialCluster) -> str:
    return shop.table("ingress").services[0].route_login


@pytest.mark.parametrize("canaries", ["0", "1"])
@pytest.mark.parametrize(
    ("before", "asked", "after"), [((), OFFICE, OFFICE), (OFFICE, (), OFFICE), (BOTH, HOME, HOME)]
)
def test_an_automatic_rollback_admits_nobody_anew(
    canaries: str, before: tuple[str, ...], asked: tuple[str, ...], after: tuple[str, ...]
) -> None:
    shop = TrialCluster(canaries, update=UpdateConfig(failure_action=FailureAction.ROLLBACK))
    with_login(shop)
    shop.ask(limited(shop.spec, before))
    shop.fails = lambda task: TaskState.FAILED if shop.spec_of(task).task.container.image == "v2" else None
    shop.ask(limited(with_image(shop.spec, "v2"), asked, "staff"), 40)
    assert (shop.images(), told(shop), login_told(shop)) == ({"v1": 3}, after, "staff")
    assert shop.service(shop.id).update_status.state is UpdateState.ROLLBACK_COMPLETED


def test_a_login_that_canaries_give_up_stays_with_its_secret_until_their_promotion() -> None:
    shop = TrialCluster()
    with_login(shop)
    shop.ask(limited(shop.spec, (), "staff"))
    shop.ask(limited(with_image(shop.spec, "v2"), ()))
    id = next(each.id for each in shop.tables.all(StoredFile) if each.spec.name == "staff")
    assert login_told(shop) == "staff"
    with pytest.raises(FailedPrecondition, match="is the login of web"):
        shop.write(lambda draft: remove_file(draft, id))
    shop.promote()
    assert login_told(shop) == ""
    shop.write(lambda draft: remove_file(draft, id))
