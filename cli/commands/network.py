"""`covey network`: the networks of the cluster, and the predefined ones that every node has."""

from typing import Any

import click
from click import echo

from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.views import NetworkDetail
from covey.errors import NotFound
from covey.gotemplate import Template
from covey.model.names import node_name
from covey.model.networks import predefined
from covey.model.objects import Network
from covey.model.quantity import counted, plural
from covey.model.states import NodeState
from covey.parse.addresses import address, aux_address, subnet
from covey.parse.pairs import key_value
from covey.wording import networks as show
from covey.wording import text
from covey.wording.down_nodes import down_warning

from .. import option_headings
from ..app import as_usage_error, for_each, print_notes, print_warnings, run
from ..docker_compat import DockerCompatGroup
from ..help_layout import SectionedCommand
from ..options import (
    Filters,
    ParsedType,
    example,
    filters,
    has_label,
    inspect_options,
    matches_filters,
    no_trunc,
    output_format,
    quiet_ids,
    stale,
)
from ..show.docker_fields import NETWORK_HEADERS, network_fields
from ..show.jsonable import json_array, jsonable
from ..show.pretty import pretty
from ..show.templates import ListTemplate
from .container.one_off_changes import connect_network, disconnect_network

SUBNET = ParsedType("subnet", subnet)
PAIR = ParsedType("key=value", key_value)


@click.group(cls=DockerCompatGroup)
def network() -> None:
    """Manage networks."""


network.add_command(connect_network)
network.add_command(disconnect_network)


def _ipam_driver(_ctx: click.Context, _parameter: click.Parameter, value: str) -> None:
    if value != "default":
        raise click.BadParameter(f"{value!r}: the managers assign all addresses; leave it out")


@network.command(
    cls=SectionedCommand,
    headings=option_headings.NETWORK_CREATE,
    epilog=example(
        "covey network create net1",
        "covey network create --ipv6 both",
        "covey network create --subnet 10.5.0.0/16 --aux-address router=10.5.0.9 --opt mtu=1400 net2",
    ),
)
@click.argument("name")
@click.option(
    "-d", "--driver", default="overlay", show_default=True, help="Network driver: overlay, macvlan or ipvlan."
)
@click.option(
    "--subnet",
    "subnets",
    type=SUBNET,
    multiple=True,
    help="Subnet of the network in CIDR notation, IPv4 or IPv6. [default: one from the address pool]",
)
@click.option(
    "--gateway",
    "gateways",
    type=ParsedType("address", address),
    multiple=True,
    help="Gateway address of the subnet. No task gets it.",
)
@click.option(
    "--ip-range",
    "ip_ranges",
    type=SUBNET,
    multiple=True,
    help="Part of the subnet from which tasks get their addresses.",
)
@click.option(
    "--aux-address",
    "aux_addresses",
    type=ParsedType("name=address", aux_address),
    multiple=True,
    metavar="NAME=ADDRESS",
    help="Reserve an address of the subnet, so that no task gets it.",
)
@click.option("--label", "labels", type=PAIR, multiple=True, metavar="KEY=VALUE", help="Set a network label.")
@click.option(
    "-o",
    "--opt",
    "options",
    type=PAIR,
    multiple=True,
    metavar="KEY=VALUE",
    help="Set a driver option: mtu=1400 or vni=70000 for overlay, parent=eth1 for macvlan and ipvlan.",
)
@click.option(
    "--attachable",
    is_flag=True,
    help="Accepted for compatibility. Single containers can join any network.",
)
@click.option("--internal", is_flag=True, help="Give the network no route out of the cluster.")
@click.option(
    "--ingress",
    is_flag=True,
    help="Create the ingress network, which carries the traffic of published ports.",
)
@click.option("--ipv4/--no-ipv4", default=True, show_default=True, help="Assign IPv4 addresses to tasks.")
@click.option("--ipv6", is_flag=True, help="Assign IPv6 addresses to tasks.")
@click.option(
    "--config-only", is_flag=True, help="Create a network configuration only, for other networks to copy."
)
@click.option(
    "--config-from",
    default="",
    metavar="NETWORK",
    help="Copy the configuration from a network created with --config-only.",
)
@click.option(
    "--scope",
    type=click.Choice(["swarm", "cluster", "global"]),
    expose_value=False,
    help="Accepted for compatibility. Networks always span the whole cluster.",
)
@click.option(
    "--ipam-driver",
    default="default",
    expose_value=False,
    callback=_ipam_driver,
    help="IP address management driver; default is the only one.",
)
@click.pass_obj
def create(host: Host, /, name: str, **options: Any) -> None:
    """Create a network."""
    from ..spec.network import network_spec  # here, because `covey network ls` needs none of it

    if is_bridge := options["driver"] == predefined.BRIDGE:
        options["driver"] = "overlay"
    spec = as_usage_error(lambda: network_spec(name, **options))

    async def work() -> None:
        async with connect(host) as cluster:
            echo(await cluster.create_network(spec))
        if is_bridge:
            print_notes([f"{name} is an overlay network, which spans the cluster; leave out -d bridge"])
        if spec.attachable:
            echo(f"Note: {name}: {show.ATTACHABLE}", err=True)

    run(work)


