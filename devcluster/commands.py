"""The commands of `covey dev`."""

import json
import os
import shlex
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, TypeVar

import click
from rich.console import Console
from rich.table import Table

from covey.client.host import Host
from covey.client.localhost import localhost_forwards
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument
from covey.model.quantity import duration_ns, rate_bit_s

from . import cluster, cluster_config, cluster_lock, membership, nodes, paths, queries, slow_links
from .cli import dev
from .cluster_config import DevClusterConfig
from .fabric import Fabric, default_publish
from .paths import ClusterPaths

F = TypeVar("F", bound=Callable[..., Any])


def _place(_ctx: click.Context, _parameter: click.Parameter, name: str) -> ClusterPaths:
    try:
        return ClusterPaths(name)
    except CoveyError as error:
        raise click.BadParameter(str(error)) from error


def named(command: F) -> F:
    """Add `--name`, whose value the command gets as a Place."""
    option = click.option(
        "--name",
        "where",
        default=paths.default_name,
        show_default=True,
        callback=_place,
        metavar="NAME",
        help="Name of the dev cluster.",
    )
    return option(command)


@dev.command()
@named
@click.option("--managers", default=1, show_default=True, help="Number of managers.")
@click.option("--workers", default=2, show_default=True, help="Number of workers.")
@click.option(
    "--publish-range",
    "publish",
    multiple=True,
    metavar="PORTS",
    help="Ports that are open between the machines even if no service publishes them; repeatable. "
    f"[default: {', '.join(default_publish)}]",
)
@click.option(
    "--generic-resource",
    "generic",
    multiple=True,
    metavar="NODE:KIND=VALUE",
    help="Give a node a generic resource: w1:gpu=UUID-1 or w1:ssd=3; repeatable.",
)
@click.option(
    "--allow",
    multiple=True,
    metavar="[NODE:]ACCESS",
    help="Let tasks on all nodes, or on one, have this access to this machine: privileged, host-pid, host-ipc, devices, "
    "or a device such as /dev/fuse; repeatable. It replaces what a running cluster allows.",
)
@click.option(
    "--btrfs",
    multiple=True,
    metavar="[NODE:]SIZE",
    help="Keep the volumes of all nodes, or of one, on a Btrfs of this size, such as 2g; repeatable. "
    "Standby copies need it.",
)
@click.option(
    "--no-localhost",
    is_flag=True,
    help="Forward no ports to this machine. Services can then publish only those of --publish-range.",
)
def up(
    where: ClusterPaths,
    managers: int,
    workers: int,
    publish: tuple[str, ...],
    generic: tuple[str, ...],
    allow: tuple[str, ...],
    btrfs: tuple[str, ...],
    no_localhost: bool,
) -> None:
    """Start a dev cluster, or add nodes to a running one.

    Example: covey dev up --name t --workers 3
    """
    config = DevClusterConfig(
        managers,
        workers,
        publish or default_publish,
        generic,
        localhost=not no_localhost,
        allow=allow,
        btrfs=btrfs,
    )
    console = Console(stderr=True)
    with console.status("starting") as status:
        cluster.up(where, config, lambda step: status.update(f"{where.name}: waiting for {step}"))
    console.print(f"dev cluster [bold]{where.name}[/] is running: {', '.join(config.nodes)}")
    console.print(
        f'next: [bold]eval "$({_words(where, "env")})"[/], then [bold]covey node ls[/]', highlight=False
    )


def _words(where: ClusterPaths, *words: str) -> str:
    name = [] if where.name == paths.default_name else ["--name", where.name]
    return shlex.join(["covey", "dev", *words, *name])


@dev.command()
@named
def down(where: ClusterPaths) -> None:
    """Stop a dev cluster and remove everything that belongs to it.

    Example: covey dev down --name t
    """
    if not where.root.exists():
        cluster_config.load(where)  # this reports that there is no cluster
    with Console(stderr=True).status(f"{where.name}: removing"):
        cluster.down(where)


@dev.command()
@click.option("--name", "only", metavar="NAME", help="Show only this cluster.")
@click.option(
    "--format",
    "form",
    type=click.Choice(["table", "json"]),
    default="table",
    show_default=True,
    help="Output format: a table, or a JSON array.",
)
@click.option("-q", "--quiet", is_flag=True, help="Print only the names of the clusters.")
def ls(only: str | None, form: str, quiet: bool) -> None:
    """List the dev clusters of this checkout and their nodes.

    Example: covey dev ls --format json
    """
    whole = [
        where
        for where in paths.clusters_of_checkout()
        if where.config_file.exists() and only in (None, where.name)
    ]
    if quiet:
        for where in whole:
            click.echo(where.name)
        return
    rows = [row for where in whole for row in cluster.show(where)]
    if form == "json":
        click.echo(json.dumps(rows, indent=1))
        return
    columns = ("cluster", "name", "role", "address", "state", "link")
    table = Table(*(column.upper() for column in columns), box=None, pad_edge=False, header_style="bold")
    for row in rows:
        table.add_row(*(row[column] for column in columns))
    Console().print(table)


