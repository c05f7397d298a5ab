"""`covey service runs`, `suspend` and `resume`."""

import click
from msgspec.structs import replace

from cli.app import for_each, run
from cli.options import example, output_format_of_one, stale
from cli.show.jsonable import formatted
from cli.show.templates import ListTemplate
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.retry import retry_on_conflict
from covey.client.views import ServiceDetail
from covey.errors import FailedPrecondition
from covey.model.specs import Schedule
from covey.wording.runs import runs_json, runs_table

_jobs = click.argument("jobs", nargs=-1, required=True, metavar="JOB...")


@click.command(epilog=example("covey service runs backup", "covey service logs --run 12 backup"))
@click.argument("job", metavar="JOB")
@output_format_of_one
@stale
@click.pass_obj
def runs(host: Host, job: str, form: str | ListTemplate) -> None:
    """List the next and the last runs of a scheduled job.

    SKIPPED counts the runs that were left out because this one had not ended. `covey service restart` runs the job now.
    """

    async def work() -> None:
        async with connect(host) as cluster:
            detail = await cluster.get_service(job)
        schedule = _schedule_of(detail)
        click.echo(formatted(form, [runs_json(detail)], lambda: runs_table(detail, schedule)))

    run(work)


@click.command(epilog=example("covey service suspend backup"))
@_jobs
@click.pass_obj
def suspend(host: Host, jobs: tuple[str, ...]) -> None:
    """Suspend the schedule of one or more jobs.

    A run that has begun continues. Deploys leave the schedule suspended.
    """
    _set_suspended(host, jobs, suspended=True)


@click.command(epilog=example("covey service resume backup"))
@_jobs
@click.pass_obj
def resume(host: Host, jobs: tuple[str, ...]) -> None:
    """Resume the schedule of one or more jobs.

    Runs that were missed in the meantime are skipped.
    """
    _set_suspended(host, jobs, suspended=False)


def _set_suspended(host: Host, jobs: tuple[str, ...], *, suspended: bool) -> None:
    async def work() -> None:
        async with connect(host) as cluster:

            async def act(name: str) -> str:
                detail = await cluster.get_service(name)
                spec = replace(
                    detail.revision.spec, schedule=replace(_schedule_of(detail), suspended=suspended)
                )
                await cluster.update_service(detail.service.id, detail.service.meta.version, spec)
                return name

            await for_each(jobs, lambda name: retry_on_conflict(lambda: act(name)))

    run(work)


def _schedule_of(detail: ServiceDetail) -> Schedule:
    name = detail.service.name
    if (schedule := detail.revision.spec.schedule) is None:
        raise FailedPrecondition(
            f"service {name} has no schedule; add one to a job with `covey service update --schedule`, "
            f"`covey service ps {name}` lists its tasks, and `covey service stop {name}` stops them"
        )
    return schedule
