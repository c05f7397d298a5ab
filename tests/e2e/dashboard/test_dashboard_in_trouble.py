"""The dashboard while things change and fail, in a real browser; and whom it lets in."""

import http.client
import os
import signal
import socket
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, urlsplit

import pytest

from devcluster import cluster, nodes
from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.managers import several_managers
from tests.support.monitoring.dashboard import Dashboard, open_browser, run_dashboard

if TYPE_CHECKING:
    from playwright.sync_api import Page

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(600)]

LISTS: tuple[str, ...] = (
    "",
    "map",
    "stacks",
    "services",
    "schedules",
    "nodes",
    "networks",
    "routes",
    "volumes",
)
LISTS += ("images", "secrets", "events", "usage")
MARKUP = "'><img src=x id=planted>"

# It takes ssh's arguments, and keeps all that the manager sends.
SSH = """#!/bin/bash
while [ "$1" != -- ]; do shift; done
shift 3
echo $$ >>{folder}/pids
COVEY_HOST=unix://{socket} exec {python} -m cli "$@" > >(exec tee -a {folder}/received)
"""


def expect(page: "Page", selector: str) -> Any:
    from playwright.sync_api import expect  # here, because collecting the tests need not wait for it

    return expect(page.locator(selector))


def node_id(dev: DevCluster, name: str) -> str:
    return dev.call(lambda client: client.get_node(name)).id


def test_a_rollout_and_a_failover_on_the_map(dev: DevCluster, page: "Page") -> None:
    dev.create("web", "--replicas", "3", f"{dev.web}:1")
    page.goto("map?service=web")
    page.evaluate("window.same = true")
    page.get_by_role("searchbox").fill("half typed")
    expect(page, "#map .chip.ok.c1").to_have_count(3)
    dev.covey("service", "update", "-d", "--update-canary", "1", "--image", f"{dev.web}:2", "web")
    expect(page, "#map .chip.ok.c2").to_have_count(1)
    expect(page, "#map .chip.ok.c1").to_have_count(3)
    expect(page, "#rollout").to_contain_text("Canaries ready")
    dev.covey("service", "promote", "-d", "web")
    expect(page, "#rollout").to_contain_text("Running")
    expect(page, "#map .chip").to_have_count(3)
    expect(page, "#map .chip.c1").to_have_count(0)

    victim = next(task.node for task in dev.running("web") if task.node != "m1")
    box = f"#n-{node_id(dev, victim)}"
    nodes.power_loss(dev.paths, victim)
    expect(page, box).to_contain_text("Down")
    expect(page, f"{box} .chip.ok").to_have_count(0)
    expect(page, "#map .chip.ok").to_have_count(3)
    assert page.evaluate("[window.same, document.activeElement.value]") == [True, "half typed"]


def test_the_overview_has_what_is_wrong_now_and_forgets_it(dev: DevCluster, page: "Page") -> None:
    page.goto("")
    expect(page, "#problems").to_contain_text("Nothing is wrong")
    create = ("service", "create", "-d", "--restart-delay", "100ms", "--stop-grace-period", "0s", "--name")
    dev.covey(*create, "mailer", dev.tools, "sh", "-c", 'test "$MENDED" && exec sleep 999; exit 7')
    dev.covey(*create, "train", "--constraint", "node.labels.gpu==yes", f"{dev.web}:1")
    for text in ("mailer: failing", "exit code 7", "train: pending", "label a node gpu=yes"):
        expect(page, "#problems").to_contain_text(text)
    expect(page, "#problems a[href$='/logs']").to_have_count(1)
    dev.covey("service", "update", "-d", "--env-add", "MENDED=1", "mailer")
    dev.covey("node", "update", "--label-add", "gpu=yes", "w1")
    expect(page, "#problems").to_contain_text("Nothing is wrong")


def test_a_broken_path_is_on_the_pages_of_its_network_and_nodes(dev: DevCluster, page: "Page") -> None:
    dev.covey("network", "create", "back")
    dev.create("web", "--mode", "global", "--network", "back", f"{dev.web}:1")
    page.goto("networks/back")
    expect(page, "#problems").to_contain_text("no broken path between 3 nodes")
    chain = "add table inet night; add chain inet night in { type filter hook prerouting priority -400; }"
    dev.exec("w2", "nft", f"{chain}; add rule inet night in ip saddr {address_of('w1')} udp dport 4789 drop")
    try:
        for path in ("", f"nodes/{node_id(dev, 'w2')}", "networks", "networks/back"):
            page.goto(path)
            expect(page, "#problems").to_contain_text("w1 to w2")
        expect(page, "h1").to_contain_text("Broken paths")
    finally:
        dev.exec("w2", "nft", "delete table inet night")
    expect(page, "#problems").to_contain_text("no broken path")


