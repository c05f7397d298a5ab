"""A run of the profile "releases": the operator deploys, fails and rolls back a stack, while leaders change.

A colleague deploys other files, and a pipeline changes images. Every second seed has the *shop*: a proxy with a limit on
errors, requests, a database, and hosts that crash.
"""

from random import Random

from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Node
from covey.model.specs import Canary, Mount, ServiceSpec
from covey.model.states import MountKind
from covey.model.updates.error_limits import RouteAnswers
from manager.store.draft import Draft
from tests.sim.containers import RunningContainer
from tests.sim.operations import commands, stack
from tests.sim.operations.failed_revisions import fail_and_scale
from tests.sim.operations.operator import Command, Operator
from tests.sim.operations.release_checks import (
    API,
    DB,
    WEB,
    ErrorsAreJudged,
    RollbacksKeepData,
    ZeroMeansServed,
)
from tests.sim.operations.routed_ports import (
    RoutedPortsAreOpen,
    mend_route,
    release_route,
    release_slow_server,
)
from tests.sim.operations.told import Told, Typed, find_service, inspect
from tests.sim.operations.world import OperatorWorld

EXPORTER = f"{stack.STACK}_exporter"
_REQUESTS_MS = 500


def release_one(operator: Operator, draft: Draft) -> Typed:
    """Deploy a new image for one service, whatever state the others are in. Now and then it is broken."""
    name, edit = operator.rng.choice(sorted(operator.file)), stack.good_image
    if operator.rng.random() < 0.25:
        edit = stack.bad_image
    operator.file[name] = edit(operator.rng, operator.file[name])
    return commands.deploy_again(operator, draft)


def add_exporter(operator: Operator, draft: Draft) -> Typed | None:
    """Deploy one more service, which mostly crashes."""
    if EXPORTER in operator.file:
        return None
    like = operator.file[f"{stack.STACK}_api"]
    spec = replace(like, name=EXPORTER, endpoint=replace(like.endpoint, ports=(), routes=()), autoscale=None)
    edit = stack.bad_image if operator.rng.random() < 0.7 else stack.good_image
    operator.file[EXPORTER] = edit(
        operator.rng, replace(stack.with_container(spec, hostname=""), canary=None)
    )
    return commands.deploy_again(operator, draft)


def deploy_as_colleague(operator: Operator, draft: Draft) -> Typed:
    """Deploy files in which one service has another image. The operator's own files stay."""
    own, name = operator.file, operator.rng.choice(sorted(operator.file))
    operator.file = own | {name: stack.good_image(operator.rng, own[name])}
    try:
        return commands.deploy_again(operator, draft)
    finally:
        operator.file = own


def release_and_be_overtaken(operator: Operator, draft: Draft) -> Typed:
    other = operator.rng.choice((deploy_as_colleague, deploy_as_colleague, update_as_pipeline))
    typed = release_one(operator, draft)
    typed.then = lambda: operator.follow_up(other, chance=1, within_ms=2_000)
    return typed


