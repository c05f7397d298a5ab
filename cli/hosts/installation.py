"""Installs Covey on a host that is to become a node, and refuses one of another cluster."""

from collections.abc import Sequence

from click import echo

from covey.client.daemon import DaemonInfo
from covey.errors import FailedPrecondition

from . import volume_disk
from .package_supply import PackageSupply
from .remote_host import RemoteHost


async def install_covey(
    remote: RemoteHost,
    supply: PackageSupply,
    managers: Sequence[RemoteHost],
    btrfs_bytes: int | None,
    cluster_id: str,
) -> DaemonInfo:
    """Have the coveyd of a package run on the host, and return what it says."""
    if remote.unit_command and not remote.runs_from_package:
        raise FailedPrecondition(
            f"{remote.login} has a coveyd that is not from the package; run `covey init` or `covey join` there, or "
            "remove /etc/systemd/system/coveyd.service first"
        )
    await supply.check(remote)
    if btrfs_bytes and not remote.stored_cluster_id:
        await volume_disk.check_room(remote, btrfs_bytes)
    package = await supply.package_for(remote, managers)
    if not remote.has(package):
        echo(f"Installing Covey {package.covey_version} on {remote.hostname} ({remote.system})")
    await remote.bring_up(package)
    info = await remote.info()
    refuse_other_cluster(remote, info, cluster_id)  # its state may be in an unusual directory
    if btrfs_bytes and not info.cluster_id:
        echo(await volume_disk.provide(remote, btrfs_bytes))
    return info


def refuse_other_cluster(remote: RemoteHost, info: DaemonInfo, cluster_id: str) -> None:
    """Raise `FailedPrecondition` if the host is a node of a cluster other than this one."""
    found = cluster_of(remote, info)
    if found and found != cluster_id:
        remedy = (
            f"to take it out of that one, run `covey -H {remote.login} leave`"
            if info.version
            else "its coveyd is not running; start it and run `covey leave` there, or move /var/lib/covey away"
        )
        raise FailedPrecondition(f"{remote.login} is a node of another cluster ({found}); {remedy}")


def cluster_of(remote: RemoteHost, info: DaemonInfo) -> str:
    """Return the id of a host's cluster, if it has one. `info` is empty if its coveyd does not run."""
    return info.cluster_id or ("" if info.version else remote.stored_cluster_id)
