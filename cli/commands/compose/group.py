"""`covey compose`: the group, and the commands that only hand the services of a project to other commands."""

import time
from collections import defaultdict
from collections.abc import Sequence
from typing import Any

import click
from click import echo
from msgspec.structs import replace

from cli.app import as_usage_error, print_warnings, run
from cli.compose import ProjectOptions, check_convertible, write_stack
from cli.deploy.builds import build_services
from cli.deploy.refused_files import warnings_before_errors
from cli.lazy_group import LazyCommand, LazyGroup
from cli.options import example, no_trunc, output_format, quiet_ids
from cli.print_tasks import print_tasks
from cli.projects.data import warn_before_replacing
from cli.projects.order import dependents_first, stop_in_order
from cli.projects.project import OPTIONS_KEY, ComposeProject
from cli.risk_option import accept_risk_option
from cli.service_urls import print_urls
from cli.spec.apply_options import parse_scale_argument
from cli.terminal import is_terminal
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.views import ServiceDetail
from covey.model.stacks import StackMaker, maker_of, stack_of
from covey.wording import text

from ..container import sessions as containers
from ..service import start_stop as service_scale
from ..service import start_stop as service_start_stop
from ..service.logs import log_options, wanted_lines
from ..stack.logs import StackLogs
from ..stack.options import take_over_option

_LAZY = {
    "up": LazyCommand("compose.up", "Create, update and start the services of the project."),
    "run": LazyCommand("compose.run", "Run a command once, in a new container of a service."),
    "down": LazyCommand("compose.down", "Remove the services, networks, secrets and configs of the project."),
    "history": LazyCommand(
        "compose.releases", "List the releases of the project, like `covey stack history`."
    ),
    "rollback": LazyCommand("compose.releases", "Return the project to an earlier release."),
    "watch": LazyCommand(
        "compose.watch",
        "Start the project, and update its services when files change.",
    ),
}
_services = click.argument("keys", nargs=-1, metavar="[SERVICE]...")


@click.group(
    cls=LazyGroup,
    lazy=_LAZY,
    epilog=example("covey compose up -d", "covey compose -f compose.yaml -f debug.yaml -p trial up"),
)
@click.option(
    "-f",
    "--file",
    "files",
    multiple=True,
    metavar="FILE",
    help="Compose file, or - for standard input. Default: compose.yaml or docker-compose.yml, and its override file.",
)
@click.option(
    "-p", "--project-name", "name", default="", help="Name of the stack. Default: the name of the directory."
)
@click.option("--project-directory", "directory", default="", help="Base directory for relative paths.")
@click.option("--env-file", "env_files", multiple=True, metavar="FILE", help="Read this instead of .env.")
@click.option("--profile", "profiles", multiple=True, help="Also use the services of this profile.")
@click.option("--ansi", "--progress", "--parallel", hidden=True, expose_value=False)  # only how Compose looks
@click.pass_context
def compose(ctx: click.Context, /, **options: Any) -> None:
    """Run the Compose project of this folder as a stack."""
    ctx.meta[OPTIONS_KEY] = ProjectOptions(**options)


@compose.command(epilog=example("covey compose config", "covey compose config --services"))
@click.option("-q", "--quiet", is_flag=True, help="Only validate the files.")
@click.option("--services", "only", flag_value="services", help="Print only the names of the services.")
@click.option("--volumes", "only", flag_value="volumes", help="Print only the names of the volumes.")
@_services
@click.pass_context
def config(ctx: click.Context, quiet: bool, only: str | None, keys: Sequence[str]) -> None:
    """Print the merged Compose files of the project, as Covey reads them. Nothing is sent to the cluster."""
    loaded = ComposeProject.of(ctx).load(keys)
    with warnings_before_errors():
        check_convertible(loaded, whole=True)
    print_warnings(map(str, loaded.warnings))
    stack = loaded.stack
    stack = replace(stack, services={key: stack.services[key] for key in stack.with_dependencies(keys)})
    if only:
        echo("".join(f"{name}\n" for name in getattr(stack, only)), nl=False)
    elif not quiet:
        echo(write_stack(stack), nl=False)


