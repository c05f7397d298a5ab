"""Three managers switch to encryption under traffic, while things fail. The tests go in their order."""

from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from subprocess import CompletedProcess

import pytest

from tests.support.hosts.served_tasks import no_request_lost, port, until_all_serve
from tests.support.hosts.systemd_hosts import TOOLS, WEB, Host, Hosts
from tests.support.networks.open_connection import ECHO_SERVER, OpenConnection

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]
ENCRYPT = "covey cluster update --encrypt-networks"
WALL = (
    "nft 'table inet wall { chain input { type filter hook input priority 0; udp dport 4793-4794 drop; }; }'"
)
NO_WALL = "nft delete table inet wall"


@pytest.fixture(scope="module", autouse=True)
def plain(hosts: Hosts, package: Path) -> None:
    hosts.cluster(package, managers=3, init="--plain-networks")
    hosts.outside.run(f"covey service create --name web --mode global --publish 8080:80 {WEB}")
    echo = f"--constraint node.hostname==h2 --publish 8081:80 {TOOLS} {' '.join(ECHO_SERVER)}"
    hosts.outside.run(f"covey service create --name echo {echo}")
    until_all_serve(hosts, 3, port)


def is_encrypted(host: Host) -> bool:
    return " local fd" in host.until("ip -d link show covey_vx0")


def leader(hosts: Hosts) -> Host:
    name = hosts.outside.until("covey cluster status | sed -n 's/^Leader: h\\([0-9]\\).*/\\1/p' | grep .")
    return hosts[int(name)]


@contextmanager
def stalled_switch(hosts: Hosts, walled: Host, called: Host) -> Iterator[Future[CompletedProcess[str]]]:
    """Begin a switch that is held in its trial, because one host drops the packets of tunnels."""
    for each in hosts:
        each.until("! ip -br link | grep covey_t", 400)
    walled.run(WALL)
    with ThreadPoolExecutor(1) as thread:
        command = thread.submit(called.attempt, ENCRYPT)
        walled.until("ip -br link | grep covey_t")
        yield command


def test_a_blocked_port_is_named_and_nothing_changes(hosts: Hosts) -> None:
    with no_request_lost(hosts, port(hosts[1])), stalled_switch(hosts, hosts[3], hosts[1]) as command:
        done = command.result()
    hosts[3].run(NO_WALL)
    assert done.returncode == 1
    assert "open 4793/udp and 4794/udp" in done.stderr
    assert not any(map(is_encrypted, hosts))


def test_a_node_that_fails_meanwhile_stops_the_switch(hosts: Hosts) -> None:
    with OpenConnection(hosts.namespace, hosts[1].address, 8081) as opened, opened.busy():
        with stalled_switch(hosts, hosts[3], hosts[1]) as command:
            hosts.cut(3)
            done = command.result()
        assert done.returncode == 1
        assert "nothing was changed" in done.stderr
        assert "h3" in done.stderr
    hosts.up(3)
    until_all_serve(hosts, 3, port)
    assert not any(map(is_encrypted, hosts))


@pytest.mark.may_crash(r"manager \(\d+\) was killed by SIGKILL")
def test_a_switch_outlasts_the_leader_and_restarts_no_task(hosts: Hosts) -> None:
    old = leader(hosts)
    other = next(each for each in hosts if each is not old)
    before = [each.run("pgrep -x conmon") for each in hosts]
    with (
        OpenConnection(hosts.namespace, hosts[1].address, 8081) as opened,
        opened.busy(),
        no_request_lost(hosts, *map(port, hosts)),
        stalled_switch(hosts, other, other) as command,
    ):
        old.run("pkill -KILL -f '[-]m manager'")
        other.run(NO_WALL)
        done = command.result()
    print(f"the longest pause of a connection: {opened.longest_pause_s:.1f} s")
    assert done.returncode == 0, done.stderr
    assert all(map(is_encrypted, hosts))
    assert [each.run("pgrep -x conmon") for each in hosts] == before


def test_an_encrypting_host_serves_after_a_reboot(hosts: Hosts) -> None:
    hosts[3].reboot()
    until_all_serve(hosts, 3, port)
    assert is_encrypted(hosts[3])


def test_node_add_names_a_blocked_port_and_holds_tasks_back(hosts: Hosts, package: Path) -> None:
    hosts[1].run("covey node demote h3")
    hosts[3].run("covey leave")
    hosts[1].until("covey node rm --force h3")
    add = f"covey node add --package {package} root@{hosts[3].address} --role manager"
    hosts[3].run(WALL)
    done = hosts.outside.attempt(add)
    assert done.returncode == 1
    assert "open 4793/udp and 4794/udp" in done.stderr
    show = "covey node inspect --format '{{.Spec.Availability}} {{len .Spec.Labels}}' h3"
    assert hosts[1].run(show).strip() == "pause 1"
    hosts[3].run(NO_WALL)
    hosts.outside.run(add)
    assert hosts[1].run(show).strip() == "active 0"
    hosts[1].run("covey node update --availability pause h3")
    hosts.outside.run(add)
    assert hosts[1].run(show).strip() == "pause 0"
