"""`covey node add`: from a blank host to a node, through ssh."""

from collections.abc import Sequence
from typing import Any

import click
from click import echo

from cli import option_headings
from cli.address_options import address_notes, advertise, data_path, join_address, listen
from cli.app import print_notes, print_warnings, run
from cli.cluster_options import (
    init_arguments,
    network_options,
    settings_options,
)
from cli.hosts import volume_disk
from cli.hosts.installation import install_covey, refuse_other_cluster
from cli.hosts.login_address import nat_notes, preferred_address
from cli.hosts.node_return import wait_until_back
from cli.hosts.options import LOGIN, PackageCommand, btrfs_option, package_option, return_timeout
from cli.hosts.package_file import PackageFile, is_newer
from cli.hosts.package_supply import PackageSupply, package_supply
from cli.hosts.remote_host import RemoteHost
from cli.hosts.tunnel_check import check_and_activate, mark_unchecked
from cli.hosts.upgrade_levels import check_new_host
from cli.interrupts import sigterm_interrupts
from cli.options import EnumChoice, example, given_options
from covey.client.cluster import connect
from covey.client.daemon import DaemonInfo, connect_daemon
from covey.client.host import Host
from covey.client.node_info import node_info
from covey.client.remote_address import RemoteAddress
from covey.client.ssh_logins import one_login_per_host
from covey.errors import CoveyError, FailedPrecondition, Unavailable
from covey.model.names import node_name
from covey.model.networks.encryption import ENCRYPT_COMMAND
from covey.model.objects import Node
from covey.model.states import Availability, NodeRole
from covey.wording.text import enum_text

from ..host.autolock import key_text
from ..host.membership import availability

_OF_ANY_NODE = {"advertise_address", "listen_address", "data_address", "availability"}


@click.command(
    cls=PackageCommand,
    headings=option_headings.NODE_ADD,
    epilog=example(
        "covey node add --init root@192.0.2.1",
        "covey -H ssh://root@192.0.2.1 node add admin@192.0.2.2",
        "covey node add --package dist/covey_*.deb root@192.0.2.3",
    ),
)
@click.argument("login", type=LOGIN, metavar="[USER@]HOST[:PORT]")
@package_option
@click.option("--role", type=EnumChoice(NodeRole), help="Role of the node. [default: worker]")
@advertise
@listen
@data_path
@availability
@btrfs_option
@return_timeout
@click.option(
    "--init",
    "is_first",
    is_flag=True,
    help="Create a cluster, with this host as its first manager.",
)
@network_options
@settings_options
@click.pass_context
def add(
    context: click.Context,
    /,
    login: RemoteAddress,
    packages: Sequence[PackageFile],
    role: NodeRole | None,
    btrfs_bytes: int | None,
    timeout_ns: int,
    is_first: bool,
    **options: Any,
) -> None:
    """Install Covey on a host through ssh, and join it to the cluster.

    The login is root, or may use sudo without a password. The host gets the version of this command. Its package is
    built by the manager that you call, if that has the same system and is reached by ssh, and else by the host itself.

    Covey is not installed if no package fits the host, or if it is in another cluster. After a failure, run the command
    again: it does what is left. A host that is a node of the cluster already is not changed; if its Covey is older, the
    exit code is 1.
    """
    given = given_options(options)
    if is_first and role is NodeRole.WORKER:
        raise click.UsageError("the first host of a cluster is a manager; leave out --role")
    if not is_first and (extra := given.keys() - _OF_ANY_NODE):
        flags = ", ".join(each.opts[0] for each in context.command.params if each.name in extra)
        raise click.UsageError(
            f"{flags}: valid only with --init; leave it out, as a host that joins gets the cluster's settings"
        )
    with one_login_per_host(), sigterm_interrupts(), package_supply(packages) as supply:
        if is_first:
            run(lambda: _create(login, supply, btrfs_bytes, timeout_ns, init_arguments(given)))
        else:
            run(lambda: _join(context.obj, login, supply, role, btrfs_bytes, timeout_ns, given))


