"""A node keeps its tasks from given subnets. Those are the test bed's own, with real packets of both families."""

import socket
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from covey.io import netns
from tests.support.networks.network_bed import OUTSIDE, OUTSIDE_IPV6, PUBLISHED, VIP, Bed, run_in
from tests.support.networks.network_traffic import Server, ask_tcp
from tests.support.networks.reachability import T3, both, family, flow, reaches

pytestmark = pytest.mark.root


@pytest.fixture(params=["0", "1"], ids=["plain bridges", "br_netfilter"])
def bed(scratch: Path, request: pytest.FixtureRequest) -> Iterator[Bed]:
    """The first host blocks the client outside, and the subnets of the cluster's networks."""
    built = Bed(scratch, hosts=2, ipv6=True)
    built.hosts[0].blocked = (f"{OUTSIDE}/32", f"{OUTSIDE_IPV6}/128", "10.0.0.0/8", "fd0f::/16")
    try:
        built.build()
        for host in built.hosts:
            for tool in ("iptables", "ip6tables"):
                run_in(host.path, "sysctl", "-qew", f"net.bridge.bridge-nf-call-{tool}={request.param}")
            host.reconcile()
        built.populate()
        with closing(Server("outside", built.outside)):
            yield built
    finally:
        built.close()


def test_only_what_its_tasks_open_to_those_subnets_is_refused(bed: Bed) -> None:
    first, second = bed.hosts
    task = first.task_path("t2")
    for to in (OUTSIDE, OUTSIDE_IPV6):
        assert [reaches(each, to) for each in (task, first.path, second.task_path("t3"))] == [
            False,
            True,
            True,
        ]
        with (
            netns.socket_inside(bed.outside, family(to), socket.SOCK_DGRAM) as dns,
            flow(task, to, 53) as asker,
        ):
            dns.bind((to, 53))
            dns.settimeout(10)
            asker.send(b"name")
            assert dns.recv(10) == b"name"
    for to in (first.address, first.ipv6, second.address, second.ipv6):
        assert {name for name, _ in ask_tcp(bed.outside, to, PUBLISHED, times=4)} == {"t2", "t3"}
    assert ask_tcp(bed.outside, first.address, 9000)
    assert all(ask_tcp(task, to) for to in (VIP, *both(T3)))

    saved = run_in(first.path, "nft", "list", "ruleset")
    (bed.directory / "saved").write_text(saved)
    run_in(bed.fabric, "nft", "--check", "--file", str(bed.directory / "saved"))
    first.stop()
    first.blocked = ()
    first.start()
    first.reconcile()
    assert reaches(task, OUTSIDE)
