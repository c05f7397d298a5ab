"""`covey node`: the nodes of the cluster."""

import time
from collections.abc import Callable, Iterable, Mapping
from typing import Any

import click
from click import echo
from msgspec.structs import replace

from cli import option_headings
from cli.address_options import address_notes, advertise, data_path, join_address, listen
from cli.app import for_each, print_notes, print_warnings, run
from cli.change_roles import change_roles
from cli.cluster_warnings import warn_of_cluster
from cli.help_layout import SectionedCommand
from cli.lazy_group import LazyCommand, LazyGroup
from cli.nodes import find_node
from cli.options import (
    EnumChoice,
    Filters,
    ParsedType,
    enum_texts,
    example,
    filters,
    given_options,
    has_label,
    inspect_options,
    matches_filters,
    no_resolve,
    no_trunc,
    output_format,
    quiet_ids,
    stale,
)
from cli.plan_option import plan_option, print_node_plan
from cli.risk_option import accept_risk_option
from cli.show.jsonable import json_array, jsonable
from cli.show.pretty import pretty
from cli.show.templates import ListTemplate
from covey.client.cluster import ClusterClient, connect
from covey.client.daemon import connect_daemon
from covey.client.host import Host
from covey.client.node_info import node_info
from covey.client.node_reboots import end_reboot
from covey.client.retry import retry_on_conflict
from covey.errors import Unavailable
from covey.gotemplate import Template
from covey.model.address import tell_manager_command
from covey.model.cluster.root_rotation import is_awaited
from covey.model.names import node_name
from covey.model.nodes.conditions import ConditionInEffect, in_effect
from covey.model.objects import Cluster, Node, Task
from covey.model.quantity import duration_ns
from covey.model.routing.address_records import dns_address_setting
from covey.model.specs import NodeSpec
from covey.model.states import Availability, NodeRole, TaskState
from covey.parse.addresses import manager_address
from covey.parse.pairs import key_value
from covey.wording import text
from covey.wording.nodes import availability_text, drain_text, expired_warnings, manager_status, manager_word
from covey.wording.text import enum_text

DURATION = ParsedType("duration", duration_ns)

role_detach = click.option(
    "-d", "--detach", is_flag=True, help="Return at once instead of waiting for the role to change."
)


_LAZY = {
    "add": LazyCommand("node.add", "Install Covey on a host through ssh, and join it to the cluster."),
    "recover": LazyCommand("node.recover", "Bring back the data of a lost node from standbys and backups."),
}


@click.group(cls=LazyGroup, lazy=_LAZY)
def node() -> None:
    """Manage the nodes of the cluster."""


@node.command(epilog=example("covey node ls", "covey node ls --filter role=worker -q"))
@filters(
    "id label node.label name role membership", role=enum_texts(NodeRole), membership=("accepted", "pending")
)
@output_format
@quiet_ids
@stale
@click.pass_obj
def ls(host: Host, filters: Filters, form: str | ListTemplate, quiet: bool) -> None:
    """List the nodes."""

    async def work() -> None:
        async with connect(host) as cluster:
            await warn_of_cluster(host, cluster)
            nodes = await cluster.nodes()
            managers = await _managers(cluster)
            left = await _left(cluster, nodes)
            found = await cluster.cluster() if isinstance(form, ListTemplate) else Cluster()
        answer = await node_info(host)
        conditions = in_effect(nodes)
        shown = [_with_conditions(item, conditions) for item in nodes if _wanted(item, filters)]
        if isinstance(form, ListTemplate):
            from cli.show.docker_fields import NODE_HEADERS, node_fields

            own = answer.node_id
            fields = [
                node_fields(item, manager_status(item, managers), own, awaited=is_awaited(found, item))
                for item in shown
            ]
            echo(form.render(fields, NODE_HEADERS), nl=False)
        elif quiet:
            echo("".join(f"{item.id}\n" for item in shown), nl=False)
        elif form == "json":
            echo(
                json_array([{**_entry(item, managers), "self": item.id == answer.node_id} for item in shown])
            )
        else:
            echo(_table(shown, answer.node_id, managers, left))
            print_warnings(expired_warnings(shown, time.time_ns()))

    run(work)


def _entry(item: Node, managers: Mapping[str, str]) -> dict[str, Any]:
    """Return a node for JSON. `manager_status` says which one leads; it is empty for workers."""
    return {**jsonable(item), "manager_status": manager_status(item, managers).lower()}


def _with_conditions(item: Node, conditions: Iterable[ConditionInEffect]) -> Node:
    """Return a node with those of its conditions that count."""
    if not item.description.conditions:
        return item
    own = tuple(each.condition for each in conditions if each.node.id == item.id)
    return replace(item, description=replace(item.description, conditions=own))


