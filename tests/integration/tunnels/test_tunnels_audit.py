"""Audits and repairs of tunnels, and hosts with unusual settings."""

import os
import re
import shutil
import signal
import sys
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path

import pytest

from agent.tunnels import names
from agent.tunnels.io import keys, links
from agent.tunnels.io.kernel_wireguard import KernelWireGuard
from agent.tunnels.io.wireguard import TunnelFault
from agent.tunnels.io.wireguard_go import WireGuardGo
from agent.tunnels.io.wireguard_probe import find_wireguard
from covey import limits
from covey.io import netns
from covey.model.networks.tunnels import tunnel_address
from tests.support.networks.network_bed import run_in
from tests.support.networks.tunnel_bed import (
    TunnelBed,
    TunnelHost,
    leave,
    meets,
    served_by,
    wait_for_a_clean_audit,
)
from tests.support.runs.leftovers import prefix
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root


def _forget_keys(host: TunnelHost) -> None:
    host.state.unlink()


def _show_keys(host: TunnelHost) -> None:
    host.state.chmod(0o644)


def test_audits_check_the_key_file(tunnels: TunnelBed) -> None:
    first, _ = tunnels.members
    for meddle, words in (
        (_forget_keys, "does not hold the keys in use"),
        (_show_keys, "is readable by users other than root"),
    ):
        wait_for_a_clean_audit(first)
        meddle(first)
        assert words in first.ask("audit")
        # A peer that has just answered is set otherwise in that moment: an audit may come between.
        wait_until("a clean audit after the repair", lambda: first.ask("audit", name="repair") == "")
        assert first.state.stat().st_mode & 0o777 == 0o600
    meets(tunnels)


MEDDLING = {
    "the guard": ("nft", "delete", "table", "inet", "covey_tunnels"),
    "a rule of the guard": ("nft", "flush", "chain", "inet", "covey_tunnels", "incoming"),
    "a chain of the guard": ("nft", "flush", "chain", "inet", "covey_tunnels", "passing"),
    "the way": ("ip", "-6", "route", "flush", "proto", "static"),
    "the address": ("ip", "-6", "addr", "flush", "scope", "global", "dev", "DEVICE"),
    "the device": ("ip", "link", "del", "DEVICE"),
    "its state": ("ip", "link", "set", "DEVICE", "down"),
    "its size": ("ip", "link", "set", "DEVICE", "mtu", "1280"),
}


@pytest.mark.campaign
def test_what_others_remove_is_restored(tunnels: TunnelBed) -> None:
    first, second = tunnels.members
    for what, command in MEDDLING.items():
        meets(tunnels)
        run_in(first.path, *(first.devices[0] if word == "DEVICE" else word for word in command))
        wait_for_a_clean_audit(first)
        wait_until(f"a route after {what}", lambda: first.leads_to(second))
    meets(tunnels)


def test_a_saved_guard_is_removed_from_a_host_that_no_longer_needs_one(
    tunnels: TunnelBed, tmp_path: Path
) -> None:
    first, _ = tunnels.members
    saved = tmp_path / "nftables.conf"
    saved.write_text("flush ruleset\n" + run_in(first.path, "nft", "list", "ruleset"))
    assert names.GUARD_TABLE in saved.read_text()
    leave(tunnels, first, "t1")
    run_in(first.path, "nft", "-f", str(saved))
    wait_until(
        "the guard to go", lambda: names.GUARD_TABLE not in run_in(first.path, "nft", "list", "tables")
    )


def test_ipv6_may_be_switched_off_on_the_host() -> None:
    directory = Path(tempfile.mkdtemp(prefix=f"{prefix()}-"))
    bed = TunnelBed(directory)
    try:
        bed.build()
        for host in bed.members:
            for where in ("all", "default", "lo", "eth0"):
                run_in(host.path, "sysctl", "-q", "-w", f"net.ipv6.conf.{where}.disable_ipv6=1")
        for number, host in enumerate(bed.members, 1):
            bed.join(host, f"t{number}")
        bed.push()
        meets(bed)
    finally:
        bed.close()
        shutil.rmtree(directory)


def test_the_probe_says_which_wireguard_works_and_leaves_nothing(tmp_path: Path) -> None:
    make, why = find_wireguard(tmp_path, "probing")
    assert make is not None, why
    assert make.kind in ("kernel", "wireguard-go")
    assert list(tmp_path.iterdir()) == []
    assert not list(Path("/run/wireguard").glob(f"{'covey_t0'}*p.sock"))
    assert not [child for child in children() if child == "wireguard-go"]  # not even one to be waited for


FIND = """
import sys
from pathlib import Path
from agent.tunnels.io.wireguard_probe import find_wireguard
make, why = find_wireguard(Path(sys.argv[1]), "probing")
print(make.kind if make is not None else why)
"""


def probed(path: Path, directory: Path) -> str:
    """What an agent finds out when it starts in a namespace."""
    return run_in(path, sys.executable, "-c", FIND, str(directory)).strip()


