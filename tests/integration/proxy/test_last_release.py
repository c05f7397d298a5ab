"""The proxy beside that of the last release: what a request costs, and what that one makes of rules that it lacks."""

import json
import os
import statistics
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from covey.model.networks.tables import UNKNOWN_LOGIN
from tests.bench.costs import pss_mb
from tests.bench.route_costs import HOST, TASKS, request_cpu_us
from tests.support.releases.released import Release
from tests.support.routes.proxy_bed import ProxyBed, route, table_of
from tests.support.routes.route_clients import RouteClient

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(900)]

ROUNDS, REQUESTS = 21, 1_000
_SERVE = f"""
import json, sys
from msgspec.structs import replace
from tests.support.routes.proxy_bed import proxy_bed, route, table_of
with proxy_bed() as bed:
    bed.start_tasks(*{TASKS})
    table = table_of(dict(shop=([route("{HOST}")], {TASKS}), ruled=([route("ruled.test", plain_http=True)], [3])))
    bed.apply(replace(table, services=(table.services[0], replace(table.services[1], route_login="{UNKNOWN_LOGIN}"))))
    bed.set_certificates({{"{HOST}": bed.certificate("{HOST}")}})
    print(json.dumps([bed.pid, str(bed.namespace), str(bed.client.root)]), flush=True)
    sys.stdin.read()
"""


@pytest.fixture
def last(tmp_path: Path) -> Iterator[tuple[int, RouteClient]]:
    """The process of the last release's proxy, and a client of it."""
    variables = {**os.environ, **Release(tmp_path / "released").variables}
    command = [sys.executable, "-P", "-c", _SERVE]
    with subprocess.Popen(command, env=variables, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        pid, namespace, root = json.loads(process.stdout.readline())
        yield pid, RouteClient(Path(namespace), "127.0.0.1", Path(root))


def test_the_last_release_admits_nobody_to_a_service_with_rules(last: tuple[int, RouteClient]) -> None:
    _, client = last
    assert client.get("http://ruled.test")[:2] == (503, "this node has not got the login yet\n")
    assert (client.get("http://node/covey-health").status, client.get(f"https://{HOST}").status) == (503, 200)


def test_what_a_request_costs(bed: ProxyBed, last: tuple[int, RouteClient]) -> None:
    """It prints ratios. `request_cpu_us` asserts that all requests are answered."""
    plain = table_of({"shop": ([route(HOST)], TASKS)})
    denied = tuple(f"203.0.113.{number}/32" for number in range(256))
    ways = {
        "no option": {},
        "256 denied addresses, and a rate limit": {"route_deny": denied, "route_rate_limit": ("1000000/s",)},
        "also one for a path": {"route_deny": denied, "route_rate_limit": ("1000000/s", "/login=10/m")},
    }
    bed.start_tasks(*TASKS)
    bed.apply(plain)
    bed.set_certificates({HOST: bed.certificate(HOST)})
    before_us, ratios = list[float](), {name: list[float]() for name in ways}
    for _ in range(ROUNDS):
        before_us.append(request_cpu_us(*last, REQUESTS))
        for name, rules in ways.items():
            bed.apply(replace(plain, services=(replace(plain.services[0], **rules),)))
            ratios[name].append(request_cpu_us(bed.pid, bed.client, REQUESTS) / before_us[-1])
    print(
        f"\nlast release: {statistics.median(before_us):.0f} µs, {pss_mb(last[0]):.1f} MB; now {pss_mb(bed.pid):.1f} MB"
    )
    for name, each in ratios.items():
        print(f"{name}: {statistics.median(each):.2f} times that ({min(each):.2f} to {max(each):.2f})")