@compose.command(epilog=example("covey compose build", "covey compose build --no-cache web"))
@click.option(
    "--build-arg", "args", type=containers.VARIABLE, multiple=True, help="Set a build-time variable."
)
@click.option("--no-cache", is_flag=True, help="Do not use the build cache.")
@click.option("--pull", is_flag=True, help="Look for newer base images.")
@click.option("-q", "--quiet", is_flag=True, help="Do not show the output of the builder.")
@_services
@click.pass_context
def build(ctx: click.Context, /, args: Sequence[str], keys: Sequence[str], **options: Any) -> None:
    """Build the images of the services that have `build`, and load them. The next `up` rolls them out."""
    loaded = ComposeProject.of(ctx).load(keys)
    values = {name: value for name, _, value in (each.partition("=") for each in args if each)}
    build_services(ctx.obj, loaded.stack.name, loaded, keys, args=values, **options)


@compose.command(epilog=example("covey compose ps", "covey compose ps -a web"))
@click.option("-a", "--all", "ended", is_flag=True, help="Also list the tasks that have ended.")
@click.option("--services", "only_keys", is_flag=True, help="Print only the names of the services.")
@output_format
@quiet_ids
@no_trunc
@_services
@click.pass_context
def ps(ctx: click.Context, /, ended: bool, only_keys: bool, keys: Sequence[str], **options: Any) -> None:
    """List the tasks of the project, and the addresses of its services."""
    project = ComposeProject.of(ctx)

    async def work() -> None:
        async with connect(project.host) as cluster:
            services = await project.to_read(cluster, keys)
            if only_keys:
                names = (each.service.name.removeprefix(f"{project.name}_") for each in services)
                echo("".join(f"{name}\n" for name in names), nl=False)
                return
            tasks = [task for each in services for task in await cluster.tasks(service_id=each.service.id)]
            shown = [task for task in tasks if ended or not task.status.state.terminal]
            await print_tasks(cluster, shown, now_ns=time.time_ns(), filters=(), no_resolve=False, **options)
            if options["form"] == "table" and not options["quiet"]:
                print_urls(project.host, _names([each for each in services if each.running]))

    run(work)


@compose.command(epilog=example("covey compose logs -f", "covey compose logs --tail 20 web db"))
@log_options
@click.option("--no-log-prefix", "raw", is_flag=True, help="Print the lines without the name of their task.")
@_services
@click.pass_context
def logs(
    ctx: click.Context, /, follow: bool, since: str | None, tail: int, keys: Sequence[str], **looks: bool
) -> None:
    """Show the logs of the services of the project."""
    project, wanted = ComposeProject.of(ctx), wanted_lines(follow, since, tail)

    async def work() -> None:
        async with connect(project.host) as cluster:
            services = await project.to_read(cluster, keys)
            await StackLogs(cluster, project.name, services, all_to_stdout=True, **looks).print(wanted)

    run(work)


@compose.command(
    "exec",
    context_settings={"allow_interspersed_args": False},
    epilog=example("covey compose exec web sh", "covey compose exec -T db pg_dump shop > shop.sql"),
)
@click.option("-T", "--no-tty", "--no-TTY", is_flag=True, help="Do not allocate a pseudo-TTY.")
@click.option("-i", "--interactive", "-t", "--tty", is_flag=True, hidden=True, expose_value=False)
@click.option("--index", type=click.IntRange(1), help="Slot of the task, if the service has several.")
@containers.exec_options
@take_over_option
@click.argument("key", metavar="SERVICE")
@click.argument("argv", metavar="COMMAND [ARG]...", nargs=-1, required=True, type=click.UNPROCESSED)
@click.pass_context
def exec(
    ctx: click.Context, /, no_tty: bool, index: int | None, take_over: bool, key: str, **options: Any
) -> int:
    """Run a command in a task of a service, with your input and terminal. Exits with the command's exit code."""
    (name,) = _names(ComposeProject.of(ctx).to_change([key], take_over=take_over))
    tty = not no_tty and is_terminal(0) and is_terminal(1)
    target = f"{name}.{index}" if index else name
    code: int = ctx.invoke(containers.exec, target=target, interactive=True, tty=tty, **options)
    return code


