"""`covey cluster upgrade`: installs a package on one host after another, or on all together, through ssh."""

import asyncio
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

import click
from click import echo
from click.core import ParameterSource

from cli.app import OK, REFUSED, print_warnings, run
from cli.hosts.manager_backup import keep_on_managers
from cli.hosts.node_logins import find_hosts
from cli.hosts.node_return import unlocking, wait_until_back
from cli.hosts.options import (
    PackageCommand,
    logins_argument,
    package_option,
    return_timeout,
    skip_option,
)
from cli.hosts.package_file import PackageFile, PackageVersion, is_newer
from cli.hosts.package_supply import PackageSupply, package_supply
from cli.hosts.remote_host import RemoteHost
from cli.hosts.upgrade_changes import CHANGED_IN, BeforeUpgrade, changes_text, upgrade_changes
from cli.hosts.upgrade_levels import check_levels
from cli.hosts.upgrade_networks import settle_networks
from cli.hosts.upgrade_order import (
    blocking_managers,
    in_order,
    is_manager,
    unreachable_managers,
    why_not_back,
)
from cli.interrupts import sigterm_interrupts
from cli.options import example
from cli.terminal import is_terminal
from covey import limits
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.remote_address import RemoteAddress
from covey.client.retry import retry_unavailable
from covey.client.ssh_logins import one_login_per_host
from covey.client.views import ClusterStatus
from covey.errors import FailedPrecondition
from covey.io.waiting import Poll
from covey.model.names import listed, node_name
from covey.model.objects import Node
from covey.model.quantity import counted
from covey.model.states import NodeRole
from covey.supported_releases import OLDEST_RELEASE

from .backup import choose_passphrase, encrypted, passphrase_option, save_backup, unencrypted_option

_POLL_S = 1.0


@dataclass(frozen=True, slots=True)
class _HostUpgrade:
    remote: RemoteHost
    package: PackageVersion
    runs_other_code: bool

    @property
    def restarts(self) -> bool:
        return not self.remote.has(self.package) or not self.remote.is_active or self.runs_other_code

    @property
    def has_begun(self) -> bool:
        remote = self.remote
        return remote.has(self.package) or not remote.is_active or remote.package_state != "installed"


@click.command(
    cls=PackageCommand,
    epilog=example(
        "covey cluster upgrade root@m1 root@m2 root@m3 admin@w1",
        "covey cluster upgrade --package covey.deb --skip w2 m1 w1",
    ),
)
@logins_argument
@package_option
@skip_option
@click.option(
    "--backup-dir",
    type=click.Path(file_okay=False, exists=True, path_type=Path),
    default=".",
    show_default=True,
    help="Keep the backup in this local directory, not on the managers. It needs a passphrase, or --unencrypted.",
)
@passphrase_option("Keep the backup in --backup-dir, encrypted with the passphrase in this file.")
@unencrypted_option
@click.option("--plain-networks", is_flag=True, help="If the cluster's networks are plain, keep them so.")
@click.option(
    "--together",
    is_flag=True,
    help=f"Upgrade all managers at once, and then all workers, as hosts older than {OLDEST_RELEASE} need. Containers "
    "keep running, but nothing is changed or replaced meanwhile.",
)
@click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")
@return_timeout
@click.pass_obj
def upgrade(
    host: Host,
    logins: Sequence[RemoteAddress],
    packages: Sequence[PackageFile],
    skipped: Sequence[str],
    backup_dir: Path,
    passphrase: str | None,
    unencrypted: bool,
    plain_networks: bool,
    together: bool,
    yes: bool,
    timeout_ns: int,
) -> int:
    """Upgrade all hosts through ssh, one at a time. Containers keep running.

    Give a login for each node, in any order: root, or a user who may use sudo without a password. The hosts get the
    version of this command, and are never downgraded. First it lists what the upgrade changes in this cluster, which a
    terminal confirms. All hosts are checked, the packages are built, and a backup is kept on the managers. Then come the
    workers, the managers, and last the leader. No manager is restarted while another one is unreachable, and those with
    autolock are unlocked. At the end, a cluster that has not chosen plain networks switches to encrypted ones.

    Only a cluster of the release before this one is upgraded host by host. An older one needs --together.

    It stops at the first host that does not come back. Run it again to continue. Hosts that do not run from the
    package are left out, and the exit code is then 1, unless --skip names them.
    """
    local = _local_backup(backup_dir, passphrase, unencrypted=unencrypted)
    with one_login_per_host(), sigterm_interrupts(), package_supply(packages) as supply:
        hosts = run(lambda: find_hosts(host, logins, skipped))
        packaged, left_out = _from_package(hosts)
        run(lambda: _check_levels(host, packaged, supply.version, together=together))
        has_changes = not is_newer(CHANGED_IN, supply.version)
        if has_changes:
            _confirm_changes(host, packaged, asks=not yes, stays_plain=plain_networks)

        async def work() -> None:
            upgrades = await _prepare(host, packaged, supply)
            count = await _secure(host, hosts, upgrades, local, together=together)
            await (_upgrade_together if together else _upgrade_all)(host, upgrades, timeout_ns)
            echo(f"Covey {supply.version} runs on {len(upgrades)} of {counted(count, 'node')}.")
            if has_changes:
                await settle_networks(host, stays_plain=plain_networks)

        run(work)
    if left_out:
        print_warnings([f"upgrade {listed(left_out)} the same way that Covey was installed there"])
    return REFUSED if left_out else OK


