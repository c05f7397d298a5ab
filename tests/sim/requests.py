"""Client requests about services and nodes, with random parameters."""

from random import Random
from typing import TYPE_CHECKING

from msgspec.structs import replace

from covey import errors
from covey.model.objects import Node, Revision, Service, StoredFile
from covey.model.specs import (
    ContainerSpec,
    Dependency,
    EndpointSpec,
    FileReference,
    NetworkAttachmentSpec,
    Placement,
    PlacementRules,
    PortConfig,
    ResourceRequirements,
    Resources,
    RestartPolicy,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
    UpdateConfig,
)
from covey.model.states import (
    Availability,
    DependencyCondition,
    FailureAction,
    RestartCondition,
    ServiceModeKind,
    UpdateOrder,
)
from covey.parse.labelled_options import PLACE, ROUTE
from manager.control import services
from manager.store.draft import Draft
from manager.store.transaction import Commit
from manager.store.view import BY_SERVICE
from tests.sim.acknowledged import Expectation
from tests.sim.autoscaling import with_autoscale
from tests.sim.canaries import with_canary
from tests.sim.schedules import with_schedule

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from tests.sim.client import Client
    from tests.sim.world import World

_S = 1_000_000_000
_MS = 1_000_000
_JOB_MODES = (ServiceModeKind.REPLICATED_JOB, ServiceModeKind.REPLICATED_JOB, ServiceModeKind.GLOBAL_JOB)
_IMAGES = (
    ("good",) * 5
    + ("healthy",) * 3
    + ("slow-pull", "slow-stop", "crash", "flaky", "absent", "unhealthy", "degrading")
)
_SERVICE_MODES = (ServiceModeKind.REPLICATED,) * 4 + (ServiceModeKind.GLOBAL,)


def submit(client: "Client", change: "Callable[[Draft, list[Expectation]], None]") -> None:
    """Submit a change. `change` appends the expected results, which must hold if the request is acknowledged."""
    expected: list[Expectation] = []

    def write(draft: Draft) -> None:
        expected.clear()
        change(draft, expected)

    def outcome(result: Commit | Exception) -> None:
        if isinstance(result, Commit):
            if result.changes:
                client.world.acknowledged.record(result.index, expected)
        elif not isinstance(result, errors.Refused):
            client.world.acknowledged.record_unknown(expected)

    client.submit(lambda leader: leader.update(write, outcome))


# --- specs -------------------------------------------------------------------------------------------


def update_config(rng: Random, order: UpdateOrder) -> UpdateConfig:
    """Draw a random rollout configuration."""
    return UpdateConfig(
        parallelism=rng.choice((0, 1, 1, 2, 3)),
        delay_ns=rng.choice((0, 0, 300 * _MS)),
        failure_action=rng.choice(tuple(FailureAction)),
        monitor_ns=rng.choice((500 * _MS, 2 * _S)),
        max_failure_ratio=rng.choice((0.0, 0.0, 0.5)),
        order=order,
        start_deadline_ns=rng.choice((4 * _S, 15 * _S)),
    )


def image(rng: Random, *, job: bool) -> str:
    """Draw a random image; most are good ones."""
    kinds = ("job", "job", "flaky-job") if job else _IMAGES
    return f"{rng.choice(kinds)}:{rng.randrange(100)}"


def service_spec(rng: Random, name: str, kind: ServiceModeKind) -> ServiceSpec:
    """Draw a random service specification."""
    order = rng.choice((UpdateOrder.STOP_FIRST, UpdateOrder.STOP_FIRST, UpdateOrder.START_FIRST))
    networks = (NetworkAttachmentSpec(target="net-a"),) if rng.random() < 0.7 else ()
    ports = (PortConfig(target_port=80),) if rng.random() < 0.3 else ()
    total = rng.randint(1, 6)
    return ServiceSpec(
        name=name,
        task=TaskSpec(
            container=ContainerSpec(image=image(rng, job=kind.job), stop_grace_ns=rng.choice((1, 2)) * _S),
            resources=ResourceRequirements(reservations=Resources(nano_cpus=rng.choice((0, 0, _S)))),
            restart=RestartPolicy(
                condition=rng.choice((RestartCondition.ANY, RestartCondition.ON_FAILURE)),
                delay_ns=rng.choice((0, 200 * _MS, _S)),
            ),
            placement=Placement(
                constraints=rng.choice(((), (), (), ("node.labels.zone==a",))),
                max_replicas_per_node=rng.choice((0, 0, 2)),
            ),
            networks=networks,
        ),
        mode=ServiceMode(
            kind=kind,
            replicas=rng.randint(1, 5),
            total_completions=total if kind is ServiceModeKind.REPLICATED_JOB else 0,
            max_concurrent=rng.choice((0, 1, 2)) if kind is ServiceModeKind.REPLICATED_JOB else 0,
        ),
        endpoint=EndpointSpec(ports=ports, drain_ns=rng.choice((0, 300 * _MS, 2 * _S))),
        update=update_config(rng, order),
        rollback=replace(update_config(rng, order), failure_action=FailureAction.PAUSE),
    )


