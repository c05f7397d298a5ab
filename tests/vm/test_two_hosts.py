"""Two blank hosts become a cluster of the last release through a real sshd, and are upgraded, test by test.

The clone on the first host is the operator's laptop. This file comes last, because it removes Covey from that host.
"""

from collections.abc import Iterator

import pytest

from tests.support.releases import released
from tests.vm.conftest import APT, REGISTRY, Vm

pytestmark = [pytest.mark.root, pytest.mark.timeout(4 * 3600)]
FIRST, SECOND = "198.51.100.1", "198.51.100.2"
OLD, NEW = "--package /root/released/covey_*.deb", "--package /root/first/covey_*.deb"
LAPTOP = "/opt/covey/.venv/bin/covey"
COVEY = f"cd /root && {LAPTOP} -H ssh://root@{FIRST}"
ADD_SECOND = f"{COVEY} node add {OLD} --timeout 10m admin@{SECOND}"
UPGRADE = f"{COVEY} cluster upgrade {NEW} --timeout 10m root@{FIRST} admin@{SECOND}"
NODES = "covey node ls --format '{{.Hostname}} {{.Status}} {{.EngineVersion}}' | sort"
INSTALL_S = 3600  # on a busy machine, an emulated host takes a quarter of an hour for one package
PIDS = "pgrep -x httpd | xargs"
BLANK = f"""
{APT} purge covey >/dev/null 2>&1
rm -rf /etc/covey /etc/systemd/system/coveyd.service.d
for folder in /var/lib/covey /run/covey; do
    findmnt -rno TARGET | grep ^$folder/ | sort -r | xargs -r umount -l
    rm -rf $folder
done
"""


def fails(command: str) -> str:
    """A line that succeeds only if the command ends with exit code 1, and prints its errors."""
    return f"{command} 2>&1; [ $? = 1 ]"


@pytest.fixture(scope="module")
def second(first_host: Vm) -> Iterator[Vm]:
    """A host that is joined only to the first. Its user `admin` has the first's key, and sudo with a password."""
    released.require(released.LATEST)
    first_host.run("! test -e /usr/bin/covey || covey leave --force")
    first_host.run(BLANK)
    first_host.run(REGISTRY)  # the host has no images now, and an earlier test may have rebooted it
    key = first_host.run(
        "ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519 && tee -a ~/.ssh/authorized_keys <~/.ssh/id_ed25519.pub"
    )
    first_host.run("echo 'StrictHostKeyChecking accept-new' >~/.ssh/config")
    first_host.run(f"ip address add {FIRST}/24 dev eth0 && ip link set eth0 up")
    host = Vm("second")
    with host.booted():
        host.run(
            f"ip address add {SECOND}/24 dev eth0 && ip link set eth0 up && echo 127.0.1.1 second >>/etc/hosts"
        )
        host.run(
            f"useradd -m -G sudo admin && mkdir ~admin/.ssh && echo '{key}' >~admin/.ssh/authorized_keys"
        )
        yield host


def test_one_command_makes_the_first_host(first_host: Vm, second: Vm) -> None:
    options = f"--advertise-addr {FIRST} --dispatcher-heartbeat 1m --autolock --timeout 10m"
    told = first_host.run(f"{LAPTOP} node add --init {OLD} {options} root@{FIRST}", INSTALL_S)
    assert f"export COVEY_HOST=ssh://root@{FIRST}" in told
    assert "To unlock a manager" in told


def test_a_sudo_that_asks_for_a_password_is_refused(first_host: Vm, second: Vm) -> None:
    assert "NOPASSWD" in first_host.run(fails(ADD_SECOND))
    second.run("! test -e /usr/lib/covey")


def test_a_host_is_added_through_sudo_and_only_once(first_host: Vm, second: Vm) -> None:
    second.run("echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin")
    assert "second joined the cluster as a worker" in first_host.run(ADD_SECOND, INSTALL_S)
    assert "second is a worker of this cluster already" in first_host.run(ADD_SECOND)
    log = second.run("journalctl -q -t sudo")
    assert "system dial-stdio coveyd" in log
    assert "COVEY-1-" not in log
    second.run("! ls -d /var/tmp/covey.* 2>/dev/null")


def test_an_upgrade_stops_at_a_host_that_does_not_start(first_host: Vm, second: Vm) -> None:
    first_host.run(
        "covey service create --name kept --constraint node.role==manager localhost:5000/demo/web:1"
    )
    second.run("mkdir -p /etc/covey && echo 'typo = 1' >/etc/covey/coveyd.toml")
    assert f"the installation on ssh://admin@{SECOND} failed" in first_host.run(fails(UPGRADE), INSTALL_S)
    installed = first_host.run("dpkg-query -W covey").split()[1]
    assert installed.startswith(f"{released.REPORTED[released.LATEST]}-")
    first_host.run("test -s /root/covey-backup-*")


def test_it_goes_on_after_the_repair_and_unlocks_the_manager(first_host: Vm, second: Vm) -> None:
    pids = first_host.run(PIDS)
    second.run("rm /etc/covey/coveyd.toml")
    told = first_host.run(UPGRADE, INSTALL_S)
    assert told.index("second: is ready") < told.index("vm: upgrading")
    version = first_host.run("coveyd --version").split()[-1]
    assert first_host.run(NODES) == f"second Ready {version}\nvm Ready {version}"
    assert first_host.run(PIDS) == pids != ""
    assert first_host.run(UPGRADE).count("is up to date") == 2
