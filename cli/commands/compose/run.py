"""`covey compose run`."""

import sys
from contextlib import redirect_stdout
from random import SystemRandom
from typing import Any

import click
from msgspec.structs import replace

from cli import app, option_headings
from cli.compose import DeployScope
from cli.deploy.build_scope import Builds
from cli.deploy.grants import GrantChanges
from cli.deploy.prerequisites import written_folders
from cli.docker_compat import OneOffCommand
from cli.options import example, given_options
from cli.projects.project import ComposeProject
from cli.projects.run import start_dependencies
from cli.projects.up import read_project, with_only
from cli.risk_option import accept_risk_option
from cli.run_task import run_one_off
from cli.service_options import flattened, some_options
from cli.service_urls import print_urls
from cli.spec.apply_options import create_spec
from cli.terminal import is_terminal
from covey.errors import CoveyError, InvalidArgument
from covey.model.one_offs import NOT_RUN, generated_name, like
from covey.model.project_data import with_label
from covey.model.specs import ServiceSpec
from covey.model.stacks import StackMaker, marked_service
from covey.model.volumes import FOLDERS_LABEL, folders_label
from covey.parse.labelled_options import ALLOW_FROM

from ..container.run import volume_option
from ..stack.options import allow_option, take_over_option

_OF_SERVICES = (
    *("--env", "--publish", "--entrypoint", "--user", "--workdir"),
    "--container-label= -l --label",
)


@click.command(
    cls=OneOffCommand,
    headings=option_headings.COMPOSE_RUN,
    context_settings={"allow_interspersed_args": False},
    epilog=example(
        "covey compose run --rm web ./manage.py migrate", "covey compose run --rm -e DEBUG=1 web sh"
    ),
)
@click.argument("key", metavar="SERVICE")
@click.argument("words", nargs=-1, type=click.UNPROCESSED, metavar="[COMMAND] [ARG]...")
@click.option("-d", "--detach", is_flag=True, help="Run in the background, and print the container's id.")
@click.option(
    "--rm", is_flag=True, help="Remove the container when it exits; without -d, also if this command dies."
)
@click.option(
    "--name", help="Container name, for other commands and in DNS. [default: made from the service's]"
)
@click.option("-T", "--no-tty", "--no-TTY", is_flag=True, help="Do not allocate a pseudo-TTY.")
@click.option("-i", "--interactive/--no-interactive", default=True, help="Pass stdin on to the command.")
@click.option("-t", "--tty", is_flag=True, hidden=True, expose_value=False)
@click.option("--build", is_flag=True, help="Build the images first.")
@click.option("--no-deps", is_flag=True, help="Do not start the services that it depends on.")
@click.option(
    "-P", "--service-ports", is_flag=True, help="Publish the ports of the service, which must not be running."
)
@volume_option
@some_options(_OF_SERVICES)
@allow_option
@take_over_option
@accept_risk_option
@click.pass_context
def run(ctx: click.Context, /, key: str, no_tty: bool, interactive: bool, **options: Any) -> int:
    """Run a command once, in a new container of a service as the Compose files define it.

    It gets none of the service's requests. The exit codes are those of `covey run`.
    """
    try:
        project = ComposeProject.of(ctx)
        with redirect_stdout(sys.stderr):  # stdout is the command's alone
            spec = _with_dependencies_up(project, key, options)
    except CoveyError as error:
        app.print_error(error)
        return NOT_RUN
    detach = options["detach"]
    code = run_one_off(
        project.host,
        spec,
        detach=detach,
        interactive=interactive and not detach,
        tty=interactive and not (no_tty or detach) and is_terminal(0) and is_terminal(1),
        auto_remove=options["rm"],
        resolve_image=not spec.task.container.image_digest,
    )
    if code == 0 and detach and spec.endpoint.ports:
        print_urls(project.host, [spec.name], err=True)
    return code


def _with_dependencies_up(project: ComposeProject, key: str, options: dict[str, Any]) -> ServiceSpec:
    """Deploy all that a service needs, but not itself. Returns the spec of its one-off task."""
    grants = GrantChanges(options["allow"], (), False)
    read = read_project(project, [key], grants, _scope(key, options), take_over=options["take_over"])
    read = with_only(read, [key] if options["no_deps"] else read.loaded.stack.with_dependencies([key]))
    name = f"{read.name}_{key}"
    app.as_usage_error(
        lambda: _spec(next(each for each in read.specs.services if each.name == name), options)
    )
    builds = Builds.ALL if options["build"] else Builds.MISSING
    service = start_dependencies(project, read, key, builds)
    folders = folders_label(written_folders(read.loaded, service))  # it goes to the node that has them
    return with_label(_spec(service, options), FOLDERS_LABEL, folders)


def _scope(key: str, options: dict[str, Any]) -> DeployScope:
    has_entrypoint = options["entrypoint"] is not None
    is_unused = {
        "command": has_entrypoint or options["words"],
        "entrypoint": has_entrypoint,
        "ports": not options["service_ports"],
    }
    given = flattened(given_options(options)).get("env", ())
    unused = (
        *(("services", key, each) for each in is_unused if is_unused[each]),
        *(("services", key, "environment", each.partition("=")[0]) for each in given),
    )
    return DeployScope(not options["no_deps"], unused)


def _spec(service: ServiceSpec, options: dict[str, Any]) -> ServiceSpec:
    base = like(marked_service(service, StackMaker.COMPOSE), mounts=True)
    if options["service_ports"]:
        ports = replace(service.endpoint, routes=(), route_login="", route_deny=(), route_rate_limit=())
        base = replace(base, endpoint=ports)
    chosen = flattened(given_options(options)) | {"mount": options["volume"]}
    if chosen.get("publish"):
        base = ALLOW_FROM.put(base, service.endpoint.allow_from)
    chosen.pop("allow", None)  # it is about the files
    chosen.setdefault("name", generated_name(f"{service.name}-run", SystemRandom()))
    words, entrypoint = options["words"], options["entrypoint"]
    if entrypoint == ():  # none, not even the image's
        if not words:
            raise InvalidArgument("--entrypoint '' leaves nothing to run; add a command")
        chosen |= {"entrypoint": words, "args": ()}
    elif words or entrypoint:
        chosen["args"] = words
    return create_spec(chosen, base)