def _shop_image(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    if spec.error_limit is None and not spec.depends_on:
        return stack.good_image(rng, spec)
    kind = rng.choice(("good", "healthy", *stack.FAULTY_IMAGES, "slow-start" if spec.name == API else "good"))
    return stack.with_container(spec, image=f"{kind}:{rng.getrandbits(32):08x}")


def update_as_pipeline(operator: Operator, draft: Draft) -> Typed | None:
    if (service := find_service(draft, operator.rng.choice((API, WEB)))) is None:
        return None
    edit = _shop_image if DB in operator.file else stack.good_image
    spec = edit(operator.rng, inspect(draft, service).spec)
    commands.send_update(operator, draft, service, spec)
    return Typed("update", service.name, {service.name: spec})


def release_shop(operator: Operator, draft: Draft) -> Typed:
    """Deploy an image that may be faulty or slow, and often move the database to a new volume with it.

    Some deploys have `--rollback-on-failure`, and their command is interrupted.
    """
    rng, file = operator.rng, operator.file
    for name in (API, WEB):
        file[name] = stack.good_image(rng, file[name]) if stack.is_faulty(file[name]) else file[name]
    name = rng.choice((API, API, WEB))
    file[name] = _shop_image(rng, file[name])
    if rng.random() < 0.4:
        volume = Mount(MountKind.VOLUME, f"db-{rng.getrandbits(32):08x}", "/data")
        file[DB] = stack.with_container(file[DB], mounts=(volume,))
    file[DB] = stack.good_image(rng, file[DB]) if stack.is_bad(file[DB]) else file[DB]
    if rng.random() < 0.7:
        return commands.deploy_again(operator, draft)
    file[WEB] = stack.bad_image(rng, file[WEB]) if rng.random() < 0.5 else file[WEB]
    typed = commands.deploy_again(operator, draft, rolls_back=True)
    file[WEB], typed.is_interrupted = stack.good_image(rng, file[WEB]), True
    return typed


def mend_faulty(operator: Operator, draft: Draft) -> Typed | None:
    if (service := operator.choose(draft, lambda _, spec: stack.is_faulty(spec))) is None:
        return None
    spec = stack.good_image(operator.rng, inspect(draft, service).spec)
    commands.send_update(operator, draft, service, spec)
    return Typed("update", service.name, {service.name: spec})


COMMANDS: dict[Command, int] = {
    commands.release: 6,
    release_one: 10,
    release_and_be_overtaken: 3,
    commands.roll_back_deploy: 6,
    add_exporter: 2,
    release_route: 4,
    release_slow_server: 2,
    commands.deploy: 1,
    commands.deploy_again: 1,
    commands.update: 1,
    commands.roll_back: 1,
    commands.promote: 1,
    commands.scale: 1,
    fail_and_scale: 4,
}
SHOP_COMMANDS: dict[Command, int] = {
    release_shop: 10,
    update_as_pipeline: 5,
    release_and_be_overtaken: 1,
    commands.roll_back_deploy: 2,
}


class _ReleaseOperator(Operator):
    def __init__(self, world: OperatorWorld, *, is_shop: bool) -> None:
        super().__init__(world)
        self.fixes_addresses, self._patience = False, Random(f"{world.seed} patience")
        if is_shop:
            self.file, self._commands = stack.draw_shop(self.rng), SHOP_COMMANDS
            self._waits_ms = (4_000, 15_000, 60_000, 60_000)
            return
        self.file, self._commands, self._waits_ms = stack.draw_app(self.rng), COMMANDS, (0, 0, 4_000, 8_000)
        if self.rng.random() < 0.25:
            self.file[API] = replace(self.file[API], canary=Canary(1, "", self.rng.choice((0, 2 * 10**9))))
        if self.rng.random() < 0.5:  # then nothing is held
            self.file[WEB] = replace(self.file[WEB], depends_on=())

    def work(self) -> None:
        """Often wait until the release has ended, as `covey stack deploy` does."""
        self.world.clock.after(self._patience.choice(self._waits_ms), super().work)

    def mend(self) -> bool:
        return self.type(mend_faulty) or self.type(mend_route) or super().mend()


class ReleaseWorld(OperatorWorld):
    """Outside the shop nodes do not fail, so a release has no excuse: it fails only for what it has brought.

    The times are of when a faulty image last ran, a request last failed, and a host was last off or without a session.
    """

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        is_shop, faults = seed % 2 == 0, self.faults
        self.operator = _ReleaseOperator(self, is_shop=is_shop)
        self.promises += [kind(self) for kind in (ZeroMeansServed, ErrorsAreJudged, RollbacksKeepData)]
        self.promises.append(RoutedPortsAreOpen(self))
        self.faulty_ms = self.failed_ms = self.host_fault_ms = -1e9
        faults.kinds = [faults.crash, faults.transfer_leadership] if faults.managers > 1 else [faults.crash]
        faults.duration_ms, faults.interval_ms = 70_000, faults.rng.choice((3_000, 6_000, 15_000))
        if is_shop:
            faults.duration_ms, faults.interval_ms = 200_000, 60_000
            faults.kinds += [faults.crash_node] * (seed % 4 == 0) * 2
            self.clock.after(_REQUESTS_MS, self._send_requests)

    def _prepare(self, draft: Draft) -> None:
        """A limit on errors needs upgraded nodes, and the agents of managers are not simulated."""
        super()._prepare(draft)
        for node in draft.all(Node):
            draft.put(replace(node, description=replace(node.description, feature_level=FEATURE_LEVEL)))

    def _send_requests(self) -> None:
        """A request fails unless the proxy, the application and the database all answer."""
        now_ms, running = self.clock.now_ms, list(self.containers.running.values())
        answering = [each.revision.spec for each in running if self._answers(each)]
        working = {each.name for each in answering if not stack.image_of(each).startswith("errors")}
        errors = 0 if working >= {WEB, API, DB} else 5
        self.failed_ms = now_ms if errors else self.failed_ms
        if any(stack.is_faulty(each.revision.spec) or stack.is_bad(each.revision.spec) for each in running):
            self.faulty_ms = now_ms
        if any(agent.stream is None or not agent.stream.has_session for agent in self.agents):
            self.host_fault_ms = now_ms
        if (leader := self.leader()) is not None and leader.leading is not None:
            leader.leading.count_answers(RouteAnswers(WEB, 5, errors))
        self.clock.after(_REQUESTS_MS, self._send_requests)

    def _answers(self, container: RunningContainer) -> bool:
        return (
            self.agent(container.node).host.containers[container.task.id].healthy_from_ms <= self.clock.now_ms
        )

    def has_been_fine(self) -> bool:
        """Whether no earlier errors excuse those of a change that comes now. It is compared with the last minute."""
        return self.clock.now_ms - max(self.failed_ms, self.faulty_ms) > 65_000

    def is_stuck(self, told: Told) -> bool:
        return stack.is_faulty(told.asked) or stack.has_closed_route(told.asked) or super().is_stuck(told)
