"""Client requests about services with volumes. Their names recur, so that a new service finds an old one's data."""

from typing import TYPE_CHECKING

from msgspec.structs import replace

from covey.model.objects import Service
from covey.model.specs import FOREVER_NS, Mount, Placement, ServiceSpec
from covey.model.states import MountKind, ServiceModeKind
from manager.control import services
from manager.control.volumes import empty_start
from manager.store.draft import Draft
from manager.store.view import BY_NAME
from tests.sim import requests
from tests.sim.acknowledged import Expectation
from tests.sim.volumes import SHARED

if TYPE_CHECKING:
    from tests.sim.client import Client

# Two of them never leave their data: they wait for ever, their constraints never change, and nobody releases them.
_WAITS_NS = {"db": None, "ledger": FOREVER_NS, "cache": 2_000_000_000, "queue": 0, "index": FOREVER_NS}
_MAY_LEAVE = ("cache", "queue", "index")


def _spec(client: "Client", name: str) -> ServiceSpec:
    rng = client.rng
    spec = requests.service_spec(rng, name, ServiceModeKind.REPLICATED)
    container = replace(
        spec.task.container, mounts=(Mount(MountKind.VOLUME, name + "-{{.Task.Slot}}", "/data"),)
    )
    placement = replace(spec.task.placement, data_wait_ns=_WAITS_NS[name])
    if name in _MAY_LEAVE:
        client.world.volumes.may_leave.add(name)
    else:
        placement = replace(placement, constraints=("node.labels.zone!=b",) * (name == "ledger"))
    task = replace(spec.task, container=container, placement=placement)
    return replace(spec, task=task, mode=replace(spec.mode, replicas=rng.choice((1, 1, 2, 3))))


def create(client: "Client") -> None:
    """Create a service with a volume for each slot, unless it exists."""
    _create(client, client.rng.choice(list(_WAITS_NS)))


def _create(client: "Client", name: str) -> None:
    spec = _spec(client, name)

    def change(draft: Draft, _expected: list[Expectation]) -> None:
        if not draft.find(Service, BY_NAME, name):
            services.create_service(draft, spec, client.rng)

    requests.submit(client, change)


def create_site(client: "Client") -> None:
    """Create an application and a proxy that share a volume, unless they exist."""
    specs = list[ServiceSpec]()
    for name in ("proxy", "app"):
        spec = requests.service_spec(client.rng, name, ServiceModeKind.REPLICATED)
        mount = Mount(MountKind.VOLUME, SHARED, "/data", read_only=name == "proxy")
        container, placement = (
            replace(spec.task.container, mounts=(mount,)),
            Placement(data_wait_ns=FOREVER_NS),
        )
        specs.append(replace(spec, task=replace(spec.task, container=container, placement=placement)))

    def change(draft: Draft, _expected: list[Expectation]) -> None:
        for spec in () if draft.find(Service, BY_NAME, "app") else specs:
            services.create_service(draft, spec, client.rng)

    requests.submit(client, change)


def remove_and_create(client: "Client") -> None:
    """Remove a service, and create it again while its tasks are still stopping."""
    name = client.rng.choice(list(_WAITS_NS))

    def change(draft: Draft, expected: list[Expectation]) -> None:
        for service in draft.find(Service, BY_NAME, name):
            services.remove_service(draft, service.id)
            expected.append((service.id, "gone", True))

    requests.submit(client, change)
    client.world.clock.after(client.rng.uniform(20.0, 500.0), lambda: _create(client, name))


def start_empty(client: "Client") -> None:
    """End the waits of the one service for which people do that."""

    def change(draft: Draft, _expected: list[Expectation]) -> None:
        for service in draft.find(Service, BY_NAME, "index"):
            if not service.stopped:
                empty_start.start_empty(draft, service.id)

    requests.submit(client, change)
