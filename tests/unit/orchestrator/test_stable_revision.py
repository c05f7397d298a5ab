"""Until a promotion, the stable revision is the service. With the real requests and planners."""

from collections import Counter
from collections.abc import Callable

import pytest
from msgspec.structs import replace

from cli.show.service_convergence import ConvergeGoal, assess_service
from covey import limits
from covey.client.views import Progress, ServiceDetail
from covey.errors import AlreadyExists, FailedPrecondition, ResourceExhausted
from covey.feature_level import FEATURE_LEVEL
from covey.model.networks.tables import NetworkTable
from covey.model.objects import ClusterVersion, Network, Revision, Service, StoredFile, Task
from covey.model.services.autoscaling import with_replicas
from covey.model.specs import (
    ContainerSpec,
    Dependency,
    EndpointSpec,
    FileReference,
    HttpRoute,
    NetworkAttachmentSpec,
    PortConfig,
    RestartPolicy,
    ServiceMode,
    ServiceSpec,
    StoredFileSpec,
    TaskSpec,
    UpdateConfig,
    files_of,
)
from covey.model.states import (
    Availability,
    EndpointState,
    FailureAction,
    PublishMode,
    RestartCondition,
    TaskState,
    UpdateState,
)
from covey.model.updates.history import previous_revision
from covey.parse.canary import canary
from covey.wire.codec import from_message
from covey.wording.tasks import ports_and_routes
from manager.control.files.changes import create_file, remove_file, update_file
from manager.control.services import changes
from manager.control.services.details import service_detail
from manager.dispatcher.network_table import network_table
from manager.orchestrator.revisions import adopt, next_revision
from manager.store.draft import Draft
from manager.store.routes import current_routes
from tests.support.planners.earlier_data import upgrade_from
from tests.support.planners.planner_cluster import PlannerCluster

BLUE_GREEN = "all,preview=next"


def endpoint(target: int, published: int = 8080, host: str = "old.test") -> EndpointSpec:
    port = PortConfig(target_port=target, published_port=published)
    return EndpointSpec(ports=(port,), routes=(HttpRoute(host=host, target_port=target),))


def with_image(spec: ServiceSpec, image: str) -> ServiceSpec:
    return replace(spec, task=replace(spec.task, container=replace(spec.task.container, image=image)))


class Shop(PlannerCluster):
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


OLD = ["8080->80", "old.test->80", "web.a", "www.a"]
NEW = ["9090->8000", "new.test->8000", "web.b"]


# --- ports, routes, names and number ---


@pytest.mark.parametrize("replicas", [1, 3, 5])
@pytest.mark.parametrize("by_itself", [False, True])
def test_the_candidate_gets_ports_routes_names_and_number_with_its_tasks(
    replicas: int, by_itself: bool
) -> None:
    shop = Shop(BLUE_GREEN + ",promote=10s" * by_itself)
    old = shop.ids()
    shop.move_everything(replicas)
    assert (shop.reached(), shop.ids(), shop.images()) == (OLD, old, {"v1": 3, "v2*": replicas})
    detail = shop.detail()
    assert (detail.running, detail.desired, ports_and_routes(detail)) == (
        3,
        3,
        "*:8080->80/tcp, old.test->80",
    )
    assert "it keeps its ports, routes" in detail.service.update_status.message
    seen = set()
    shop.interfere = lambda: seen.add((tuple(shop.reached()), tuple(shop.served())))  # before each commit
    if not by_itself:
        shop.promote(0)
    shop.run(25)
    assert seen == {(tuple(OLD), ("v1",) * 3), (tuple(NEW), ("v2",) * replicas)}
    assert shop.images() == {"v2": replicas}


def test_a_rollback_leaves_the_old_side_as_it_was() -> None:
    shop = Shop()
    old = shop.ids()
    shop.move_everything()
    shop.go_back()
    assert (shop.reached(), shop.ids(), shop.images()) == (OLD, old, {"v1": 3})


def test_the_stable_revision_has_what_changed_since_its_tasks_started() -> None:
    shop = Shop()
    shop.ask(replace(with_replicas(shop.spec, 4), endpoint=endpoint(80, 8081)))
    shop.move_everything()
    assert (shop.reached()[0], shop.images()) == ("8081->80", {"v1": 4, "v2*": 1})
    shop.go_back()
    assert (shop.reached()[0], shop.images()) == ("8081->80", {"v1": 4})


