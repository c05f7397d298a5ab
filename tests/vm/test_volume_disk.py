"""`covey node add --btrfs` with real loop devices, udev and fstab. It replaces the cluster of the other files."""

import pytest

from tests.vm.conftest import ADDRESS, REGISTRY, Vm

pytestmark = [pytest.mark.root, pytest.mark.timeout(4 * 3600)]
VOLUMES, FILE = "/var/lib/covey/volumes", "/var/lib/covey/volumes.btrfs"
ADD = (
    f"covey node add --package /root/dist/covey_*.deb --init --advertise-addr {ADDRESS} "
    f"--dispatcher-heartbeat 1m --btrfs 1g root@{ADDRESS} 2>&1"
)
LOGIN = f"""set -e
ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519
cp /root/.ssh/id_ed25519.pub /root/.ssh/authorized_keys
systemctl start ssh
ssh -o StrictHostKeyChecking=accept-new root@{ADDRESS} true
"""
DIRECT_IO = f"losetup --noheadings --output DIO --associated {FILE} | grep -w 1"
WRITER = "localhost:5000/demo/tools:1 sh -c 'echo start >>/data/log; idle'"


def test_volumes_in_a_btrfs_file_are_back_after_a_reboot(vm: Vm) -> None:
    vm.run(f"mkdir -p -m 700 /root/.ssh; {LOGIN}")
    assert "does not change a host that is a node" in vm.run(f"! {ADD}")
    vm.run("covey volume create earlier && covey leave --force")
    assert "has volumes already" in vm.run(f"! {ADD}")
    vm.run(f"mv {VOLUMES} /var/tmp/earlier-volumes")
    assert f"{FILE} (1GiB)" in vm.run(ADD)
    assert "Nothing was changed" in vm.run(ADD)
    vm.until(DIRECT_IO)
    vm.run(REGISTRY)
    vm.run(f"covey service create --name writer --mount source=log,target=/data {WRITER}")
    vm.until(f"grep start {VOLUMES}/log/data/log")

    vm.reboot()
    vm.until(f'[ "$(grep -c start {VOLUMES}/log/data/log)" = 2 ]')
    assert vm.run(f"stat --file-system --format %T {VOLUMES}/log/data") == "btrfs"
    vm.until(DIRECT_IO)
    assert "ordering cycle" not in vm.run("journalctl -q _PID=1")
    assert VOLUMES not in vm.run("fstrim --listed-in /etc/fstab --dry-run --verbose"), "it would punch holes"
    assert int(vm.run(f"stat --format %b {FILE}")) * 512 >= 1 << 30
    vm.run("covey service rm writer")
