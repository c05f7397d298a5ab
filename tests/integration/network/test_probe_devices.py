"""The kernel of one host answers the probes of another, with no help from its agent."""

from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest

from agent.paths.probe_devices import ProbeDevices
from covey.io import netns
from tests.support.networks.network_bed import run_in
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root

PORT = 4799
NARROW = "table inet t { chain c { type filter hook input priority 0; meta length > 1400 drop; }; }"


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[tuple[Path, Path]]:
    """Two hosts on one link."""
    one, other = tmp_path / "h1", tmp_path / "h2"
    with ExitStack() as stack:
        for each in (one, other):
            netns.create(each)
            stack.callback(netns.delete, each)
        run_in(one, "ip", "link", "add", "eth0", "type", "veth", "peer", "name", "eth0", "netns", str(other))
        for number, each in enumerate((one, other), 1):
            addresses = (
                f"ip addr add 192.0.2.{number}/24 dev eth0; ip addr add fd00::{number}/64 dev eth0 nodad"
            )
            run_in(each, "sh", "-ec", f"{addresses}; ip link set eth0 up")
        yield one, other


def test_probes_are_answered_up_to_the_size_that_passes(hosts: tuple[Path, Path], tmp_path: Path) -> None:
    one, other = hosts
    run_in(other, "nft", NARROW)
    with ExitStack() as stack:
        devices = [ProbeDevices(tmp_path / "scratch", PORT, bytes([2, 0, 0, 0, 0, each])) for each in (1, 2)]
        for number, (host, each) in enumerate(zip(hosts, devices, strict=True), 1):
            stack.callback(each.close)
            vteps = {False: f"192.0.2.{number}", True: f"fd00::{number}"}
            netns.call_inside(host, partial(each.set_devices, vteps))
        answered = set[int]()

        def probe() -> bool:
            for size in (1351, 1350):
                devices[0].send("192.0.2.2", size, size, encrypted=False)
            for size in (1331, 1330):
                devices[0].send("fd00::2", size, size, encrypted=True)
            answered.update(devices[0].answered())
            return answered >= {1350, 1330}

        wait_until("the answers", lambda: netns.call_inside(one, probe))
        assert answered == {1350, 1330}
        assert not list(devices[1].answered()), "requests do not fill the peer's socket"
        assert not (tmp_path / "scratch").exists()