def some_secrets(client: "Client", draft: Draft) -> list[StoredFile]:
    """Choose a random subset of the existing secrets."""
    return [file for file in draft.all(StoredFile) if client.rng.random() < 0.5]


def with_secrets(spec: ServiceSpec, files: "Sequence[StoredFile]") -> ServiceSpec:
    """Return the specification with these secrets, in their newest versions."""
    container = replace(
        spec.task.container, secrets=tuple(FileReference(file.id, file.spec.name) for file in files)
    )
    return replace(spec, task=replace(spec.task, container=container))


# --- services ----------------------------------------------------------------------------------------


def create(client: "Client") -> None:
    """Create a replicated or global service."""
    _create(client, client.rng.choice(_SERVICE_MODES))


def create_job(client: "Client") -> None:
    """Create a job."""
    _create(client, client.rng.choice(_JOB_MODES))


def _create(client: "Client", kind: ServiceModeKind) -> None:
    world, rng = client.world, client.rng
    if world.services_created >= world.faults.services_max:
        return
    world.services_created += 1
    spec = service_spec(rng, world.new_name("service"), kind)
    if world.profile == "automatic":
        spec = _with_route(world, _with_rules(world, spec))
        spec = with_schedule(world, with_canary(world, with_autoscale(world, spec)))

    def change(draft: Draft, expected: list[Expectation]) -> None:
        complete = replace(
            with_secrets(spec, some_secrets(client, draft)), depends_on=_dependencies(world, draft, spec)
        )
        complete = replace(complete, endpoint=replace(spec.endpoint, linger_ns=_linger_ns(world, spec)))
        service = services.create_service(draft, complete, rng)
        expected += _expectations(service.id, spec)

    submit(client, change)


def _with_rules(world: "World", spec: ServiceSpec) -> ServiceSpec:
    """Let some services pack their tasks, or prefer or avoid the nodes of another."""
    rng = Random(f"{world.seed} {spec.name} is placed")
    other = tuple(service.name for service in world.history.services.values())[-1:]
    rules = rng.choice(
        (None, PlacementRules(pack=True), PlacementRules(near=other), PlacementRules(away=other))
    )
    return spec if spec.mode.kind.everywhere else PLACE.put(spec, rules)


def _with_route(world: "World", spec: ServiceSpec) -> ServiceSpec:
    """Give half of the services a route. There are few hosts, so some are refused."""
    host = Random(f"{world.seed} {spec.name} is routed").choice(("", "", "", "a.test", "b.test", "c.test"))
    return ROUTE.put(spec, ROUTE.parse(host))


def _dependencies(world: "World", draft: Draft, spec: ServiceSpec) -> tuple[Dependency, ...]:
    """Draw dependencies on other services for half of the services, in the profiles "rollout" and "jobs"."""
    rng = Random(f"{world.seed} {spec.name} depends on")
    if world.profile not in ("rollout", "jobs") or rng.random() < 0.5:
        return ()
    names = [service.name for service in draft.all(Service) if not service.pending_delete]
    condition = rng.choice(tuple(DependencyCondition))
    return tuple(Dependency(name, condition) for name in names if rng.random() < 0.5)


def _linger_ns(world: "World", spec: ServiceSpec) -> int | None:
    """Let the tasks of a third of the services linger."""
    return Random(f"{world.seed} {spec.name} lingers").choice((None,) * 4 + (500 * _MS, 3 * _S))


def _expectations(id: str, spec: ServiceSpec) -> list[Expectation]:
    replicas = [] if spec.autoscale else [(id, "replicas", spec.mode.replicas)]
    return [(id, "image", spec.task.container.image), *replicas]


def one_service(client: "Client", draft: Draft) -> Service | None:
    """Choose a service, if there is one."""
    candidates = [service for service in draft.all(Service) if not service.pending_delete]
    return client.rng.choice(candidates) if candidates else None


def _update(client: "Client", alter: "Callable[[ServiceSpec], ServiceSpec]", *, force: bool = False) -> None:
    def change(draft: Draft, expected: list[Expectation]) -> None:
        service = one_service(client, draft)
        if service is None:
            return
        revision = draft.get(Revision, service.revision_id)
        assert revision is not None
        spec = alter(revision.spec)
        services.update_service(draft, service.id, service.meta.version, spec, client.rng, force=force)
        expected += _expectations(service.id, spec)

    submit(client, change)