def test_old_tasks_keep_their_restart_policy() -> None:
    shop = Shop()
    never = RestartPolicy(condition=RestartCondition.NONE)
    shop.deploy("v2", task=replace(with_image(shop.spec, "v2").task, restart=never))
    shop.report(shop.tables.get(Task, min(shop.ids())), TaskState.FAILED)
    shop.run(10)
    assert shop.images() == {"v1": 3, "v2*": 3}


@pytest.mark.parametrize(
    "wanted",
    [endpoint(1, 8080, "x.test"), endpoint(1, 9090, "x.test"), endpoint(1, 1), endpoint(1, 1, "new.test")],
)
def test_nobody_takes_a_port_or_route_of_either_side(wanted: EndpointSpec) -> None:
    shop = Shop()
    shop.move_everything()
    with pytest.raises(
        (ResourceExhausted, AlreadyExists), match="by service web, at least until its canaries"
    ):
        shop.add(ServiceSpec("other", task=TaskSpec(ContainerSpec(image="x")), endpoint=wanted))


def test_the_secret_of_a_stopped_stable_side_cannot_be_removed() -> None:
    shop = Shop()
    shop.deploy("v2", task=replace(shop.spec.task, container=ContainerSpec(image="v2")))
    shop.stop(shop.id)
    shop.run(5)
    (file,) = shop.tables.all(StoredFile)
    with pytest.raises(FailedPrecondition, match="is used by service web"):
        shop.write(lambda draft: remove_file(draft, file.id))


def test_a_canary_gets_a_port_of_its_host_that_the_old_tasks_lack() -> None:
    shop = Shop("1")
    ports = (*shop.spec.endpoint.ports, PortConfig(target_port=9, publish_mode=PublishMode.HOST))
    shop.deploy("v2", endpoint=replace(shop.spec.endpoint, ports=ports))
    assert (shop.reached(), shop.images()) == (OLD, {"v1": 3, "v2*": 1})
    assert [port.target_port for port in shop.service(shop.id).ports if port.published_port] == [80, 9]


ON_HOST = EndpointSpec(
    ports=(PortConfig(target_port=80, published_port=8080, publish_mode=PublishMode.HOST),)
)


@pytest.mark.parametrize(
    ("settings", "wanted", "said"),
    [
        ("1", endpoint(8000), "a published port would send them requests at port 80, .*preview=web-next"),
        ("1", ON_HOST, "they need port 8080 of their hosts, .*; publish another port"),
        ("1,preview=www", endpoint(80), "www is a name of the old tasks; use preview=web-next"),
    ],
)
def test_what_cannot_run_beside_the_old_tasks_is_refused(
    settings: str, wanted: EndpointSpec, said: str
) -> None:
    shop = Shop()
    task = replace(with_image(shop.spec, "v2").task, networks=(NetworkAttachmentSpec("net-a"),))
    with pytest.raises(FailedPrecondition, match=said + r".*--update-canary 0"):
        shop.deploy("v2", task=task, endpoint=wanted, canary=canary(settings))
    assert shop.revision(shop.id).number == 1


# --- scaling and stopping ---


@pytest.mark.parametrize("replicas", [1, 5])
@pytest.mark.parametrize(("end", "image"), [(Shop.promote, "v2"), (Shop.go_back, "v1")])
def test_a_scale_acts_at_once_and_outlasts_the_trial(
    replicas: int, end: Callable[[Shop], None], image: str
) -> None:
    shop = Shop()
    shop.move_everything(1)
    shop.ask(with_replicas(shop.spec, replicas), 0, scale=True)
    assert replicas < 3 or not shop.has_converged(ConvergeGoal.TASKS)
    shop.run(3)
    assert (shop.images(), shop.reached()) == ({"v1": replicas, "v2*": replicas}, OLD)
    assert shop.has_converged(ConvergeGoal.TASKS)
    end(shop)
    assert shop.images() == {image: replicas}


def test_asking_for_the_candidate_again_is_no_scale() -> None:
    shop = Shop()
    shop.move_everything(1)
    before = shop.service(shop.id)
    shop.ask(shop.spec)
    assert (shop.service(shop.id), shop.images()) == (before, {"v1": 3, "v2*": 1})


