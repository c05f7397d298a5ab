"""Deploys that send a route to a closed port or bring a slow server, and the checkers of what listens."""

from msgspec.structs import replace

from covey.model.objects import Release, Service, Task
from covey.model.specs import HttpRoute, ServiceSpec
from covey.model.states import ReleaseOutcome, TaskState
from manager.store.draft import Draft
from manager.store.transaction import Commit
from tests.sim.checkers import InvariantViolation
from tests.sim.host import OPEN_PORTS, Container
from tests.sim.operations import commands, stack
from tests.sim.operations.operator import Operator
from tests.sim.operations.promise import Promise
from tests.sim.operations.told import Typed, inspect

_CLOSED_PORT = 8080
_SERVERS = tuple(f"{stack.STACK}_{role}" for role in ("api", "web"))


def _with_route(spec: ServiceSpec, port: int) -> ServiceSpec:
    route = HttpRoute(f"{spec.name.replace('_', '-')}.test", target_port=port)
    return replace(spec, endpoint=replace(spec.endpoint, routes=(route,)))


def release_route(operator: Operator, draft: Draft) -> Typed:
    """Deploy a route to another port, which is often closed, and now and then a new image. The files are corrected."""
    rng, name = operator.rng, operator.rng.choice(_SERVERS)
    spec = operator.file[name]
    spec = stack.good_image(rng, spec) if rng.random() < 0.3 else spec
    operator.file[name] = _with_route(spec, rng.choice((*OPEN_PORTS, _CLOSED_PORT, _CLOSED_PORT)))
    try:
        return commands.deploy_again(operator, draft)
    finally:
        if stack.has_closed_route(operator.file[name]):
            operator.file[name] = _with_route(spec, OPEN_PORTS[0])


def release_slow_server(operator: Operator, draft: Draft) -> Typed:
    """Deploy an image without a health check that needs some seconds until it listens."""
    name, image = operator.rng.choice(_SERVERS), f"slow-listen:{operator.rng.getrandbits(32):08x}"
    operator.file[name] = stack.with_container(operator.file[name], image=image)
    return commands.deploy_again(operator, draft)


def mend_route(operator: Operator, draft: Draft) -> Typed | None:
    if (service := operator.choose(draft, lambda _, spec: stack.has_closed_route(spec))) is None:
        return None
    spec = _with_route(inspect(draft, service).spec, OPEN_PORTS[0])
    commands.send_update(operator, draft, service, spec)
    return Typed("update", service.name, {service.name: spec})


class RoutedPortsAreOpen(Promise):
    """The routed ports of a service that succeeds in a release are open, and no task is ready before it listens."""

    def on_commit(self, commit: Commit) -> None:
        for old, new in ((each.before, each.after) for each in commit.changes):
            if isinstance(new, Release):
                self._check_release(old if old and old.started_at_ns == new.started_at_ns else None, new)
            elif isinstance(new, Task) and old and old.status.state < new.status.state is TaskState.RUNNING:
                self._check_ready(new)

    def _check_release(self, old: Release | None, new: Release) -> None:
        decided = {e.service_id for e in old.services if e.outcome is ReleaseOutcome.SUCCEEDED} if old else ()
        for entry in new.services:
            is_new = (
                entry.changed
                and entry.outcome is ReleaseOutcome.SUCCEEDED
                and entry.service_id not in decided
            )
            service = self.world.tables.get(Service, entry.service_id)
            if not is_new or service is None or service.stopped:
                continue
            spec = inspect(self.world.tables, service).spec
            if stack.has_closed_route(spec) and spec.mode.replicas:
                raise InvariantViolation(f"{entry.name} succeeds in {new.id}, but its routed port is closed")

    def _check_ready(self, task: Task) -> None:
        endpoint, now_ms = (
            self.world.history.revisions[task.revision_id].spec.endpoint,
            self.world.clock.now_ms,
        )
        container: Container | None = self.world.agent(task.node_id).host.containers.get(task.id)
        if container and (endpoint.ports or endpoint.routes) and now_ms < container.listens_from_ms:
            raise InvariantViolation(f"task {task.id} is ready, but does not listen yet")