def change_image(client: "Client") -> None:
    """Update a service to another image; half of the time, change its update configuration too."""
    rng = client.rng

    def alter(spec: ServiceSpec) -> ServiceSpec:
        container = replace(spec.task.container, image=image(rng, job=spec.mode.kind.job))
        if rng.random() < 0.5:
            spec = replace(spec, update=update_config(rng, spec.update.order))
        return replace(spec, task=replace(spec.task, container=container))

    _update(client, alter)


def fix_image(client: "Client") -> None:
    """Update a service to an image that runs."""

    def alter(spec: ServiceSpec) -> ServiceSpec:
        name = f"{'job' if spec.mode.kind.job else 'good'}:{client.rng.randrange(100)}"
        return replace(spec, task=replace(spec.task, container=replace(spec.task.container, image=name)))

    _update(client, alter)


def scale(client: "Client") -> None:
    """Change the number of replicas."""
    wanted = client.rng.randint(0, 6)

    def alter(spec: ServiceSpec) -> ServiceSpec:
        return replace(spec, mode=replace(spec.mode, replicas=wanted))

    _update(client, alter)


def resume(client: "Client") -> None:
    """Send an update that changes nothing, which resumes a paused rollout."""
    _update(client, lambda spec: spec)


def restart(client: "Client") -> None:
    """Replace all tasks of a service."""
    _update(client, lambda spec: spec, force=True)


def roll_back(client: "Client") -> None:
    """Roll back to the previous revision, or to a random one."""

    def change(draft: Draft, expected: list[Expectation]) -> None:
        service = one_service(client, draft)
        if service is None:
            return
        now_ns = int(client.world.clock.now_ms * 1e6)
        numbers = sorted(r.number for r in draft.find(Revision, BY_SERVICE, service.id))
        to = client.rng.choice((0, client.rng.choice(numbers)))
        services.roll_back_service(draft, service.id, service.meta.version, to, client.rng, now_ns=now_ns)
        after = draft.get(Service, service.id)
        assert after is not None
        revision = draft.get(Revision, after.revision_id)
        assert revision is not None
        expected += _expectations(service.id, revision.spec)

    submit(client, change)


def stop_or_start(client: "Client") -> None:
    """Stop a running service, or start a stopped one."""

    def change(draft: Draft, expected: list[Expectation]) -> None:
        service = one_service(client, draft)
        if service is not None:
            act = services.start_service if service.stopped else services.stop_service
            act(draft, service.id)
            expected.append((service.id, "stopped", not service.stopped))

    submit(client, change)


def remove(client: "Client") -> None:
    """Remove a service, which allows another to be created."""

    def change(draft: Draft, expected: list[Expectation]) -> None:
        service = one_service(client, draft)
        if service is not None:
            services.remove_service(draft, service.id)
            expected.append((service.id, "gone", True))
            client.world.services_created -= 1

    submit(client, change)


# --- nodes -------------------------------------------------------------------------------------------


def _workers(client: "Client", draft: Draft) -> list[Node]:
    return [node for agent in client.world.agents if (node := draft.get(Node, agent.name)) is not None]


def change_availability(client: "Client") -> None:
    """Drain, pause or activate a node, keeping two active. Some drains are undone soon afterwards."""
    rng = client.rng
    drained: list[str] = []

    def change(draft: Draft, expected: list[Expectation]) -> None:
        workers = _workers(client, draft)
        active = sum(node.spec.availability is Availability.ACTIVE for node in workers)
        node = rng.choice(workers)
        wanted = rng.choice((Availability.ACTIVE, Availability.DRAIN, Availability.DRAIN, Availability.PAUSE))
        if wanted is not Availability.ACTIVE and active <= 2:
            wanted = Availability.ACTIVE
        put(draft, node, wanted, expected)
        drained[:] = [node.id] * (wanted is Availability.DRAIN)
        if drained:
            client.world.faults.on_drain(node.id, draft)

    def put(draft: Draft, node: Node, wanted: Availability, expected: list[Expectation]) -> None:
        deadline_ns = rng.choice((0, 2 * _S, 10 * _S))
        spec = replace(node.spec, availability=wanted, drain_deadline_ns=deadline_ns)
        draft.put(replace(node, spec=spec))
        expected.append((node.id, "availability", wanted))

    def undo(draft: Draft, expected: list[Expectation]) -> None:
        node = draft.get(Node, drained[0]) if drained else None
        if node is not None:
            put(draft, node, Availability.ACTIVE, expected)

    submit(client, change)
    if rng.random() < 0.4 and not client.world.faults_stopped:
        client.world.clock.after(rng.uniform(50.0, 2_000.0), lambda: submit(client, undo))


def change_label(client: "Client") -> None:
    """Change the node label that placement constraints use."""

    def change(draft: Draft, expected: list[Expectation]) -> None:
        node = client.rng.choice(_workers(client, draft))
        zone = client.rng.choice(("a", "a", "b"))
        draft.put(replace(node, spec=replace(node.spec, labels={"zone": zone})))
        expected.append((node.id, "zone", zone))

    submit(client, change)
