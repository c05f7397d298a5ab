"""A run of the profile "releases": the operator deploys, fails and rolls back a stack, while leaders change."""

from random import Random

from msgspec.structs import replace

from covey.model.specs import Canary
from manager.store.draft import Draft
from tests.sim.operations import commands, stack
from tests.sim.operations.operator import Command, Operator
from tests.sim.operations.told import Typed
from tests.sim.operations.world import OperatorWorld

EXPORTER = f"{stack.STACK}_exporter"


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


COMMANDS: dict[Command, int] = {
    commands.release: 6,
    release_one: 10,
    commands.roll_back_deploy: 6,
    add_exporter: 2,
    commands.deploy: 1,
    commands.deploy_again: 1,
    commands.update: 1,
    commands.roll_back: 1,
    commands.promote: 1,
    commands.scale: 1,
}


class _ReleaseOperator(Operator):
    def __init__(self, world: OperatorWorld) -> None:
        super().__init__(world)
        self.fixes_addresses, self.file, self._commands = False, stack.draw_app(self.rng), COMMANDS
        api = self.file[f"{stack.STACK}_api"]
        if self.rng.random() < 0.25:
            self.file[api.name] = replace(api, canary=Canary(1, "", self.rng.choice((0, 2 * 10**9))))
        if self.rng.random() < 0.5:  # then nothing is held
            web = self.file[f"{stack.STACK}_web"]
            self.file[web.name] = replace(web, depends_on=())
        self._patience = Random(f"{world.seed} patience")

    def work(self) -> None:
        """Often wait until the release has ended, as `covey stack deploy` does."""
        self.world.clock.after(self._patience.choice((0, 0, 4_000, 8_000)), super().work)


class ReleaseWorld(OperatorWorld):
    """Nodes do not fail, so a release has no excuse: it fails only for what it has brought."""

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.operator, faults = _ReleaseOperator(self), self.faults
        faults.kinds = [faults.crash, faults.transfer_leadership] if faults.managers > 1 else [faults.crash]
        faults.duration_ms, faults.interval_ms = 70_000, faults.rng.choice((3_000, 6_000, 15_000))
