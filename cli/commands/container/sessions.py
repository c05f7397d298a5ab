"""`covey exec`, `covey attach` and `covey top`: the containers of tasks, on whichever node they are."""

import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, nullcontext

import click

from cli import terminal
from cli.app import INTERRUPTED, print_error, print_notes, run
from cli.conversation import converse, print_output
from cli.find_task import find_task
from cli.options import ParsedType, example, several
from cli.run_task import check_terminal, talk_to
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.manager_connection import open_manager
from covey.client.node_calls import NodeCall, call_node
from covey.client.one_offs import OneOffs, OneOffTask
from covey.model.one_offs import OneOffState
from covey.parse import environment
from covey.v1.exec_pb2 import Attach, Exec, Exited, ListProcesses, TerminalSize
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.metadata import Metadata, user_metadata
from covey.wording.text import table

VARIABLE = ParsedType("variable", lambda text: environment.variable(text, os.environ) or ())
_ANY_ORDER = {"allow_interspersed_args": False}  # options after the container are the command's

exec_options = several(
    click.option("-d", "--detach", is_flag=True, help="Start the command, and do not wait for it."),
    click.option(
        "-e",
        "--env",
        type=VARIABLE,
        multiple=True,
        help="Set an environment variable: NAME=VALUE, or NAME to copy it from your shell.",
    ),
    click.option("-u", "--user", default="", help="User of the container, by name or number: USER[:GROUP]."),
    click.option("-w", "--workdir", default="", help="Working directory in the container."),
)
"""The options that `covey exec` and `covey compose exec` share."""


@asynccontextmanager
async def _call_task(host: Host, target: str, request: NodeCallRequest) -> AsyncIterator[NodeCall]:
    """Call the node of the task that `target` means."""
    async with open_manager(host) as plain:
        channel = plain.with_metadata(Metadata(user_metadata(host.user)))
        request.task_id = (await find_task(ClusterClient(channel), target)).id
        async with call_node(channel, request) as call:
            yield call


@click.command(
    "exec",
    context_settings=_ANY_ORDER,
    epilog=example("covey exec -it web sh", "covey exec -u postgres db.1 pg_dump shop > shop.sql"),
)
@click.option("-i", "--interactive", is_flag=True, help="Pass stdin on to the command.")
@click.option("-t", "--tty", is_flag=True, help="Allocate a pseudo-TTY.")
@exec_options
@click.argument("target", metavar="TASK|SERVICE[.SLOT]")
@click.argument("argv", metavar="COMMAND [ARG]...", nargs=-1, required=True, type=click.UNPROCESSED)
@click.pass_obj
def exec(
    host: Host,
    interactive: bool,
    tty: bool,
    detach: bool,
    env: tuple[str, ...],
    user: str,
    workdir: str,
    target: str,
    argv: tuple[str, ...],
) -> int:
    """Run a command in the container of a task. Exits with the command's exit code.

    The command and all that it started end with this call, unless it is detached. 126: it cannot be run; 127: there is no
    such command.
    """
    interactive, tty = interactive and not detach, tty and not detach
    if tty and interactive and not terminal.is_terminal(0):
        raise click.UsageError("-t needs a terminal, but stdin is not a terminal; use -i alone")
    wanted = Exec(
        argv=argv,
        env=[each for each in env if each],
        user=user,
        workdir=workdir,
        interactive=interactive,
        detached=detach,
    )
    if tty:
        rows, columns = terminal.terminal_size()
        wanted.terminal.CopyFrom(TerminalSize(rows=rows, columns=columns))

    async def work() -> int:
        async with _call_task(host, target, NodeCallRequest(exec=wanted)) as call:
            with terminal.raw_terminal() if tty and interactive else nullcontext():
                exited = await converse(call, stdin=interactive, tty=tty, detached=detach)
            return _exit_code(exited)

    return run(work)


def _exit_code(exited: Exited | None) -> int:
    if exited is None:
        return INTERRUPTED
    if exited.reason:
        print_error(exited.reason)
    return exited.code if exited.HasField("code") else 1


@click.command(epilog=example("covey attach web.1"))
@click.option("--no-stdin", is_flag=True, hidden=True)
@click.argument("target", metavar="TASK|SERVICE[.SLOT]")
@click.pass_obj
def attach(host: Host, no_stdin: bool, target: str) -> int:
    """Attach to the output of a running container. Ends with the container, and with its exit code.

    A container started with `covey run -d -i` also gets your input and signals. Other containers have no input, and
    Ctrl-C ends only this command; to type something, use `covey exec -it`.
    """

    async def work() -> int:
        async with connect(host) as cluster:
            runs = OneOffs(cluster)
            if not no_stdin and (found := await runs.find(target)) is not None and _takes_input(found):
                check_terminal(found.spec, stdin=True)
                return _exit_code(await talk_to(runs, found.spec, found.task.id, stdin=True))
        async with _call_task(host, target, NodeCallRequest(attach=Attach())) as call:
            if not no_stdin and terminal.is_terminal(0):
                print_notes(["containers of services have no stdin; Ctrl-C ends only this command"])
            return _exit_code(await print_output(call))

    return run(work)


def _takes_input(found: OneOffTask) -> bool:
    """Tell whether it runs, with a stdin that ends with no other caller. That of a terminal never does."""
    container = found.spec.task.container
    return (
        found.state is OneOffState.RUNNING
        and container.open_stdin
        and (container.tty or not container.stdin_once)
    )


@click.command(
    context_settings=_ANY_ORDER, epilog=example("covey top web.1", "covey top web.1 -o pid,rss,args")
)
@click.argument("target", metavar="TASK|SERVICE[.SLOT]")
@click.argument("ps_options", metavar="[PS OPTION]...", nargs=-1, type=click.UNPROCESSED)
@click.pass_obj
def top(host: Host, target: str, ps_options: tuple[str, ...]) -> None:
    """List the processes in a container. The `ps` of its node does this, so the image needs none."""

    async def work() -> None:
        request = NodeCallRequest(list_processes=ListProcesses(ps_options=ps_options))
        async with _call_task(host, target, request) as call:
            async for response in call.responses:
                found = response.processes
                click.echo(table(found.titles, [each.columns for each in found.processes]))

    run(work)
