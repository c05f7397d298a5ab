"""`covey cluster patch` withdraws each host from DNS. With `-s`, it prints the counts with and without that."""

import time
from pathlib import Path

import pytest

from tests.support.hosts.dns_site import FIXED, KEPT, dns_site, stalls, visiting
from tests.support.hosts.systemd_hosts import Hosts

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]
PATCH = "covey cluster patch --reboot root@192.0.2.1 root@192.0.2.2"
# These hosts boot in seconds, which a client's retries would bridge.
SLOW_BOOT = r"""mkdir -p /etc/systemd/system/systemd-networkd.service.d
printf '[Service]\nExecStartPre=/bin/sleep 10\n' >/etc/systemd/system/systemd-networkd.service.d/slow.conf"""


def test_no_request_is_stalled_while_all_hosts_reboot(hosts: Hosts, package: Path) -> None:
    for each in hosts.cluster(package, workers=1):
        each.run(SLOW_BOOT)
    with dns_site(hosts) as server:
        plan = hosts.outside.run(f"{PATCH} --plan --timeout 30s")
        assert f"the TTL of {KEPT[0]}, 1m, is too long to wait for" in plan or "the earlier TTL" in plan
        with visiting(hosts) as visits:
            began = time.time()
            print(output := hosts.outside.run(f"{PATCH} 2>&1"))
        assert stalls("patch", visits, began).keys() == {FIXED}
        assert {each.outcome for each in visits if each.name in KEPT} == {"ok"}
        assert output.index("h2: waiting until it is published") < output.index("h1: withdrawing it from DNS")
        assert [server.addresses(name) for name in KEPT] == [[f"{each.address} 60" for each in hosts]] * 2
