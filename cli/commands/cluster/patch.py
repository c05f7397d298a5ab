"""`covey cluster patch`: updates the system of one host after another through ssh, and reboots those that need it."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import aclosing, asynccontextmanager
from dataclasses import dataclass, replace
from functools import partial

import click
from click import echo
from click.core import ParameterSource

from cli.app import OK, REFUSED, print_notes, print_warnings, run
from cli.hosts.any_manager import AnyManager
from cli.hosts.moved_services import place_text, return_commands, return_text
from cli.hosts.node_logins import find_hosts
from cli.hosts.node_reboot import POLL_S, Rebooter
from cli.hosts.options import TIMEOUT, logins_argument, skip_option
from cli.hosts.reboot_rules import (
    ClusterState,
    harms_after,
    lacking_replicas,
    move_text,
    quorum_pauses,
    serving,
)
from cli.hosts.remote_host import RemoteHost
from cli.hosts.standby_moves import moves_in_effect
from cli.hosts.system_updates import SystemUpdates, ask_for_reboot, install_updates, list_updates
from cli.hosts.upgrade_order import in_order, why_not_back
from cli.interrupts import sigterm_interrupts
from cli.options import example
from cli.plan_option import plan_option
from covey import limits
from covey.client.cluster import ClusterClient
from covey.client.host import Host
from covey.client.node_reboots import plan_reboot, plan_standby_moves
from covey.client.remote_address import RemoteAddress
from covey.client.ssh_logins import one_login_per_host
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument, Unavailable
from covey.io.waiting import Poll
from covey.model.names import listed, node_name
from covey.model.objects import Node, RebootMove
from covey.model.quantity import counted
from covey.model.volume_moves import PlannedMove
from covey.wording.nodes import unfinished_reboot_text

_LAST_LOOK_S = 10.0  # after an error or Ctrl-C


@dataclass(frozen=True, slots=True)
class _HostPatch:
    node: Node
    remote: RemoteHost
    updates: SystemUpdates


@click.command(
    epilog=example(
        "covey cluster patch --plan root@m1 root@m2 root@m3 admin@w1",
        "covey cluster patch root@m1 root@m2 root@m3 admin@w1",
        "covey cluster patch --reboot --skip w2 m1 w1",
    )
)
@logins_argument
@skip_option
@click.option(
    "--reboot", "of_all_hosts", is_flag=True, help="Reboot each host, even if it does not need that."
)
@click.option(
    "--move-back",
    "moves_back",
    is_flag=True,
    help="After a host's reboot, return the services that have moved to their standbys; they pause a second time.",
)
@click.option(
    "--accept-loss",
    "accepted_losses",
    multiple=True,
    metavar="SERVICE",
    help="Reboot even though this service loses the files of its database; repeatable.",
)
@click.option(
    "--timeout",
    "timeout_ns",
    type=TIMEOUT,
    default=f"{limits.host_reboot_timeout_s:g}s",
    show_default=True,
    help="How long a host may take to return, and services to serve again.",
)
@plan_option
@click.pass_obj
def patch(
    host: Host,
    logins: Sequence[RemoteAddress],
    skipped: Sequence[str],
    of_all_hosts: bool,
    moves_back: bool,
    accepted_losses: Sequence[str],
    timeout_ns: int,
    planned: bool,
) -> int:
    """Update Debian's packages on all hosts through ssh, one at a time, and reboot those that need it.

    Give a login for each node, as for `covey cluster upgrade`. The leader comes last. Covey's package and Debian's
    release stay as they are.

    With `covey route dns`, a host is first withdrawn from DNS, and the next one only once it is published again.

    A host is drained for its reboot. Before that, a service moves to its standby, if that is up to date and has all its
    data. Other tasks with data there wait for the host, and --plan names the services that will be down. A service
    that has moved stays there unless you give --move-back; the result has the commands that return it.

    The next host follows when all that served before serves again. The command stops rather than take a quorum
    that has lost a member, lose a database's files, or reboot the machine on which it runs. Run it again to continue.
    """
    others = [replace(Host.parse(str(each)), user=host.user) for each in logins]

    async def work() -> int:
        async with aclosing(AnyManager([host, *others], timeout_ns / 1e9)) as managers:
            rebooter = Rebooter(managers, timeout_ns, accepted_losses, of_all_hosts, moves_back)
            state = await _check_cluster(rebooter)
            begun = next((each for each in state.nodes if each.reboot is not None), None)
            rebooter.moves.extend(begun.reboot.moves if begun and begun.reboot else ())
            hosts = await _find_hosts(rebooter, logins, skipped, begun)
            is_asked = of_all_hosts and not (begun and begun.reboot and begun.reboot.of_all_hosts)
            if planned:
                return await _print_plan(rebooter, await _survey_all(rebooter, hosts, is_asked=is_asked))
            async with _reporting_moves(rebooter, host):
                if begun is not None:
                    await _resume(rebooter, begun, hosts)
                    hosts = await _find_hosts(rebooter, logins, skipped, None)
                await _patch_all(
                    rebooter, await _survey_all(rebooter, hosts, is_asked=is_asked), is_asked=is_asked
                )
            return OK

    with one_login_per_host(), sigterm_interrupts():
        return run(work)


@asynccontextmanager
async def _reporting_moves(rebooter: Rebooter, host: Host) -> AsyncIterator[None]:
    """Say which services are away from their nodes, however the block ends. With --move-back, that is a failure."""
    try:
        yield
    except (CoveyError, asyncio.CancelledError):
        try:
            async with asyncio.timeout(_LAST_LOOK_S):
                await _print_moves(rebooter, host)
        except (CoveyError, TimeoutError):
            print_warnings(["cannot tell which services have moved to their standbys; see `covey volume ls`"])
        raise
    if await _print_moves(rebooter, host) and rebooter.moves_back:
        raise FailedPrecondition(
            "the hosts are patched, but not all services have moved back; correct the cause, and run the commands above"
        )


async def _print_moves(rebooter: Rebooter, host: Host) -> bool:
    """Returns whether there are any. While a reboot is stored, the next run goes on with them."""
    if not (moves := await moves_in_effect(rebooter.managers, rebooter.moves)):
        return False
    state = await rebooter.managers.look()
    echo(
        "\n  ".join(["These services have moved to their standbys:", *(place_text(state, e) for e in moves)])
    )
    if all(each.reboot is None for each in state.nodes):
        commands = return_commands(state, moves, _program(host, rebooter.managers.host))
        echo("\n  ".join(["To move them back, which pauses them again:", *commands]))
    return True


def _program(given: Host, answering: Host) -> list[str]:
    """Return how a command begins that reaches the manager which has answered, from the same shell."""
    source = click.get_current_context().find_root().get_parameter_source("host")
    if answering == given and source is not ParameterSource.COMMANDLINE:
        return ["covey"]
    return ["covey", "-H", str(answering.remote or f"unix://{answering.daemon_socket}")]


async def _check_cluster(rebooter: Rebooter) -> ClusterState:
    state = await rebooter.managers.look()
    names = await rebooter.managers.call(ClusterClient.service_names)
    if unknown := sorted(set(rebooter.accepted_losses) - names):
        raise InvalidArgument(
            f"--accept-loss: there is no service {listed(unknown)}; `covey service ls` lists them"
        )
    return state


def _warn_of_lacking(state: ClusterState) -> None:
    if lacking := lacking_replicas(state):
        print_warnings(
            [
                f"not all replicas serve, and the missing ones are not waited for: {listed(lacking)}; if the updates of "
                "an earlier run are the cause, correct that before you patch more hosts"
            ]
        )


async def _find_hosts(
    rebooter: Rebooter, logins: Sequence[RemoteAddress], skipped: Sequence[str], begun: Node | None
) -> list[tuple[Node, RemoteHost]]:
    """Match logins and nodes. If a reboot has `begun`, a host or its coveyd may not be up yet."""
    poll, told = Poll(limits.ssh_retry_pause_s, rebooter.timeout_ns / 1e9), ""
    while True:
        try:
            return await find_hosts(rebooter.managers.host, logins, skipped)
        except (Unavailable, FailedPrecondition) as error:
            if begun is None and isinstance(error, Unavailable):
                raise Unavailable(
                    f"{error}; if a host is down, start it, or give --skip NODE in place of its login"
                ) from error
            if begun is None or poll.expired:
                raise
            if told != str(error):
                print_notes([f"waiting, because {node_name(begun)} may be rebooting: {(told := str(error))}"])
        await poll.pause()
        await rebooter.managers.aclose()
        await rebooter.managers.call(ClusterClient.cluster)


async def _resume(rebooter: Rebooter, begun: Node, hosts: Sequence[tuple[Node, RemoteHost]]) -> None:
    node, remote = next((each for each in hosts if each[0].id == begun.id), (begun, None))
    if remote is None:
        raise FailedPrecondition(unfinished_reboot_text(begun))
    if node.reboot is not None:
        echo(f"{node_name(node)}: continuing its reboot")
        await rebooter.finish(node, remote, node.reboot)
        echo(f"{node_name(node)}: all serves again")


async def _survey_all(
    rebooter: Rebooter, hosts: Sequence[tuple[Node, RemoteHost]], *, is_asked: bool
) -> list[_HostPatch]:
    _warn_of_lacking(await rebooter.managers.look())
    return [await _survey(node, remote, is_asked=is_asked) for node, remote in hosts]


async def _survey(node: Node, remote: RemoteHost, *, is_asked: bool) -> _HostPatch:
    updates = await list_updates(remote)
    return _HostPatch(node, remote, updates._replace(needs_reboot=updates.needs_reboot or is_asked))


def _in_order(state: ClusterState, patches: Sequence[_HostPatch]) -> list[_HostPatch]:
    by_id = {each.node.id: each for each in patches}
    nodes = in_order([state.node(each.node) for each in patches], state.status, ())
    return [replace(by_id[each.id], node=each) for each in nodes]


async def _print_plan(rebooter: Rebooter, patches: Sequence[_HostPatch]) -> int:
    """Returns `REFUSED` if the command would stop at a reboot that is certain."""
    state, code = await rebooter.managers.look(), OK
    begun = await moves_in_effect(rebooter.managers, rebooter.moves)
    sent = list[RebootMove]()  # what earlier hosts leave on later ones
    for each in _in_order(state, patches):
        node, (packages, kept, needs_reboot) = each.node, each.updates
        installs = (
            f"install {counted(len(packages), 'package')} ({listed(packages)})" if packages else "no updates"
        )
        lines = [f"kept back by apt: {listed(kept)}"] if kept else []
        if node.reboot is not None:
            reboots = "first finish the reboot that has begun"
        else:
            reboots = "reboot" if needs_reboot else "reboot if they need it" if packages else "no reboot"
        away = list[RebootMove]()
        if needs_reboot or packages:
            plan = await rebooter.managers.call(partial(plan_reboot, node_id=node.id))
            moves, unused = await rebooter.managers.call(partial(plan_standby_moves, node_id=node.id))
            lines += await rebooter.dns.plan(node)
            lines += [*(f"before the reboot, move {move_text(state, move)}" for move in moves), *unused]
            returns = (
                PlannedMove(to_node_id=e.first_node_id, service_ids=e.service_ids)
                for e in sent
                if e.to_node_id == node.id
            )
            lines += [
                f"before the reboot, move {move_text(state, move)}, if it has come here" for move in returns
            ]
            away = [RebootMove(node.id, e.to_node_id, e.volumes, e.service_ids) for e in moves]
            harms = harms_after(state, plan, moves)
            lines += [f"during the reboot, {text}" for text in (*quorum_pauses(state, node), *harms)]
            refusals = rebooter.refusals(state, node, each.remote)
            lines += [f"the command would stop before the reboot: {text}" for text in refusals]
            code = REFUSED if refusals and needs_reboot else code
        if rebooter.moves_back:
            away += begun if node.reboot is not None else []
            lines += [f"after the reboot, move {return_text(state, e)}, with a second pause" for e in away]
        else:
            sent += away
        echo("\n  ".join([f"{node_name(node)}: {installs}; {reboots}", *lines]))
    echo("This is only a plan; only the hosts' lists of packages were refreshed.")
    return code


async def _patch_all(rebooter: Rebooter, patches: Sequence[_HostPatch], *, is_asked: bool) -> None:
    """Refuse what is known before the first host. Choose each next one anew, because the leader may change."""
    for each in patches:
        await _check_ready(rebooter, each.node)
        if each.updates.needs_reboot:
            await rebooter.check(each.node, each.remote)
    for each in patches if is_asked else ():
        await ask_for_reboot(each.remote)
    left, reboots = list(patches), 0
    while left:
        first, *left = _in_order(await rebooter.managers.look(), left)
        reboots += await _patch_host(rebooter, first)
    nodes = (await rebooter.managers.look()).nodes
    echo(f"Patched {len(patches)} of {counted(len(nodes), 'node')}, with {counted(reboots, 'reboot')}.")


async def _check_ready(rebooter: Rebooter, node: Node) -> ClusterState:
    patience = Poll(POLL_S, limits.converge_reconnect_s)
    while why := why_not_back((state := await rebooter.managers.look()).node(node), state.status):
        if not await patience.again():
            raise FailedPrecondition(
                f"{node_name(node)} is not patched, because {why}; see `covey cluster status`, or use --skip "
                f"{node_name(node)}"
            )
    return state


async def _patch_host(rebooter: Rebooter, each: _HostPatch) -> bool:
    """Returns whether the host was rebooted."""
    node, name = each.node, node_name(each.node)
    before = serving(await _check_ready(rebooter, node))
    if each.updates.packages:
        echo(f"{name}: installing {counted(len(each.updates.packages), 'package')}")
    done = await install_updates(each.remote)
    if done.kept:
        print_warnings([f"{name}: apt has kept back {listed(done.kept)}; `apt full-upgrade` there says why"])
    if done.needs_reboot:
        await rebooter.reboot(node, await RemoteHost.inspect(each.remote.login), before)
    elif done.packages:
        await rebooter.until_serving(node, before)
    echo(f"{name}: {'all serves again' if done.needs_reboot else 'is up to date'}")
    return done.needs_reboot