def _wanted(item: Node, filters: Filters) -> bool:
    return matches_filters(
        filters,
        {
            "id": item.id.startswith,
            "name": item.description.hostname.startswith,
            "label": has_label(item.description.engine_labels),  # predefined, as in Docker
            "node.label": has_label(item.spec.labels),
            "role": lambda text: enum_text(item.role) == text,
            "membership": lambda text: text == "accepted",
        },
    )


async def _left(cluster: ClusterClient, nodes: Iterable[Node]) -> dict[str, int]:
    """Count the tasks that are still on each drained node."""
    left = {}
    for item in nodes:
        if item.spec.availability is Availability.DRAIN:
            tasks = await cluster.tasks(node_id=item.id)
            left[item.id] = sum(not task.status.state.terminal for task in tasks)
    return left


def _table(nodes: list[Node], own_id: str, managers: Mapping[str, str], left: Mapping[str, int]) -> str:
    headers = ("ID", "HOSTNAME", "STATUS", "AVAILABILITY", "MANAGER STATUS", "ADDRESS", "ENGINE VERSION")
    kinds = {item.id: sorted({each.kind for each in item.description.conditions}) for item in nodes}
    troubled = any(kinds.values())
    return text.table(
        (*headers, "CONDITIONS") if troubled else headers,
        [
            (
                item.id + (" *" if item.id == own_id else ""),
                item.description.hostname,
                enum_text(item.status.state).capitalize(),
                availability_text(item, left),
                manager_status(item, managers),
                item.status.address,
                item.description.engine_version,
                *([", ".join(kinds[item.id])] if troubled else []),
            )
            for item in nodes
        ],
    )


async def _managers(cluster: ClusterClient) -> dict[str, str]:
    """Return the status of each manager by node id. Without it, nodes are still listed."""
    try:
        answer = await cluster.status()
    except Unavailable:
        return {}
    return {manager.node_id: manager_word(manager) for manager in answer.managers}


def _readable(item: Node, left: Mapping[str, int], conditions: Iterable[ConditionInEffect]) -> str:
    """Describe a node as text. The progress of a drain comes first, and conditions, also those of paths to it."""
    count = left.get(item.id, 0)
    lines = [f"{drain_text(count).capitalize()}."] if count else []
    lines += [
        f"Condition {each.condition.kind}: {each.text}"
        for each in conditions
        if item.id in (each.node.id, each.condition.peer_id)
    ]
    return "\n".join([*lines, pretty(_with_conditions(item, ()))])


@node.command(epilog=example("covey node inspect self --pretty", "covey node inspect w1 w2"))
@click.argument("nodes", nargs=-1, required=True, metavar="NODE...")
@inspect_options
@stale
@click.pass_obj
def inspect(host: Host, nodes: tuple[str, ...], readable: bool, form: str | Template) -> None:
    """Show the details of one or more nodes as JSON."""

    async def work() -> None:
        async with connect(host) as cluster:
            found = [await find_node(cluster, host, name) for name in nodes]
            if isinstance(form, Template):
                from cli.print_inspected import print_nodes

                await print_nodes(cluster, form, found)
                return
            left = await _left(cluster, found) if readable else {}
            managers = {} if readable else await _managers(cluster)
            needs_peers = readable or any(item.description.conditions for item in found)
            conditions = in_effect(await cluster.nodes()) if needs_peers else []
        print_warnings(expired_warnings(found, time.time_ns()))
        if readable:
            echo("\n\n".join(_readable(item, left, conditions) for item in found))
        else:
            echo(json_array([_entry(_with_conditions(item, conditions), managers) for item in found]))

    run(work)


@node.command(epilog=example("covey node ps", "covey node ps w1 --filter desired-state=running"))
@click.argument("nodes", nargs=-1, metavar="[NODE]...")
@filters("id name desired-state", desired_state=enum_texts(TaskState))
@output_format
@quiet_ids
@no_trunc
@no_resolve
@stale
@click.pass_obj
def ps(host: Host, /, nodes: tuple[str, ...], **options: Any) -> None:
    """List the tasks on one or more nodes. Without a name, list those on this node."""
    # Here, because `covey node ls` needs none of it.
    from cli.print_tasks import print_tasks_of

    async def work() -> None:
        async with connect(host) as cluster:

            async def tasks_of(name: str) -> list[Task]:
                return await cluster.tasks(node_id=(await find_node(cluster, host, name)).id)

            await print_tasks_of(cluster, nodes or ("self",), tasks_of, now_ns=time.time_ns(), **options)

    run(work)


