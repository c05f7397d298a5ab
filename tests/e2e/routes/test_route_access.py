"""An allow list and a login on real nodes, for a client outside the cluster."""

import os
import signal
import subprocess
from base64 import b64encode
from pathlib import Path

import pytest

from covey.model.routing.route_logins import login_digests
from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.routes.node_proxies import haproxies
from tests.support.routes.route_access import as_user
from tests.support.routes.route_clients import RouteClient
from tests.support.waiting import TIMEOUT_S

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]

SHOP = "http://shop.test"


@pytest.mark.usefixtures("quick_commands")
def test_a_route_admits_only_its_addresses_and_users(dev: DevCluster, tmp_path: Path) -> None:
    file, first, second = tmp_path / "users", "ada:marked-first", "ada:marked-second"
    clients = [RouteClient(dev.paths.netns(OUTSIDE), address_of(node), file) for node in dev.config.nodes]

    def until(status: int, credentials: str = "") -> None:
        headers = as_user(credentials) if credentials else {}
        dev.until(
            f"{status} on all nodes",
            lambda: all(each.get(SHOP, headers).status == status for each in clients),
        )

    file.write_text(first)
    dev.covey("secret", "create", "staff", str(file))
    dev.create(
        "web", "--route", SHOP, "--allow-from", "192.0.2.0/24", "--route-login", "staff", f"{dev.web}:1"
    )
    tasks = dev.running("web")
    until(403, first)
    dev.covey("service", "update", "--detach", "--allow-from", address_of(OUTSIDE), "web")
    until(401)
    until(200, first)
    file.write_text(second)
    dev.covey("secret", "update", "--revoke", "staff", str(file))
    assert {each.get(SHOP, as_user(first)).status for each in clients} == {401}
    until(200, second)
    assert dev.running("web") == tasks
    marks = (second, b64encode(second.encode()).decode(), *login_digests("staff", second.encode()))
    command = ["grep", "-rlisF", "-D", "skip", "--exclude-dir=images", *(f"-e{each}" for each in marks)]
    places = [str(find(name)) for name in dev.config.nodes for find in (dev.paths.state, dev.paths.log)]
    assert not subprocess.run(
        [*command, *places], capture_output=True, text=True, check=False, timeout=2 * TIMEOUT_S
    ).stdout
    dev.covey("service", "rm", "web")
    dev.covey("secret", "rm", "staff")


@pytest.mark.campaign
@pytest.mark.usefixtures("quick_commands")
def test_a_revocation_names_a_ready_node_whose_proxy_hangs(dev: DevCluster, tmp_path: Path) -> None:
    (file := tmp_path / "users").write_text("ada:first")
    dev.covey("secret", "create", "staff", str(file))
    dev.create("web", "--route", SHOP, "--route-login", "staff", f"{dev.web}:1")
    client = RouteClient(dev.paths.netns(OUTSIDE), address_of("w1"), file)
    dev.until("the login", lambda: client.get(SHOP, as_user("ada:first")).status == 200)
    file.write_text("ada:second")
    os.kill(pid := haproxies(dev)["w1"], signal.SIGSTOP)
    try:
        said = dev.refused("secret", "update", "--revoke", "staff", str(file))
    finally:
        os.kill(pid, signal.SIGCONT)
    assert "may still accept the old passwords: w1 (" in said
    dev.covey("secret", "update", "--revoke", "staff")
    assert client.get(SHOP, as_user("ada:first")).status == 401
    dev.covey("service", "rm", "web")
    dev.covey("secret", "rm", "staff")