def _from_package(
    hosts: Sequence[tuple[Node, RemoteHost]],
) -> tuple[list[tuple[Node, RemoteHost]], list[str]]:
    """Return the hosts that run from the package, and the names of the others, of which it warns."""
    left_out = [node_name(node) for node, remote in hosts if not remote.runs_from_package]
    print_warnings(f"{name} was not installed from the package, and is skipped" for name in left_out)
    return [each for each in hosts if each[1].runs_from_package], left_out


def _local_backup(folder: Path, passphrase: str | None, *, unencrypted: bool) -> tuple[Path, str] | None:
    """Return the file and the passphrase, if a flag asks for a backup on this machine."""
    is_named = click.get_current_context().get_parameter_source("backup_dir") is not ParameterSource.DEFAULT
    if not (is_named or passphrase or unencrypted):
        return None
    file = folder / time.strftime("covey-backup-%Y%m%d-%H%M%S")
    return file, choose_passphrase(passphrase, unencrypted=unencrypted)


async def _check_levels(
    host: Host, hosts: Sequence[tuple[Node, RemoteHost]], version: str, *, together: bool
) -> None:
    nodes, status = await _look(host)
    async with connect(host) as cluster:
        level = (await cluster.cluster()).feature_level
    upgraded = {node.id for node, _ in hosts}
    print_warnings(check_levels(level, nodes, status, upgraded, version, together=together))


def _confirm_changes(
    host: Host, hosts: Sequence[tuple[Node, RemoteHost]], *, asks: bool, stays_plain: bool
) -> None:
    async def look() -> BeforeUpgrade:
        async with connect(host) as cluster:
            specs = [each.revision.spec for each in await cluster.services()]
            return BeforeUpgrade(await cluster.cluster(), await cluster.nodes(), hosts, specs, stays_plain)

    if changes := upgrade_changes(run(look)):
        echo(changes_text(changes))
        if asks and is_terminal(0) and not click.confirm("Upgrade now?", err=True):
            raise click.ClickException("nothing was upgraded")


async def _secure(
    host: Host,
    hosts: Sequence[tuple[Node, RemoteHost]],
    upgrades: dict[str, _HostUpgrade],
    local: tuple[Path, str] | None,
    *,
    together: bool,
) -> int:
    """Check the quorum and make the backup, if a host will restart. Returns the number of the cluster's nodes."""
    nodes, status = await _look(host)
    if restarting := [node for node in nodes if node.id in upgrades and upgrades[node.id].restarts]:
        if not together:
            _refuse_endangered_quorum(upgrades, nodes, status)
        if local:
            await save_backup(host, *local)
        elif any(is_manager(node, status) for node in restarting):
            managers = [
                upgrades[node.id] for node in _pending(upgrades, nodes, status) if is_manager(node, status)
            ]
            is_resumed = any(each.remote.has(each.package) for each in managers)
            await _back_up_on_managers(host, hosts, status, is_resumed=is_resumed)
    return len(nodes)


async def _back_up_on_managers(
    host: Host, hosts: Sequence[tuple[Node, RemoteHost]], status: ClusterStatus, *, is_resumed: bool
) -> None:
    managers = [
        remote
        for node, remote in hosts
        if is_manager(node, status) and not unreachable_managers([node], status)
    ]
    async with connect(host) as cluster:
        key = await cluster.unlock_key()
        backup = b"".join([piece async for piece in encrypted(cluster.backup(), key)])
    await keep_on_managers(managers, backup, is_encrypted=bool(key), is_resumed=is_resumed)