def test_a_scale_to_0_stops_both_sides_and_promotes_nothing() -> None:
    shop = Shop("1,promote=10s")
    shop.deploy("v2", 2)
    shop.scale_to(0)
    shop.run(60)
    assert (shop.images(), shop.has_converged(ConvergeGoal.TASKS)) == ({}, True)
    shop.scale_to(2)
    assert shop.images() == {"v1": 2, "v2*": 1}


def test_a_stopped_service_comes_back_with_both_sides() -> None:
    shop = Shop()
    shop.move_everything()
    shop.stop(shop.id)
    shop.run(5)
    assert shop.images() == {}
    shop.stop(shop.id, stopped=False)
    shop.run(10)
    assert (shop.images(), shop.reached()) == ({"v1": 3, "v2*": 1}, OLD)


# --- previews never serve ---


def _gathered(**fields: object) -> Shop:
    """The old tasks are on the node x, and previews on the others."""
    shop = Shop(**fields)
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


def test_a_drain_leaves_an_old_task_until_its_replacements_serve() -> None:
    shop = _gathered()
    shop.holds = lambda task, state: state is TaskState.RUNNING
    shop.set_node("x", availability=Availability.DRAIN)
    shop.run(6)
    assert shop.served() == ["v1"]
    shop.holds = lambda task, state: False
    shop.run(6)
    assert (shop.served(), "x" in shop.spread(shop.id)) == (["v1"] * 3, False)


def test_previews_do_not_linger_and_let_no_old_task_linger() -> None:
    shop = _gathered(endpoint=replace(endpoint(80), linger_ns=10 * 10**9))
    shop.run(20)
    shop.deploy("v3")
    assert not any(task.lingers for task in shop.tasks(shop.id))
    shop.holds = lambda task, state: state is TaskState.RUNNING
    shop.set_node("x", availability=Availability.DRAIN, deadline_s=0)
    shop.run(1)
    assert not any(task.lingers for task in shop.tasks(shop.id))


def test_a_preview_does_not_start_the_services_that_depend_on_it() -> None:
    shop = _gathered()
    shop.holds = lambda task, state: task.service_id == shop.id and state is TaskState.RUNNING
    shop.set_node("x", availability=Availability.DRAIN, deadline_s=0)
    shop.run(1)
    user = shop.add(
        ServiceSpec("user", task=TaskSpec(ContainerSpec(image="x")), depends_on=(Dependency("web"),))
    )
    shop.run(5)
    assert (shop.images(), shop.running(user)) == ({"v2*": 3}, [])
    shop.holds = lambda task, state: False
    shop.run(5)
    assert shop.running(user)


# --- rollbacks ---


@pytest.mark.parametrize("how", ["by hand", "docker", "automatic"])
def test_a_rollback_passes_over_the_canaries_that_were_rejected(how: str) -> None:
    shop = Shop("1", update=UpdateConfig(failure_action=FailureAction.ROLLBACK))
    for number in range(limits.revisions_kept_per_service + 2):
        shop.deploy(f"rejected{number}")
    shop.deploy("v3")
    if how == "automatic":
        shop.fails = lambda task: (
            TaskState.FAILED if shop.spec_of(task).task.container.image == "v3" else None
        )
    shop.promote(40)
    if how != "automatic":
        assert shop.images() == {"v3": 3}
        shop.go_back(*((shop.previous().number, True) if how == "docker" else ()))
    assert shop.images() == {"v1": 3}


def test_a_second_rollback_does_not_bring_the_canary_unless_it_is_named() -> None:
    shop = Shop("1")
    shop.deploy("v2", 1)
    assert shop.previous().spec == with_replicas(with_image(shop.spec, "v1"), 3)
    shop.go_back()
    assert shop.previous() is None
    with pytest.raises(FailedPrecondition, match="apart from canaries that were never promoted"):
        shop.go_back()
    shop.go_back(2)
    assert shop.images() == {"v2": 3}


def test_a_promoted_revision_can_be_rolled_back_to() -> None:
    shop = Shop("1")
    for image in ("v2", "v3"):
        shop.deploy(image)
        shop.scale_to(2 + len(shop.ids()) % 2)
        shop.promote()
    shop.go_back()
    assert set(shop.images()) == {"v2"}


