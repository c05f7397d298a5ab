"""The steps of `covey cluster upgrade`: the checks, the packages, the backup, and then the hosts."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from click import echo

from cli.app import print_warnings
from cli.cluster_backup import encrypted, save_backup
from covey import limits
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.retry import retry_unavailable
from covey.client.views import ClusterStatus
from covey.errors import FailedPrecondition
from covey.io.waiting import Poll
from covey.model.names import listed, node_name
from covey.model.objects import Node
from covey.model.states import NodeRole

from .manager_backup import keep_on_managers
from .node_return import unlocking, wait_until_back
from .package_file import PackageVersion
from .package_supply import PackageSupply
from .remote_host import RemoteHost
from .upgrade_levels import check_levels
from .upgrade_order import blocking_managers, in_order, is_manager, unreachable_managers, why_not_back

_POLL_S = 1.0


@dataclass(frozen=True, slots=True)
class HostUpgrade:
    """A host, and the package that it is to run."""

    remote: RemoteHost
    package: PackageVersion
    runs_other_code: bool

    @property
    def restarts(self) -> bool:
        """Whether the upgrade restarts coveyd."""
        return not self.remote.has(self.package) or not self.remote.is_active or self.runs_other_code

    @property
    def has_begun(self) -> bool:
        """Whether an earlier run may have got to this host."""
        remote = self.remote
        return remote.has(self.package) or not remote.is_active or remote.package_state != "installed"


def from_package(
    hosts: Sequence[tuple[Node, RemoteHost]],
) -> tuple[list[tuple[Node, RemoteHost]], list[str]]:
    """Return the hosts that run from the package, and the names of the others, of which it warns."""
    left_out = [node_name(node) for node, remote in hosts if not remote.runs_from_package]
    print_warnings(f"{name} was not installed from the package, and is skipped" for name in left_out)
    return [each for each in hosts if each[1].runs_from_package], left_out


async def check_cluster_levels(
    host: Host, hosts: Sequence[tuple[Node, RemoteHost]], version: str, *, together: bool
) -> None:
    """Apply `check_levels` to the cluster as it is now, and print its warnings."""
    nodes, status = await _look(host)
    async with connect(host) as cluster:
        level = (await cluster.cluster()).feature_level
    upgraded = {node.id for node, _ in hosts}
    print_warnings(check_levels(level, nodes, status, upgraded, version, together=together))


async def secure(
    host: Host,
    hosts: Sequence[tuple[Node, RemoteHost]],
    upgrades: dict[str, HostUpgrade],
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
            await _back_up_on_managers(host, hosts, status, managers)
    return len(nodes)


async def _back_up_on_managers(
    host: Host, hosts: Sequence[tuple[Node, RemoteHost]], status: ClusterStatus, steps: Sequence[HostUpgrade]
) -> None:
    """`steps` are those of the managers."""
    managers = [
        remote
        for node, remote in hosts
        if is_manager(node, status) and not unreachable_managers([node], status)
    ]
    async with connect(host) as cluster:
        key = await cluster.unlock_key()
        backup = b"".join([piece async for piece in encrypted(cluster.backup(), key)])
    version, is_resumed = steps[0].package.covey_version, any(e.remote.has(e.package) for e in steps)
    await keep_on_managers(managers, backup, version, is_encrypted=bool(key), is_resumed=is_resumed)


async def prepare(
    host: Host, hosts: Sequence[tuple[Node, RemoteHost]], supply: PackageSupply
) -> dict[str, HostUpgrade]:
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
    upgrades = dict[str, HostUpgrade]()
    for id in dict.fromkeys([*ids, *remotes]):  # if no manager can build its own, no worker need try
        package = await supply.package_for(remotes[id], managers)
        upgrades[id] = HostUpgrade(remotes[id], package, await remotes[id].runs_other_code(package))
    return upgrades


async def _look(host: Host) -> tuple[list[Node], ClusterStatus]:
    async def ask() -> tuple[list[Node], ClusterStatus]:
        async with connect(host) as cluster:
            return await cluster.nodes(), await cluster.status()

    return await retry_unavailable(ask, timeout_s=limits.membership_timeout_s)


def _pending(upgrades: dict[str, HostUpgrade], nodes: Sequence[Node], status: ClusterStatus) -> list[Node]:
    begun = [id for id, each in upgrades.items() if each.has_begun]
    return in_order([node for node in nodes if node.id in upgrades], status, begun)


def _refuse_endangered_quorum(
    upgrades: dict[str, HostUpgrade], nodes: Sequence[Node], status: ClusterStatus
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


async def upgrade_all(host: Host, upgrades: dict[str, HostUpgrade], timeout_ns: int) -> None:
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


async def upgrade_together(host: Host, upgrades: dict[str, HostUpgrade], timeout_ns: int) -> None:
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
    host: Host, node: Node, step: HostUpgrade, status: ClusterStatus, timeout_ns: int, unlock_key: str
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
