"""One deploy can move published ports among the services of a stack: accepted, and then carried out by the planners."""

import pytest
from msgspec.structs import replace

from covey.errors import Refused
from covey.model.objects import Service
from covey.model.reasons import UNTIL_REMOVED
from covey.model.specs import EndpointSpec, PortConfig, ServiceMode, ServiceSpec
from covey.model.states import MeshMode, PublishMode, ServiceModeKind
from manager.control.services import create_service
from manager.control.stacks.deploy import deploy_stack
from manager.control.stacks.parts import parts_of
from manager.releases.stacks import services_of
from tests.support.planners.planner_cluster import PlannerCluster
from tests.unit.stacks.test_deploy_stack import service, stack

Ports = dict[str, list[PortConfig]]


def mesh(number: int, health_port: int = 0) -> PortConfig:
    mode = MeshMode.LOCAL if health_port else MeshMode.PRESERVE
    return PortConfig(target_port=80, published_port=number, mesh=mode, health_port=health_port)


def host(number: int) -> PortConfig:
    return PortConfig(target_port=80, published_port=number, publish_mode=PublishMode.HOST)


class Shop(PlannerCluster):
    """A cluster with a stack that runs."""

    def __init__(self, ports: Ports, mode: ServiceMode | None = None, nodes: int = 1) -> None:
        super().__init__(ingress=True)
        self.mode = mode or ServiceMode()
        for number in range(nodes):
            self.node(f"n{number}")
        self.deploy(ports)
        self.run(1)

    def specs(self, ports: Ports) -> list[ServiceSpec]:
        return [
            replace(service(name), mode=self.mode, endpoint=EndpointSpec(ports=tuple(own)))
            for name, own in ports.items()
        ]

    def deploy(self, ports: Ports) -> None:
        self.write(lambda draft: deploy_stack(draft, stack(*self.specs(ports), prune=True), self.rng, 1))

    def members(self) -> dict[str, Service]:
        return {name.removeprefix("shop_"): each for name, each in services_of(self.tables, "shop").items()}

    def ports(self) -> Ports:
        return {name: list(each.ports) for name, each in self.members().items()}

    def check_complete(self, ports: Ports, tasks: int = 1) -> None:
        self.run(8)
        assert self.ports() == ports
        for each in self.members().values():
            generation = self.revision(each.id).restart_generation
            assert [self.generation(task) for task in self.running(each.id)] == [generation] * tasks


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
    shop, errors = Shop(before), set[str]()
    shop.between = lambda: errors.update(each.allocation_error for each in shop.members().values())
    shop.deploy(after)
    shop.check_complete(after)
    assert errors == {""}, "a command that waits would take it for a failure"


@pytest.mark.parametrize("mode", [ServiceMode(ServiceModeKind.GLOBAL), ServiceMode(replicas=3)])
def test_host_ports_are_swapped_on_all_nodes(mode: ServiceMode) -> None:
    before, after = MOVES["swap in host mode"]
    shop = Shop(before, mode, nodes=3)
    shop.deploy(after)
    shop.check_complete(after, tasks=3)


def test_the_host_port_of_a_pruned_service_is_waited_for() -> None:
    shop = Shop({"old": [host(80)]})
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
    shop = Shop({"a": [], "b": [mesh(80, 81)]})
    other = replace(service("other", port=90), labels={})
    shop.write(lambda draft: create_service(draft, other, shop.rng))
    with pytest.raises(Refused, match=r"service shop_a: port \d+/tcp is taken by service shop_"):
        shop.deploy(after)


def test_ports_move_between_the_parts_of_a_large_stack() -> None:
    before, after = MOVES["swap"]
    shop = Shop(before)
    parts = parts_of(stack(*shop.specs(after)), 1)
    assert [len(part.services) for part in parts] == [0, 1, 1]
    for part in parts:
        shop.write(lambda draft, part=part: deploy_stack(draft, part, shop.rng, 1))  # type: ignore[misc]
        shop.plan()
    shop.check_complete(after)
