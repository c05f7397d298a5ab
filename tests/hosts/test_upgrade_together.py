"""A cluster of 0.4.0, the oldest release that these tests can package, is upgraded in one step."""

from pathlib import Path

import pytest

from cli.hosts.package_file import read_package
from tests.support.hosts.served_tasks import no_request_lost, port, until_all_serve
from tests.support.hosts.systemd_hosts import WEB, Hosts, build_package
from tests.support.releases import released

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]


def test_all_hosts_are_upgraded_together_and_keep_their_containers(hosts: Hosts, package: Path) -> None:
    def containers() -> list[str]:
        return [host.run("pgrep -xo httpd && pgrep -x conmon") for host in hosts]

    def versions() -> set[str]:
        return set(hosts.outside.run("covey node ls --format '{{.Status}}:{{.EngineVersion}}'").split())

    old = build_package(released.V0_4)
    for host in hosts.up(1, 2, 3):  # the checkout's command creates no cluster of that release
        host.run(f"apt-get update -q && apt-get install -qy {host.upload(old)}", timeout_s=600)
        host.until("covey info")
    hosts[1].run("covey init --autolock")
    for number, role in ((2, "manager"), (3, "worker")):
        hosts[number].run(
            f"covey join --token {hosts[1].until(f'covey join-token -q {role}')} {hosts[1].address}"
        )
    hosts[1].run(f"covey service create --name web --replicas 3 --publish 8080:80 {WEB}")
    until_all_serve(hosts, 3, port)
    before = containers()
    upgrade = f"covey cluster upgrade --plain-networks --package {package} " + " ".join(
        f"root@{host.address}" for host in hosts
    )
    refused = hosts.outside.attempt(upgrade)
    assert (refused.returncode, versions()) == (1, {"Ready:0.4.0"})
    assert "h1 (0.4.0), h2 (0.4.0), h3 (0.4.0)" in refused.stderr

    with no_request_lost(hosts, *map(port, hosts)):
        told = hosts.outside.run(f"{upgrade} --together 2>&1", timeout_s=900)
    assert told.index("h2: upgrading") < told.index("h1: is ready") < told.index("h3: upgrading")
    assert versions() == {f"Ready:{read_package(str(package)).covey_version}"}
    assert containers() == before
    hosts.outside.run("covey service scale web=6")
    until_all_serve(hosts, 6, port)
