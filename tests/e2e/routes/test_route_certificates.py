"""Certificates of routes on three managers, with pebble as the CA and curl as the client."""

import signal
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from covey.client.route_certificates import RouteCertificates
from covey.model.route_certificates import CertificateStatus
from covey.model.states import CertificateIssuer
from devcluster import namespaces, nodes
from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters.managers import MANAGERS, SeveralManagers, several_managers
from tests.support.routes.acme_cluster import (
    HERE,
    Ca,
    create,
    fetch,
    keys_on_disks,
    until_all_serve,
    using_ca,
    using_dns,
)
from tests.support.routes.host_certificates import example_root, host_certificate
from tests.support.routes.name_server import run_name_server
from tests.support.routes.route_clients import RouteClient, posting
from tests.support.traffic import load_image

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(400)]


@pytest.fixture(scope="module")
def three() -> Iterator[SeveralManagers]:
    with several_managers("crt", workers=0) as made:
        yield made


@pytest.fixture
def dev(three: SeveralManagers) -> Iterator[SeveralManagers]:
    yield three
    three.reset()
    three.covey("route", "acme", "disable")


@pytest.fixture
def start_ca(dev: SeveralManagers, tmp_path: Path) -> Iterator[Callable[[int], Ca]]:
    """Starts a CA whose certificates last so many seconds, and has a follower tell the cluster to use it."""
    with ExitStack() as stack:
        yield lambda lifetime_s: stack.enter_context(using_ca(dev, tmp_path, lifetime_s, dev.followers()[0]))


def status(dev: SeveralManagers, host: str) -> CertificateStatus:
    return dev.call(lambda client: RouteCertificates(client.channel).statuses()).get(
        host, CertificateStatus()
    )


def test_the_next_leader_finishes_the_order(dev: SeveralManagers, start_ca: Callable[[int], Ca]) -> None:
    ca, leader, host = start_ca(86_400), dev.leader(), "killed.shop.test"
    ca.point(host, address_of(dev.followers()[0]))
    create(dev, "http://plain.test")
    ca.name_server.send_signal(signal.SIGSTOP)  # so the validation cannot end
    dev.covey("service", "update", "-d", "--route-add", f"{host}=80", "web")
    dev.until("the validation to begin", lambda: "Pulled a task" in ca.pebble.log.read_text())
    dev.kill(leader, "manager", signal.SIGSTOP)
    ca.name_server.send_signal(signal.SIGCONT)
    nodes.power_loss(dev.paths, leader)
    assert ca.pebble.issued == 0
    dev.until("the certificate", lambda: status(dev, host).issuer is CertificateIssuer.ACME)
    dev.power_on()
    until_all_serve(dev, host, ca.root)
    assert (ca.pebble.orders, ca.pebble.issued) == (1, 1)


def test_a_renewal_under_load_loses_no_request(dev: SeveralManagers, start_ca: Callable[[int], Ca]) -> None:
    ca, host = start_ca(60), "short.shop.test"
    ca.point(host, address_of("m2"))
    create(dev, host, image=load_image.push(dev.paths))
    first = until_all_serve(dev, host, ca.root)
    clients = [RouteClient(dev.paths.netns(OUTSIDE), address_of(node), ca.root) for node in MANAGERS]
    with posting(clients, f"https://{host}") as posts:
        until_all_serve(dev, host, ca.root, but=first)
        assert time.time() < first.not_valid_after_utc.timestamp()
        dev.until("the end of the first", lambda: time.time() > first.not_valid_after_utc.timestamp() + 2)
        dev.until("10,000 POSTs", lambda: len(posts.answered) >= 10_000, 180)
    print(f"{len(posts.answered)} + {posts.by_http2} POSTs, {ca.pebble.issued} certificates")
    assert not posts.lost
    assert posts.by_http2


def test_failures_name_their_cause_and_wait_across_an_election(
    dev: SeveralManagers, start_ca: Callable[[int], Ca], tmp_path: Path
) -> None:
    ca = start_ca(86_400)
    causes = {
        "elsewhere.test": "the name points elsewhere: another server answered the CA",
        "closed.test": f"port 80 of node m3 ({address_of('m3')}) is closed to the CA",
        "unknown.test": "the CA finds no address for the name",
    }
    ca.point("elsewhere.test", HERE)
    ca.point("closed.test", address_of("m3"))
    rule = "chain input { type filter hook input priority 0; tcp dport 80 reject with tcp reset; }"
    (tmp_path / "firewall").write_text(f"table inet closed {{\n{rule}\n}}\n")
    dev.exec("m3", "nft", "-f", str(tmp_path / "firewall"))
    try:
        create(dev, *causes)
        dev.until("all orders to fail", lambda: all(status(dev, host).problem for host in causes))
    finally:
        dev.exec("m3", "nft", "delete", "table", "inet", "closed")
    listed, why = dev.covey("route", "ls"), dev.covey("service", "why", "web")
    print(listed, why, sep="\n")
    assert not [each for each in causes.values() if each not in listed or each not in " ".join(why.split())]
    (tmp_path / "root.pem").write_text(dev.covey("route", "ca"))
    until_all_serve(dev, "closed.test", tmp_path / "root.pem")

    due_ns = min(status(dev, host).retry_at_ns for host in causes)
    dev.kill_manager(dev.leader())
    dev.until_managers_answer()
    dev.until("a change to be accepted", dev.writes)
    dev.covey("route", "renew", "closed.test")
    until_all_serve(dev, "closed.test", ca.root)
    assert ca.pebble.orders == 4 or time.time_ns() > due_ns
    assert status(dev, "closed.test").problem is None


