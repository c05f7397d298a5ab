"""The proxy behind a load balancer: who counts as the client, and what the balancer can check."""

import ssl
from contextlib import closing
from dataclasses import replace

import pytest

from covey.model.specs import ProxyProtocol, RouteSettings
from tests.support.routes.proxy_bed import ProxyBed, route, table_of
from tests.support.routes.route_clients import Reply
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root

PLAIN = {"shop": ([route("shop.test", plain_http=True)], [1])}


def test_the_client_is_the_last_forwarded_address_that_is_not_trusted(bed: ProxyBed) -> None:
    bed.start_tasks(1)
    bed.apply(table_of(PLAIN, RouteSettings(trusted_proxies=("127.0.0.0/8", "10.0.0.0/8", "fd00::/8"))))
    clients = {
        (): "127.0.0.1",
        ("198.51.100.7", "192.0.2.9"): "192.0.2.9",
        ("198.51.100.7, 192.0.2.9, 10.0.0.1",): "192.0.2.9",
        ("10.0.0.3", "192.0.2.9,fd00::1", "10.0.0.1"): "192.0.2.9",
        ("2001:db8::7, 10.0.0.1",): "2001:db8::7",
        ("192.0.2.9:50123",): "192.0.2.9",
        ("198.51.100.7, [2001:db8::7]:50123",): "2001:db8::7",
        ("10.0.0.2, 10.0.0.1",): "10.0.0.2",
        ("198.51.100.7, unknown, 10.0.0.1",): "10.0.0.1",
        ("198.51.100.7, %[src]",): "127.0.0.1",
        ("198.51.100.7, " * 50 + "192.0.2.9",): "192.0.2.9",
    }
    for lines, client in clients.items():
        with closing(bed.client.connect("http://shop.test")) as connection:
            connection.putrequest("GET", "/headers")
            for name in ("X-Real-IP", "X_Real_IP", "X_Forwarded_For"):
                connection.putheader(name, "203.0.113.1")
            for line in lines:
                connection.putheader("X-Forwarded-For", line)
            connection.endheaders()
            reply = Reply(200, connection.getresponse().read().decode(), "")
        assert reply.sent_headers["x-real-ip"] == [client], lines
        assert reply.sent_headers["x-forwarded-for"] == [", ".join((*lines, "127.0.0.1"))]
        assert "203.0.113.1" not in reply.text


BALANCER = """
defaults
    timeout connect 5s
    timeout client 30s
    timeout server 30s
    source 127.0.2.1
listen by_http
    mode http
    bind 127.0.0.1:8080
    option forwardfor
    server covey 127.0.0.1:80
listen by_tcp
    bind 127.0.0.1:8443
    server covey 127.0.0.1:443 send-proxy-v2
"""


def test_haproxy_in_front_passes_the_client_by_a_header_or_by_the_proxy_protocol(bed: ProxyBed) -> None:
    bed.start_tasks(1)
    (bed.run / "balancer.cfg").write_text(BALANCER)
    bed.start(["haproxy", "-db", "-f", str(bed.run / "balancer.cfg")])
    routes = {"shop": ([route("shop.test"), route("plain.test", plain_http=True)], [1])}
    bed.apply(table_of(routes, RouteSettings(trusted_proxies=("127.0.2.1/32",))))
    bed.set_certificates({"shop.test": bed.certificate("shop.test")})
    through, forged = replace(bed.client, http_port=8080, https_port=8443), {"X-Forwarded-For": "192.0.2.9"}

    sent = wait_until("the balancer", lambda: through.get("http://plain.test/headers", forged).sent_headers)
    assert sent["x-real-ip"] == ["127.0.0.1"]
    assert sent["x-forwarded-for"] == ["192.0.2.9, 127.0.0.1, 127.0.2.1"]
    with pytest.raises((ssl.SSLError, ConnectionError)):  # being trusted with headers is not enough
        through.get("https://shop.test")

    pid = bed.pid
    bed.apply(table_of(routes, RouteSettings(proxy_protocol=ProxyProtocol(("127.0.2.0/24",)))))
    sent = through.get("https://shop.test/headers", forged).sent_headers
    assert sent["x-real-ip"] == sent["x-forwarded-for"] == ["127.0.0.1"]
    assert bed.client.get("https://shop.test").task == "1", "others connect as before"
    assert bed.pid == pid


def test_the_health_check_needs_no_host_waits_for_keys_and_hides_no_path(bed: ProxyBed) -> None:
    def check() -> int:
        with closing(bed.client.connect("http://any")) as connection:
            connection.sock.sendall(b"GET /covey-health HTTP/1.0\r\n\r\n")
            return int(connection.sock.recv(100).split()[1])

    bed.start_tasks(1)
    bed.apply(table_of({"shop": ([route("shop.test"), route("plain.test", plain_http=True)], [1])}))
    assert check() == 503
    bed.set_certificates({"shop.test": bed.certificate("shop.test")})
    assert check() == 200
    for host in ("192.0.2.1", "[2001:db8::1]:80", "balancer.test"):
        assert bed.client.get("http://any/covey-health", {"Host": host})[:2] == (200, "ready\n")
    assert bed.client.get("http://plain.test/covey-health").task == "1"
    assert bed.client.get("https://shop.test/covey-health").task == "1"
