"""`covey cluster patch`: updates the system of one host after another through ssh, and reboots those that need it."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import aclosing, asynccontextmanager
from dataclasses import replace
from functools import partial

import click
from click import echo
from click.core import ParameterSource

from cli.app import OK, REFUSED, print_warnings, run
from cli.hosts.any_manager import AnyManager
from cli.hosts.moved_services import place_text, return_commands, return_text
from cli.hosts.node_reboot import Rebooter
from cli.hosts.options import TIMEOUT, logins_argument, skip_option
from cli.hosts.patch_steps import (
    HostPatch,
    check_cluster,
    patch_all,
    patch_order,
    resume_reboot,
    survey_all,
    wait_for_hosts,
)
from cli.hosts.reboot_rules import (
    harms_after,
    move_text,
    quorum_pauses,
)
from cli.hosts.standby_moves import moves_in_effect
from cli.interrupts import sigterm_interrupts
from cli.options import example
from cli.plan_option import plan_option
from covey import limits
from covey.client.host import Host
from covey.client.node_reboots import plan_reboot, plan_standby_moves
from covey.client.remote_address import RemoteAddress
from covey.client.ssh_logins import one_login_per_host
from covey.errors import CoveyError, FailedPrecondition
from covey.model.names import listed, node_name
from covey.model.objects import RebootMove
from covey.model.quantity import counted
from covey.model.volume_moves import PlannedMove

_LAST_LOOK_S = 10.0  # after an error or Ctrl-C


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
            state = await check_cluster(rebooter)
            begun = next((each for each in state.nodes if each.reboot is not None), None)
            rebooter.moves.extend(begun.reboot.moves if begun and begun.reboot else ())
            hosts = await wait_for_hosts(rebooter, logins, skipped, begun)
            is_asked = of_all_hosts and not (begun and begun.reboot and begun.reboot.of_all_hosts)
            if planned:
                return await _print_plan(rebooter, await survey_all(rebooter, hosts, is_asked=is_asked))
            async with _reporting_moves(rebooter, host):
                if begun is not None:
                    await resume_reboot(rebooter, begun, hosts)
                    hosts = await wait_for_hosts(rebooter, logins, skipped, None)
                await patch_all(
                    rebooter, await survey_all(rebooter, hosts, is_asked=is_asked), is_asked=is_asked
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


async def _print_plan(rebooter: Rebooter, patches: Sequence[HostPatch]) -> int:
    """Returns `REFUSED` if the command would stop at a reboot that is certain."""
    state, code = await rebooter.managers.look(), OK
    begun = await moves_in_effect(rebooter.managers, rebooter.moves)
    sent = list[RebootMove]()  # what earlier hosts leave on later ones
    for each in patch_order(state, patches):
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
