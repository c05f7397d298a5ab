"""The proxy behind a load balancer: who counts as the client, and what the balancer can check."""

from contextlib import closing

import pytest

from covey.model.specs import RouteSettings
from tests.support.proxy_bed import ProxyBed, route, table_of
from tests.support.route_clients import Reply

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
