"""An encrypted network over the kernel's WireGuard, between two nodes of a dev cluster, and what it costs."""

import pytest

from tests.vm.conftest import Vm

pytestmark = [pytest.mark.root, pytest.mark.timeout(4 * 3600)]
DEV = 'eval "$(covey dev env --name vm)" &&'
CREATE = "covey service create --detach --network secret"


def test_an_encrypted_network_between_two_nodes(vm: Vm) -> None:
    """Packets pass up to the size that the two layers of headers leave."""
    vm.run("systemctl stop coveyd && covey dev up --name vm --workers 1 --no-localhost")
    try:
        vm.run(f"{DEV} covey cluster update --dispatcher-heartbeat 1m")
        vm.run(f"{DEV} covey network create --opt encrypted= secret")
        for name, node in (("here", "m1"), ("there", "w1")):
            vm.run(
                f"{DEV} {CREATE} --name {name} --constraint node.hostname=={node} $COVEY_DEV_REGISTRY/demo/tools:1"
            )
        ping = f"{DEV} covey exec here ping -M do -c 3"
        assert "3 received" in vm.until(f"{ping} -s 1322 tasks.there")
        assert "message too long" in vm.run(f"{ping} -s 1323 tasks.there 2>&1 || true").lower()
        links = "nsenter --net=$(echo /var/lib/covey-dev/vm-*/netns/w1) ip -o link show type wireguard"
        assert "covey_t" in vm.run(links)
    finally:
        vm.run("covey dev down --name vm; systemctl start coveyd")


def test_its_share_of_plain_vxlan(vm: Vm) -> None:
    """Prints the throughput of both, which is that of an emulated machine."""
    bench = "tests/bench/test_network_speed.py -k encrypted"
    figures = vm.run(f".venv/bin/python -m pytest -sq --timeout 3600 {bench}")
    print(figures)
    assert "WireGuard: kernel" in figures
