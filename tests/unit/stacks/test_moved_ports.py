"""One deploy can move published ports among the services of a stack: accepted, and then carried out by the planners."""

import pytest
from msgspec.structs import replace

from covey.errors import Refused
from covey.model.reasons import UNTIL_REMOVED
from covey.model.specs import ServiceMode
from covey.model.states import ServiceModeKind
from manager.control.services import create_service
from manager.control.stacks.deploy import deploy_stack
from manager.control.stacks.parts import parts_of
from tests.support.stacks.stack_clusters import Ports, ShopWithPorts, host, mesh
from tests.support.stacks.stack_store import service, stack

MOVES: dict[str, tuple[Ports, Ports]] = {
    "to an earlier service": ({"a": [], "b": [mesh(80)]}, {"a": [mesh(80)], "b": []}),
    "to a later service": ({"a": [mesh(80)], "b": []}, {"a": [], "b": [mesh(80)]}),
    "to a new service": ({"b": [mesh(80)]}, {"a": [mesh(80)], "b": []}),
    "from a pruned service": ({"b": [mesh(80)]}, {"a": [mesh(80)]}),
    "swap": ({"a": [mesh(80)], "b": [mesh(81)]}, {"a": [mesh(81)], "b": [mesh(80)]}),
    "swap of modes": ({"a": [mesh(80)], "b": [host(81)]}, {"a": [mesh(81)], "b": [host(80)]}),
    "swap in host mode": ({"a": [host(80)], "b": [host(81)]}, {"a": [host(81)], "b": [host(80)]}),
    "from a health port": ({"a": [mesh(82)], "b": [mesh(80, 81)]}, {"a": [mesh(81)], "b": [mesh(82)]}),
}


@pytest.mark.parametrize(("before", "after"), MOVES.values(), ids=MOVES)
def test_ports_move_in_one_pass(before: Ports, after: Ports) -> None:
    shop, errors = ShopWithPorts(before), set[str]()
    shop.between = lambda: errors.update(each.allocation_error for each in shop.members().values())
    shop.deploy(after)
    shop.check_complete(after)
    assert errors == {""}, "a command that waits would take it for a failure"


@pytest.mark.parametrize("mode", [ServiceMode(ServiceModeKind.GLOBAL), ServiceMode(replicas=3)])
def test_host_ports_are_swapped_on_all_nodes(mode: ServiceMode) -> None:
    before, after = MOVES["swap in host mode"]
    shop = ShopWithPorts(before, mode, nodes=3)
    shop.deploy(after)
    shop.check_complete(after, tasks=3)


def test_the_host_port_of_a_pruned_service_is_waited_for() -> None:
    shop = ShopWithPorts({"old": [host(80)]})
    shop.deploy({"new": [mesh(80)]})
    shop.plan()
    assert shop.members()["new"].allocation_error.endswith(UNTIL_REMOVED)
    shop.check_complete({"new": [mesh(80)]})


@pytest.mark.parametrize(
    "after",
    [
        {"a": [mesh(80)], "b": [mesh(80, 81)]},
        {"a": [mesh(81)], "b": [mesh(80, 81)]},
        {"a": [host(80)], "b": [mesh(80, 81)]},
        {"a": [mesh(90)], "b": []},
        {"a": [mesh(91)], "b": [mesh(91)]},
    ],
)
def test_real_conflicts_are_refused(after: Ports) -> None:
    shop = ShopWithPorts({"a": [], "b": [mesh(80, 81)]})
    other = replace(service("other", port=90), labels={})
    shop.write(lambda draft: create_service(draft, other, shop.rng))
    with pytest.raises(Refused, match=r"service shop_a: port \d+/tcp is taken by service shop_"):
        shop.deploy(after)


def test_ports_move_between_the_parts_of_a_large_stack() -> None:
    before, after = MOVES["swap"]
    shop = ShopWithPorts(before)
    parts = parts_of(stack(*shop.specs(after)), 1)
    assert [len(part.services) for part in parts] == [0, 1, 1]
    for part in parts:
        shop.write(lambda draft, part=part: deploy_stack(draft, part, shop.rng, 1))  # type: ignore[misc]
        shop.plan()
    shop.check_complete(after)
