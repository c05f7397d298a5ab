"""Promises about scheduled jobs."""

from collections.abc import Iterator

from msgspec.structs import replace

from covey.model.specs import ServiceSpec
from covey.model.states import Availability
from manager.store.transaction import Commit
from tests.sim.checkers import InvariantViolation
from tests.sim.containers import RunningContainer
from tests.sim.operations.promise import Promise
from tests.sim.operations.stack import image_of
from tests.sim.operations.told import Told, Typed, inspect

_STOP_MS = 2_000


class SchedulesGoOn(Promise):
    """A run ends at its time limit. Whatever became of earlier runs, a job runs again as it was asked for."""

    def __init__(self, world) -> None:
        super().__init__(world)
        self._started_ms: dict[tuple[str, str], float] = {}  # by image and node
        self._typed_ms = 0.0

    def on_start(self, container: RunningContainer) -> None:
        self._started_ms[image_of(container.revision.spec), container.node] = self.world.clock.now_ms

    def on_change(self, before: Told, now: Told, typed: Typed) -> None:
        was, schedule = before.asked.schedule, now.asked.schedule
        if was and schedule and was.suspended != schedule.suspended and typed.verb != "suspend or resume":
            raise InvariantViolation(f"{typed.verb} changes whether {now.name} is suspended")

    def on_command(self, typed: Typed, commit: Commit) -> None:
        self._typed_ms = self.world.clock.now_ms

    def soon(self, told: Told) -> Iterator[str]:
        world, limit_ms = self.world, told.asked.time_limit_ns / 1e6
        for container in world.running(told) if limit_ms else ():
            started_ms = self._started_ms[image_of(container.revision.spec), container.node]
            if world.clock.now_ms - max(started_ms + limit_ms, self._typed_ms, world.disturbed_ms) > _STOP_MS:
                yield f"runs {container.task.id} beyond its time limit"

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
        if typed.verb != "rollback" or typed.number or not now.asked.schedule:
            return
        # As it was stored: the rollback may have to replace a revoked version of the secret by the present one.
        key = now.id, inspect(self.world.tables, self.world.service(now)).restores
        restored = [
            each for each in self.world.history.revisions.values() if (each.service_id, each.number) == key
        ]
        if all(_settings(before.asked) == _settings(each.spec) for each in restored):
            raise InvariantViolation(f"a rollback of {now.name} only undoes a run by hand")


def _settings(spec: ServiceSpec) -> ServiceSpec:
    return replace(spec, task=replace(spec.task, force_update=0))
