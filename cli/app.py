"""The `covey` command: its command tree, its exit codes, and how a command calls the API."""

import os
import sys
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import replace
from typing import TypeVar

import click

from covey.client.host import DEFAULT_HOST, Host
from covey.errors import CoveyError, InvalidArgument, Unavailable
from covey.version import VERSION

from .api_calls import run as run
from .completion import COMPLETION_VARIABLE
from .docker_compat import normalized, with_own_names
from .host_list import choosing_host, read_hosts
from .lazy_group import LazyCommand, LazyGroup, imported, summaries
from .plugins import find_plugin, installed_plugins, listed_plugins

T = TypeVar("T")

OK, REFUSED, USAGE, UNREACHABLE, INTERRUPTED = 0, 1, 2, 3, 130

_DAILY = {
    "stack deploy": "Create or update an app from its Compose file.",
    "stack rollback": "Return an app to an earlier release.",
    "service ls": "List the services, and how many of their tasks run.",
    "service ps": "List the tasks of a service, with their errors.",
    "service logs": "Show the logs of a service.",
    "service why": "Explain why a service waits or fails.",
    "service restart": "Replace the tasks of a service.",
    "exec": "Run a command or a shell in a task.",
    "stats": "Show the CPU and memory use of tasks.",
    "backup ls": "List the backups.",
    "node ls": "List the hosts of the cluster.",
    "cluster status": "Show the problems of the cluster.",
}
"""What the help begins with, as it is typed. The full list of commands follows it."""

_MORE = "More commands"  # the last heading, which also has the plugins
_SECTIONS = {
    "Apps and the cluster": {
        "stack": LazyCommand("stack.group", "Deploy and manage stacks: apps described by Compose files."),
        "service": LazyCommand("service.group", "Create, update, scale and inspect services."),
        "logs": LazyCommand(
            "container.one_off_logs", "Show the logs of a single container, a service or a task."
        ),
        "exec": LazyCommand("container.sessions", "Run a command in the container of a task."),
        "run": LazyCommand("container.run", "Run a command once, in a new container on any node."),
        "stats": LazyCommand(
            "container.stats", "Show the CPU, memory, network and disk use of running tasks."
        ),
        "build": LazyCommand(
            "image.build", "Build an image from a Dockerfile, and load it into the cluster."
        ),
        "secret": LazyCommand("secrets_and_configs", "Manage secrets, which services see as files."),
        "route": LazyCommand("route.group", "Show the HTTPS routes to services, and manage certificates."),
        "backup": LazyCommand("backup", "Manage the scheduled backups of volumes and databases."),
        "node": LazyCommand("node.group", "Add, list, drain and remove the hosts of the cluster."),
        "cluster": LazyCommand(
            "cluster.group", "Check, configure, upgrade, back up and restore the cluster."
        ),
    },
    "Networks, data and images": {
        "network": LazyCommand("network", "Manage networks."),
        "volume": LazyCommand("volume.group", "Manage volumes."),
        "restore": LazyCommand("restore", "Bring back the data of a service, from any of its copies."),
        "trash": LazyCommand("trash", "Restore removed volumes and files of containers."),
        "config": LazyCommand("secrets_and_configs", "Manage configs, which services see as files."),
        "image": LazyCommand("image.group", "Manage the images in the cluster and on its nodes."),
        "login": LazyCommand("image.registry_logins", "Log the whole cluster in to a registry."),
        "logout": LazyCommand("image.registry_logins", "Log the whole cluster out of a registry."),
    },
    "Set up and maintain a cluster": {
        "init": LazyCommand("host.membership", "Create a cluster, with this host as its first manager."),
        "join": LazyCommand("host.membership", "Join this host to a cluster."),
        "join-token": LazyCommand("host.membership", "Show the token that lets a host join the cluster."),
        "leave": LazyCommand("host.membership", "Remove this host from its cluster, and stop its tasks."),
        "system": LazyCommand("system.group", "Check for problems, free disk space, and set up hosts."),
        "migrate": LazyCommand("migrate", "Move services and data from a Docker Swarm into this cluster."),
        "unlock": LazyCommand("host.autolock", "Unlock this manager after a restart."),
        "unlock-key": LazyCommand("host.autolock", "Show the key that unlocks managers after a restart."),
    },
    "Inspect and debug": {
        "info": LazyCommand(
            "host.membership", "Show the state of this node, and an overview of the cluster."
        ),
        "events": LazyCommand("events", "Stream the events of the cluster."),
        "inspect": LazyCommand("inspect_anything", "Show the details of objects of any kind as JSON."),
        "top": LazyCommand("container.sessions", "List the processes in a container."),
        "attach": LazyCommand("container.sessions", "Attach to the output of a running container."),
        "diff": LazyCommand(
            "container.file_changes", "List the files that a container has added, changed or deleted."
        ),
        "cp": LazyCommand("container.copy_files", "Copy files between a task and this machine."),
        "port-forward": LazyCommand("container.port_forward", "Forward ports of this machine to a task."),
    },
    "Single containers (started by `covey run`)": {
        "ps": LazyCommand("container.one_offs", "List running single containers."),
        "stop": LazyCommand("container.one_offs", "Stop containers, and wait until they have exited."),
        "start": LazyCommand("container.one_offs", "Start stopped containers."),
        "rm": LazyCommand("container.one_offs", "Remove containers, with their logs."),
        "rename": LazyCommand("container.one_off_changes", "Rename a container. Its DNS name changes too."),
        "update": LazyCommand(
            "container.one_off_changes", "Change the restart policy or the limits of single containers."
        ),
        "pause": LazyCommand("container.one_off_changes", "Pause all processes of containers."),
        "unpause": LazyCommand("container.one_off_changes", "Resume paused containers."),
        "container": LazyCommand("container.one_offs", "Manage single containers, like `docker container`."),
    },
    _MORE: {
        "compose": LazyCommand("compose.group", "Run the Compose project of this folder as a stack."),
        "completion": LazyCommand("completion", "Print the script for Tab completion in bash, zsh or fish."),
        "version": LazyCommand("host.membership", "Show the versions of this command and of coveyd."),
    },
}
_COMMANDS = {name: lazy for section in _SECTIONS.values() for name, lazy in section.items()}


