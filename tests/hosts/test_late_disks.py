"""The order of Covey and the disks of fstab at boot and at shutdown.

A disk is a bind mount of a folder in /var/disks. Its mount unit waits until the test plugs it in.
"""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.hosts.systemd_hosts import TOOLS, Host, Hosts

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]
STATE = "/var/lib/covey"
PLUG = """[Unit]
DefaultDependencies=no
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c 'until test -e /run/plugged-%i; do sleep 0.2; done'
"""
# It takes a while to stop, and then notes whether the host still has the disk.
WRITER = (
    """sh -c 'trap "sleep 3; ls /host/*/log >>/data/at-stop; exit" TERM; """
    """echo start >>/data/log; while :; do sleep 0.2; done'"""
)


@pytest.fixture(scope="module")
def installed(hosts: Hosts, package: Path) -> Host:
    (host,) = hosts.cluster(package)
    host.run(f"mkdir /var/disks; cat >/etc/systemd/system/plug@.service <<'END'\n{PLUG}END")
    host.run(f"covey service create --name plain {TOOLS}")
    return host


@pytest.fixture
def host(installed: Host) -> Iterator[Host]:
    """Afterwards the files of each disk are back at its mount point."""
    installed.run(": >/etc/fstab")
    yield installed
    installed.run(
        """systemctl stop coveyd; cp /etc/fstab /run/disks; : >/etc/fstab; coveyd --stop-tasks
        tac /run/disks | while read -r disk point _; do
            ! mountpoint -q $point || umount -l $point; rm -rf $point; mv $disk $point
        done
        systemctl daemon-reload; systemctl start coveyd"""
    )
    installed.until("covey exec plain true")


def add_disk(host: Host, name: str, point: str, options: str = "nofail") -> None:
    """Move a folder to a disk of its own, and mount that."""
    host.run(
        f"""mkdir -p {point}; mv {point} /var/disks/{name}; mkdir {point}; touch /run/plugged-{name}
        echo '/var/disks/{name} {point} none bind,{options},x-systemd.requires=plug@{name}.service' >>/etc/fstab
        systemctl daemon-reload; systemctl start {point}"""
    )


def until_starts(host: Host, name: str, count: int) -> None:
    host.until(f'test "$(covey exec {name} grep -c start /data/log)" = {count}')


def test_tasks_stop_before_their_disks_are_unmounted(host: Host) -> None:
    disks = {"a": "nofail", "b": "_netdev"}
    for name, options in disks.items():
        add_disk(host, name, f"/var/my-mnt/{name}", options)
    view = "--mount type=bind,src=/var/my-mnt,dst=/host,bind-propagation=rslave"
    host.run(
        f"covey service create --name slow {view} --mount type=bind,src=/var/my-mnt/a,dst=/data {TOOLS} {WRITER}"
    )
    host.run("touch /var/my-mnt/b/log")
    for boots in (1, 2):  # the disks were mounted by hand, and then late in a boot
        host.reboot()
        assert host.run("cat /var/disks/a/at-stop").split() == ["/host/a/log", "/host/b/log"] * boots
        host.until("covey exec plain true")
        host.run("touch /run/plugged-b; systemctl start /var/my-mnt/b; touch /run/plugged-a")
        until_starts(host, "slow", boots + 1)
    assert "ordering cycle" not in host.run("journalctl -q _PID=1")
    host.run("covey service rm slow")


def test_only_the_tasks_that_need_a_disk_wait_for_it(host: Host) -> None:
    add_disk(host, "data", "/var/data", "_netdev")
    add_disk(host, "volumes", f"{STATE}/volumes")
    host.run(
        f"""ln -s data /var/link; mkdir /var/data/single
        covey service create -d --name bound --mount type=bind,src=/var/link,dst=/data {TOOLS} {WRITER}
        covey service create -d --name named --mount src=named,dst=/data --data-wait 1s {TOOLS} {WRITER}
        covey run -d --name single --restart always -v /var/data/single:/data {TOOLS} {WRITER}"""
    )
    host.run(f"covey run --name ended -v /var/data:/data {TOOLS} true")
    data, volumes = "/var/data (/etc/fstab, line 1)", f"{STATE}/volumes (/etc/fstab, line 2)"
    awaited = {"bound": data, "single": data, "named": volumes}
    for name in awaited:
        until_starts(host, name, 1)
    host.reboot()
    host.until("covey exec plain true")
    for name, mount in awaited.items():
        host.until(f"covey service why {name} | tr -s ' \\n' ' ' | grep -F '{mount} is not mounted'", 60)
    assert data in host.attempt("covey cp /etc/hostname ended:/data").stderr
    assert host.run(f"find /var/data {STATE}/volumes -mindepth 1") == ""
    host.run("touch /run/plugged-{data,volumes}")
    for name in awaited:
        until_starts(host, name, 2)
    assert "vanished" not in host.run("covey cluster status")
    host.run("covey service rm bound named; covey rm -f single ended")


def test_the_node_waits_for_its_own_directories(host: Host) -> None:
    node = host.run("covey node ls -q")
    host.run("systemctl stop coveyd; coveyd --stop-tasks")
    add_disk(host, "state", STATE)
    add_disk(host, "images", f"{STATE}/images")
    host.reboot()
    host.until(f"covey info 2>&1 | grep -F '{STATE} (/etc/fstab, line 1)'", 60)
    host.run("systemctl restart coveyd")
    for command in ("init", "leave --force", "service ls"):
        assert "is not mounted" in host.attempt(f"covey {command}").stderr
    assert host.run(f"ls -A {STATE}") == ""
    host.run("touch /run/plugged-state")
    host.until(f"covey info 2>&1 | grep -F '{STATE}/images (/etc/fstab, line 2)'")
    assert host.until("covey node ls -q") == node, "the manager needs no images"
    assert host.run(f"ls -A {STATE}/images") == ""
    host.run("touch /run/plugged-images")
    host.until("covey exec plain true")


def test_a_restart_beside_an_obsolete_line_stops_no_task(host: Host) -> None:
    host.run(f"covey exec plain touch /mark; echo '/dev/gone {STATE} ext4 nofail' >/etc/fstab")
    try:
        host.run("systemctl restart coveyd; coveyd --wait")
        host.until("covey exec plain ls /mark")
    finally:
        host.run(": >/etc/fstab")
