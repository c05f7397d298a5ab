"""A name server with a link-local address, as routers announce it."""

import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from agent.dns.feed import Upstream
from agent.dns.io import sockets
from covey.io import netns
from tests.support.networks.kernel_view import until_local

pytestmark = pytest.mark.root

LINK = """link set lo up
link add lan0 index 77 type veth peer name lan1
link set lan0 up
link set lan1 up
address add fe80::53/64 dev lan0 nodad
"""


@pytest.fixture
def host(tmp_path: Path) -> Iterator[Path]:
    netns.create(path := tmp_path / "host")
    try:
        subprocess.run(["nsenter", f"--net={path}", "ip", "-batch", "-"], input=LINK, text=True, check=True)
        until_local(path, "fe80::53")
        yield path
    finally:
        netns.delete(path)


@pytest.mark.parametrize("zone", ["lan0", "77"])
def test_a_query_leaves_by_the_interface_of_the_zone(host: Path, zone: str) -> None:
    with netns.socket_inside(host, socket.AF_INET6, socket.SOCK_DGRAM) as server:
        server.bind(("::", 53))
        server.settimeout(30)
        with sockets.send_query(host, Upstream(f"fe80::53%{zone}"), b"query"):
            assert server.recv(100) == b"query"


def test_a_zone_that_is_no_interface_fails_like_any_unreachable_server(host: Path) -> None:
    with pytest.raises(OSError, match="No such device"):
        sockets.send_query(host, Upstream("fe80::53%gone"), b"query")
