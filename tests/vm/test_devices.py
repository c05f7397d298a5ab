"""Devices, privileges, limits on disks and ipvlan, with crun, cgroup v2, AppArmor, systemd and a full kernel."""

from collections.abc import Iterator

import pytest

from tests.vm.conftest import Vm

pytestmark = [pytest.mark.root, pytest.mark.timeout(4 * 3600)]
TOOLS = "localhost:5000/demo/tools:1"
SETTINGS = "/etc/covey/coveyd.toml"
CREATE = "timeout 300 covey service create --quiet --stop-grace-period 0s --restart-condition none --name"
RESTART = "systemctl restart coveyd && until covey node ls | grep Ready; do sleep 1; done"
ALLOWS = "covey node inspect self | grep -q host-pid"


@pytest.fixture(scope="module")
def disk(vm: Vm) -> Iterator[str]:
    """A loop device, on a host that allows all, and whose cgroups systemd makes."""
    loop = vm.run("truncate -s 8M /var/tmp/devices.img && losetup --find --show /var/tmp/devices.img")
    lines = 'allow = ["devices", "privileged", "host-pid"]\\ncgroup-parent = "covey.slice"\\n'
    vm.run(f"mkdir -p /etc/covey && touch {SETTINGS} && cp {SETTINGS} /var/tmp/devices.toml")
    try:
        vm.run(
            f"(printf '{lines}'; grep -v ^cgroup-parent /var/tmp/devices.toml || true) >{SETTINGS}; {RESTART}"
        )
        vm.until(ALLOWS)
        yield loop
    finally:
        vm.run(f"mv /var/tmp/devices.toml {SETTINGS}; losetup -d {loop}; rm /var/tmp/devices.img; {RESTART}")


def test_a_device_and_its_limits_outlive_a_reload_of_systemd(vm: Vm, disk: str) -> None:
    limits = f"--device-read-bps {disk}:1m --device-write-iops {disk}:50 --blkio-weight 1000"
    inside = (
        "cat /sys/fs/cgroup/io.max /sys/fs/cgroup/io*.weight; head -c 4 /dev/data | wc -c; true >/dev/data"
    )
    try:
        vm.run(f"{CREATE} disk --device {disk}:/dev/data:r {limits} {TOOLS}")
        assert "covey.slice" in vm.run("systemctl show -p Slice 'covey-*.scope'")
        vm.run("systemctl daemon-reload")
        said = vm.run(f"covey exec disk sh -c '{inside}' 2>&1 || true")
    finally:
        vm.run("covey service rm disk")
    assert "rbps=1048576 wbps=max riops=max wiops=50" in said
    assert "default 1000" in said  # 10000 on the scale of io.weight
    assert "4" in said.splitlines()
    assert "Operation not permitted" in said


def test_a_privileged_container_is_unconfined_and_may_manage_its_cgroups(vm: Vm, disk: str) -> None:
    """Commands and health checks go on after it has passed controllers on, as systemd and Docker do."""
    divide = "cd /sys/fs/cgroup; mkdir init; echo 0 >init/cgroup.procs; echo +pids >cgroup.subtree_control; exec idle"
    check = "--health-cmd 'grep -q pids /sys/fs/cgroup/cgroup.subtree_control' --health-start-period 5m"
    inside = f"cat /proc/1/attr/current /proc/self/attr/current; ls {disk}; sleep 600 >/dev/null 2>&1 &"
    try:
        vm.run(f"{CREATE} root --privileged {check} {TOOLS} sh -c '{divide}'")
        assert vm.run(f"covey exec root sh -c '{inside}'").split() == ["unconfined", "unconfined", disk]
        assert "sleep 600" in vm.run("covey exec root ps")
    finally:
        vm.run("covey service rm root")


@pytest.mark.usefixtures("disk")
def test_all_processes_end_with_a_container_that_shares_the_pids(vm: Vm) -> None:
    vm.run(f"{CREATE} pids --pid host {TOOLS} sh -c 'setsid sleep 86399 & exec idle'")
    try:
        assert vm.run("covey exec pids cat /proc/1/comm") == "systemd"
        vm.run("pgrep -fx 'sleep 86399' && covey service stop pids")
        vm.until("! pgrep -fx 'sleep 86399'")
    finally:
        vm.run("covey service rm pids")


def test_a_task_on_an_ipvlan_network_has_the_mac_address_of_its_node(vm: Vm) -> None:
    peer = "ip netns exec devices-lan"
    vm.run(
        "ip netns add devices-lan && ip link add devices0 up type veth peer eth0 netns devices-lan && "
        f"{peer} ip link set eth0 up && {peer} ip address add 198.51.100.1/24 dev eth0"
    )
    try:
        vm.run(
            "covey network create -d ipvlan -o parent=devices0 -o ipvlan_flag=private --subnet 198.51.100.0/24 lan"
        )
        vm.run(f"{CREATE} lan --network lan {TOOLS}")
        vm.run("covey exec lan ping -c 1 198.51.100.1")
        assert vm.run("cat /sys/class/net/devices0/address") in vm.run(f"{peer} ip neighbour")
        assert "No problems" in vm.run("covey system audit || true")  # the link is read back as it was made
    finally:
        vm.run("covey service rm lan; covey network rm lan; ip netns del devices-lan")
