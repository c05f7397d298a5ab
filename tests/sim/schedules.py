"""Scheduled jobs, and what must hold for their runs. In the profile "automatic".

* No instant starts two runs, and runs are numbered without gaps.
* Tasks are only made for the run that goes on, with its revision.
* Once faults have stopped, each schedule begins another run, unless a clock that was ahead has used its instants.
  That holds also for a job whose tasks find no node. No run is left that is older than its time limit.
"""

from collections.abc import Iterator
from random import Random
from typing import TYPE_CHECKING

from msgspec.structs import replace

from covey.model.objects import JobRun, Service, Task
from covey.model.services.schedules import changed_runs, running_run
from covey.model.specs import Schedule, ServiceSpec
from covey.model.states import Overlap
from manager.store.tables import Tables
from manager.store.transaction import Commit
from tests.sim.checkers import InvariantViolation

if TYPE_CHECKING:
    from tests.sim.world import World


def with_schedule(world: "World", spec: ServiceSpec) -> ServiceSpec:
    """Give each job a schedule, and some a time limit."""
    rng = Random(f"{world.seed} {spec.name} schedule")
    schedule = Schedule(f"*/{rng.choice((4, 10))} * * * * *", overlap=rng.choice(tuple(Overlap)))
    limit_ns = rng.choice((0, 0, 3, 15)) * 10**9
    return replace(spec, schedule=schedule, time_limit_ns=limit_ns) if spec.mode.kind.job else spec


class ScheduleChecker:
    """Follows the runs of all jobs."""

    def __init__(self, world: "World") -> None:
        self.world = world
        self.last: dict[str, JobRun] = {}
        self._instants: set[tuple[str, int]] = set()
        self._goes_on: set[str] = set()

    def committed(self, commit: Commit, tables: Tables) -> None:
        for change in commit.changes:
            match change.before, change.after:
                case Service() as before, Service() as after:
                    for run in changed_runs(before, after):
                        self._check_run(after, run)
                case None, Task() as task if (service := tables.get(Service, task.service_id)).schedule:
                    run = running_run(service)
                    if run is None or (run.number, run.revision_id) != (task.run, task.revision_id):
                        raise InvariantViolation(f"task {task.id} is made for run {task.run}, not for {run}")

    def _check_run(self, service: Service, run: JobRun) -> None:
        last = self.last.get(service.id, JobRun())
        if run.number == last.number:
            return
        if run.number != last.number + 1 or (run.due_ns and (service.id, run.due_ns) in self._instants):
            raise InvariantViolation(f"{service.name} begins {run} after {last}")
        self.last[service.id] = run
        self._instants.add((service.id, run.due_ns))
        if self.world.faults_stopped:
            self._goes_on.add(service.id)

    def problems(self, service: Service, spec: ServiceSpec) -> Iterator[str]:
        was_ahead = service.schedule.last_ns > self.world.leader().wall_ns()
        if service.id not in self._goes_on and not was_ahead:
            yield f"has begun no further run: {service.schedule}"
        run = running_run(service)
        if run is not None and 0 < spec.time_limit_ns < self.world.leader().wall_ns() - run.started_at_ns:
            yield f"has not ended {run} at its time limit"