def test_the_switch_from_an_own_certificate_loses_no_request(
    dev: SeveralManagers, start_ca: Callable[[int], Ca], tmp_path: Path
) -> None:
    ca, good, failing = start_ca(86_400), "good.switch.test", "failing.switch.test"
    file, own, both = tmp_path / "tls.pem", tmp_path / "own.pem", tmp_path / "both.pem"
    file.write_text("".join(host_certificate("*.switch.test")))
    own.write_text(example_root()[0])
    both.write_text(own.read_text() + ca.root.read_text())  # but not the cluster's root
    ca.point(good, address_of("m2"))
    dev.covey("secret", "create", "--label", "covey.route-certificate", "tls", str(file))
    create(dev, good, failing, image=load_image.push(dev.paths))
    first = until_all_serve(dev, good, own)
    assert until_all_serve(dev, failing, own) == first
    clients = [RouteClient(dev.paths.netns(OUTSIDE), address_of(node), both) for node in MANAGERS]

    def until_more() -> None:
        before = len(posts.answered)
        dev.until("more POSTs", lambda: posts.lost or len(posts.answered) > before + 300)

    with (
        posting(clients, f"https://{good}", 0.05) as others,
        posting(clients, f"https://{failing}", 0.05) as posts,
    ):
        until_more()
        assert ca.pebble.orders == 0
        dev.covey("secret", "update", "--label-add", "covey.route-certificate=until-acme", "tls")
        until_all_serve(dev, good, ca.root)
        dev.until("the other order to fail", lambda: status(dev, failing).problem)
        until_more()
        assert until_all_serve(dev, failing, own) == first
        ca.point(failing, address_of("m3"))
        dev.covey("route", "renew", failing)
        until_all_serve(dev, failing, ca.root)
        dev.covey("secret", "rm", "tls")
        until_more()
    print(f"{len(posts.answered) + len(others.answered)} + {posts.by_http2 + others.by_http2} POSTs")
    assert not posts.lost + others.lost
    assert ca.pebble.issued == 2


def test_own_certificates_follow_their_secret(dev: SeveralManagers, tmp_path: Path) -> None:
    file, root, cluster_root = tmp_path / "tls.pem", tmp_path / "root.pem", tmp_path / "cluster.pem"
    root.write_text(example_root()[0])
    cluster_root.write_text(dev.covey("route", "ca"))
    assert cluster_root.read_text() != dev.covey("cluster", "ca")
    create(dev, "a.own.test", "b.own.test", "other.test")
    until_all_serve(dev, "a.own.test", cluster_root)

    file.write_text("".join(host_certificate("*.own.test")), newline="\r\n")
    dev.covey("secret", "create", "--label", "covey.route-certificate", "tls", str(file))
    first = until_all_serve(dev, "a.own.test", root)
    assert until_all_serve(dev, "b.own.test", root) == first
    certificate, key = host_certificate("*.own.test")
    for data, message in (
        (certificate + host_certificate("*.own.test")[1], "does not match its certificate"),
        ("".join(host_certificate("*.own.test", days=(-9, -1))), "expired on"),
        ("garbage", "no certificate in PEM"),
    ):
        file.write_text(data)
        assert message in dev.refused("secret", "update", "tls", str(file))
    assert until_all_serve(dev, "a.own.test", root) == first
    file.write_text(certificate + key)
    dev.covey("secret", "update", "tls", str(file))
    second = until_all_serve(dev, "a.own.test", root, but=first)
    until_all_serve(dev, "other.test", cluster_root)
    assert not fetch(
        dev, "-k", "--resolve", f"c.own.test:443:{address_of('m1')}", "-w", "%{certs}", "https://c.own.test/"
    )

    keys, content = keys_on_disks(dev)
    assert second.public_key() not in keys
    assert key.splitlines()[1].encode() not in content
    assert b"a.own.test" in content, "the search reads what the agents have stored"
    dev.covey("secret", "rm", "tls")
    until_all_serve(dev, "a.own.test", cluster_root)


def test_the_next_leader_checks_and_removes_the_records(dev: SeveralManagers, tmp_path: Path) -> None:
    """A second name server lags until the leader is dead. One of three orders loses its route meanwhile."""
    prefix = namespaces.command(dev.paths.netns(OUTSIDE), ())
    with (
        using_dns(dev, tmp_path) as (pebble, names),
        run_name_server(tmp_path / "2", HERE, 9510, prefix) as late,
    ):
        both = f"{names.address} {late.address}"
        zones = names.section("shop.test", name_servers=both) + names.section(
            "other.test", "powerdns", name_servers=both
        )
        (tmp_path / "zones").write_text(zones)
        dev.covey("secret", "update", "zones", str(tmp_path / "zones"))
        create(dev, "*.shop.test", "*.other.test", "gone.x.shop.test")
        dev.until("the records", lambda: len(names.texts()) == 3)
        nodes.power_loss(dev.paths, dev.leader())
        assert "Pulled a task" not in pebble.log.read_text()
        dev.power_on()
        dev.covey("service", "update", "-d", "--route-rm", "gone.x.shop.test", "web")
        dev.until("one record to go", lambda: len(names.texts()) == 2)
        for name, value in map(str.split, names.texts()):
            late.add(name, "TXT", value)
        for host in ("any.shop.test", "any.other.test"):
            until_all_serve(dev, host, tmp_path / "issuer.pem")
        late.sql("delete from records where type = 'TXT'")
        dev.until_none("records", names.texts)
        assert (pebble.orders, pebble.issued) == (3, 2)