# --- revocations and restarts ---


def test_a_revocation_begins_no_trial() -> None:
    shop = Shop("1")
    shop.new_secret(b"new")
    shop.run(20)
    assert (shop.images(), shop.versions()) == ({"v1": 3}, {2})


@pytest.mark.parametrize(("end", "images"), [(Shop.promote, {"v2": 1}), (Shop.go_back, {"v1": 3})])
def test_a_revocation_replaces_both_sides_in_turn_and_promotes_nothing(
    end: Callable[[Shop], None], images: dict[str, int]
) -> None:
    shop = Shop()
    shop.move_everything()
    shop.new_secret(b"new")
    for step in range(200):
        shop.run(0.1)
        assert (shop.reached(), shop.served()[:2]) == (OLD, ["v1", "v1"])
        assert shop.versions() == {2} or not shop.has_converged(ConvergeGoal.UPDATE)
        if step == 8:
            shop.new_leader()
    assert (shop.images(), shop.versions()) == ({"v1": 3, "v2*": 1}, {2})
    assert shop.has_converged(ConvergeGoal.UPDATE)
    end(shop)
    assert (shop.images(), shop.versions()) == (images, {2})


def test_a_revocation_reaches_the_old_tasks_while_a_canary_tries_the_new_data() -> None:
    shop = Shop("1")
    shop.new_secret(b"new", revoke=False)
    shop.run(5)
    assert shop.versions() == {1, 2}
    shop.new_secret(None)
    shop.run(20)
    assert (shop.images(), shop.versions()) == ({"v1": 3, "v1*": 1}, {2})


def test_bad_new_data_pauses_the_replacement_of_the_old_tasks() -> None:
    shop = Shop("1", update=UpdateConfig(failure_action=FailureAction.ROLLBACK))
    shop.deploy("v2")
    shop.fails = lambda task: TaskState.FAILED if files_of(shop.spec_of(task))[0].version == 2 else None
    shop.new_secret(b"bad")
    shop.run(30)
    assert (shop.service(shop.id).update_status.state, len(shop.ids()) >= 2) == (UpdateState.PAUSED, True)


def test_a_restart_replaces_both_sides_and_promotes_nothing() -> None:
    shop = Shop()
    shop.move_everything()
    before = {task.id for task in shop.running(shop.id)}
    shop.ask(shop.spec, 20, force=True)
    assert (shop.images(), shop.reached()) == ({"v1": 3, "v2*": 1}, OLD)
    assert not before & {task.id for task in shop.running(shop.id)}


# --- upgrades ---


def _upgraded() -> Shop:
    """Release 0.3.0 has tried v2 and then v3, with another port and two replicas. It stored only the stable revision."""
    shop = Shop()
    shop.deploy("v2")
    upgrade_from(shop, 3)

    def update_as_released(draft: Draft) -> None:
        service, current = shop.service(shop.id), shop.revision(shop.id)
        spec = replace(with_replicas(with_image(current.spec, "v3"), 2), endpoint=endpoint(80, 9090))
        draft.put(revision := next_revision(service, current, spec, shop.rng))
        draft.put(adopt(service, current, revision))

    shop.write(update_as_released)
    upgrade_from(shop, 3)
    shop.run(5)
    assert (shop.images(), shop.reached()[0]) == ({"v1": 2, "v3*": 2}, "9090->80")
    return shop


def test_a_trial_of_the_last_release_keeps_its_ports_and_number_through_a_further_update() -> None:
    shop = _upgraded()
    shop.move_everything(4)
    assert (shop.images(), shop.reached()[0]) == ({"v1": 2, "v2*": 4}, "9090->80")


def test_an_update_can_give_a_trial_of_the_last_release_its_old_ports_back() -> None:
    shop = _upgraded()
    shop.ask(replace(shop.spec, endpoint=endpoint(80)))
    assert (shop.images(), shop.reached()) == ({"v1": 2, "v3*": 2}, OLD)


def test_the_candidates_of_the_last_release_count_as_not_promoted() -> None:
    shop = _upgraded()
    shop.go_back()
    with pytest.raises(FailedPrecondition, match="never promoted"):
        shop.go_back()
    shop = _upgraded()
    shop.promote()
    assert shop.previous().number == 1
    shop.go_back()
    assert shop.images() == {"v1": 2}