class RootGroup(LazyGroup):
    """The root of the command tree. Other packages add commands (`plugins`)."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        """List Covey's commands and those of other packages."""
        return list(dict.fromkeys([*_COMMANDS, *installed_plugins()]))

    def find_command(self, ctx: click.Context, name: str) -> click.Command | None:
        """Import and return one command. Covey's own comes first: `covey container run` never means a plugin."""
        return imported(name, _COMMANDS[name]) if name in _COMMANDS else find_plugin([name])

    def listed(self, ctx: click.Context) -> dict[str, click.Command]:
        """Return the commands as lists show them. Those of other packages are imported for that."""
        return {**summaries(_COMMANDS), **listed_plugins()}

    def heading_of(self, name: str) -> str:
        """Return the heading under which a command is listed."""
        return next((heading for heading, section in _SECTIONS.items() if name in section), _MORE)

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the commands before the options, and those of daily work on the first screen."""
        with formatter.section("Daily work"):
            formatter.write_dl(list(_DAILY.items()))
        self.format_commands(ctx, formatter)
        click.Command.format_options(self, ctx, formatter)

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Find the command, by a plugin's, Covey's or Docker's name for it."""
        if args[:1] == ["help"]:
            args = [*args[1:], "--help"]
        if plugin := find_plugin(args):
            rest = args[1:] if isinstance(plugin, click.Group) else normalized(plugin, args[1:], "covey")
            return args[0], choosing_host(ctx, plugin), rest
        args = with_own_names(args)
        if args == ["--help"]:
            click.echo(ctx.get_help())
            ctx.exit()
        name, command, rest = super().resolve_command(ctx, args)
        return name, command and choosing_host(ctx, command), rest


def _user() -> str:
    """Return the name of the user, for the history of services; nothing if it is just root."""
    name = os.environ.get("SUDO_USER") or os.environ.get("LOGNAME") or os.environ.get("USER") or ""
    return "" if name == "root" else name


def _host(ctx: click.Context, param: click.Parameter, value: str) -> Host:
    try:
        return replace(read_hosts(ctx, value), user=_user())
    except InvalidArgument as error:
        raise click.BadParameter(str(error), ctx, param) from error


