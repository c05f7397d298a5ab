"""Blank hosts become a cluster of the last release through sshd and sudo, and are upgraded. The tests go in order."""

from pathlib import Path

import pytest

from cli.hosts.package_file import read_package
from tests.support.hosts.served_tasks import no_request_lost, port, until_all_serve
from tests.support.hosts.systemd_hosts import WEB, Hosts, build_package
from tests.support.releases import released
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]
ADD = "covey node add --package old.deb"
UPGRADE = "covey cluster upgrade --package new.deb root@192.0.2.1 admin@192.0.2.2"
NODES = "covey node ls --format '{{.Hostname}} {{.Status}} {{.EngineVersion}}' | sort"


@pytest.fixture(scope="module", autouse=True)
def blank(hosts: Hosts, package: Path) -> None:
    old = build_package(released.LATEST)
    hosts.up(1, 2)
    (hosts.folder / "old.deb").symlink_to(old)
    (hosts.folder / "new.deb").symlink_to(package)


def refused(hosts: Hosts, command: str) -> str:
    done = hosts.outside.attempt(command)
    assert done.returncode == 1, done
    return done.stderr


def containers(hosts: Hosts) -> list[str]:
    return [host.run("pgrep -xo httpd && pgrep -x conmon") for host in hosts]


def test_one_command_makes_the_first_host(hosts: Hosts) -> None:
    told = hosts.outside.run(
        f"env -u COVEY_HOST {ADD} --init --plain-networks --autolock root@192.0.2.1 2>&1"
    )
    assert "export COVEY_HOST=ssh://root@192.0.2.1" in told
    assert "To unlock a manager" in told


def test_a_sudo_that_asks_for_a_password_is_refused(hosts: Hosts) -> None:
    hosts[2].run("echo 'admin ALL=(ALL) ALL' >/etc/sudoers.d/admin")
    assert "NOPASSWD" in refused(hosts, f"{ADD} admin@192.0.2.2")
    hosts[2].run("! test -e /usr/lib/covey")


def test_a_host_is_added_through_sudo_and_only_once(hosts: Hosts) -> None:
    hosts[2].run("echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin")
    assert "h2 joined the cluster as a worker" in hosts.outside.run(f"{ADD} admin@192.0.2.2 2>&1")
    assert "h2 is a worker of this cluster already" in hosts.outside.run(f"{ADD} admin@192.0.2.2 2>&1")
    log = hosts[2].run("journalctl -q -t sudo")
    assert "system dial-stdio coveyd" in log
    assert "COVEY-1-" not in log
    hosts[2].run("! ls -d /var/tmp/covey.*")


def test_an_upgrade_loses_no_request_and_restarts_no_task(hosts: Hosts, package: Path) -> None:
    hosts[1].run(f"covey service create --name web --mode global --publish 8080:80 {WEB}")
    until_all_serve(hosts, 2, port)
    before = containers(hosts)
    with no_request_lost(hosts, *map(port, hosts)):
        told = hosts.outside.run(f"{UPGRADE} 2>&1")
        until_all_serve(hosts, 2, port)
    assert told.index("h2: is ready") < told.index("h1: upgrading")
    version = read_package(str(package)).covey_version
    assert hosts.outside.run(NODES) == f"h1 Ready {version}\nh2 Ready {version}"
    assert hosts.outside.run(f"{UPGRADE} 2>&1").count("is up to date") == 2
    # Kernels without WireGuard leave the choice to the user.
    assert "is encrypted now" in told or "wireguard-go is slow" in told
    with no_request_lost(hosts, port(hosts[1])):
        assert "Encrypted networks: all" in hosts.outside.run("covey cluster update --encrypt-networks")
    assert containers(hosts) == before
    hosts.outside.run("! ls covey-backup-*")
    assert hosts[1].run("stat -c '%U %a' /var/lib/covey/upgrade.backup") == "root 600"


def test_an_upgraded_host_serves_after_a_reboot(hosts: Hosts) -> None:
    hosts[2].reboot()
    until_all_serve(hosts, 2, port)
    assert hosts[2].network_repairs() == []


def test_an_upgraded_host_recovers_from_a_new_mac_address(hosts: Hosts) -> None:
    hosts[2].run("ip link set covey_vx0 address 06:00:00:00:00:01")
    until_all_serve(hosts, 2, port)
    wait_until("the repair to be logged", hosts[2].network_repairs)


def test_an_upgrade_stops_at_a_host_that_does_not_start_and_goes_on_after_the_fix(hosts: Hosts) -> None:
    (hosts.folder / "next.deb").symlink_to(build_package(as_release="99.0.0"))
    upgrade = UPGRADE.replace("new.deb", "next.deb")
    hosts[2].run("mkdir -p /etc/covey && echo 'typo = 1' >/etc/covey/coveyd.toml")
    assert "the installation on ssh://admin@192.0.2.2 failed" in refused(hosts, upgrade)
    assert "99.0.0" not in hosts[1].run("dpkg-query -W covey")
    before = hosts[1].run("pgrep -xo httpd")
    hosts[2].run("rm /etc/covey/coveyd.toml")
    hosts.outside.run(upgrade)
    assert hosts.outside.run(NODES) == "h1 Ready 99.0.0\nh2 Ready 99.0.0"
    assert hosts[1].run("pgrep -xo httpd") == before
    until_all_serve(hosts, 2, port)
