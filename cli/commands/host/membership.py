"""Top-level commands, which concern this host: init, join, leave, info, version and join-token."""

import asyncio
from typing import Any

import click
from click import echo

from cli import option_headings
from cli.address_options import address_notes, advertise, data_path, join_address, listen
from cli.app import print_notes, run
from cli.cluster_options import (
    init_arguments,
    network_options,
    settings_options,
)
from cli.encryption import encryption_text
from cli.help_layout import SectionedCommand
from cli.options import EnumChoice, ParsedType, example, given_options, output_format_of_host, stale
from cli.show.jsonable import json_array
from cli.store_options import etcd_options, store_options
from covey import limits
from covey.client.cluster import connect
from covey.client.daemon import DaemonInfo, connect_daemon
from covey.client.host import Host
from covey.client.node_info import node_info
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument, PermissionDenied, Unavailable
from covey.gotemplate import Template
from covey.model.address import tell_manager_command
from covey.model.networks.addressing import ipv6_pools
from covey.model.objects import Cluster, Node
from covey.model.states import Availability, NodeRole, NodeState
from covey.parse.addresses import manager_address
from covey.version import VERSION
from covey.wording.text import enum_text

from .autolock import key_text

availability = click.option(
    "--availability",
    type=EnumChoice(Availability),
    default="active",
    show_default=True,
    help="Whether tasks may run on this node.",
)


@click.command(
    cls=SectionedCommand,
    headings=option_headings.INIT,
    epilog=example("covey init", "covey init --advertise-addr 10.0.0.1 --default-addr-pool 10.64.0.0/12"),
)
@advertise
@listen
@data_path
@availability
@network_options
@settings_options
@etcd_options
@click.option(
    "--force-new-cluster",
    is_flag=True,
    help="When the other managers are lost for good: make this manager the only one. All state is kept.",
)
@click.pass_obj
def init(host: Host, /, force_new_cluster: bool, **options: Any) -> None:
    """Create a cluster, with this host as its first manager.

    With --force-new-cluster, a manager whose other managers are lost becomes the only manager of its cluster.
    All services, networks and nodes are kept, and the other managers become workers. Do not start a lost
    manager again before this is done.
    """
    options["store"] = store_options(options)
    if force_new_cluster:
        _force_new_cluster(host, given_options(options))
        return

    async def work() -> None:
        async with connect_daemon(host) as daemon:
            still = ["the manager on this host is still starting; waiting for it"]
            notice = asyncio.get_running_loop().call_later(limits.manager_ready_ms / 1000, print_notes, still)
            made = await daemon.init(**init_arguments(given_options(options)))
            notice.cancel()
            info = await daemon.info()
        echo(f"Cluster initialized: this node ({made.node_id}) is now a manager.\n")
        if not info.join_refusal:
            echo("To add a worker, run this on it:\n")
            echo(f"    covey join --token {made.worker_token} {join_address(info)}\n")
            echo("To add a manager, run `covey join-token manager` and follow the instructions.")
        print_notes(address_notes(info))
        if made.unlock_key:
            echo(f"\n{key_text(made.unlock_key)}")

    run(work)


def _force_new_cluster(host: Host, options: dict[str, Any]) -> None:
    addresses = {"advertise_address"} & options.keys()
    if set(options) - addresses - {"availability"}:
        raise click.UsageError(
            "--force-new-cluster keeps all settings; it can only be combined with --advertise-addr"
        )

    async def work() -> None:
        async with connect_daemon(host) as daemon:
            made = await daemon.force_new_cluster(**{name: options[name] for name in addresses})
        echo(f"This node ({made.node_id}) is now the only manager of cluster {made.cluster_id}.\n")
        echo(
            f"Nodes that know its address reconnect by themselves; on others, run `{tell_manager_command('ADDRESS')}`. "
            "Promote two more nodes to managers: `covey node promote NODE...`"
        )

    run(work)


def _checked_token(text: str) -> str:
    from covey.identity import parse_token

    return str(parse_token(text))


@click.command(epilog=example("covey join --token COVEY-1-... 10.0.0.1:2377"))
@click.argument("manager", metavar="HOST[:PORT]", type=ParsedType("address", manager_address))
@click.option(
    "--token",
    required=True,
    type=ParsedType("token", _checked_token),
    help="Join token. It decides whether the host becomes a worker or a manager.",
)
@advertise
@listen
@data_path
@availability
@click.pass_obj
def join(host: Host, /, manager: str, token: str, **options: Any) -> None:
    """Join this host to a cluster. HOST is the address of one of its managers.

    On a node whose certificate has expired, this gets a new one, and the managers' addresses. The node keeps its id,
    role, labels, availability and volumes.

    If many hosts join at once, this waits for its turn: hosts behind one address join at about one a second.
    """

    async def work() -> None:
        async with connect_daemon(host) as daemon:
            joined = await daemon.join(token, manager, **given_options(options))
            if not joined.rejoined:
                print_notes(address_notes(await daemon.info()))
        role = enum_text(joined.role)
        if joined.rejoined:
            echo(
                f"This node rejoined its cluster as a {role}, with a new certificate and its id {joined.node_id}."
            )
        else:
            echo(f"This node joined a cluster as a {role}.")

    run(work)