def test_an_open_page_outlives_the_leader_the_quorum_and_its_own_manager() -> None:
    with several_managers("dash", workers=0) as dev:
        leader, (own, other) = dev.leader(), dev.followers()
        with run_dashboard(dev.paths.socket(own)) as dashboard, open_browser(dashboard.url) as page:
            page.goto("")
            page.evaluate("window.same = true")
            nodes.power_loss(dev.paths, leader)
            expect(page, "#problems").to_contain_text(f"Node {leader} is down")
            expect(page, "#problems").to_contain_text("cannot lose another one")
            dev.create("first", f"{dev.web}:1")
            expect(page, "#lists").to_contain_text("first")
            expect(page, ".banner").to_have_count(0)

            nodes.power_loss(dev.paths, other)
            expect(page, ".banner").to_contain_text("no quorum")
            expect(page, "#problems").to_contain_text("--force-new-cluster")
            with run_dashboard(dev.paths.socket(own)) as late:
                assert "no quorum" in late.request("services")[1]

            nodes.power_loss(dev.paths, own)
            expect(page, ".banner").to_contain_text("No connection to the cluster")
            status, text = dashboard.request("services")
            assert (status, "first" in text, "No connection to the cluster" in text) == (200, True, True)
            assert dashboard.request("volumes")[0] == 503

            dev.power_on()
            expect(page, ".banner").to_have_count(0)
            dev.create("second", f"{dev.web}:1")
            expect(page, "#lists").to_contain_text("second")
            assert page.evaluate("window.same")

            dev.kill(own, "manager", signal.SIGSTOP)  # it hangs, and closes no connection
            expect(page, ".banner").to_contain_text("No connection to the cluster")
            dev.kill(own, "manager", signal.SIGCONT)
            expect(page, ".banner").to_have_count(0)

            dashboard.process.terminate()
            expect(page, ".banner").to_contain_text("The dashboard does not answer")


def test_markup_stays_text_and_pages_fit_a_phone(dev: DevCluster, page: "Page") -> None:
    labels = ("--label", f"com.docker.stack.namespace={MARKUP}", "--label", f"{'long' * 30}={MARKUP}")
    dev.covey("network", "create", *labels, "back")
    dev.covey("node", "update", "--label-add", f"note={MARKUP}", "w1")
    dev.covey("service", "create", "-d", "--name", "w" * 60, *labels, "--network", "back", dev.tools, MARKUP)
    page.set_viewport_size({"width": 360, "height": 700})
    with_markup = (
        "",
        "stacks",
        f"stacks/{quote(MARKUP, safe='')}",
        "networks/back",
        f"nodes/{node_id(dev, 'w1')}",
    )
    for path in (*with_markup, f"map?service={quote(MARKUP)}", quote(MARKUP), *LISTS):
        page.goto(path)
        if path not in LISTS or path in with_markup:
            expect(page, "main").to_contain_text("<img src=x id=planted>")
        assert page.locator("#planted").count() == 0
        assert page.evaluate("document.documentElement.scrollWidth") <= 360, path


def test_the_browser_obeys_the_content_policy_and_keeps_the_theme(dashboard: Dashboard) -> None:
    plant = "document.body.append(Object.assign(document.createElement('script'), {text: 'window.ran = 1'}))"
    with pytest.raises(AssertionError, match="Content Security"), open_browser(dashboard.url) as page:  # noqa: PT012
        page.goto("")
        page.get_by_label("Switch between light and dark").click()
        page.goto("nodes")
        expect(page, "html").to_have_css("color-scheme", "dark")
        page.evaluate(plant)
        assert page.evaluate("window.ran") is None