def test_a_port_that_others_have_is_named_by_the_probe(tmp_path: Path) -> None:
    """Also if it is another wireguard-go, but not one that an earlier agent of this host has left running."""
    path, foreign, former = tmp_path / "host", f"wg{os.getpid()}", names.device(str(tmp_path), 1)
    port = limits.tunnel_port + 1
    netns.create(path)
    make = WireGuardGo()
    try:
        for name, words in (
            (foreign, rf"UDP port {port} is taken by wireguard-go \(pid \d+\)"),
            (former, ""),
        ):
            netns.call_inside(path, partial(make.create, name))
            make.set_key(name, keys.make(1).private_key, port)
            netns.call_inside(path, partial(links.bring_up, name, 1420))
            wait_until("the device to listen", lambda: bool(run_in(path, "ss", "-Hnul")))
            found = probed(path, tmp_path / "trial")
            assert re.match(words, found) if words else found in ("kernel", "wireguard-go"), found
            make.remove(name)
        kernels = ("vxlan", "id", "7", "local", "127.0.0.1", "dstport", str(port))
        run_in(path, "ip", "link", "add", "vx7", "up", "type", *kernels)
        assert f"UDP port {port} is taken by the kernel" in probed(path, tmp_path / "trial")
    finally:
        make.remove(foreign)
        make.remove(former)
        netns.delete(path)


def children() -> Iterator[str]:
    """The programs of this process's children, also of those that have ended."""
    for path in Path("/proc").glob("[0-9]*/stat"):
        with suppress(OSError):
            program, rest = path.read_text().split("(", 1)[1].rsplit(")", 1)
            if rest.split()[1] == str(os.getpid()):
                yield program


def test_a_too_small_mtu_is_refused_with_the_sizes(tmp_path: Path, tunnels: TunnelBed) -> None:
    make, why = find_wireguard(tmp_path, "probing", 1359)
    assert make is None
    assert "1359, and encrypted networks need 1360" in why
    first, _ = tunnels.members
    run_in(first.path, "ip", "link", "set", "eth0", "mtu", "1359")
    wait_until("a remark about the MTU", lambda: "has an MTU of 1359" in first.ask("remarks"))
    run_in(first.path, "ip", "link", "set", "eth0", "mtu", "1360")
    wait_until("the repair", lambda: first.ask("remarks") == "")
    meets(tunnels)


def test_the_kernels_wireguard_works_or_its_absence_is_reported(tmp_path: Path) -> None:
    path = tmp_path / "kernel"
    netns.create(path)
    try:
        if not netns.call_inside(path, lambda: _works(KernelWireGuard())):
            pytest.skip("this kernel has no WireGuard")
    finally:
        netns.delete(path)


def _works(wireguard: KernelWireGuard) -> bool:
    try:
        wireguard.create("covey_t0abcdef")
    except TunnelFault as fault:
        assert "WireGuard device covey_t0abcdef" in str(fault)  # noqa: PT017  this kernel has none
        assert wireguard.read("covey_t0abcdef") is None
        return False
    tuned = wireguard.read("covey_t0abcdef")
    assert tuned is not None
    assert tuned.public_key == ""
    wireguard.remove("covey_t0abcdef")
    wireguard.close()
    return True


def test_a_host_with_a_new_node_id_removes_its_old_tunnels(tunnels: TunnelBed) -> None:
    """Its state was lost, and it joins again. Tunnels of its old node id would keep the ports forever."""
    first, _ = tunnels.members
    first.stop(signal.SIGKILL)
    before = first.devices
    try:
        assert served_by(before[0])
        first.state.unlink()
        first.node_id += "-again"
        first.tunnel_address = tunnel_address(tunnels.cluster_id, first.node_id)
        first.start()
        first.sandboxes["t1"] = tunnels.sandbox(first, "t1")
        tunnels.reconcile(first)
        assert not any(served_by(name) for name in before)
        tunnels.push()
        wait_for_a_clean_audit(first)
        meets(tunnels)
        assert "this host had another node id" in first.logged()
    finally:
        for name in before:
            WireGuardGo().remove(name)


def test_nodes_reconnect_after_their_addresses_change(tunnels: TunnelBed) -> None:
    """Both at once, so that neither is where the other expects it."""
    meets(tunnels)
    for number, host in enumerate(tunnels.members, 1):
        host.stop(signal.SIGKILL)
        before, host.address = host.address, f"192.0.2.{100 + number}"
        run_in(host.path, "ip", "addr", "del", f"{before}/24", "dev", "eth0")
        run_in(host.path, "ip", "addr", "add", f"{host.address}/24", "dev", "eth0")
        host.start()
    for host in tunnels.members:
        tunnels.reconcile(host)
    tunnels.push()
    meets(tunnels)
    for host in tunnels.members:
        wait_for_a_clean_audit(host)