@click.command(
    cls=RootGroup,
    context_settings={"help_option_names": ["-h", "--help"]},
    epilog=(
        "`covey COMMAND --help` shows the options of a command, and examples. Where it lists --plan or "
        "--dry-run, both work.\n\n"
        "\b\nExit codes: 0 success; 1 refused or failed; 2 wrong usage;\n"
        "3 cannot connect to coveyd or a manager; 130 interrupted.\n\n"
        "\b\nExamples:\n  covey stack deploy -c compose.yaml shop\n  covey cluster status"
    ),
)
@click.option(
    "-H",
    "--host",
    envvar="COVEY_HOST",
    default=DEFAULT_HOST,
    show_default=True,
    show_envvar=True,
    callback=_host,
    help="Socket of the coveyd to connect to; for another machine, tcp://HOST or ssh://[USER@]HOST. "
    "Of several managers, separated by commas, the first that answers is used.",
)
@click.version_option(VERSION, "-v", "--version", prog_name="covey", help="Show the version and exit.")
@click.pass_context
def covey(ctx: click.Context, host: Host) -> None:
    """Run containers as services on a cluster of hosts."""
    ctx.obj = host


class SomeFailedError(CoveyError):
    """Some of several targets failed, and the error of each one is already printed."""


async def for_each(targets: Iterable[str], act: Callable[[str], Awaitable[str | None]]) -> None:
    """Act on every target and print what it returns, if anything. Continue after an error, and fail at the end."""
    failed = 0
    for target in targets:
        try:
            if (message := await act(target)) is not None:
                click.echo(message)
        except Unavailable:
            raise
        except CoveyError as error:
            failed += 1
            print_error(error)
    if failed:
        raise SomeFailedError


def print_error(error: object) -> None:
    """Print an error as every command does."""
    click.echo(f"Error: {error}", err=True)


def print_warnings(messages: Iterable[str]) -> None:
    """Print warnings, which leave the exit code as it is."""
    for message in messages:
        # `err=True` alone would bypass a display of progress, whose next redraw would erase the warning.
        click.echo(f"Warning: {message}", file=sys.stderr, err=True)


def print_notes(messages: Iterable[str]) -> None:
    """Print what had no effect, or happened otherwise than typed, which leaves the exit code as it is."""
    for message in messages:
        click.echo(f"Note: {message}", err=True)


def as_usage_error(build: Callable[[], T]) -> T:
    """Turn an error about what was typed into a usage error. Nothing has been sent yet."""
    try:
        return build()
    except InvalidArgument as error:
        raise click.UsageError(str(error)) from error


def main(arguments: list[str] | None = None) -> None:
    """Run the command and exit with its code."""
    sys.exit(run_command(arguments))


def _is_text(argument: str) -> bool:
    try:
        argument.encode()
    except UnicodeEncodeError:
        return False
    return True


def run_command(arguments: list[str] | None = None) -> int:
    """Run the command and return its exit code. All errors are printed here, in one place."""
    for argument in sys.argv[1:] if arguments is None else arguments:
        if not _is_text(argument):
            print_error(f"the argument {argument!r} is not valid UTF-8")
            return USAGE
    if request := os.environ.get(COMPLETION_VARIABLE):
        from .completion.shells import answer  # here, because only the Tab key needs it

        if answer(covey, request):
            return OK
    try:
        result = covey.main(arguments, prog_name="covey", standalone_mode=False)
    except click.exceptions.Exit as ending:
        return ending.exit_code
    except click.Abort:
        click.echo("Aborted.", err=True)
        return INTERRUPTED
    except click.ClickException as error:
        error.show()
        return error.exit_code
    except SomeFailedError:
        return REFUSED
    except Unavailable as error:
        print_error(error)
        return UNREACHABLE
    except CoveyError as error:
        print_error(error)
        return REFUSED
    except KeyboardInterrupt:
        return INTERRUPTED
    except BrokenPipeError:
        # The reader has closed the pipe, as `head` does. Otherwise Python would report this again when it exits.
        sys.stdout = None
        return REFUSED
    except OSError as error:
        # This error comes from the terminal or file that the output goes to.
        print_error(f"cannot write the output: {error.strerror or error}")
        sys.stdout = None
        return REFUSED
    return result if isinstance(result, int) else OK