@network.command(epilog=example("covey network ls", "covey network ls --filter dangling=true -q"))
@filters(
    "id name driver label scope type dangling",
    scope=("cluster", "swarm", "local"),
    type=("custom", "builtin"),
    dangling=("true", "false"),
)
@output_format
@quiet_ids
@no_trunc
@stale
@click.pass_obj
def ls(host: Host, filters: Filters, form: str | ListTemplate, quiet: bool, no_trunc: bool) -> None:
    """List the networks."""

    async def work() -> None:
        async with connect(host) as cluster:
            listed = [*await cluster.networks(), *predefined.NETWORKS]
            used = (
                await _used(cluster, listed) if any(key == "dangling" for key, _ in filters) else set[str]()
            )
            shown = [item for item in listed if _wanted(item, filters, used)]
            leaving = {item.id: await _tasks_on(cluster, item) for item in shown if item.pending_delete}
        if isinstance(form, ListTemplate):
            echo(form.render([network_fields(item, no_trunc) for item in shown], NETWORK_HEADERS), nl=False)
        elif quiet:
            echo("".join(f"{item.id}\n" for item in shown), nl=False)
        elif form == "json":
            echo(json_array(list(shown)))
        else:
            rows = [show.row(item, leaving.get(item.id, 0), no_trunc) for item in shown]
            echo(text.table(show.HEADERS, rows))

    run(work)


async def _tasks_on(cluster: ClusterClient, item: Network) -> int:
    """Count the tasks on a network. One that has just been removed has none."""
    try:
        return len(_tasks(await cluster.get_network(item.id)))
    except NotFound:
        return 0


def _tasks(detail: NetworkDetail) -> set[str]:
    return {endpoint.task_id for endpoint in detail.endpoints if endpoint.task_id}


async def _used(cluster: ClusterClient, listed: list[Network]) -> set[str]:
    """Return the networks that services or tasks use, and the predefined ones."""
    targets = {
        attachment.target
        for detail in await cluster.services()
        for revision in (detail.revision, detail.stable)
        for attachment in revision.spec.task.networks
    }
    kept = {
        item.id
        for item in listed
        if item.spec.ingress or item.spec.config_only or show.scope(item) == "local"
    }
    others = [item for item in listed if item.id not in targets | kept]
    return targets | kept | {item.id for item in others if await _tasks_on(cluster, item)}


def _wanted(item: Network, filters: Filters, used: set[str]) -> bool:
    return matches_filters(
        filters,
        {
            "id": item.id.startswith,
            "name": lambda name: name in item.spec.name,
            "driver": lambda driver: driver == item.spec.driver,
            "label": has_label(item.spec.labels),
            "scope": lambda scope: show.scope(item) == scope.replace("cluster", "swarm"),
            "type": lambda kind: (kind == "builtin") is (show.scope(item) == "local"),
            "dangling": lambda status: (status == "true") is (item.id not in used),
        },
    )


