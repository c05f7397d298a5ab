"""Routes in a cluster that is being upgraded from a release without them, or without their options."""

import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from http.client import HTTPException
from itertools import pairwise
from pathlib import Path

import pytest

from covey.feature_level import ROUTES
from devcluster import cluster, nodes
from devcluster.paths import OUTSIDE, address_of
from tests.e2e.routes.test_route_proxies import SHOP, clients_of, haproxies
from tests.e2e.upgrades.test_upgrade import _restart
from tests.support.clusters.managers import MANAGERS, several_managers
from tests.support.releases.released import V0_2, V0_3, Release
from tests.support.routes.route_clients import RouteClient, echoes
from tests.support.traffic.service_under_load import ServiceUnderLoad

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(500)]


def test_routes_wait_for_all_managers_and_reach_tasks_on_older_nodes(tmp_path: Path) -> None:
    release = Release(tmp_path / "released", V0_2)
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("r", workers=1))
        routed = ("--route", "http://web.localhost", "--constraint", "node.hostname==w1", f"{dev.web}:1")

        def refusal(node: str) -> str:
            return dev.refused("service", "create", "-d", "--name", "early", *routed, node=node)

        assert "has no routes, so early got none" in refusal("m1")
        dev.covey("service", "rm", "early")
        _restart(dev, "m1")
        assert "upgrade" in refusal("m1")
        assert not dev.rows("service", "ls")
        for node in MANAGERS[1:]:
            _restart(dev, node)
        dev.until(
            "the new level", lambda: dev.call(lambda cluster: cluster.cluster()).feature_level >= ROUTES.level
        )
        dev.until_agents_answer()  # until then, a node has the description that an old leader has stored
        dev.create("web", *routed)
        assert "node=w1" in dev.exec("m2", "curl", "-sS", "http://web.localhost/")
        assert "routes do not answer on w1: " in dev.covey("service", "why", "web")


def test_options_wait_for_all_nodes_and_an_older_one_that_joins_later_gets_none_of_the_host(
    tmp_path: Path,
) -> None:
    release = Release(tmp_path / "released", V0_3)
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("ro", managers=1))

        def upgrade(node: str) -> None:
            dev.kill(node, "node", signal.SIGTERM)
            dev.until(f"the end of {node}'s coveyd", lambda: not nodes.coveyd_runs(dev.paths, node))
            nodes.boot(dev.paths, node)
            nodes.wait_for_answer(dev.paths, node)

        def status(url: str) -> int:
            return RouteClient(dev.paths.netns(OUTSIDE), address_of("w1"), tmp_path).get(url).status

        plain = ("--route=http://a.test", "--route=http://b.test", "--constraint=node.hostname==m1")
        dev.create("web", *plain, f"{dev.web}:1")
        add = ("service", "update", "--detach", "--route-add=http://a.test/api,strip-prefix=true", "web")
        assert "once all managers run this release; upgrade m1" in dev.refused(*add)
        assert "backup can be used once" in dev.refused(
            "service", "update", "--backup=0 3 * * * keep-daily=7", "web"
        )
        upgrade("m1")
        dev.until("the refusal", lambda: "upgrade or remove w1 first" in dev.refused(*add))

        dev.covey("leave", node="w1")
        dev.until("w1 to be removed", lambda: dev.covey("node", "rm", "w1"))
        dev.covey(*add)
        token = dev.covey("join-token", "--quiet", "worker").strip()
        dev.covey("join", "--token", token, address_of("m1"), node="w1")
        dev.until("the other host", lambda: status("http://b.test") == 200)
        assert (status("http://a.test"), status("http://a.test/api")) == (404, 404)
        for command in ("route ls", "cluster status", "service why web"):
            done = cluster.run_command(
                command.split(), {"COVEY_HOST": f"unix://{dev.paths.socket('m1')}"}, 60
            )
            said = " ".join((done.stdout + done.stderr).split())
            assert "do not serve a.test, as they lack the route option strip-prefix" in said
            assert "upgrade or remove w1" in said

        upgrade("w1")
        dev.until("the host", lambda: status("http://a.test/api") == 200)
        assert "older release" not in dev.covey("service", "why", "web")


def longest_gap_s(client: RouteClient, over: threading.Event) -> float:
    """The longest time without an answer of a task, asking on a new connection each time."""
    answered = [time.monotonic()]
    while not over.wait(0.01):
        with suppress(OSError, HTTPException):
            if client.get(SHOP).status == 200:
                answered.append(time.monotonic())
    return max(after - before for before, after in pairwise([*answered, time.monotonic()]))


def test_a_proxy_is_replaced_once_and_only_when_routes_and_keys_are_at_hand(tmp_path: Path) -> None:
    release = Release(tmp_path / "released", V0_3)
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("rp", managers=1))

        def restart(node: str) -> None:
            dev.kill(node, "node", signal.SIGTERM)
            dev.until(f"the end of {node}'s coveyd", lambda: not nodes.coveyd_runs(dev.paths, node))
            nodes.boot(dev.paths, node)

        def replacements(node: str) -> int:
            return dev.paths.log(node).read_text().count("replacing HAProxy")

        def until_replaced(node: str, client: RouteClient) -> None:
            dev.until("the new proxy", lambda: dev.paths.log(node).read_text().count("started HAProxy") == 2)
            dev.until("its answer", lambda: client.get(SHOP).status == 200)

        dev.create("web", "--route", "shop.test=80", f"{ServiceUnderLoad(dev).image}:1")
        (first, second), old = clients_of(dev, tmp_path), haproxies(dev)
        pool = stack.enter_context(ThreadPoolExecutor())
        over = threading.Event()
        stack.callback(over.set)
        gaps = [pool.submit(longest_gap_s, each, over) for each in (first, second)]
        websocket = stack.enter_context(second.websocket(SHOP))

        nodes.pause(dev.paths, "m1", "manager")
        restart("w1")
        dev.until("w1's new agent", lambda: "HAProxy is kept" in dev.paths.log("w1").read_text())
        assert (haproxies(dev), second.get(SHOP).status) == (old, 200)
        nodes.resume(dev.paths, "m1")
        until_replaced("w1", second)
        assert echoes(websocket), "the old process finishes what is open"

        restart("m1")
        until_replaced("m1", first)
        over.set()
        print("no answers for", " and ".join(f"{each.result():.2f} s" for each in gaps))
        restart("w1")
        nodes.wait_for_answer(dev.paths, "w1")
        dev.until("both nodes", lambda: " w1 " in dev.covey("route", "logs", "--no-follow", "--tail=9999"))
        assert (replacements("m1"), replacements("w1")) == (1, 1)