async def _prepare(
    host: Host, hosts: Sequence[tuple[Node, RemoteHost]], supply: PackageSupply
) -> dict[str, _HostUpgrade]:
    """Check all hosts, and then find or build their packages. The leader is the last manager to be asked for a build."""
    for _, remote in hosts:
        await supply.check(remote)
    async with connect(host) as cluster:
        supply.use_cluster(host, (await cluster.cluster()).id)
        status = await cluster.status()
    remotes = {node.id: remote for node, remote in hosts}
    leaders = {each.node_id for each in status.managers if each.leader}
    ids = [node.id for node, _ in hosts if node.role is NodeRole.MANAGER]
    managers = [remotes[id] for id in sorted(ids, key=lambda id: id in leaders)]
    upgrades = dict[str, _HostUpgrade]()
    for id in dict.fromkeys([*ids, *remotes]):  # if no manager can build its own, no worker need try
        package = await supply.package_for(remotes[id], managers)
        upgrades[id] = _HostUpgrade(remotes[id], package, await remotes[id].runs_other_code(package))
    return upgrades


async def _look(host: Host) -> tuple[list[Node], ClusterStatus]:
    async def ask() -> tuple[list[Node], ClusterStatus]:
        async with connect(host) as cluster:
            return await cluster.nodes(), await cluster.status()

    return await retry_unavailable(ask, timeout_s=limits.membership_timeout_s)


def _pending(upgrades: dict[str, _HostUpgrade], nodes: Sequence[Node], status: ClusterStatus) -> list[Node]:
    begun = [id for id, each in upgrades.items() if each.has_begun]
    return in_order([node for node in nodes if node.id in upgrades], status, begun)


def _refuse_endangered_quorum(
    upgrades: dict[str, _HostUpgrade], nodes: Sequence[Node], status: ClusterStatus
) -> None:
    """Fail before the first host if the run would stop at a manager. One that it takes first may come back."""
    for node in _pending(upgrades, nodes, status):
        if upgrades[node.id].restarts:
            _refuse_restart(node, blocking_managers(node, nodes, status))
        nodes = [each for each in nodes if each.id != node.id]


def _refuse_restart(node: Node, blocking: Sequence[str]) -> None:
    if blocking:
        raise FailedPrecondition(
            f"{node_name(node)} is not restarted while another manager is unreachable ({listed(blocking)}); "
            "bring it back or demote it (see `covey cluster status`), then run this command again"
        )


async def _upgrade_all(host: Host, upgrades: dict[str, _HostUpgrade], timeout_ns: int) -> None:
    """Choose each next host anew, because the leader may change."""
    left = dict(upgrades)
    patience = Poll(_POLL_S, limits.converge_reconnect_s)
    while left:
        nodes, status = await _look(host)
        if not (pending := _pending(left, nodes, status)):
            raise FailedPrecondition(
                "a node was removed during the upgrade; run this command again without it"
            )
        node, step = pending[0], left[pending[0].id]
        blocking = blocking_managers(node, nodes, status) if step.restarts else []
        # After an election, the new leader first has to hear from all.
        if blocking and await patience.again():
            continue
        _refuse_restart(node, blocking)
        await _upgrade_host(host, node, step, status, timeout_ns, await _unlock_key(host, [node], status))
        del left[node.id]
        patience.restart()


async def _upgrade_together(host: Host, upgrades: dict[str, _HostUpgrade], timeout_ns: int) -> None:
    """The managers go first: they keep the tasks of old workers, whereas old managers may not understand new ones.

    A failure does not interrupt the other hosts of its group.
    """
    nodes, status = await _look(host)
    pending = _pending(upgrades, nodes, status)
    for are_managers in (True, False):
        group = [node for node in pending if is_manager(node, status) is are_managers]
        key = await _unlock_key(host, group, status)
        steps = (_upgrade_host(host, node, upgrades[node.id], status, timeout_ns, key) for node in group)
        if errors := [each for each in await asyncio.gather(*steps, return_exceptions=True) if each]:
            print_warnings(map(str, errors[1:]))
            raise errors[0]


async def _unlock_key(host: Host, nodes: Sequence[Node], status: ClusterStatus) -> str:
    """Fetch the key before managers restart, because they cannot tell it while they are locked."""
    if not any(is_manager(node, status) for node in nodes):
        return ""
    async with connect(host) as cluster:
        return await cluster.unlock_key()


async def _upgrade_host(
    host: Host, node: Node, step: _HostUpgrade, status: ClusterStatus, timeout_ns: int, unlock_key: str
) -> None:
    name, version = node_name(node), step.package.covey_version
    if not (step.restarts or why_not_back(node, status, version)):
        echo(f"{name}: is up to date")
        return
    if step.restarts:
        echo(f"{name}: upgrading from {node.description.engine_version} to {version}")
        async with unlocking(step.remote, unlock_key):
            await step.remote.bring_up(step.package)
    await wait_until_back(host, step.remote, version, timeout_ns, unlock_key)
    echo(f"{name}: is ready")