@network.command(
    epilog=example("covey network inspect net1", "covey network inspect --verbose --pretty net1")
)
@click.argument("networks", nargs=-1, required=True, metavar="NETWORK...")
@click.option(
    "-v",
    "--verbose",
    is_flag=True,
    help="Also show the services on the network, their tasks, and whether the nodes are up to date.",
)
@inspect_options
@stale
@click.pass_obj
def inspect(
    host: Host, networks: tuple[str, ...], verbose: bool, readable: bool, form: str | Template
) -> None:
    """Show the details of one or more networks as JSON."""

    async def work() -> None:
        async with connect(host) as cluster:
            found = [await cluster.get_network(name) for name in networks]
            if isinstance(form, Template):
                from ..print_inspected import print_networks

                await print_networks(cluster, form, found)
                return
            true = [await cluster.inspect_network(item.network.id) for item in found] if verbose else []
        if not verbose:
            echo("\n\n".join(pretty(item) for item in found) if readable else json_array(list(found)))
            return
        both = [(item.network, status) for item, status in zip(found, true, strict=True)]
        if readable:
            echo("\n\n".join(show.pretty(item, status) for item, status in both))
        else:
            echo(json_array([{"network": item, **jsonable(status)} for item, status in both]))

    run(work)


@network.command(epilog=example("covey network rm net1", "covey network rm -f ingress"))
@click.argument("networks", nargs=-1, required=True, metavar="NETWORK...")
@click.option(
    "-f", "--force", is_flag=True, help="Do not ask for confirmation, and ignore networks that do not exist."
)
@click.pass_obj
def rm(host: Host, networks: tuple[str, ...], force: bool) -> None:
    """Remove one or more networks that no service uses. A network with running tasks is removed once they have
    ended. Nodes that are down are not waited for.
    """

    async def work() -> None:
        async with connect(host) as cluster:

            async def remove(name: str) -> str | None:
                try:
                    detail = await cluster.get_network(name)
                except NotFound:
                    if force:
                        return None
                    raise
                if detail.network.spec.ingress and not force and not _sure_of_ingress(detail.network):
                    return None
                await cluster.remove_network(detail.network.id)
                if _tasks(detail):
                    await _tell_of_tasks(cluster, name, detail)
                return name

            await for_each(networks, remove)

    run(work)


async def _tell_of_tasks(cluster: ClusterClient, name: str, removed: NetworkDetail) -> None:
    """Say what becomes of the tasks that were on a network when it was removed."""
    ids = {each.node_id for each in removed.endpoints if each.task_id}
    down = (each for each in await cluster.nodes() if each.id in ids and each.status.state is NodeState.DOWN)
    print_warnings([down_warning(node_name(each), f"a task on {name}") for each in down])
    if tasks := await _tasks_on(cluster, removed.network):
        have = plural(tasks, "has", "have")
        echo(f"Note: {name} will be removed once {counted(tasks, 'task')} on it {have} ended.", err=True)


def _sure_of_ingress(item: Network) -> bool:
    echo(
        f"Without the ingress network {item.spec.name}, services cannot publish ports on every node "
        "until you create another one (covey network create --ingress).",
        err=True,
    )
    return click.confirm("Remove it?", err=True)


@network.command(epilog=example("covey network prune", "covey network prune -f --filter label=ci"))
@click.option("-f", "--force", is_flag=True, help="Do not ask for confirmation.")
@filters("label", short=False)
@click.pass_obj
def prune(host: Host, force: bool, filters: Filters) -> None:
    """Remove all networks that no service uses, and print their names."""
    if not force:
        echo("This removes all networks that no service uses, except the ingress network.", err=True)
        if not click.confirm("Continue?", err=True):
            return

    async def work() -> None:
        async with connect(host) as cluster:
            await remove_unused_networks(cluster, filters)

    run(work)


async def remove_unused_networks(
    cluster: ClusterClient, filters: Filters, before_ns: int | None = None, title: str = ""
) -> None:
    """Remove the networks that no service uses, and print their names, below a `title` if there are any.

    With `before_ns`, they must have been created before then.
    """
    listed = await cluster.networks()
    used = await _used(cluster, listed)
    unused = {
        item.spec.name: item.id
        for item in listed
        if item.id not in used
        and not item.pending_delete
        and _wanted(item, filters, used)
        and (before_ns is None or item.meta.created_at_ns < before_ns)
    }

    async def remove(name: str) -> str:
        await cluster.remove_network(unused[name])
        return name

    if title and unused:
        echo(title)
    await for_each(sorted(unused), remove)
    if title and unused:
        echo()
