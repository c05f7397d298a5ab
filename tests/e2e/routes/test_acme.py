"""Routes get certificates by ACME. `test_route_certificates.py` has renewals and failures."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from devcluster.paths import address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.routes.acme_cluster import Ca, create, keys_on_disks, until_all_serve, using_ca, using_dns
from tests.support.routes.name_server import KEY

pytestmark = pytest.mark.root


@pytest.fixture
def ca(dev: DevCluster, tmp_path: Path) -> Iterator[Ca]:
    with using_ca(dev, tmp_path, lifetime_s=86_400) as running:
        yield running
    dev.covey("route", "acme", "disable")


def test_each_host_gets_one_order_whichever_node_is_asked(dev: DevCluster, ca: Ca) -> None:
    hosts = {f"{node}.acme.test": node for node in dev.config.nodes}
    for host, node in hosts.items():
        ca.point(host, address_of(node))
    create(dev, *hosts)
    certificates = [until_all_serve(dev, host, ca.root) for host in hosts]
    assert dev.covey("route", "ls").count("ACME, until") == 3
    dev.sweep()
    create(dev, *hosts)
    assert [until_all_serve(dev, host, ca.root) for host in hosts] == certificates
    assert (ca.pebble.orders, ca.pebble.issued) == (3, 3)
    assert ca.pebble.log.read_text().count("Pulled a task") == 3
    keys, _ = keys_on_disks(dev)
    assert keys, "the search finds the keys of the nodes"
    assert not [each for each in certificates if each.public_key() in keys]


def test_a_wildcard_and_its_apex_are_proved_by_dns(dev: DevCluster, tmp_path: Path) -> None:
    with using_dns(dev, tmp_path) as (pebble, names):
        create(dev, "*.acme.test", "acme.test", "www.acme.test")
        apex, named, other = (
            until_all_serve(dev, f"{each}acme.test", tmp_path / "issuer.pem") for each in ("", "www.", "any.")
        )
        assert apex != named == other
        assert "ACME for *.acme.test, until" in dev.covey("route", "ls")
        assert (pebble.orders, pebble.issued) == (2, 2)
        dev.until_none("records", names.texts)
        assert "no node may get" in dev.refused("service", "update", "--secret-add", "zones", "web")
        assert KEY.encode() not in keys_on_disks(dev)[1]
