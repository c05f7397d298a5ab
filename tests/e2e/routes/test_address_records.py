"""`covey route dns` with a real name server. `tests/hosts/test_dns_failover.py` loses and reboots hosts."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from devcluster import namespaces
from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands import warm_covey
from tests.support.monitoring.dashboard import run_dashboard
from tests.support.routes.acme_cluster import HERE
from tests.support.routes.name_server import KEY, NameServer, run_name_server

pytestmark = pytest.mark.root
NAME = "shop.test"
ENABLE = ("route", "dns", "enable", "--zones", "zones")


@pytest.fixture
def server(dev: DevCluster, tmp_path: Path) -> Iterator[NameServer]:
    with run_name_server(tmp_path, HERE, 9520, namespaces.command(dev.paths.netns(OUTSIDE), ())) as running:
        (tmp_path / "zones").write_text(running.section(NAME))
        dev.covey("secret", "create", "zones", str(tmp_path / "zones"))
        yield running
        dev.covey("route", "dns", "disable")
        dev.covey("secret", "rm", "zones")


def notes(dev: DevCluster, *arguments: str) -> str:
    done = warm_covey.run(arguments, os.environ | {"COVEY_HOST": f"unix://{dev.paths.socket('m1')}"}, 60)
    assert done.returncode == 0, done.stderr
    return done.stderr


def test_the_records_follow_the_nodes(dev: DevCluster, server: NameServer) -> None:
    first, second, _ = dev.config.nodes
    one, two = address_of(first), address_of(second)
    server.add(NAME, "A", one, 3600)
    for node in (first, second):
        dev.covey("node", "update", "--dns-address", address_of(node), node)
    assert f"add {two} ({second})\n  lower the TTL from 1h to 1m" in dev.covey(*ENABLE, "--plan", NAME)
    assert "no zone with a provider for other.test" in dev.refused(*ENABLE, "other.test")
    assert "is not a name in DNS" in dev.refused(*ENABLE, f"https://{NAME}")
    assert server.addresses(NAME) == [f"{one} 3600"]

    served = f"the name servers of {NAME} give {one} ({first}), {two} ({second}), with a TTL of 1m"
    assert served in dev.covey(*ENABLE, NAME)
    assert server.addresses(NAME) == [f"{one} 60", f"{two} 60"]
    assert served in notes(dev, "route", "ls")
    assert "no public address is known" in notes(dev, "route", "dns", "show")
    assert "covey route dns disable" in dev.refused("secret", "rm", "zones")

    dev.covey("node", "update", "--dns-address", "none", first)
    dev.until("the withdrawal", lambda: server.addresses(NAME) == [f"{two} 60"])
    dev.covey("node", "update", "--dns-address", "none", second)
    dev.until("the warning", lambda: f"{NAME} keeps {two} ({second})" in notes(dev, "route", "ls"))
    assert "still in DNS" in dev.covey("route", "dns", "show")
    dev.covey("route", "dns", "disable")
    assert server.addresses(NAME) == [f"{two} 60"]


@pytest.mark.campaign
def test_a_refused_key_is_a_problem_until_it_is_replaced(
    dev: DevCluster, server: NameServer, tmp_path: Path
) -> None:
    def problems() -> list[str]:
        found = dev.call(lambda cluster: cluster.status(problems=True)).problems
        assert KEY not in str(found)
        return [each.cause for each in found if each.kind == "dns-records"]

    def set_zones(text: str) -> None:
        (tmp_path / "zones").write_text(text)
        dev.covey("secret", "update", "zones", str(tmp_path / "zones"))

    node = dev.config.nodes[0]
    dev.covey("node", "update", "--dns-address", address_of(node), node)
    dev.covey(*ENABLE, NAME)
    assert "no node may get" in dev.refused("service", "create", "--secret", "zones", f"{dev.web}:1")
    set_zones(server.section(NAME, key_name="stranger"))
    assert "does not take a test change" in dev.until("the problem", problems)[0]
    with run_dashboard(dev.paths.socket("m1")) as dashboard:
        page = dashboard.request("routes")[1]
    assert f"give {address_of(node)} ({node})" in page
    assert page.count("does not take a test change") == 1
    assert "nothing was changed" in dev.refused(*ENABLE, NAME)
    set_zones(server.section(NAME))
    dev.until_none("problems", problems)
    server.sql("delete from records where type = 'A'")
    dev.until("the repair", lambda: server.addresses(NAME) == [f"{address_of(node)} 60"], 90)
