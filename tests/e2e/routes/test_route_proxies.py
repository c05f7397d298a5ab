"""The proxies for routes on three real nodes: no request is lost, whatever is changed or restarted."""

import os
import select
import signal
import socket
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack, closing
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from covey.client.cluster import ClusterClient
from covey.client.host import Host
from covey.client.localhost import localhost_forwards
from covey.client.route_traffic import read_route_traffic
from covey.io import netns
from covey.io.process import open_pidfd
from covey.model.nodes.conditions import why_no_routes
from devcluster import cluster, nodes
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import OUTSIDE, ClusterPaths, address_of
from tests.support.clusters.dev_cluster import DevCluster, remove_cluster
from tests.support.clusters.localhost import forwarding, free_port
from tests.support.hosts.pki import own_root
from tests.support.monitoring.metrics_pages import scrape
from tests.support.routes.node_proxies import SHOP, clients_of, haproxies, until_served
from tests.support.routes.proxy_bed import certificate_of
from tests.support.routes.route_clients import Posts, RouteClient, ask, echoes, posting
from tests.support.traffic.service_under_load import ServiceUnderLoad, cpu_priority

pytestmark = [pytest.mark.root, pytest.mark.timeout(1200)]

POSTS_MIN = 10_000


def until_more(dev: DevCluster, posts: Posts, number: int = 100) -> None:
    before = len(posts.answered)
    dev.until("more requests", lambda: posts.lost or len(posts.answered) > before + number, 600)
    assert not posts.lost


@pytest.mark.usefixtures("quick_commands")
def test_a_route_is_served_by_https_on_every_node(dev: DevCluster, tmp_path: Path) -> None:
    dev.until("no proxy without routes", lambda: not haproxies(dev))
    dev.create("web", "--route", "shop.test=80", f"{dev.web}:1")
    clients = clients_of(dev, tmp_path)
    assert clients[1].get("http://shop.test/a")[::2] == (308, "https://shop.test/a")
    assert "version=1" in subprocess.check_output(clients[2].curl(SHOP), text=True, timeout=60)
    dev.covey("service", "update", "--image", f"{dev.web}:2", "web")
    dev.until_ready("web")
    until_served(dev, clients, SHOP)
    assert all("version=2" in each.get(SHOP).text for each in clients)

    async def requests(client: ClusterClient) -> list[int]:
        found = await read_route_traffic(client.channel, await client.nodes(), most_s=30)
        return [each.routes["shop.test"].requests for each in found]

    assert min(dev.call(requests)) >= 2
    lines = dev.covey("route", "logs", "--no-follow", "--tail=1000", "shop.test").splitlines()
    assert {line.split()[1] for line in lines if " GET shop.test/ 200 " in line} == set(dev.config.nodes)
    dev.covey("service", "rm", "web")
    dev.until("the proxies to end", lambda: not haproxies(dev))


