"""A build is kept from the blocked subnets. They are loopback addresses of the test's own namespace."""

import os
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from covey.io import netns
from covey.model.nodes.node_config import NodeConfig
from gateway.builds.cgroup import BuildCgroup
from tests.support.networks.network_bed import run_in
from tests.support.networks.network_traffic import Server

pytestmark = pytest.mark.root

SEND = """
import socket, sys
for to in sys.argv[1:]:
    family = socket.AF_INET6 if ":" in to else socket.AF_INET
    passed = []
    for port in (80, 53):
        try:
            socket.socket(family, socket.SOCK_DGRAM).sendto(b"x", (to, port))
            passed.append(port)
        except PermissionError:
            pass
    stream = socket.socket(family)
    stream.settimeout(10 if 80 in passed else 0.2)
    print(to, *passed, *(["tcp"] if stream.connect_ex((to, 80)) == 0 else []))
"""


def test_only_dns_reaches_a_blocked_subnet(scratch: Path) -> None:
    host = scratch / "host"
    netns.create(host)
    run_in(host, "ip", "link", "set", "lo", "up")
    for address in ("2001:db8::7", "2001:db8::8"):
        run_in(host, "ip", "address", "add", address, "dev", "lo", "nodad")
    blocked = "127.0.2.0/23", "2001:db8::7/128"
    cgroup = BuildCgroup(NodeConfig("", "", cgroup_parent=f"/cvt{os.getpid()}", blocked_subnets=blocked))
    refused, others = ("127.0.3.9", "::ffff:127.0.2.1", "2001:db8::7"), ("127.0.4.1", "2001:db8::8")
    command = ["nsenter", f"--net={host}", sys.executable, "-c", SEND, *refused, *others]
    try:
        cgroup.create()
        cgroup.block_subnets()
        with closing(Server("host", host)):
            inside = subprocess.check_output(command, text=True, preexec_fn=cgroup.join)
            outside = subprocess.check_output(command, text=True)
    finally:
        assert cgroup.remove()
    assert inside.splitlines() == [*(f"{to} 53" for to in refused), *(f"{to} 80 53 tcp" for to in others)]
    assert outside.splitlines() == [f"{to} 80 53 tcp" for to in (*refused, *others)]
