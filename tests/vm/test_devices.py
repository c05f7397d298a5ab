"""Devices, privileges, limits on disks and ipvlan, with crun, cgroup v2, AppArmor, systemd and a full kernel."""

from collections.abc import Iterator

import pytest

from tests.vm.conftest import Vm

pytestmark = [pytest.mark.root, pytest.mark.timeout(4 * 3600)]
TOOLS = "localhost:5000/demo/tools:1"
SETTINGS = "/etc/covey/coveyd.toml"
CREATE = "timeout 300 covey service create --quiet --stop-grace-period 0s --restart-condition none --name"
RESTART = "systemctl restart coveyd"
READY = "covey node ls | grep Ready"
ALLOWS = "covey node inspect self | grep -q /dev/loop"


@pytest.fixture
def disk(vm: Vm) -> Iterator[str]:
    """A loop device, on a host that allows it, and whose cgroups systemd makes."""
    loop = vm.run("truncate -s 8M /var/tmp/devices.img && losetup --find --show /var/tmp/devices.img")
    lines = 'allow = ["/dev/loop*"]\\ncgroup-parent = "covey.slice"\\n'
    vm.run(f"mkdir -p /etc/covey && touch {SETTINGS} && cp {SETTINGS} /var/tmp/devices.toml")
    try:
        vm.run(
            f"(printf '{lines}'; grep -v ^cgroup-parent /var/tmp/devices.toml || true) >{SETTINGS}; {RESTART}"
        )
        vm.until(READY)
        vm.until(ALLOWS)
        yield loop
    finally:
        vm.run(f"mv /var/tmp/devices.toml {SETTINGS}; losetup -d {loop}; rm /var/tmp/devices.img; {RESTART}")
        vm.until(READY)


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


@pytest.mark.usefixtures("disk")
def test_cpu_shares_cpu_sets_and_swap_with_cgroup_v2(vm: Vm) -> None:
    read = "covey exec limited sh -c 'cd /sys/fs/cgroup; cat cpuset.cpus cpu.weight memory.swap.max'"
    vm.run(
        f"covey run -d --name limited -m 64m --memory-swap 96m --cpu-shares 2 --cpuset-cpus 0 {TOOLS} idle"
    )
    try:
        assert vm.run(read).split() == ["0", "1", str(32 << 20)]
        vm.run("covey update --memory-swap -1 --cpu-shares 262144 limited && systemctl daemon-reload")
        assert vm.run(read).split() == ["0", "10000", "max"]
    finally:
        vm.run("covey rm --force limited")


def test_what_other_kernels_skip_or_refuse(vm: Vm) -> None:
    """AppArmor, containers that manage their cgroups, ipvlan, and macvlan over `eth0`; and all else with crun."""
    vm.run("modprobe ipvlan")
    files = "tests/integration/runtime/test_oci_devices.py tests/integration/network/test_network_macvlan.py"
    said = vm.run(f".venv/bin/python -m pytest -q --timeout 900 {files} -k 'devices or ipvlan or gateway'")
    assert "skipped" not in said
