"""Clusters of the planners that run a stack whose rollouts, requests or ports go wrong."""

from collections.abc import Callable

from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import ErrorWatch, Release, Revision, Service
from covey.model.specs import EndpointSpec, ErrorLimit, HttpRoute, Mount, PortConfig, ServiceMode, ServiceSpec
from covey.model.stacks import NewFile
from covey.model.states import MeshMode, MountKind, PublishMode, TaskState
from covey.model.updates.error_limits import RouteAnswers
from manager.control.services.changes import update_service
from manager.control.stacks.deploy import deploy_stack
from manager.control.stacks.follow_ups import store_follow_up
from manager.releases.records import record_image_changes
from manager.releases.stacks import services_of, stored_history
from manager.store.draft import Draft
from tests.support.planners.planner_cluster import PlannerCluster
from tests.support.planners.scenario import FRESH, spec_with
from tests.support.planners.stack_file import STACK, StackFile
from tests.support.stacks.stack_store import service, stack

ROUTED = replace(
    FRESH, name="nginx", endpoint=EndpointSpec(routes=(HttpRoute("shop.test"),)), error_limit=ErrorLimit(5)
)


class WatchedShop(PlannerCluster):
    """nginx has the route, and depends on web, and that on db. Requests fail while a task of web has the image `bad`."""

    def __init__(self) -> None:
        super().__init__(ingress=True)
        self.node("a")
        self.describe("a", feature_level=FEATURE_LEVEL)
        self.file = StackFile(self)
        self.file.services["nginx"] = ROUTED
        self.deploy(
            db="image=postgres:16 volume=data",
            migrate="mode=replicated-job",
            web="depends=db",
            nginx="depends=web",
        )
        self.run(10)
        self.serve(10)

    def deploy(self, **words: str) -> None:
        for name, text in words.items():
            self.file.services[name] = spec_with(
                self.file.services.get(name, replace(FRESH, name=name)), text.split()
            )
        self.file.deploy()
        self.plan()

    def image(self, name: str) -> str:
        return self.revision(f"svc-{name}").spec.task.container.image

    def is_broken(self) -> bool:
        return "bad" in (self.image("web"), self.image("nginx")) or not self.running("svc-db")

    def serve(self, seconds: int, fails: Callable[[], bool] | None = None, requests: int = 10) -> None:
        for _ in range(seconds):
            errors = requests * (fails or self.is_broken)()
            self.route_counts.record([RouteAnswers("nginx", requests, errors)], self.now_ms)
            self.run(1, step_ms=500)

    @property
    def watch(self) -> ErrorWatch:
        return self.service("svc-nginx").error_watch or ErrorWatch(outcome="none")

    @property
    def outcomes(self) -> list[str]:
        return [
            f"{each.kind.name} {each.outcome.name}".lower() for each in stored_history(self.tables, STACK)
        ][1:]

    def change(self, name: str, words: str) -> None:
        self.update(f"svc-{name}", lambda spec: spec_with(spec, words.split()))


def keep_starting(shop: WatchedShop, seconds: int, requests: int = 10) -> None:
    """Let the next task of web need this long to start. Requests fail meanwhile."""
    shop.holds = lambda task, state: task.service_id == "svc-web" and state is TaskState.RUNNING
    shop.serve(seconds, lambda: not shop.running("svc-web"), requests)
    shop.holds = lambda task, state: False


def push(shop: WatchedShop, name: str, image: str) -> None:
    """Give a service a new image, as a pipeline does."""
    service = shop.service(f"svc-{name}")
    spec = spec_with(shop.revision(service.id).spec, [f"image={image}"])

    def write(draft: Draft) -> None:
        update_service(draft, service.id, service.meta.version, spec, shop.rng, author="ci")
        record_image_changes(draft, shop.now_ns())

    shop.write(write)
    shop.plan()


class FailingStack(PlannerCluster):
    """Tasks with the image `bad` fail before they run."""

    def __init__(self) -> None:
        super().__init__()
        self.node("a")
        self.describe("a", feature_level=FEATURE_LEVEL)
        self.file, self.files = StackFile(self), tuple[NewFile, ...]()
        self.fails = lambda task: TaskState.FAILED if self.image_of(task.revision_id) == "bad" else None
        self.file.services["db"] = with_volume(replace(FRESH, name="db"), "old")
        self.deploy(web="monitor=1s", db="monitor=5s", old="monitor=1s", careful=False)
        self.run(4)

    def image_of(self, revision_id: str) -> str:
        return self.tables.get(Revision, revision_id).spec.task.container.image

    def deploy(self, *, careful: bool = True, prunes: tuple[str, ...] = (), **words: str) -> None:
        for name, text in words.items():
            spec = self.file.services.get(name, replace(FRESH, name=name))
            self.file.services[name] = spec_with(spec, text.split())
        for name in prunes:
            del self.file.services[name]
        done = self.file.deploy(replace(self.file.wanted(), files=self.files))
        if careful:
            self.write(lambda draft: store_follow_up(draft, STACK, [done], prunes))

    @property
    def images(self) -> dict[str, str]:
        return {
            name: self.image_of(each.revision_id) for name, each in services_of(self.tables, STACK).items()
        }

    @property
    def volume_of_db(self) -> str:
        return self.revision("svc-db").spec.task.container.mounts[0].source

    def release(self, number: int) -> Release:
        return stored_history(self.tables, STACK)[number - 1]


def with_volume(spec: ServiceSpec, name: str) -> ServiceSpec:
    container = replace(spec.task.container, mounts=(Mount(MountKind.VOLUME, name, "/data"),))
    return replace(spec, task=replace(spec.task, container=container))


Ports = dict[str, list[PortConfig]]


def mesh(number: int, health_port: int = 0) -> PortConfig:
    mode = MeshMode.LOCAL if health_port else MeshMode.PRESERVE
    return PortConfig(target_port=80, published_port=number, mesh=mode, health_port=health_port)


def host(number: int) -> PortConfig:
    return PortConfig(target_port=80, published_port=number, publish_mode=PublishMode.HOST)


class ShopWithPorts(PlannerCluster):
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
