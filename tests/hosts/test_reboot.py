"""The short case that `.ci/run` runs: two hosts, a service, a reboot."""

from pathlib import Path

import pytest

from tests.support.hosts.served_tasks import port, until_all_serve
from tests.support.hosts.systemd_hosts import WEB, Hosts

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]


def test_a_rebooted_host_reaches_the_tasks_of_all_hosts(hosts: Hosts, package: Path) -> None:
    _manager, worker = hosts.cluster(package, workers=1)
    hosts.outside.run(f"covey service create --name web --mode global --publish 8080:80 {WEB}")
    until_all_serve(hosts, 2, port)
    worker.reboot()
    worker.until("ip link show covey_vx0 && udevadm settle")
    until_all_serve(hosts, 2, port)
    assert worker.run("systemctl is-active systemd-udevd") == "active"
    assert worker.network_repairs() == []
