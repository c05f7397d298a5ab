"""Tasks in the network of another, and containers that change their own network."""

import json
from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import ANSWER, DevCluster
from tests.support.docker_api.docker_command import docker, shown

pytestmark = [pytest.mark.root, pytest.mark.timeout(600), pytest.mark.usefixtures("quick_commands")]

STACK = """
services:
  vpn: {{image: {tools}, cap_add: [NET_ADMIN], dns: 127.0.0.1, ports: ["8480:80"], stop_grace_period: 0s}}
  app: {{image: {web}:1, network_mode: "service:vpn", deploy: {{placement: {{constraints: [node.hostname==w2]}}}}}}
"""
CHANGES = """set -e
ip route del default
ip addr add 192.0.2.7/32 dev eth0
ip route add 198.51.100.1 via 192.0.2.7
ip link set eth0 mtu 1300
ip link add own type bridge
echo nameserver 192.0.2.53 >/etc/resolv.conf
"""
SHOW = "ip -o link; ip -o -4 addr; ip route; hostname; cat /etc/resolv.conf /etc/hosts"


def test_a_sidecar_is_in_its_owners_network_which_a_new_agent_leaves_alone(
    dev: DevCluster, tmp_path: Path
) -> None:
    (tmp_path / "s.yml").write_text(STACK.format(tools=dev.tools, web=dev.web))
    dev.covey("stack", "deploy", "-c", str(tmp_path / "s.yml"), "s")
    dev.until("the sidecar to answer at its owner's port", lambda: dev.answers("m1", 8480))
    joining = ("--network", "container:s_app", "--pid", "container:s_app")
    seen = dev.covey("run", "--rm", *joining, dev.tools, "sh", "-c", "wget -qO- http://127.0.0.1/; ps")
    assert ANSWER.search(seen)
    assert "httpd" in seen

    made = dev.covey("exec", "s_vpn", "sh", "-c", CHANGES + SHOW)
    dev.kill("w2", "agent")
    dev.until_audit_is_clean()
    assert dev.covey("exec", "s_app", "sh", "-c", SHOW) == made


@pytest.mark.campaign
def test_interfaces_that_a_container_has_deleted_or_renamed_stay_so(dev: DevCluster) -> None:
    dev.covey("network", "create", "back")
    dev.create("box", "--network", "back", "--constraint", "node.hostname==w1", dev.tools)
    changes = "set -e; ip link del eth1; ip link set eth0 down; ip link set eth0 name lan; "
    joining = ("--cap-add", "NET_ADMIN", "--network", "container:box.1")
    made = dev.covey("run", "--rm", *joining, dev.tools, "sh", "-c", changes + SHOW)
    dev.kill("w1", "agent")
    dev.until_audit_is_clean()
    dev.create("other", "--network", "back", "--constraint", "node.hostname==w1", dev.tools)
    dev.covey("system", "audit", "--repair")
    assert dev.covey("exec", "box", "sh", "-c", SHOW) == made


@pytest.mark.campaign
def test_containers_of_dockers_api_end_with_the_one_they_join(dev: DevCluster) -> None:
    api = dev.paths.docker_socket("m1")
    joining = ("--network", "container:web", "--stop-timeout", "0", dev.tools)

    def state(name: str) -> str:
        return shown(api, "inspect", "--format", "{{.State.Status}}", name)[0]

    (id,) = shown(api, "create", "--name", "web", f"{dev.web}:1")
    shown(api, "create", "--name", "once", *joining)
    assert "web, which is not running" in docker(api, "start", "once").stderr
    shown(api, "start", "web", "once")
    shown(api, "run", "-d", "--name", "always", "--restart", "always", *joining)
    (inspected,) = json.loads(docker(api, "inspect", "once").stdout)
    assert (inspected["NetworkSettings"]["Networks"], inspected["Config"]["Hostname"]) == ({}, id[:12])
    assert "published ports" in docker(api, "run", "-p", "80", *joining).stderr

    shown(api, "restart", "web")
    ask = ("wget", "-qO-", "http://127.0.0.1/")
    dev.until("its next run", lambda: ANSWER.search(docker(api, "exec", "always", *ask).stdout))
    assert state("once") == "exited"
    shown(api, "start", "once")
    assert ANSWER.search(docker(api, "exec", "once", *ask).stdout)
    shown(api, "kill", "web")
    dev.until("both to end", lambda: "running" not in (state("once"), state("always")))
    assert "web, which is not running" in docker(api, "run", "--rm", *joining).stderr
    shown(api, "rm", "web", "once")
    dev.until("its policy to give up", lambda: "has been removed" in docker(api, "start", "always").stderr)
    shown(api, "rm", "always")


@pytest.mark.campaign
def test_a_connected_network_does_not_replace_a_containers_own_default_route(dev: DevCluster) -> None:
    dev.covey("network", "create", "back")
    dev.covey("network", "create", "-d", "macvlan", "-o", "parent=eth0", "lan")
    dev.covey("run", "-d", "--name", "box", "--cap-add", "NET_ADMIN", "--network", "back", dev.tools)
    dev.covey("exec", "box", "ip", "route", "replace", "default", "dev", "lo")
    for verb in ("connect", "disconnect"):
        dev.covey("network", verb, "lan", "box")
        routes = dev.covey("exec", "box", "ip", "route").splitlines()
        assert [each.split()[:3] for each in routes if "default" in each] == [["default", "dev", "lo"]]
    dev.covey("rm", "-f", "box")