@pytest.mark.campaign
@pytest.mark.alone
def test_no_post_is_lost_and_websockets_of_others_stay(dev: DevCluster, tmp_path: Path) -> None:
    web, own = ServiceUnderLoad(dev, replicas=4), own_root(strict=True)
    # These tasks do not finish their requests, so only draining saves them.
    web.begin("--route", "shop.test=80", "--stop-signal", "KILL")
    dev.create("chat", "--route", "chat.test=80", "--constraint", "node.hostname==w1", f"{web.image}:1")
    clients = clients_of(dev, tmp_path, own[0])
    until_served(dev, clients, "https://chat.test")
    pids = haproxies(dev)

    def add_route() -> None:
        web.covey("service", "update", "--route-add", "new.test=80", "web")
        until_served(dev, clients, "https://new.test")

    def replace_certificate() -> None:
        old, file = clients[0].serial_number("shop.test"), tmp_path / "shop.pem"
        file.write_bytes(certificate_of(own, "shop.test"))
        dev.covey("secret", "create", "--label", "covey.route-certificate", "shop", str(file))
        dev.until(
            "the new certificate", lambda: all(each.serial_number("shop.test") != old for each in clients)
        )

    changes: dict[str, Callable[[], object]] = {
        "route": add_route,
        "certificate": replace_certificate,
        **web.changes,
    }
    with (
        cpu_priority(dev.paths),
        clients[2].websocket("https://chat.test") as websocket,
        posting(clients, SHOP, pause_s=0.04) as posts,
    ):
        for name, change in changes.items():
            change()
            print(f"after {name}: {len(posts.answered)} answered")
            until_more(dev, posts)
            assert echoes(websocket), name
        until_more(dev, posts, POSTS_MIN - len(posts.answered))
    print(
        f"{len(posts.lost)} lost, {len(posts.answered)} answered by HTTP/1.1 and {posts.by_http2} by HTTP/2"
    )
    assert not posts.lost
    assert posts.by_http2 > 500
    assert haproxies(dev) == pids
    dev.until_audit_is_clean()

    web.covey("service", "update", "--drain-time", "0s", "web")

    def loses_without_draining() -> bool:
        with posting(clients, SHOP) as control:
            web.covey("service", "restart", "web")
        return bool(control.lost)

    dev.until("the control to lose a request", loses_without_draining, 300)


@pytest.mark.campaign
def test_it_serves_through_restarts_and_without_managers(dev: DevCluster, tmp_path: Path) -> None:
    web = ServiceUnderLoad(dev)
    dev.create("web", "--route", "shop.test=80", "--replicas", "3", f"{web.image}:1")
    clients, pids = clients_of(dev, tmp_path), haproxies(dev)
    with clients[1].websocket(SHOP) as websocket, posting(clients, SHOP, pause_s=0.1) as posts:
        nodes.pause(dev.paths, "m1", "manager")
        nodes.kill_process(dev.paths, "w1", "agent")
        for number in (signal.SIGTERM, signal.SIGKILL):
            dev.kill("w2", "node", number)
            dev.until("coveyd to end", lambda: not nodes.coveyd_runs(dev.paths, "w2"))
            until_more(dev, posts)
            nodes.boot(dev.paths, "w2")
            nodes.wait_for_answer(dev.paths, "w2")
        counted = ("covey_route_requests_total", "process=agent", "route=shop.test", "service=web")
        for node in ("w1", "w2"):
            dev.until("the new agent to have taken over", lambda: scrape(dev, node).get(counted))  # noqa: B023
        until_more(dev, posts)
        dev.power_on()
        dev.until_audit_is_clean()
        assert echoes(websocket)
    assert not posts.lost
    assert haproxies(dev) == pids

    os.kill(pids["w1"], signal.SIGKILL)
    nodes.power_loss(dev.paths, "w2")
    dev.power_on()
    until_served(dev, clients, SHOP)
    places = (dev.paths.state("w1"), dev.paths.run("w1") / "proxy", dev.paths.log("w1"))
    keys = dev.exec(
        "w1",
        "grep",
        "-rl",
        "--exclude-dir=images",
        "--exclude-dir=containers",
        "PRIVATE KEY",
        *map(str, places),
    )
    assert [Path(each).parent.name for each in keys.split()] == ["identity"]


