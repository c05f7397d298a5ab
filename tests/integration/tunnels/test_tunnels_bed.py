"""Encrypted networks between two hosts: what they carry, and how they recover when something ends."""

import os
import re
import signal
import socket

import pytest

from agent.tunnels.io.wireguard_go import TUNNEL_RECEIVE_BUFFER_BYTES, WireGuardGo
from covey import limits
from covey.io import netns
from tests.support.networks.kernel_view import links
from tests.support.networks.network_bed import run_in
from tests.support.networks.tunnel_bed import (
    TunnelBed,
    TunnelHost,
    leave,
    meets,
    served_by,
    wait_for_a_clean_audit,
)
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root


def test_tasks_reach_each_other_and_audits_find_nothing(tunnels: TunnelBed) -> None:
    meets(tunnels)
    for host in tunnels.members:
        wait_for_a_clean_audit(host)


def test_packets_are_as_large_as_the_underlay_lets_them_be(tunnels: TunnelBed) -> None:
    first = tunnels.members[0]
    size = links(first.task_path("t1"))["eth0"].get("mtu")
    assert size == 1500 - limits.vxlan_overhead_ipv6_bytes - limits.wireguard_overhead_bytes
    meets(tunnels)  # the first packet of all may be lost while both shake hands
    run_in(first.task_path("t1"), "ping", "-c1", "-W3", "-Mdo", f"-s{size - 28}", "10.7.0.2")
    with pytest.raises(AssertionError, match=r"mtu|too long"):
        run_in(first.task_path("t1"), "ping", "-c1", "-W1", "-Mdo", f"-s{size - 27}", "10.7.0.2")


def test_tunnels_outlive_the_agent_and_are_taken_over(tunnels: TunnelBed) -> None:
    first, second = tunnels.members
    pids = [served_by(host.devices[0]) for host in (first, second)]
    assert all(pids)
    before = first.reported()
    first.stop(signal.SIGKILL)
    meets(tunnels)
    first.start()
    tunnels.reconcile(first)
    meets(tunnels)
    assert first.reported() == before
    assert [served_by(host.devices[0]) for host in (first, second)] == pids


def room(host: TunnelHost) -> set[int]:
    """The buffer size of the tunnel's sockets, as the kernel reports it."""
    listed = run_in(host.path, "ss", "-Hnuam", "sport", "=", f":{limits.tunnel_port}")
    return {int(each) for each in re.findall(r"skmem:\(r\d+,rb(\d+),", listed)}


def test_the_sockets_of_wireguard_go_have_large_buffers(tunnels: TunnelBed) -> None:
    wanted = {2 * TUNNEL_RECEIVE_BUFFER_BYTES}
    for host in tunnels.members:
        wait_until("larger receive buffers", lambda host=host: room(host) == wanted)
    first, _ = tunnels.members
    run_in(first.path, "ip", "link", "set", first.devices[0], "down")  # the next sockets are others
    wait_until("larger buffers on the new sockets", lambda: room(first) == wanted)
    meets(tunnels)
    assert "buffers cannot be enlarged" not in first.logged()


def test_a_process_that_ends_is_started_again(tunnels: TunnelBed) -> None:
    first, second = tunnels.members
    meets(tunnels)
    before = served_by(first.devices[0])
    os.kill(before, signal.SIGKILL)
    wait_until("wireguard-go to be started again", lambda: served_by(first.devices[0]) not in (0, before))
    wait_until("the route to the other host", lambda: first.leads_to(second))
    meets(tunnels)
    wait_for_a_clean_audit(first)


def test_with_the_last_network_everything_leaves(tunnels: TunnelBed) -> None:
    first, _ = tunnels.members
    assert first.state.stat().st_mode & 0o777 == 0o600
    leave(tunnels, first, "t1")
    assert not links(first.path).keys() & set(first.devices)
    assert "covey_tunnels" not in run_in(first.path, "nft", "list", "ruleset")
    assert not served_by(first.devices[0])
    assert not first.state.exists()
    assert first.reported() == ()


def test_leaving_removes_what_a_killed_agent_left(tunnels: TunnelBed) -> None:
    first, _ = tunnels.members
    first.stop(signal.SIGKILL)
    first.why = "it only removes everything"
    first.start()
    first.call("reconcile")
    assert not served_by(first.devices[0])
    assert not links(first.path).keys() & set(first.devices)
    assert "covey_tunnels" not in run_in(first.path, "nft", "list", "ruleset")
    assert not first.state.exists()


def test_a_host_that_cannot_encrypt_refuses_tasks_and_sends_nothing(tunnels: TunnelBed) -> None:
    first, _ = tunnels.members
    first.stop(signal.SIGTERM)
    first.why = "it is told not to"
    first.start()
    tunnels.reconcile(first)
    inside = first.netns_dir / f"net-{tunnels.network.id}"
    assert "vx0" not in links(inside), "there is no way out, rather than a plain one"
    assert first.why in first.ask("remarks")
    with pytest.raises(AssertionError, match=r"FailedPrecondition.*is encrypted, which this node cannot do"):
        tunnels.join(first, "t3")
    first.sandboxes.pop("t3")


def test_a_device_without_a_process_is_created_again(tunnels: TunnelBed) -> None:
    first, _ = tunnels.members
    name = first.devices[0]
    first.stop(signal.SIGKILL)
    WireGuardGo().remove(name)
    run_in(first.path, "ip", "tuntap", "add", "dev", name, "mode", "tun")
    first.start()
    tunnels.reconcile(first)
    meets(tunnels)


def test_a_taken_port_is_named(tunnels: TunnelBed) -> None:
    first, _ = tunnels.members
    leave(tunnels, first, "t1")
    with netns.socket_inside(first.path, socket.AF_INET, socket.SOCK_DGRAM) as taken:
        taken.bind(("0.0.0.0", limits.tunnel_port))
        tunnels.join(first, "t1")
        with pytest.raises(AssertionError, match=rf"UDP port {limits.tunnel_port} is taken by .*\(pid"):
            tunnels.push()
    wait_until("the retry", lambda: first.ask("remarks") == "")
    tunnels.push()
    meets(tunnels)