def test_token_host_and_origin_are_checked(dev: DevCluster, dashboard: Dashboard) -> None:
    address = urlsplit(dashboard.url)

    def ask(path: str, method: str = "GET", **headers: str) -> int:
        connection = http.client.HTTPConnection(address.netloc, timeout=60)
        try:
            connection.request(method, path, headers=headers)
            response = connection.getresponse()
            assert "default-src 'none'" in response.headers["Content-Security-Policy"]
            assert response.status != 403 or address.path.encode() not in response.read()
            return response.status
        finally:
            connection.close()

    root, drain = address.path, f"{address.path}nodes/{node_id(dev, 'w1')}/drain"
    assert [ask(root), ask(f"{root}static/dashboard.css"), ask(root[:-1])] == [200, 200, 303]
    assert {ask(path) for path in ("/", "/nodes", "/static/dashboard.css", f"{root[:-2]}/")} == {403}
    assert ask("/", Upgrade="websocket", Connection="Upgrade") == 403
    assert ask(root, Host=f"rebound.example:{address.port}") == 403
    assert ask(root, Origin="http://127.0.0.1:1") == 403
    assert {ask(drain, "POST"), ask(drain, "POST", Origin="http://127.0.0.1:1")} == {403}
    assert ask(f"{root}static/../server.py") in (403, 404)
    assert "Drain" not in dev.covey("node", "ls")
    with run_dashboard(dev.paths.socket("m1")) as second:
        assert urlsplit(second.url).path != root
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.2", address.port or 0), 60)
    assert "choose another --port" in dev.refused("dashboard", "--port", str(address.port))
    assert "not a manager" in dev.refused("dashboard", node="w1")


def test_through_ssh_no_secret_reaches_the_dashboard(dev: DevCluster, tmp_path: Path) -> None:
    (tmp_path / "ssh").write_text(
        SSH.format(folder=tmp_path, socket=dev.paths.socket("m1"), python=sys.executable)
    )
    (tmp_path / "ssh").chmod(0o755)
    (tmp_path / "value").write_text("first-value-3141592")
    stack = ("--label", "com.docker.stack.namespace=shop")
    dev.covey("secret", "create", *stack, "the-password", str(tmp_path / "value"))
    dev.create("web", *stack, "--secret", "the-password", f"{dev.web}:1")
    with run_dashboard("ssh://m1", env={"PATH": f"{tmp_path}:{os.environ['PATH']}"}) as dashboard:
        (tmp_path / "value").write_text("second-value-2718281")
        dev.covey("secret", "update", "the-password", str(tmp_path / "value"))
        dev.until_ready("web")
        dev.until("the second revision", lambda: ">r2<" in dashboard.request("stacks/shop")[1])
        views = ("", "/history", "/timeline", "/usage", "/logs", "/restart", "/rollback")
        for path in (*LISTS, "networks/ingress", *(f"services/web{view}" for view in views)):
            assert dashboard.request(path)[0] == 200, path
        (ssh,) = (tmp_path / "pids").read_text().split()  # one login for all pages
        os.kill(int(ssh), signal.SIGKILL)
        dev.scale("web", 2)
        dev.until("a new connection", lambda: "2/2" in dashboard.request("services")[1])
    received = (tmp_path / "received").read_bytes()
    assert b"the-password" in received
    token = dev.covey("join-token", "-q", "manager").strip().rpartition("-")[2]
    for hidden in ("first-value-3141592", "second-value-2718281", token, "PRIVATE KEY"):
        assert hidden.encode() not in received


@pytest.mark.parametrize("role", ["operator", "viewer"])
def test_over_tcp_it_has_the_rights_of_the_certificate(dev: DevCluster, tmp_path: Path, role: str) -> None:
    dev.covey("cluster", "client-certificate", "--role", role, "--directory", str(tmp_path / role), role)
    dev.create("web", f"{dev.web}:1")
    outside, _ = cluster.inside(dev.paths, OUTSIDE, ["env"])
    host, variables = f"tcp://{address_of('m1')}", {"COVEY_CERT_PATH": str(tmp_path / role)}
    with run_dashboard(host, env=variables, prefix=tuple(outside)) as dashboard:

        def curl(path: str, *options: str) -> str:
            return dev.exec(
                OUTSIDE, "curl", "-s", "--noproxy", "*", "-w", "%{http_code}", *options, dashboard.url + path
            )

        node = f"nodes/{node_id(dev, 'w1')}"
        try:
            for path in (*LISTS, node, "networks/ingress", "services/web"):
                assert curl(path).endswith("200"), path
            assert (f"{node}/drain" in curl(node)) == (role == "operator")
            assert curl(f"{node}/drain")[-3:] == ("200" if role == "operator" else "403")
            if role == "viewer":
                assert "is read-only" in curl(f"{node}/drain", "-d", "", "-H", f"Origin: {dashboard.origin}")
        finally:
            dev.covey("cluster", "client-certificate", "--revoke", role)
        dev.until("the dashboard to say so", lambda: "<h1>Access was revoked" in curl(""))
        for path in (*LISTS, node, "services/web", "services/web/history", "services/web/logs/download"):
            assert (text := curl(path)).endswith("403"), path
            assert "No connection" not in text
            assert dev.web not in text
