"""The README's three hosts with HTTPS, through reboots and a power cut. The CA is pebble. The tests share the cluster."""

import os
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from tests.support.hosts.readme_cluster import readme_cluster
from tests.support.hosts.served_tasks import CURL, https, no_request_lost, port, until_all_serve
from tests.support.hosts.systemd_hosts import TOOLS, UNTIL_S, Hosts
from tests.support.routes.pebble import running

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]
REBOOTS = int(os.environ.get("COVEY_HOSTS_REBOOTS", "2"))


@pytest.fixture(scope="module", autouse=True)
def cluster(hosts: Hosts, package: Path) -> Iterator[None]:
    """Once all hosts serve HTTPS, publish a port too."""
    with readme_cluster(hosts, package):
        hosts.outside.run("covey service update --publish-add 8080:80 web")
        until_recovered(hosts)
        yield


def until_recovered(hosts: Hosts) -> None:
    """Wait until every host serves HTTPS and the published port from every task, and is a working manager."""
    until_all_serve(hosts, 3, https, port)
    hosts.outside.until("[ $(covey node ls | grep -cE 'Ready .*(Leader|Reachable)') = 3 ]")


@contextmanager
def busy_processors(hosts: Hosts, loops_each: int) -> Iterator[None]:
    loop = [*hosts.outside.prefix, "bash", "-c", f"while ((SECONDS < {UNTIL_S})); do :; done"]
    with ExitStack() as stack:
        for _ in range(loops_each * len(os.sched_getaffinity(0))):
            stack.enter_context(running(loop, Path(os.devnull)))
        yield


def test_the_app_answers_by_its_name(hosts: Hosts) -> None:
    assert "version=1" in hosts.outside.run(f"{CURL} --cacert issuer.pem https://app.test/")


def test_a_rolling_reboot_loses_no_request_to_the_other_hosts(hosts: Hosts) -> None:
    for host in hosts:
        others = [each for each in hosts if each is not host]
        with no_request_lost(hosts, *(target(each) for each in others for target in (https, port))):
            others[0].run(f"covey node update --availability drain {host.name}")
            host.until("! pgrep -x conmon")
            host.reboot()
            until_recovered(hosts)
            others[0].run(f"covey node update --availability active {host.name}")


@pytest.mark.parametrize("turn", range(REBOOTS))
def test_all_hosts_serve_after_a_reboot_without_a_drain(hosts: Hosts, turn: int) -> None:
    """Every second boot has busy processors, which changes the order of udev, networkd and the agent."""
    host, is_busy, began_s = hosts[turn % 3 + 1], turn % 2 == 1, time.monotonic()
    with busy_processors(hosts, 2 if is_busy else 0):
        host.reboot()
        host.until("ip link show covey_vx0 && udevadm settle")
    until_recovered(hosts)
    print(f"{host.name}, busy={is_busy}: all served {time.monotonic() - began_s:.0f} s after `reboot`")
    assert [line for each in hosts for line in each.network_repairs()] == []


def test_the_cluster_and_its_data_are_back_after_a_power_cut(hosts: Hosts) -> None:
    hosts.outside.run(f"covey service create --name db --mount source=db,target=/data {TOOLS}")
    hosts.outside.run("covey exec db sh -c 'echo precious >/data/file'")
    hosts.cut(1, 2, 3)
    hosts.up(1, 2, 3)
    until_recovered(hosts)
    assert hosts.outside.until("covey exec db cat /data/file") == "precious"
    hosts.outside.run("covey service scale web=4")
    until_all_serve(hosts, 4, https, port)