@compose.command(
    short_help="Stop the services of the project.",
    epilog=example("covey compose stop", "covey compose stop web"),
)
@take_over_option
@_services
@click.pass_context
def stop(ctx: click.Context, take_over: bool, keys: Sequence[str]) -> None:
    """Stop the services of the project, each before those that it depends on. `start` or `up` starts them again."""
    services = ComposeProject.of(ctx).to_change(keys, take_over=take_over)
    warn_before_replacing(ctx.obj, services)
    stop_in_order(ctx.obj, dependents_first(services))
    echo("\n".join(_names(services)))


@compose.command(epilog=example("covey compose start", "covey compose start web"))
@take_over_option
@_services
@accept_risk_option
@click.pass_context
def start(ctx: click.Context, take_over: bool, keys: Sequence[str]) -> None:
    """Start the stopped services of the project."""
    services = ComposeProject.of(ctx).to_change(keys, take_over=take_over)
    ctx.invoke(service_start_stop.start, services=_names(services), quiet=True)


@compose.command(epilog=example("covey compose restart", "covey compose restart web"))
@take_over_option
@_services
@click.pass_context
def restart(ctx: click.Context, take_over: bool, keys: Sequence[str]) -> None:
    """Replace the tasks of the project, and start stopped services. Use `up` to apply changed files."""
    services = ComposeProject.of(ctx).to_change(keys, take_over=take_over)
    warn_before_replacing(ctx.obj, services)
    for group in reversed(dependents_first(services)):  # a client ends while its server is up again
        for command, stopped in ((service_start_stop.start, True), (service_start_stop.restart, False)):
            if names := _names([each for each in group if each.service.stopped is stopped]):
                ctx.invoke(command, services=names, quiet=True)


@compose.command(epilog=example("covey compose scale web=3"))
@take_over_option
@click.argument("targets", nargs=-1, required=True, metavar="SERVICE=REPLICAS...")
@accept_risk_option
@click.pass_context
def scale(ctx: click.Context, take_over: bool, targets: Sequence[str]) -> None:
    """Change the number of replicas of services, until the next `up`."""
    wanted = as_usage_error(lambda: dict(map(parse_scale_argument, targets)))
    names = _names(ComposeProject.of(ctx).to_change(list(wanted), take_over=take_over))
    scaled = tuple(f"{name}={count}" for name, count in zip(names, wanted.values(), strict=True))
    ctx.invoke(service_scale.scale, targets=scaled)


@compose.command(epilog=example("covey compose ls"))
@click.option("-a", "--all", is_flag=True, hidden=True, expose_value=False)
@click.option("-q", "--quiet", is_flag=True, help="Print only the names, one per line.")
@click.pass_obj
def ls(host: Host, quiet: bool) -> None:
    """List the stacks that `covey compose` has made."""

    async def work() -> list[ServiceDetail]:
        async with connect(host) as cluster:
            return await cluster.services()

    projects = defaultdict[str, list[ServiceDetail]](list)
    for each in run(work):
        if maker_of(each.revision.spec.labels) is StackMaker.COMPOSE:
            projects[stack_of(each.revision.spec.labels)].append(each)
    rows = [
        (name, str(len(services)), str(sum(each.running for each in services)))
        for name, services in sorted(projects.items())
    ]
    if quiet:
        echo("".join(f"{name}\n" for name, _, _ in rows), nl=False)
    else:
        echo(text.table(("NAME", "SERVICES", "RUNNING TASKS"), rows))


def _names(services: Sequence[ServiceDetail]) -> tuple[str, ...]:
    return tuple(each.service.name for each in services)