async def _create(
    login: RemoteAddress,
    supply: PackageSupply,
    btrfs_bytes: int | None,
    timeout_ns: int,
    options: dict[str, Any],
) -> None:
    remote = await RemoteHost.inspect(login)
    info = await remote.info() if remote.is_active else DaemonInfo()
    if info.cluster_id and info.role is NodeRole.MANAGER:
        await wait_until_back(remote.host, remote, info.version, timeout_ns)
        echo(f"{info.node_name} is a manager of cluster {info.cluster_id} already. Nothing was changed.")
        await _warn_of_unused(remote.host, remote, info, options)
        await _refuse_differences(remote, info, supply.version, btrfs_bytes)
        return
    refuse_other_cluster(remote, info, "")
    info = await install_covey(remote, supply, [], btrfs_bytes, "")
    async with connect_daemon(remote.host) as daemon:
        preferred = preferred_address(remote, encrypt_networks=not options["plain_networks"])
        made = await daemon.init(preferred_address=preferred, **options)
        if made.unlock_key:  # at once, because nobody has it if a later step fails
            echo(f"\n{key_text(made.unlock_key)}\n")
        info = await daemon.info()
    supply.use_cluster(remote.host, made.cluster_id)
    supply.keep(remote)
    print_notes([*address_notes(info), *nat_notes(remote, info)])
    await wait_until_back(remote.host, remote, info.version, timeout_ns)
    echo(
        f"{info.node_name} is the first manager of cluster {made.cluster_id}, at {info.advertise_address}. "
        "To use it, and to add hosts:\n"
    )
    echo(f"    export COVEY_HOST={login}\n")


async def _join(
    host: Host,
    login: RemoteAddress,
    supply: PackageSupply,
    role: NodeRole | None,
    btrfs_bytes: int | None,
    timeout_ns: int,
    options: dict[str, Any],
) -> None:
    manager = await _manager_info(host)
    async with connect(host) as cluster:
        token = await cluster.join_token(NodeRole.WORKER if role is None else role, False)
    if manager.join_refusal:
        raise FailedPrecondition(manager.join_refusal)
    remote = await RemoteHost.inspect(login)
    info = await remote.info() if remote.is_active else DaemonInfo()
    refuse_other_cluster(remote, info, manager.cluster_id)
    if not info.cluster_id:
        check_new_host(remote.hostname, supply.version, manager.version)
        _warn_of_other_version(remote, manager, supply.version)
        supply.use_cluster(host, manager.cluster_id)
        builders = await _called_manager(host, manager) if supply.builds else []
        info = await install_covey(remote, supply, builders, btrfs_bytes, manager.cluster_id)
    async with connect(host) as cluster:  # only now: another command may have added the host meanwhile
        nodes = await cluster.nodes()
    if info.cluster_id:
        _refuse_other_membership(remote, info, {node.id for node in nodes}, role)
        await wait_until_back(host, remote, info.version, timeout_ns)
        echo(
            f"{info.node_name} is a {enum_text(info.role)} of this cluster already, with Covey {info.version}."
        )
        await _warn_of_unused(host, remote, info, options)
        await check_and_activate(host, info)
        await _refuse_differences(remote, info, supply.version, btrfs_bytes)
        return
    _warn_of_namesake(nodes, info.node_name)
    info = await _become_node(host, remote, token, join_address(manager), options)
    if role is NodeRole.MANAGER:
        supply.keep(remote)
    print_notes([*address_notes(info), *nat_notes(remote, info)])
    await wait_until_back(host, remote, info.version, timeout_ns)
    echo(f"{info.node_name} joined the cluster as a {enum_text(role or NodeRole.WORKER)}, and is ready.")
    await check_and_activate(host, info)


async def _become_node(
    host: Host, remote: RemoteHost, token: str, address: str, options: dict[str, Any]
) -> DaemonInfo:
    """Join the cluster; paused, if its tunnels have to be checked before it gets tasks."""
    async with connect(host) as cluster:
        encrypts = (await cluster.cluster()).spec.encrypt_networks
    waits = encrypts and options["availability"] is Availability.ACTIVE
    async with connect_daemon(remote.host) as daemon:
        await daemon.join(
            token, address, **{**options, "availability": Availability.PAUSE} if waits else options
        )
        info = await daemon.info()
    if waits:
        await mark_unchecked(host, info.node_id)
    return info


