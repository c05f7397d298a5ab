"""Promises about scheduled jobs."""

from collections.abc import Iterator

from msgspec.structs import replace

from covey.model.specs import ServiceSpec
from covey.model.states import Availability
from tests.sim.checkers import InvariantViolation
from tests.sim.containers import RunningContainer
from tests.sim.operations.promise import Promise
from tests.sim.operations.stack import image_of
from tests.sim.operations.told import Told, Typed


class SchedulesGoOn(Promise):
    """A job that can run does so again, in the version that was asked for, whatever became of its earlier runs."""

    def __init__(self, world) -> None:
        super().__init__(world)
        self._started_ms: dict[tuple[str, str], float] = {}  # by image and node

    def on_start(self, container: RunningContainer) -> None:
        if container.revision.spec.schedule is not None:
            self._started_ms[image_of(container.revision.spec), container.node] = self.world.clock.now_ms

    def on_change(self, before: Told, now: Told, typed: Typed) -> None:
        was, schedule = before.asked.schedule, now.asked.schedule
        if was and schedule and was.suspended != schedule.suspended and typed.verb != "suspend or resume":
            raise InvariantViolation(f"{typed.verb} changes whether {now.name} is suspended")

    def eventually(self, told: Told) -> Iterator[str]:
        world, schedule = self.world, told.asked.schedule
        if schedule is None or schedule.suspended or told.stopped or world.is_stuck(told):
            return
        active = [each.name for each in world.agents if world.availability(each.name) is Availability.ACTIVE]
        ran = [self._started_ms.get((image_of(told.asked), node), 0) > world.quiet_ms for node in active]
        if not (all(ran) if told.asked.mode.kind.everywhere else any(ran)):
            yield f"does not run any more: {world.service(told).schedule.runs[-1:]}"


class RollbackPassesRuns(Promise):
    """A rollback of a scheduled job undoes a change of the job. A run by hand is none."""

    def on_change(self, before: Told, now: Told, typed: Typed) -> None:
        is_default = typed.verb == "rollback" and not typed.number
        if is_default and now.asked.schedule and _settings(before.asked) == _settings(now.asked):
            raise InvariantViolation(f"a rollback of {now.name} only undoes a run by hand")


def _settings(spec: ServiceSpec) -> ServiceSpec:
    return replace(spec, task=replace(spec.task, force_update=0))