@pytest.mark.campaign
def test_requests_at_a_node_that_loses_power_end_and_are_logged(dev: DevCluster, tmp_path: Path) -> None:
    image = ServiceUnderLoad(dev).image
    dev.create("web", "--route", "shop.test=80", "--constraint", "node.hostname==w1", f"{image}:1")
    client, output = clients_of(dev, tmp_path)[0], tmp_path / "followed"
    (tmp_path / "body").write_bytes(bytes(10_000_000))
    report = ("-o", "/dev/null", "-w", "%{http_code}", "-m", "60")
    slow = client.curl(f"{SHOP}/slow?ms=200000", *report, "-d", "x")
    # Its bytes are never acknowledged, so the kernel sends no probes: only the table ends it.
    upload = client.curl(
        f"{SHOP}/up", *report, "--http1.1", "--limit-rate", "50k", "-T", str(tmp_path / "body")
    )
    follow = [
        sys.executable,
        "-m",
        "cli",
        "--host",
        f"unix://{dev.paths.socket('m1')}",
        "route",
        "logs",
    ]
    with ExitStack() as stack:

        def start(command: list[str], **streams: Any) -> subprocess.Popen[bytes]:
            started = stack.enter_context(subprocess.Popen(command, **streams))
            stack.callback(started.kill)
            return started

        start(follow, stdout=stack.enter_context(output.open("w")), stderr=subprocess.STDOUT)
        curls = [start(each, stdout=subprocess.PIPE) for each in (slow, [*slow, "--http1.1"], upload)]
        sockets = ("ss", "-Htn", "state", "established", "dport", "=", ":80")
        dev.until(
            "the requests", lambda: len(dev.exec("m1", *sockets).splitlines()) == 3 and output.read_text()
        )
        nodes.power_loss(dev.paths, "w1")
        began = time.monotonic()
        for each in curls:
            status = each.communicate()[0].decode()
            print(f"ended with {status} after {time.monotonic() - began:.1f} s")
            assert each.returncode != 28, "curl has given up"
            assert status == "502" or each is curls[2]
        dev.until("the lines", lambda: output.read_text().count("POST shop.test/slow 502 ") == 2)
        dev.until("the warning", lambda: "no requests from w1" in output.read_text())
        dev.power_on()
        back = replace(client, address=address_of("w1"))
        dev.until("w1 to be followed", lambda: back.get(f"{SHOP}/back") and "/back" in output.read_text())
    print(output.read_text())
    assert "ms=" not in output.read_text()
    assert "POST shop.test/slow 502 " in dev.paths.log("m1").read_text()


@pytest.mark.campaign
def test_canaries_get_their_share_and_previews_none(dev: DevCluster, tmp_path: Path) -> None:
    web = ServiceUnderLoad(dev, replicas=3)
    web.begin("--route", "shop.test=80", "--update-canary", "1")
    clients = clients_of(dev, tmp_path)

    def versions(client: RouteClient) -> Counter[str]:
        with closing(client.connect(SHOP)) as kept:
            return Counter(ask(kept).text.split()[0] for _ in range(60))

    web.covey("service", "update", "--image", f"{web.image}:2", "web")
    for client in clients:
        dev.until("a quarter", lambda: versions(client) == {"version=1": 45, "version=2": 15})  # noqa: B023
    web.covey("service", "rollback", "web")
    web.covey(
        "service", "update", "--update-canary", "all,preview=web-next", "--image", f"{web.image}:2", "web"
    )
    assert len(dev.running("web")) == 6
    dev.until_audit_is_clean()
    assert [versions(each) for each in clients] == 3 * [{"version=1": 60}]
    web.covey("service", "promote", "web")
    assert [versions(each) for each in clients] == 3 * [{"version=2": 60}]


@pytest.mark.campaign
def test_settings_reach_the_proxies_and_localhost(dev: DevCluster, tmp_path: Path) -> None:
    dev.create("web", "--route", "shop.test=80", f"{ServiceUnderLoad(dev).image}:1")
    clients, update = clients_of(dev, tmp_path), partial(dev.covey, "cluster", "update")
    http, https = free_port(), free_port()

    def forwarded_for() -> set[str]:
        replies = (each.get(f"{SHOP}/headers", {"X-Forwarded-For": "192.0.2.1"}) for each in clients)
        return {value for each in replies for value in each.sent_headers["x-forwarded-for"]}

    assert forwarded_for() == {address_of(OUTSIDE)}
    try:
        update("--route-trusted-proxies", f"{address_of(OUTSIDE)}/32")
        dev.until(
            "the balancer to be trusted", lambda: forwarded_for() == {f"192.0.2.1, {address_of(OUTSIDE)}"}
        )
        assert "PROXY protocol: from " in update("--route-proxy-protocol", address_of(OUTSIDE))
        proxied = clients[1].curl(SHOP, "--haproxy-protocol", "-f")
        dev.until(
            "the PROXY protocol", lambda: subprocess.run(proxied, capture_output=True, check=False).stdout
        )
        assert "PROXY protocol" not in update("--route-proxy-protocol", "none")
        update("--route-http-port", str(http), "--route-https-port", str(https))
        with forwarding(dev):
            forwards = dev.until("the forwarder", lambda: localhost_forwards(Host(dev.paths.socket("m1"))))
            assert forwards
            assert {each.local for each in forwards.ports} == {http, https}
            local = replace(
                clients[0], namespace=Path("/proc/self/ns/net"), address="127.0.0.1", https_port=https
            )
            until_served(dev, [local], SHOP)
    finally:
        update("--route-http-port", "80", "--route-https-port", "443", "--route-trusted-proxies", "")
        update("--route-proxy-protocol", "none")


