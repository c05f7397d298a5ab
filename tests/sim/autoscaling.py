"""Load on autoscaled services, and what must hold for their replicas. In the profile "automatic".

* The number of replicas is within its bounds, or 0 if somebody has asked for that.
* Nothing flaps: a service that has grown does not shrink within its window, whoever leads by then.
"""

from random import Random
from typing import TYPE_CHECKING

from msgspec.structs import replace

from agent.session.events import UsageSampled
from covey import limits
from covey.model.objects import Revision
from covey.model.services.autoscaling import UsageSample, new_scaling, scales_itself, within_bounds
from covey.model.specs import Autoscale, ServiceSpec
from covey.model.states import ServiceModeKind
from manager.store.transaction import Commit
from tests.sim.checkers import InvariantViolation

if TYPE_CHECKING:
    from tests.sim.world import World

_S = 1_000_000_000
_CONNECTIONS = 10  # the target
_WINDOW_MS = 8_000
_COMMIT_DELAY_MS = 2_000  # a growth may be committed so much later than it was decided, and a shrink at once


def with_autoscale(world: "World", spec: ServiceSpec) -> ServiceSpec:
    """Let two thirds of the replicated services scale themselves."""
    rng = Random(f"{world.seed} {spec.name} scales")
    if spec.mode.kind is not ServiceModeKind.REPLICATED or rng.random() < 1 / 3:
        return spec
    least, window_ns = rng.randint(1, 2), _WINDOW_MS * 1_000_000
    settings = Autoscale(
        least, rng.randint(3, 6), connections=_CONNECTIONS, window_ns=window_ns, warmup_ns=_S
    )
    return replace(spec, autoscale=settings)


class Autoscaling:
    """Each service has a number of connections, which its running tasks share, and which changes until faults stop."""

    def __init__(self, world: "World") -> None:
        self.world = world
        self.rng = Random(f"{world.seed} load")
        self.growths = self.shrinks = 0
        self._connections: dict[str, int] = {}
        self._seen_ms: dict[str, float] = {}
        self._grown_ms: dict[str, float] = {}

    def sample(self) -> None:
        """Have the agents sample, now and from now on."""
        world, now_ms = self.world, self.world.clock.now_ms
        running = list(world.containers.running.values())
        for service_id in sorted({each.task.service_id for each in running}):
            if service_id not in self._connections or (not world.faults_stopped and self.rng.random() < 0.2):
                self._connections[service_id] = self.rng.choice((0, 1, 3, 8)) * _CONNECTIONS
        for agent in world.agents:
            samples = []
            for task in (each.task for each in running if each.node == agent.name):
                revision = agent.tasks.assignments.revisions.get(task.revision_id)
                if revision is not None and revision.spec.autoscale is not None:
                    sharing = sum(each.task.service_id == task.service_id for each in running)
                    age_ms = int(now_ms - self._seen_ms.setdefault(task.id, now_ms))
                    samples.append(
                        UsageSample(task.id, 0, 0, self._connections[task.service_id] // sharing, age_ms)
                    )
            if samples:
                agent.feed(UsageSampled(tuple(samples)))
        world.clock.after(limits.autoscale_period_ms, self.sample)

    def committed(self, commit: Commit) -> None:
        for change in commit.changes:
            if isinstance(change.after, Revision) and scales_itself(spec := change.after.spec):
                if within_bounds(spec.autoscale, spec.mode.replicas) != spec.mode.replicas:
                    raise InvariantViolation(
                        f"{spec.name} has {spec.mode.replicas} replicas: {spec.autoscale}"
                    )
                if scaling := new_scaling(change.before, change.after):
                    self._check_scaling(change.after, grows=scaling.after > scaling.before)

    def _check_scaling(self, revision: Revision, *, grows: bool) -> None:
        now_ms = self.world.clock.now_ms
        self.growths, self.shrinks = self.growths + grows, self.shrinks + (not grows)
        if grows:
            self._grown_ms[revision.id] = now_ms
        elif (
            ago_ms := now_ms - self._grown_ms.get(revision.id, -_WINDOW_MS)
        ) < _WINDOW_MS - _COMMIT_DELAY_MS:
            raise InvariantViolation(f"{revision.spec.name} shrinks {ago_ms:.0f} ms after it has grown")