@click.command(epilog=example("covey leave", "covey leave --force"))
@click.option(
    "-f",
    "--force",
    is_flag=True,
    help="Leave even if the other managers cannot be told. If this is the last manager, the cluster is lost.",
)
@click.pass_obj
def leave(host: Host, force: bool) -> None:
    """Remove this host from its cluster, and stop its tasks."""

    async def work() -> None:
        async with connect_daemon(host) as daemon:
            await daemon.leave(force)
        echo("This node left the cluster.")

    run(work)


@click.command(epilog=example("covey info", "covey info --format json"))
@output_format_of_host
@stale
@click.pass_obj
def info(host: Host, form: str | Template) -> None:
    """Show the state of this node and, on a manager, an overview of the cluster."""

    async def work() -> None:
        info = await node_info(host)
        if isinstance(form, Template):
            from cli.print_inspected import docker_info, print_inspected

            print_inspected(form, [await docker_info(host, info)])
            return
        try:
            async with connect(host) as manager:
                cluster, nodes = await manager.cluster(), await manager.nodes()
                services = len(await manager.services())
        except (FailedPrecondition, Unavailable):
            cluster, nodes, services = None, [], 0
        if form == "json":
            echo(json_array([{"node": info, "cluster": cluster, "nodes": len(nodes), "services": services}]))
        else:
            echo("\n".join(_info_lines(info, cluster, nodes, services)))

    run(work)


def _info_lines(info: DaemonInfo, cluster: Cluster | None, nodes: list[Node], services: int) -> list[str]:
    lines = [f"Version: {info.version}"]
    notes = [f"Warning: {note}" for note in info.lock_notes]
    if problem := info.problem or info.address_problem:
        lines.append(f"Problem: {problem}")
        if not info.cluster_id:
            return lines
    if not info.cluster_id:
        return [*lines, "Cluster: none; create one with `covey init`, or join one with `covey join`"]
    lines += [
        f"Cluster: {info.cluster_id}",
        f"Node: {info.node_id} ({info.node_name})",
        f"Role: {enum_text(info.role)}",
        f"Address: {info.advertise_address}",
        f"Managers: {', '.join(info.managers)}",
        *(f"Note: {note}" for note in address_notes(info)),
    ]
    if cluster is not None:
        ready = sum(node.status.state is NodeState.READY for node in nodes)
        managers = sum(node.role is NodeRole.MANAGER for node in nodes)
        lines += [
            f"Nodes: {len(nodes)} ({ready} ready, {managers} managers)",
            f"Services: {services}",
            f"Address pools: {', '.join(cluster.spec.address_pools)} in /{cluster.spec.subnet_prefix_length}",
            f"IPv6 address pools: {', '.join(ipv6_pools(cluster))}",
            f"Encrypted networks: {encryption_text(cluster.spec)}",
            f"Autolock: {'on' if cluster.spec.autolock else 'off'}",
        ]
    for process in info.processes:
        state = f"running, pid {process.pid}" if process.running else "not running"
        again = f", restarted {process.restarts} times" if process.restarts else ""
        error = f", last error: {process.last_error}" if process.last_error else ""
        lines.append(f"Process {process.name}: {state}{again}{error}")
    return [*lines, *notes]


@click.command(epilog=example("covey version"))
@output_format_of_host
@click.pass_obj
def version(host: Host, form: str | Template) -> None:
    """Show the versions of this command and of coveyd."""

    async def work() -> None:
        try:
            server, problem = (await node_info(host)).version, None
        except CoveyError as error:
            server, problem = "", error
        if isinstance(form, Template):
            from cli.print_inspected import docker_versions, print_inspected

            try:
                print_inspected(form, [docker_versions(VERSION, server)])
            except InvalidArgument as fault:
                raise problem or fault from None
        elif form == "json":
            echo(json_array([{"client": VERSION, "server": server or None}]))
        elif isinstance(problem, PermissionDenied) and host.remote is not None and host.remote.is_tcp:
            echo(f"Client: {VERSION}\nServer: connected; this certificate may not read its version")
        else:
            echo(f"Client: {VERSION}\nServer: {server or f'cannot connect ({problem})'}")

    run(work)


@click.command(
    name="join-token", epilog=example("covey join-token worker", "covey join-token --rotate -q manager")
)
@click.argument("role", type=EnumChoice(NodeRole), metavar="worker|manager")
@click.option("-q", "--quiet", is_flag=True, help="Print only the token.")
@click.option(
    "--rotate", is_flag=True, help="Replace the token first. Nodes that have already joined are not affected."
)
@click.pass_obj
def join_token(host: Host, role: NodeRole, quiet: bool, rotate: bool) -> None:
    """Show the token that lets a host join as a worker or as a manager."""

    async def work() -> None:
        async with connect(host) as manager:
            token = await manager.join_token(role, rotate)
        if quiet:
            echo(token)
            return
        info = await node_info(host)
        if rotate:
            echo(f"The {enum_text(role)} token was replaced.\n")
        if info.join_refusal:
            raise FailedPrecondition(info.join_refusal)
        echo(f"To add a {enum_text(role)}, run this on it:\n")
        echo(f"    covey join --token {token} {join_address(info)}\n")

    run(work)