@node.command(
    short_help="Drain a node, or change its labels, role or routes.",
    cls=SectionedCommand,
    headings=option_headings.NODE_UPDATE,
    epilog=example(
        "covey node update --availability drain w1",
        "covey node update --availability drain --plan w1",
        "covey node update --availability drain --drain-deadline 10m w1",
        "covey node update --availability drain --move-volumes w1",
        "covey node update --label-add disk=ssd w1",
        "covey node update --routes deny w1",
    ),
)
@click.argument("name", metavar="NODE")
@click.option(
    "--availability",
    type=EnumChoice(Availability),
    help="Whether tasks may run on the node; drain moves its tasks to other nodes.",
)
@click.option(
    "--label-add",
    type=ParsedType("label", key_value),
    multiple=True,
    metavar="KEY=VALUE",
    help="Add or change a node label.",
)
@click.option("--label-rm", multiple=True, metavar="KEY", help="Remove a node label.")
@click.option(
    "--drain-deadline",
    type=DURATION,
    help="How long to wait for replacements before the tasks of a drained node are stopped; 0: stop them "
    "at once. [default: 1m]",
)
@click.option(
    "--move-volumes",
    is_flag=True,
    help="With --availability drain: first move the volumes that bind tasks to the node, as `covey volume move` does. "
    "Then wait until other nodes have its standbys.",
)
@click.option(
    "--routes",
    type=click.Choice(["allow", "deny"]),
    help="Whether the node serves routes. A denied node receives none of their private keys, "
    "and deletes those that it has.",
)
@click.option(
    "--dns-address",
    type=ParsedType("address", dns_address_setting),
    metavar="ADDRESS[,ADDRESS]",
    help="What `covey route dns` publishes for the node: an IPv4 address, an IPv6 address or both; "
    "none; or auto, its public addresses.",
)
@click.option("--role", type=EnumChoice(NodeRole), help="Role of the node: worker or manager.")
@click.option("-d", "--detach", is_flag=True, help="Do not wait for the drain of a node that has volumes.")
@plan_option
@accept_risk_option
@click.pass_obj
def update(host: Host, /, name: str, detach: bool, move_volumes: bool, planned: bool, **options: Any) -> None:
    """Change a node.

    With --availability drain, the tasks of the node move to other nodes: each one stops once its replacement
    is ready. `covey node ls` shows how many are left. Tasks of jobs run until they are done. Tasks that are
    left at the deadline are stopped.

    If services have their data on the node, the command waits until their tasks have stopped. Then it names those
    that wait for their data, or started without it.
    """
    from cli.spec.apply_options import (
        update_node_spec,  # here, because `covey node ls` needs none of it
    )

    chosen = given_options(options)
    drains = chosen.get("availability") is Availability.DRAIN
    moved = list[str]()
    if move_volumes:
        from cli.drain.volumes import move_volumes_off, print_moves_plan

        if not drains:
            raise click.UsageError("--move-volumes needs --availability drain")
        if planned:
            print_moves_plan(host, name, lambda spec: update_node_spec(spec, chosen))
            return
        moved = move_volumes_off(host, name, lambda spec: update_node_spec(spec, chosen), detach=detach)
    elif planned:
        print_node_plan(host, name, lambda spec: update_node_spec(spec, chosen))
        return

    async def work() -> None:
        async with connect(host) as cluster:
            changed = await _change(cluster, host, name, lambda spec: update_node_spec(spec, chosen), drains)
            if changed.reboot is not None and "availability" in chosen:  # the one that it had already
                await end_reboot(cluster, changed.id, changed.spec.availability)
            if chosen.get("routes") == "deny":
                print_warnings(limits_of_denial(changed, await cluster.cluster()))
            echo(name)
            if drains:
                await _follow_drain(cluster, changed, name, detach)

    run(work)
    if move_volumes:
        from cli.drain.standbys import move_standbys_off

        run(lambda: move_standbys_off(host, name, moved, detach=detach))


async def _change(
    cluster: ClusterClient, host: Host, name: str, changed_spec: Callable[[NodeSpec], NodeSpec], drains: bool
) -> Node:
    from cli.drain.members import drain_warnings

    async def act() -> Node:
        found = await find_node(cluster, host, name)
        spec = changed_spec(found.spec)
        warnings = await drain_warnings(cluster, replace(found, spec=spec)) if drains else []
        changed = await cluster.update_node(found.id, found.meta.version, spec, warn=print_warnings)
        print_warnings(warnings)
        return changed

    return await retry_on_conflict(act)


