"""What a request to a route costs the node's proxy, and what it costs Traefik."""

import json
import shutil
import subprocess
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace

from devcluster import namespaces
from tests.bench.costs import process_cpu_s
from tests.support.docker_api.real_programs import search_path
from tests.support.routes.proxy_bed import PORT, ProxyBed, route, table_of
from tests.support.routes.route_clients import RouteClient
from tests.support.waiting import wait_until

HOST, TASKS, AT_ONCE = "shop.test", (1, 2), 20
_TRAEFIK_PORT = 8443


@contextmanager
def running_proxies(bed: ProxyBed) -> Iterator[dict[str, tuple[int, RouteClient]]]:
    """The process of each proxy and a client of it, by name. Traefik, if installed, has the same route, key and tasks."""
    pem = bed.certificate(HOST)
    bed.start_tasks(*TASKS)
    bed.apply(table_of({"shop": ([route(HOST)], TASKS)}))
    bed.set_certificates({HOST: pem})
    proxies = {f"Covey (HAProxy {bed.api.read_info()['Version'].partition('-')[0]})": (bed.pid, bed.client)}
    with ExitStack() as running:
        if traefik := shutil.which("traefik", path=search_path()):
            version = subprocess.check_output([traefik, "version"], text=True).split()[1]
            proxies[f"Traefik {version}"] = running.enter_context(_traefik(traefik, bed, pem))
        yield proxies


@contextmanager
def _traefik(traefik: str, bed: ProxyBed, pem: bytes) -> Iterator[tuple[int, RouteClient]]:
    servers = [{"url": f"http://127.0.1.{task}:{PORT}"} for task in TASKS]
    routes = {
        "http": {
            "routers": {"shop": {"rule": f"Host(`{HOST}`)", "service": "shop", "tls": {}}},
            "services": {"shop": {"loadBalancer": {"servers": servers}}},
        },
        "tls": {"certificates": [{"certFile": pem.decode(), "keyFile": pem.decode()}]},
    }
    (bed.run / "traefik.yml").write_text(json.dumps(routes))
    command = [
        traefik,
        "--global.checknewversion=false",
        "--global.sendanonymoususage=false",
        f"--entrypoints.https.address=127.0.0.1:{_TRAEFIK_PORT}",
        f"--providers.file.filename={bed.run / 'traefik.yml'}",
    ]
    client = replace(bed.client, https_port=_TRAEFIK_PORT)
    with subprocess.Popen(namespaces.command(bed.namespace, command), stdout=subprocess.DEVNULL) as process:
        try:
            wait_until("Traefik to answer", lambda: client.get(f"https://{HOST}").task)
            yield process.pid, client
        finally:
            process.kill()


def request_cpu_us(pid: int, client: RouteClient, requests: int, *options: str) -> float:
    """Send requests with these options of curl, and return the proxy's processor time for each."""
    at_once = ("--parallel", "--parallel-max", str(AT_ONCE), "--write-out", "%{stderr}%{http_code}\n")
    command = client.curl(f"https://{HOST}/[1-{requests}]", "--no-progress-meter", *at_once, *options)
    before_s = process_cpu_s(pid)
    done = subprocess.run(command, capture_output=True, text=True, check=True, timeout=600)
    used_s = process_cpu_s(pid) - before_s
    assert Counter(done.stderr.split()) == {"200": requests}
    return used_s / requests * 1e6
