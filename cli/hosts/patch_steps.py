"""The steps of `covey cluster patch`: finds the hosts and their updates, and patches one after another.

The unusual cases:

* The command stops before it changes any host if a package source fails or offers another release of the system, or if
  `/boot` lacks room. That need is estimated from the largest kernel there; no kernel is ever removed.
* An update that is on hold, or would remove a package, is kept back with a warning. Another apt gets 10 minutes, and
  an interrupted dpkg is let finish.
* Replicas that were missing at the start are not waited for. Neither is a TTL in DNS that is longer than `--timeout`.
* If the manager that was called does not answer, one among the logins is asked. Locked managers are unlocked; after an
  interruption that leaves the quorum locked, people must run `covey unlock` first.
* A standby that is catching up gets `--timeout`. If it stays late, lacks some of the data, or its node cannot take the
  tasks, or if the move fails, the service is down during the reboot. One that cannot return with `--move-back` keeps
  serving on the other node, and the exit code is 1.
* A run that stops during a reboot leaves its moves to the next run. Between two reboots, it prints what undoes them.
* If the host has at least half of the members of clustered software, their quorum pauses; the command says so.
* A paused or drained node is so again afterwards. A paused one is active until its tasks have returned.
* Outside volumes and folders, a database is known only by the service's declaration, its image's name and its mounts'
  paths. So the command also stops for a cache or a client that uses a database's image.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from click import echo

from cli.app import print_notes, print_warnings
from covey import limits
from covey.client.cluster import ClusterClient
from covey.client.remote_address import RemoteAddress
from covey.errors import FailedPrecondition, InvalidArgument, Unavailable
from covey.io.waiting import Poll
from covey.model.names import listed, node_name
from covey.model.objects import Node
from covey.model.quantity import counted
from covey.wording.nodes import unfinished_reboot_text

from .node_logins import find_hosts
from .node_reboot import POLL_S, Rebooter
from .reboot_rules import ClusterState, lacking_replicas, serving
from .remote_host import RemoteHost
from .system_updates import SystemUpdates, ask_for_reboot, install_updates, list_updates
from .upgrade_order import in_order, why_not_back


@dataclass(frozen=True, slots=True)
class HostPatch:
    """A host, and the updates that it is to get."""

    node: Node
    remote: RemoteHost
    updates: SystemUpdates


async def check_cluster(rebooter: Rebooter) -> ClusterState:
    """Return the state of the cluster. Refuses an accepted loss of a service that does not exist."""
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


async def wait_for_hosts(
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


async def resume_reboot(rebooter: Rebooter, begun: Node, hosts: Sequence[tuple[Node, RemoteHost]]) -> None:
    """Finish the reboot that an earlier run has `begun`."""
    node, remote = next((each for each in hosts if each[0].id == begun.id), (begun, None))
    if remote is None:
        raise FailedPrecondition(unfinished_reboot_text(begun))
    if node.reboot is not None:
        echo(f"{node_name(node)}: continuing its reboot")
        await rebooter.finish(node, remote, node.reboot)
        echo(f"{node_name(node)}: all serves again")


async def survey_all(
    rebooter: Rebooter, hosts: Sequence[tuple[Node, RemoteHost]], *, is_asked: bool
) -> list[HostPatch]:
    """List the updates of each host. With `is_asked`, each needs a reboot."""
    _warn_of_lacking(await rebooter.managers.look())
    return [await _survey(node, remote, is_asked=is_asked) for node, remote in hosts]


async def _survey(node: Node, remote: RemoteHost, *, is_asked: bool) -> HostPatch:
    updates = await list_updates(remote)
    return HostPatch(node, remote, updates._replace(needs_reboot=updates.needs_reboot or is_asked))


def patch_order(state: ClusterState, patches: Sequence[HostPatch]) -> list[HostPatch]:
    """Order the hosts as they are to be patched, with their nodes as they are now."""
    by_id = {each.node.id: each for each in patches}
    nodes = in_order([state.node(each.node) for each in patches], state.status, ())
    return [replace(by_id[each.id], node=each) for each in nodes]


async def patch_all(rebooter: Rebooter, patches: Sequence[HostPatch], *, is_asked: bool) -> None:
    """Refuse what is known before the first host. Choose each next one anew, because the leader may change."""
    for each in patches:
        await _check_ready(rebooter, each.node)
        if each.updates.needs_reboot:
            await rebooter.check(each.node, each.remote)
    for each in patches if is_asked else ():
        await ask_for_reboot(each.remote)
    left, reboots = list(patches), 0
    while left:
        first, *left = patch_order(await rebooter.managers.look(), left)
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


async def _patch_host(rebooter: Rebooter, each: HostPatch) -> bool:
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
