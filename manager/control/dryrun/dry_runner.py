"""Runs dry runs on copies of the store, while the manager goes on."""

# shell: takes a copy of the store and has the dry run done in another thread

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from random import Random

from msgspec.structs import replace

from covey.derived.database_servers import database_server
from covey.model.objects import Revision, Service, Task
from covey.model.specs import ServiceSpec
from covey.model.updates.lingering import describe_linger, linger_of
from covey.v1.control_pb2 import PlanStep
from manager.control.services.notes import lingering_advice, service_notes
from manager.store.draft import Draft
from manager.store.io.store_copy_worker import IsCancelled, StoreCopyWorker
from manager.store.tables import Tables
from manager.store.transaction import Change
from manager.store.view import BY_SERVICE

from .plan_report import PlanReport, describe_rollout, warnings_of
from .simulation import Simulation

WriteChange = Callable[[Draft, Random], str]
"""Writes the change into a draft, with ids from this generator; returns the id of its service."""


WriteChanges = Callable[[Draft, Random], Sequence[str]]
"""Writes changes of several services, and returns their ids."""


@dataclass(frozen=True, slots=True)
class DryRunResult:
    """What a change would do. `before` is the spec that is current now, None if the service is new."""

    before: ServiceSpec | None
    after: ServiceSpec
    steps: list[PlanStep]
    rollout: str
    warnings: list[str]
    lingering: str
    notes: list[str]
    harms: list[str]
    """The first of the `warnings`, as `PlanServiceResponse` has them."""


class DryRunner:
    """Makes the plans that people ask for with `--plan`."""

    def __init__(self, copies: StoreCopyWorker, rng: Random) -> None:
        self._copies = copies
        self._rng = rng

    async def run(self, write_change: WriteChange) -> DryRunResult:
        """Say what a change would do to what the store has now. Raises what `write_change` raises."""
        (result,) = await self.run_all(lambda draft, rng: [write_change(draft, rng)])
        return result

    async def run_all(self, write_changes: WriteChanges) -> list[DryRunResult]:
        """Say what changes of several services would do together, in their order."""
        rng, now_ns = Random(self._rng.getrandbits(64)), time.time_ns()  # noqa: S311  of ids that nobody keeps
        return await self._copies.run(
            lambda tables, is_cancelled: dry_run(tables, write_changes, rng, now_ns, is_cancelled)
        )


def dry_run(
    tables: Tables, write_changes: WriteChanges, rng: Random, now_ns: int, is_cancelled: IsCancelled
) -> list[DryRunResult]:
    """Make changes on private tables, and report what follows for each service."""
    simulation = Simulation(tables, rng, now_ns)
    before = simulation.apply_change(lambda draft: write_changes(draft, rng))
    reports = {id: PlanReport(simulation.tables, _get_service(simulation.tables, id)) for id in before}

    def note(change: Change) -> None:
        for report in reports.values():
            report.note(change)

    simulation.on_change = note
    ended = simulation.run(before.keys(), is_cancelled)
    return [
        _result(simulation.tables, id, revision, reports[id], ended=ended) for id, revision in before.items()
    ]


def _result(
    tables: Tables, service_id: str, before: Revision | None, report: PlanReport, *, ended: bool
) -> DryRunResult:
    service = _get_service(tables, service_id)
    revision = tables.get(Revision, service.revision_id)
    assert revision is not None, "the current revision of a service is there"
    steps, harms = report.steps(service), report.harms(service)
    # In a dry run, the run of a job begins and completes. Notes would tell that as a fact.
    without_runs = replace(service, schedule=service.schedule and replace(service.schedule, runs=()))
    server = database_server(revision.spec, tables.find(Task, BY_SERVICE, service_id))
    return DryRunResult(
        before.spec if before is not None else None,
        revision.spec,
        steps,
        describe_rollout(
            revision.spec, steps, back=bool(revision.restores), is_database=bool(server and server.mounts)
        ),
        [
            *harms,
            *warnings_of(service, ended=ended),
            *lingering_advice(revision.spec),
        ],
        describe_linger(linger_of(revision.spec)),
        service_notes(tables, without_runs, revision),
        harms,
    )


def _get_service(tables: Tables, service_id: str) -> Service:
    service = tables.get(Service, service_id)
    assert service is not None, "the service is there after the change, and a dry run does not remove it"
    return service
