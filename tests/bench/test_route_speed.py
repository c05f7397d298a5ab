"""The proxy for routes, beside Traefik if that is installed."""

import pytest

from tests.bench.costs import pss_mb
from tests.bench.figures import QUICK, REPEATS, Benchmark
from tests.bench.route_costs import AT_ONCE, request_cpu_us, running_proxies
from tests.support.routes.proxy_bed import proxy_bed

pytestmark = pytest.mark.root


@pytest.mark.timeout(1200)
def test_requests_to_routes(table: Benchmark) -> None:
    requests = 2_000 if QUICK else 10_000
    table.workload = (
        f"Processor time of the proxy for one request to a route, with TLS 1.3 and a P-256 key. curl sends {requests:,} "
        f"small requests, {AT_ONCE} at a time, or a fiftieth of them on a new connection each. Both proxies have the "
        "same two servers, on the loopback interface. Traefik has no access log."
    )
    # The group is named, or the machine's openssl.cnf would choose it. The certificate needs P-256 in the list.
    anew = requests // 50, "--http1.1", "--no-sessionid", "-H", "Connection: close"
    ways = {
        "HTTP/1.1": (requests, "--http1.1"),
        "HTTP/2": (requests, "--http2"),
        "with a full handshake by X25519": (*anew, "--curves", "X25519:P-256"),
        "with a full handshake by P-384": (*anew, "--curves", "P-384:P-256"),
    }
    with proxy_bed() as bed, running_proxies(bed) as proxies:
        for _ in range(REPEATS):
            for row, (number, *options) in ways.items():
                for column, (pid, client) in proxies.items():
                    table.add(row, column, "µs", request_cpu_us(pid, client, number, *options))
        for column, (pid, _) in proxies.items():
            table.add("memory afterwards", column, "MB", pss_mb(pid))
