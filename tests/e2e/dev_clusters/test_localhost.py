"""The published ports of a dev cluster answer on localhost."""

import socket
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import suppress

import pytest

from covey.client.host import Host
from covey.client.localhost import localhost_forwards
from devcluster import members, nodes
from devcluster.localhost.process import start_forwarding
from devcluster.paths import LOCALHOST
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.localhost import forwarding, free_port, get, is_free

pytestmark = [pytest.mark.root, pytest.mark.campaign]

ECHO = """
import socket
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("", 7))
while True:
    data, sender = server.recvfrom(100)
    server.sendto(data.upper(), sender)
"""


@pytest.fixture
def forwarded(dev: DevCluster) -> Iterator[DevCluster]:
    with forwarding(dev):
        yield dev


def local_ports(dev: DevCluster) -> dict[int, int]:
    """The port of localhost for each published one."""
    forwards = localhost_forwards(Host(dev.paths.socket("w1")))
    assert forwards
    return {port.published: port.local for port in forwards.ports}


def test_ports_come_and_go_with_their_services_whatever_their_number(forwarded: DevCluster) -> None:
    dev, port = forwarded, free_port()
    dev.create("web", "--publish", f"{port}:80", f"{dev.web}:1")
    dev.until("an answer, though nobody has asked for the ports", lambda: "version=1" in get(port))
    assert "client=10.77.0.3" in get(port)
    assert dev.answers("w2", port), "the fabric passes it for all machines"
    with socket.socket() as other:
        other.bind(("127.0.0.2", port))  # it would fail if the port were open on all addresses
    assert dev.covey("dev", "ports", "--name", dev.paths.name) == f"web answers at http://localhost:{port}\n"
    dev.covey("service", "rm", "web")
    dev.until("the port to be free", lambda: is_free(port))


def test_a_port_that_is_taken_answers_on_another_and_stays_there(forwarded: DevCluster) -> None:
    dev, port = forwarded, free_port()
    with socket.create_server(("127.0.0.1", port)):
        dev.create("web", "--publish", f"{port}:80", f"{dev.web}:1")
        other = local_ports(dev)[port]
    assert other not in (0, port)
    dev.covey("service", "update", "--image", f"{dev.web}:2", "web")
    dev.until("the new version", lambda: "version=2" in get(other))
    said = dev.covey("dev", "ports", "--name", dev.paths.name)
    assert f"http://localhost:{other} (port {port} of this machine was taken)" in said


def test_host_mode_and_a_loopback_address_lead_to_the_node_of_the_task(forwarded: DevCluster) -> None:
    dev, own, loopback = forwarded, free_port(), free_port()
    ports = (f"--publish=published={own},target=80,mode=host", f"--publish=127.0.0.1:{loopback}:80")
    dev.create("web", *ports, "--constraint=node.hostname==w2", f"{dev.web}:1")
    dev.until("both ports", lambda: "node=w2" in get(own) and "node=w2" in get(loopback))


def test_datagrams_are_answered_to_their_senders(forwarded: DevCluster) -> None:
    dev, port = forwarded, free_port()
    python = [f"--mount=type=bind,source={path},target={path},readonly" for path in ("/usr", "/lib")]
    options = (f"--publish={port}:7/udp", "--init", *python)
    dev.create("echo", *options, dev.tools, "/usr/bin/python3", "-c", ECHO)
    address = ("127.0.0.1", local_ports(dev)[port])

    def ask(word: bytes) -> bytes:
        with socket.socket(type=socket.SOCK_DGRAM) as client, suppress(TimeoutError):
            client.settimeout(1)
            client.sendto(word, address)
            return client.recv(100)
        return b""

    dev.until("answers", lambda: (ask(b"one"), ask(b"two")) == (b"ONE", b"TWO"))


def test_a_port_answers_without_the_manager_and_the_process_can_be_started_again(
    forwarded: DevCluster,
) -> None:
    dev, port = forwarded, free_port()
    dev.create("web", "--mode=global", f"--publish={port}:80", f"{dev.web}:1")
    assert local_ports(dev) == {port: port}
    nodes.power_loss(dev.paths, "m1")
    dev.until("an answer of a worker", lambda: "node=w" in get(port))
    dev.power_on()
    members.power_off(dev.paths, LOCALHOST)
    assert is_free(port)
    assert "repeat its `covey dev up`" in dev.refused("dev", "ports", "--name", dev.paths.name)
    start_forwarding(dev.paths)
    dev.until("an answer", lambda: get(port))


def test_the_registry_can_be_read_but_not_written(forwarded: DevCluster) -> None:
    forwards = localhost_forwards(Host(forwarded.paths.socket("m1")))
    assert forwards
    assert "demo/web" in get(forwards.registry_port, "/v2/_catalog")
    upload = f"http://127.0.0.1:{forwards.registry_port}/v2/demo/web/blobs/uploads/"
    with pytest.raises(urllib.error.HTTPError, match="405") as refusal:
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(upload, data=b"", timeout=10)
    refusal.value.close()