@dev.command()
@named
@click.option(
    "--node", default="m1", show_default=True, help="Node whose coveyd the `covey` command connects to."
)
def env(where: ClusterPaths, node: str) -> None:
    """Print the variables that connect `covey` and `docker` to a node.

    Example: eval "$(covey dev env)"
    """
    for variable, value in cluster.exports(where, node).items():
        click.echo(f"export {variable}={shlex.quote(value)}")


@dev.command()
@named
def ports(where: ClusterPaths) -> None:
    """Show where the published ports of services answer on this machine.

    Example: covey dev ports
    """
    cluster_config.load(where)
    forwards = localhost_forwards(Host(where.localhost_socket))
    if forwards is None:
        raise FailedPrecondition(
            f"dev cluster '{where.name}' forwards no ports; repeat its `covey dev up` without --no-localhost"
        )
    for port in forwards.ports:
        click.echo(port)


@contextmanager
def _changing(where: ClusterPaths, node: str) -> Iterator[None]:
    """Lock the cluster for a change, and check that it has the node."""
    cluster_config.load(where).require(node)
    with cluster_lock.locked(where):
        yield


@dev.command(name="exec", context_settings={"ignore_unknown_options": True})
@named
@click.argument("node")
@click.argument("command", nargs=-1, type=click.UNPROCESSED)
def exec_(where: ClusterPaths, node: str, command: tuple[str, ...]) -> None:
    """Run a command in the network of a node.

    NODE can also be `outside` or `registry`.

    Example: covey dev exec outside -- curl http://10.77.2.1:8080/
    """
    argv, variables = cluster.inside(where, node, command)
    try:  # replaces this process, so that signals and the exit code are those of the program
        os.execvpe(argv[0], argv, os.environ | variables)  # noqa: S606
    except OSError as error:
        raise click.ClickException(f"cannot run {argv[0]}: {error.strerror}") from error


@dev.command()
@named
@click.argument("node")
@click.option("--agent", "role", flag_value="agent", help="Kill only the agent process; coveyd restarts it.")
@click.option(
    "--manager", "role", flag_value="manager", help="Kill only the manager process; coveyd restarts it."
)
def kill(where: ClusterPaths, node: str, role: str | None) -> None:
    """Cut the power of a node, or kill one of its processes.

    Example: covey dev kill w1
    """
    with _changing(where, node):
        if role is None:
            nodes.power_loss(where, node)
        else:
            nodes.kill_process(where, node, role)


@dev.command()
@named
@click.argument("node")
def start(where: ClusterPaths, node: str) -> None:
    """Boot a node after a power loss, and wait until it is ready.

    Example: covey dev start w1
    """
    with _changing(where, node):
        nodes.boot(where, node)
        nodes.wait_for_answer(where, node)
    if nodes.state_of(where, node) == "running" and queries.managing(where):
        membership.wait_until_back(where, node)


@dev.command()
@named
@click.argument("node")
def cut(where: ClusterPaths, node: str) -> None:
    """Disconnect a node from the network. It keeps running.

    Example: covey dev cut w1
    """
    with _changing(where, node):
        Fabric(where).cut(node)


@dev.command()
@named
@click.argument("node")
def heal(where: ClusterPaths, node: str) -> None:
    """Reconnect a node to the network, and make a slow link fast again.

    Example: covey dev heal w1
    """
    with _changing(where, node):
        slow_links.restore(where, node)
        Fabric(where).heal(node)


@dev.command()
@named
@click.argument("names", nargs=-1, required=True, metavar="NODE...")
@click.option("--delay", default="0", metavar="DURATION", help="Delay of each packet, such as 75ms.")
@click.option("--jitter", default="0", metavar="DURATION", help="How much the delay varies, up and down.")
@click.option("--loss", default="0", metavar="PERCENT", help="Share of packets that are lost, such as 2%.")
@click.option("--rate", metavar="RATE", help="Bandwidth, such as 500kbit or 2mbit.")
def slow(
    where: ClusterPaths, names: tuple[str, ...], delay: str, jitter: str, loss: str, rate: str | None
) -> None:
    """Make the links of nodes slow and lossy. That lasts until `covey dev heal` or a power loss.

    The values apply to each direction, and replace earlier ones. A packet between two slow nodes passes both links.

    Example: covey dev slow w1 --delay 75ms --loss 2%
    """
    link = slow_links.SlowLink(
        duration_ns(delay) / 1e6,
        duration_ns(jitter) / 1e6,
        slow_links.percent(loss),
        None if rate is None else rate_bit_s(rate),
    )
    if link == slow_links.SlowLink():
        raise InvalidArgument("give --delay, --loss or --rate; `covey dev heal` makes a link fast again")
    for node in names:
        cluster_config.load(where).require(node)
    with cluster_lock.locked(where):
        for node in names:
            slow_links.slow_down(where, node, link)


@dev.command()
@named
@click.argument("node")
@click.option("--manager", "role", flag_value="manager", help="Pause only the manager process.")
def pause(where: ClusterPaths, node: str, role: str | None) -> None:
    """Freeze the processes of a node, like a machine that hangs. Its containers keep running.

    Example: covey dev pause m1
    """
    with _changing(where, node):
        nodes.pause(where, node, role)


@dev.command()
@named
@click.argument("node")
def resume(where: ClusterPaths, node: str) -> None:
    """Let the processes of a paused node continue.

    Example: covey dev resume m1
    """
    with _changing(where, node):
        nodes.resume(where, node)