async def _manager_info(host: Host) -> DaemonInfo:
    remedy = "for the first host of a new cluster, use --init"
    try:
        info = await node_info(host)
    except Unavailable as error:
        raise Unavailable(f"{error}; {remedy}") from error
    if not info.cluster_id:
        raise FailedPrecondition(
            f"{host.remote or 'this host'} is not in a cluster that a host could join; {remedy}"
        )
    return info


async def _called_manager(host: Host, info: DaemonInfo) -> list[RemoteHost]:
    """Return the host that the command calls, if that is a manager on which it can become root."""
    if host.remote is None or host.remote.scheme != "ssh" or info.role is not NodeRole.MANAGER:
        return []
    try:
        return [await RemoteHost.inspect(host.remote)]
    except CoveyError as error:
        print_notes([f"the manager cannot build packages, because {error}"])
        return []


def _warn_of_namesake(nodes: Sequence[Node], name: str) -> None:
    if namesakes := [node.id for node in nodes if node_name(node).lower() == name.lower()]:
        print_warnings(
            [
                f"node {namesakes[0]} is called {name}, too, so commands need their ids. If that one is gone: "
                f"`covey node recover {namesakes[0]}` leads to its data, and only then `covey node rm {namesakes[0]}`; "
                "else set another node-name in /etc/covey/coveyd.toml on one of them"
            ]
        )


def _warn_of_other_version(remote: RemoteHost, manager: DaemonInfo, version: str) -> None:
    if manager.version != version:
        print_warnings(
            [
                f"{remote.hostname} gets Covey {version}, but {manager.node_name} runs {manager.version}; bring all "
                "nodes to one version afterwards, by `covey cluster upgrade` with the newer command"
            ]
        )


async def _warn_of_unused(host: Host, remote: RemoteHost, info: DaemonInfo, options: dict[str, Any]) -> None:
    """Warn of options that would have changed a host, if it were not a node already. Missing encryption is an error."""
    async with connect(host) as cluster:
        spec = (await cluster.cluster()).spec
    if options.get("encrypt_networks") and not spec.encrypt_networks:
        raise FailedPrecondition(f"this cluster does not encrypt its networks; run `{ENCRYPT_COMMAND}`")
    harmless = {
        **{name: getattr(spec, name, None) for name in options},
        "advertise_address": info.advertise_address,
        "data_address": info.data_address,
        "availability": Availability.ACTIVE,
        "plain_networks": options.get("plain_networks"),  # `encrypt_networks` says the same
    }
    if any((harmless[name] or None) != (value or None) for name, value in options.items()):
        print_warnings(
            [
                f"the options were not applied: the node keeps its settings and the address {info.advertise_address}. To "
                f"change them, see `covey -H {remote.login} node set-address`, `node update` and `cluster update`"
            ]
        )


async def _refuse_differences(
    remote: RemoteHost, info: DaemonInfo, version: str, btrfs_bytes: int | None
) -> None:
    """Raise an error if a host that is a node already lacks what was asked for."""
    if info.version != version and not is_newer(info.version, version):
        raise FailedPrecondition(
            f"{remote.login} runs Covey {info.version}, not {version}; a node is upgraded by `covey cluster upgrade`"
        )
    if btrfs_bytes:
        await volume_disk.require_btrfs(remote)


def _refuse_other_membership(
    remote: RemoteHost, info: DaemonInfo, node_ids: set[str], role: NodeRole | None
) -> None:
    if info.node_id not in node_ids:
        raise FailedPrecondition(
            f"{remote.login} was removed from this cluster; first run `covey -H {remote.login} leave --force`"
        )
    if role not in (None, info.role):
        change = "promote" if role is NodeRole.MANAGER else "demote"
        raise FailedPrecondition(
            f"{remote.login} is a {enum_text(info.role)} of this cluster already; "
            f"use `covey node {change} {info.node_id}`"
        )
