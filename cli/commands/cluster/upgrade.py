"""`covey cluster upgrade`: installs a package on one host after another, or on all together, through ssh."""

import time
from collections.abc import Sequence
from pathlib import Path

import click
from click import echo
from click.core import ParameterSource

from cli.app import OK, REFUSED, print_warnings, run
from cli.hosts.node_logins import find_hosts
from cli.hosts.options import (
    PackageCommand,
    logins_argument,
    package_option,
    return_timeout,
    skip_option,
)
from cli.hosts.package_file import PackageFile, is_newer
from cli.hosts.package_supply import package_supply
from cli.hosts.remote_host import RemoteHost
from cli.hosts.upgrade_changes import CHANGED_IN, BeforeUpgrade, changes_text, upgrade_changes
from cli.hosts.upgrade_networks import settle_networks
from cli.hosts.upgrade_steps import (
    check_cluster_levels,
    from_package,
    prepare,
    secure,
    upgrade_all,
    upgrade_together,
)
from cli.interrupts import sigterm_interrupts
from cli.options import example
from cli.terminal import is_terminal
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.remote_address import RemoteAddress
from covey.client.ssh_logins import one_login_per_host
from covey.model.names import listed
from covey.model.objects import Node
from covey.model.quantity import counted
from covey.supported_releases import OLDEST_RELEASE

from .backup import choose_passphrase, passphrase_option, unencrypted_option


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
        packaged, left_out = from_package(hosts)
        run(lambda: check_cluster_levels(host, packaged, supply.version, together=together))
        has_changes = not is_newer(CHANGED_IN, supply.version)
        if has_changes:
            _confirm_changes(host, packaged, asks=not yes, stays_plain=plain_networks)

        async def work() -> None:
            upgrades = await prepare(host, packaged, supply)
            count = await secure(host, hosts, upgrades, local, together=together)
            await (upgrade_together if together else upgrade_all)(host, upgrades, timeout_ns)
            echo(f"Covey {supply.version} runs on {len(upgrades)} of {counted(count, 'node')}.")
            if has_changes:
                await settle_networks(host, stays_plain=plain_networks)

        run(work)
    if left_out:
        print_warnings([f"upgrade {listed(left_out)} the same way that Covey was installed there"])
    return REFUSED if left_out else OK


def _local_backup(folder: Path, passphrase: str | None, *, unencrypted: bool) -> tuple[Path, str] | None:
    """Return the file and the passphrase, if a flag asks for a backup on this machine."""
    is_named = click.get_current_context().get_parameter_source("backup_dir") is not ParameterSource.DEFAULT
    if not (is_named or passphrase or unencrypted):
        return None
    file = folder / time.strftime("covey-backup-%Y%m%d-%H%M%S")
    return file, choose_passphrase(passphrase, unencrypted=unencrypted)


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
