"""New clients avoid hosts that drop all packets. With `-s`, it prints the counts with and without `covey route dns`."""

import time
from pathlib import Path

import pytest

from tests.support.hosts.dns_site import AIM_S, FIXED, KEPT, dns_site, stalls, visiting
from tests.support.hosts.systemd_hosts import Hosts

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]
WATCHED_S = AIM_S + 20


def test_no_request_is_stalled_two_minutes_after_the_loss_of_a_worker_or_the_leader(
    hosts: Hosts, package: Path
) -> None:
    left = hosts.cluster(package, managers=3, workers=1)
    with dns_site(hosts) as server:
        for title in ("worker", "leader"):
            name = (
                "h4" if title == "worker" else left[0].run("covey node ls | grep Leader | grep -ow 'h[1-3]'")
            )
            left.remove(lost := hosts[int(name[1])])
            with visiting(hosts) as visits:
                hosts.cable(lost.number, "out")
                lost_at = time.time()
                time.sleep(WATCHED_S)  # the length of the measurement
            late = [each for each in visits if each.began > lost_at + AIM_S]
            found = stalls(title, visits, lost_at), stalls(f"{title}, after {AIM_S} s", late, lost_at)
            assert [each.keys() for each in found] == [{*KEPT, FIXED}, {FIXED}]
            assert {each.outcome for each in late if each.name in KEPT} == {"ok"}
        assert [server.addresses(name) for name in KEPT] == [[f"{each.address} 60" for each in left]] * 2
        print(left[0].run("covey route dns show 2>&1; covey route ls 2>&1"))
