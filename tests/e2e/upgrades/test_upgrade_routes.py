"""The proxies that an old release has started are replaced after the upgrade."""

import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from http.client import HTTPException
from itertools import pairwise
from pathlib import Path

import pytest

from devcluster import nodes
from tests.support.clusters.managers import several_managers
from tests.support.releases.released import V0_3, Release
from tests.support.routes.node_proxies import SHOP, clients_of, haproxies
from tests.support.routes.route_clients import RouteClient, echoes
from tests.support.traffic.service_under_load import ServiceUnderLoad

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(500)]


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

        with release.as_command():
            dev.create("web", "--route", "shop.test=80", f"{ServiceUnderLoad(dev).image}:1")
        first, second = clients_of(dev, tmp_path)
        pool = stack.enter_context(ThreadPoolExecutor())
        over = threading.Event()
        stack.callback(over.set)
        gaps = [pool.submit(longest_gap_s, each, over) for each in (first, second)]
        websocket = stack.enter_context(second.websocket(SHOP))

        restart("m1")
        until_replaced("m1", first)
        old = haproxies(dev)
        nodes.pause(dev.paths, "m1", "manager")
        restart("w1")
        dev.until("w1's new agent", lambda: "HAProxy is kept" in dev.paths.log("w1").read_text())
        assert (haproxies(dev)["w1"], second.get(SHOP).status) == (old["w1"], 200)
        nodes.resume(dev.paths, "m1")
        until_replaced("w1", second)
        assert echoes(websocket), "the old process finishes what is open"
        over.set()
        print("no answers for", " and ".join(f"{each.result():.2f} s" for each in gaps))
        restart("w1")
        nodes.wait_for_answer(dev.paths, "w1")
        dev.until("both nodes", lambda: " w1 " in dev.covey("route", "logs", "--no-follow", "--tail=9999"))
        assert (replacements("m1"), replacements("w1")) == (1, 1)