@pytest.mark.usefixtures("quick_commands")
@pytest.mark.campaign
def test_a_node_that_is_denied_routes_stops_its_proxy(dev: DevCluster, tmp_path: Path) -> None:
    dev.create("web", "--route", "shop.test=80", f"{dev.web}:1")
    clients = clients_of(dev, tmp_path)
    try:
        dev.covey("node", "update", "--routes", "deny", "w1")
        dev.until("its proxy to end", lambda: "w1" not in haproxies(dev))
        assert "not allowed to serve routes" in why_no_routes(dev.call(lambda client: client.get_node("w1")))
        assert clients[0].get(SHOP).status == 200
    finally:
        dev.covey("node", "update", "--routes", "allow", "w1")
    until_served(dev, clients, SHOP)


@pytest.mark.campaign
def test_a_node_that_opts_out_or_has_its_port_taken_runs_tasks(dev: DevCluster, tmp_path: Path) -> None:
    dev.create("web", "--route", "shop.test=80", "--mode", "global", f"{dev.web}:1")
    clients, settings = clients_of(dev, tmp_path), (dev.paths.home("w1") / "coveyd.toml").read_text()

    def why() -> str:
        return why_no_routes(dev.call(lambda client: client.get_node("w1")))

    try:
        dev.restart_with("w1", f"{settings}no-routes = true\n")
        dev.until("its proxy to end", lambda: "w1" not in haproxies(dev) and "no-routes" in why())
        with netns.socket_inside(dev.paths.netns("w1"), socket.AF_INET, socket.SOCK_STREAM) as other:
            other.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            other.bind(("0.0.0.0", 443))
            other.listen()
            dev.restart_with("w1", settings)
            dev.until("a condition", lambda: "listens on port 443" in why())
            print(dev.covey("node", "ls"))
            dev.covey("service", "update", "--image", f"{dev.web}:2", "web")
            dev.until(
                "its task to answer",
                lambda: "version=2 task=web" in (text := clients[0].get(SHOP).text) and "node=w1" in text,
            )
    finally:
        if (dev.paths.home("w1") / "coveyd.toml").read_text() != settings:
            dev.restart_with("w1", settings)
    until_served(dev, clients, SHOP)
    dev.until("the condition to end", lambda: not why())


@pytest.mark.campaign
def test_the_proxy_goes_with_its_node_and_with_the_cluster(tmp_path: Path) -> None:
    paths, config = ClusterPaths(f"rp{os.getpid()}"), DevClusterConfig(managers=1, workers=1)
    try:
        cluster.up(paths, config, lambda _step: None)
        dev = DevCluster(paths, config)
        dev.create("web", "--route", "shop.test=80", f"{dev.web}:1")
        clients_of(dev, tmp_path)
        dev.covey("leave", node="w1")
        pids = haproxies(dev)
        assert list(pids) == ["m1"]
        assert not list(paths.run("w1").glob("proxy*"))
        pidfd = open_pidfd(pids["m1"])
    finally:
        remove_cluster(paths)
    with open(pidfd, "rb", buffering=0):
        assert select.select([pidfd], [], [], 0)[0], "it has ended"