async def _follow_drain(cluster: ClusterClient, changed: Node, name: str, detach: bool) -> None:
    """Wait for the services that have data on a drained node, and say what is left."""
    from cli.drain.wait import services_with_data, wait_for_drain

    services = [] if detach else await services_with_data(cluster, changed)
    if services:
        await wait_for_drain(cluster, changed, services)
    if left := (await _left(cluster, [changed])).get(changed.id):
        echo(f"{drain_text(left)}; `covey node ls` shows the progress.", err=True)
    elif services:
        echo(f"{name} is drained.", err=True)


def limits_of_denial(denied: Node, cluster: Cluster) -> list[str]:
    """Say how root on a node that was just denied routes could still get their keys."""
    name = node_name(denied)
    if NodeRole.MANAGER in (denied.role, denied.spec.role):
        return [f"{name} is a manager, so root there can still read the keys of routes in its store"]
    if cluster.spec.new_node_routes_denied:
        return []
    return [
        f"with the workers' join token, {name} can join again and get the keys of routes; to "
        "prevent that: covey cluster update --new-node-routes deny"
    ]


@node.command(
    short_help="Turn workers into managers.",
    epilog=example("covey node promote w1", "covey node promote w1 w2"),
)
@click.argument("nodes", nargs=-1, required=True, metavar="NODE...")
@role_detach
@click.pass_obj
def promote(host: Host, nodes: tuple[str, ...], detach: bool) -> None:
    """Make workers managers. Their tasks keep running.

    Three managers tolerate the loss of one, five tolerate the loss of two. An even number adds no safety.
    """
    change_roles(host, nodes, NodeRole.MANAGER, detach)


@node.command(short_help="Turn managers into workers.", epilog=example("covey node demote m3"))
@click.argument("nodes", nargs=-1, required=True, metavar="NODE...")
@role_detach
@click.pass_obj
def demote(host: Host, nodes: tuple[str, ...], detach: bool) -> None:
    """Make managers workers. Their tasks keep running. The last manager cannot be demoted."""
    change_roles(host, nodes, NodeRole.WORKER, detach)


@node.command(
    name="set-address",
    short_help="Change the address of this node, or those of its managers.",
    epilog=example(
        "covey node set-address --advertise-addr 10.0.0.7",
        "covey node set-address --data-path-addr eth1",
        "covey node set-address --manager-addr 10.0.0.9",
    ),
)
@advertise
@listen
@data_path
@click.option(
    "--manager-addr",
    "manager_address",
    metavar="HOST[:PORT]",
    type=ParsedType("address", manager_address),
    help="New address of one of the managers, for a node that does not find them any more.",
)
@click.pass_obj
def set_address(host: Host, /, **options: Any) -> None:
    """Change the address of this node, or tell it where its managers are now. Its containers keep running.

    Nodes that reach a manager learn the new address from there. Given an interface, the node follows that interface's
    address from now on.
    """
    chosen = given_options(options)
    if not chosen:
        raise click.UsageError("use --advertise-addr, --data-path-addr, --listen-addr or --manager-addr")

    async def work() -> None:
        async with connect_daemon(host) as daemon:
            told = await daemon.set_address(**chosen)
            info = await daemon.info()
        if manager := chosen.pop("manager_address", ""):
            echo(f"The manager at {manager} accepts this node, which now looks for the managers there.")
        if chosen:
            echo(f"This node's address is now {info.advertise_address}.")
            print_notes(address_notes(info))
        command = f"\n\n    {tell_manager_command(join_address(info))}\n"
        if not told:
            echo(
                f"It does not reach a majority of the managers yet. If they have moved, run this on them:{command}"
            )
        elif info.role is NodeRole.MANAGER and "advertise_address" in chosen and not info.join_refusal:
            echo(f"Nodes that reach no other manager cannot learn it. Run this on them:{command}")

    run(work)


@node.command(epilog=example("covey node rm w3", "covey node rm --force w3"))
@click.argument("nodes", nargs=-1, required=True, metavar="NODE...")
@click.option("-f", "--force", is_flag=True, help="Remove the node even if it is not down.")
@accept_risk_option
@click.pass_obj
def rm(host: Host, nodes: tuple[str, ...], force: bool) -> None:
    """Remove one or more nodes from the cluster. Their certificates become invalid.

    If a node with data is down, start it again, which loses nothing, or first run `covey node recover`.

    The cluster forgets their volumes, and names those that have data. Tasks that need them wait for a restore or an
    empty start, so that is a risky change, and needs --accept-risk.
    """
    from covey.wording.volumes import forgotten_lines  # here, because `covey node ls` needs none of it

    async def work() -> None:
        async with connect(host) as cluster:

            async def remove(name: str) -> str:
                found = await find_node(cluster, host, name)
                volumes = await cluster.remove_node(found.id, force, warn=print_warnings)
                print_notes(forgotten_lines(node_name(found), volumes))
                return name

            await for_each(nodes, remove)

    run(work)
