"""A cluster of the planners with a service whose new revisions are tried beside the stable one."""

from collections import Counter

from msgspec.structs import replace

from cli.show.service_convergence import ConvergeGoal, assess_service
from covey.client.views import Progress, ServiceDetail
from covey.feature_level import FEATURE_LEVEL
from covey.model.networks.tables import NetworkTable
from covey.model.objects import ClusterVersion, Network, Revision, Service, StoredFile, Task
from covey.model.services.autoscaling import with_replicas
from covey.model.specs import (
    ContainerSpec,
    EndpointSpec,
    FileReference,
    HttpRoute,
    NetworkAttachmentSpec,
    PortConfig,
    ServiceMode,
    ServiceSpec,
    StoredFileSpec,
    TaskSpec,
    files_of,
)
from covey.model.states import Availability, EndpointState
from covey.model.updates.history import previous_revision
from covey.parse.canary import canary
from covey.wire.codec import from_message
from manager.control.files.changes import create_file, update_file
from manager.control.services import changes
from manager.control.services.details import service_detail
from manager.dispatcher.network_table import network_table
from manager.store.routes import current_routes
from tests.support.planners.planner_cluster import PlannerCluster

BLUE_GREEN = "all,preview=next"


def endpoint(target: int, published: int = 8080, host: str = "old.test") -> EndpointSpec:
    port = PortConfig(target_port=target, published_port=published)
    return EndpointSpec(ports=(port,), routes=(HttpRoute(host=host, target_port=target),))


def with_image(spec: ServiceSpec, image: str) -> ServiceSpec:
    return replace(spec, task=replace(spec.task, container=replace(spec.task.container, image=image)))


class TrialCluster(PlannerCluster):
    """`web` has three tasks of the image v1, with a secret, a port, a route, and an alias on the network `a`."""

    def __init__(self, settings: str = BLUE_GREEN, **fields: object) -> None:
        super().__init__(ingress=True)
        for number, name in enumerate("xyz"):
            self.node(name)
            self.describe(name, data_address=f"192.0.2.{number + 1}", feature_level=FEATURE_LEVEL)
        self.network("b")
        self.write(lambda draft: create_file(draft, StoredFileSpec(name="pw"), b"leaked", self.rng, 1))
        container = ContainerSpec(image="v1", secrets=(FileReference("pw"),))
        task = TaskSpec(container, networks=(NetworkAttachmentSpec(self.network("a"), ("www",)),))
        spec = ServiceSpec("web", task=task, mode=ServiceMode(replicas=3), endpoint=endpoint(80))
        self.id = self.add(replace(spec, canary=canary(settings), **fields))
        self.run(2)
        assert self.images() == {"v1": 3}

    def add(self, spec: ServiceSpec) -> str:
        self.write(lambda draft: changes.create_service(draft, spec, self.rng))
        return next(each.id for each in self.tables.all(Service) if each.name == spec.name)

    @property
    def spec(self) -> ServiceSpec:
        return self.revision(self.id).spec

    def ask(self, spec: ServiceSpec, seconds: float = 3, **how: bool) -> None:
        version = self.service(self.id).meta.version
        self.write(lambda draft: changes.update_service(draft, self.id, version, spec, self.rng, **how))
        self.run(seconds)

    def deploy(self, image: str, replicas: int | None = None, **fields: object) -> None:
        spec = replace(with_image(self.spec, image), **fields)
        self.ask(spec if replicas is None else with_replicas(spec, replicas))

    def move_everything(self, replicas: int = 1) -> None:
        """Try a version with other ports, routes, networks and replicas."""
        task = replace(with_image(self.spec, "v2").task, networks=(NetworkAttachmentSpec("net-b"),))
        self.deploy("v2", replicas, task=task, endpoint=endpoint(8000, 9090, "new.test"))

    def scale_to(self, replicas: int) -> None:
        self.ask(with_replicas(self.spec, replicas), scale=True)

    def promote(self, seconds: float = 20) -> None:
        self.write(lambda draft: changes.promote_service(draft, self.id, self.now_ns()))
        self.run(seconds)

    def go_back(self, number: int = 0, docker: bool = False) -> None:
        version = self.service(self.id).meta.version
        self.write(
            lambda draft: changes.roll_back_service(
                draft, self.id, version, number, self.rng, now_ns=1, with_replicas=docker
            )
        )
        self.run(20)

    def new_secret(self, data: bytes | None, revoke: bool = True) -> None:
        (file,) = self.tables.all(StoredFile)
        self.write(
            lambda draft: update_file(
                draft, file.id, file.meta.version, file.spec, data, self.rng, 1, revoke=revoke
            )
        )

    def spec_of(self, task: Task) -> ServiceSpec:
        return self.tables.get(Revision, task.revision_id).spec

    def images(self) -> dict[str, int]:
        """Count the running tasks; canaries have a star."""
        return dict(
            Counter(self.spec_of(t).task.container.image + "*" * t.canary for t in self.running(self.id))
        )

    def ids(self) -> set[str]:
        return {task.id for task in self.running(self.id) if not task.canary}

    def versions(self) -> set[int]:
        return {each.version for task in self.running(self.id) for each in files_of(self.spec_of(task))}

    def table(self, name: str) -> NetworkTable:
        return network_table(self.tables, self.tables.get(Network, f"net-{name}"), ClusterVersion())

    def reached(self) -> list[str]:
        """List how nodes are told to reach the service."""
        (row,) = self.table("ingress").services
        ways = [f"{port.published_port}->{port.target_port}" for port in row.ports]
        ways += [f"{route.host}->{route.target_port}" for route in row.routes]
        assert [route for _, route in current_routes(self.tables)] == list(row.routes)
        rows = ((net, each) for net in "ab" for each in self.table(net).services if each.virtual_ips)
        return ways + [f"{name}.{net}" for net, each in rows for name in (each.name, *each.aliases)]

    def served(self) -> list[str]:
        """List the images of the tasks that get requests from outside."""
        rows = (
            row
            for row in self.table("ingress").endpoints
            if row.service_id and row.state is EndpointState.ACTIVE
        )
        return [self.spec_of(self.tables.get(Task, row.task_id)).task.container.image for row in rows]

    def detail(self) -> ServiceDetail:
        return from_message(service_detail(self.tables, self.service(self.id)), ServiceDetail)

    def has_converged(self, goal: ConvergeGoal) -> bool:
        return assess_service(Progress(self.detail(), tuple(self.tasks(self.id))), goal).converged

    def previous(self) -> Revision | None:
        kept = {each.id: each for each in self.tables.all(Revision)}
        return previous_revision(self.service(self.id), self.revision(self.id), kept)


def gathered(**fields: object) -> TrialCluster:
    """The old tasks are on the node x, and previews on the others."""
    shop = TrialCluster(**fields)
    for node in "yz":
        shop.set_node(node, availability=Availability.DRAIN)
    shop.run(20)
    for node in "yz":
        shop.set_node(node, availability=Availability.ACTIVE)
    shop.set_node("x", availability=Availability.PAUSE)
    shop.deploy("v2")
    assert {(task.node_id == "x", task.canary) for task in shop.running(shop.id)} == {
        (True, False),
        (False, True),
    }
    return shop
