"""Services and containers at fixed addresses, asked from the LAN and from other tasks."""

import json
import shutil
from pathlib import Path

import pytest

from devcluster import namespaces, nodes
from devcluster.images import oci_layout, samples
from devcluster.paths import OUTSIDE, REGISTRY, address_of
from tests.support.clusters.dev_cluster import ANSWER, DevCluster
from tests.support.docker_api.docker_command import docker, shown

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]

LAN = (
    "-o",
    "parent=eth0",
    "--subnet=10.77.0.0/16",
    "--ip-range=10.77.200.0/24",
    f"--gateway={address_of(OUTSIDE)}",
)
ADDRESS = "10.77.201.53"
PORT = 8053  # the switch of a dev cluster does not forward 53


def test_an_address_stays_when_its_service_moves(dev: DevCluster) -> None:
    dev.covey("network", "create", "-d", "macvlan", *LAN, "lan")
    dev.covey("network", "create", "--subnet", "10.55.0.0/24", "back")
    dev.create("web", f"--network=name=lan,ip={ADDRESS}", "--network=name=back,ip=10.55.0.2", f"{dev.web}:1")
    (first,) = dev.spread("web")
    ask = (OUTSIDE, "curl", "-s", "--max-time", "10", f"http://{ADDRESS}/")
    dev.until("an answer", lambda: ANSWER.search(dev.exec(*ask)))
    dev.covey("service", "update", "-d", "--constraint-add", f"node.hostname!={first}", "web")
    dev.until("another node's answer", lambda: (said := ANSWER.search(dev.exec(*ask))) and said[3] != first)
    script = "for n in $(seq 100); do wget -qO- http://10.55.0.2/ && break; sleep 0.2; done"
    said = dev.covey("run", "--rm", "--network", "back", "--ip", "10.55.0.3", dev.tools, "sh", "-c", script)
    assert ANSWER.search(said)[4] == "10.55.0.3"


def push_dnsmasq(dev: DevCluster, folder: Path) -> str:
    """Make an image of this machine's dnsmasq, which answers for the name `who` with its hostname."""
    program = Path(shutil.which("dnsmasq") or "/usr/sbin/dnsmasq")
    layer = (oci_layout.copied("bin/dnsmasq", program), *oci_layout.libraries(program))
    options = f"--no-daemon --no-resolv --interface=eth0 --bind-interfaces --port={PORT}"
    command = f"exec dnsmasq {options} --txt-record=who,$(hostname) 2>&1"
    config: dict[str, object] = {"Cmd": ["sh", "-c", command], "Env": ["PATH=/bin"]}
    sample = samples.Sample(
        "test/dnsmasq", "1", oci_layout.Image((oci_layout.busybox_layer(), layer), config)
    )
    oci_layout.write(sample.image, folder / sample.folder, sample.tag, compression=1)
    samples.push(
        sample.reference, folder, dev.paths.registry, namespaces.command(dev.paths.netns(REGISTRY), [])
    )
    return f"{dev.paths.registry}/test/dnsmasq"


@pytest.mark.campaign
def test_dnsmasq_answers_through_an_update_a_drain_and_a_power_loss(dev: DevCluster, tmp_path: Path) -> None:
    def answering() -> str:
        query = f"dig +short +tries=1 +time=5 -p {PORT} @{ADDRESS} who TXT"
        return dev.exec(OUTSIDE, *query.split()).strip('"\n')

    def next_task(*before: str):
        """Wait for a new task without sending anything. It must answer the first query, as the LAN has been told."""
        (task,) = dev.until(
            "a new task", lambda: [each for each in dev.running("dns") if each.id not in before]
        )
        dev.until("dnsmasq", lambda: "started" in dev.covey("service", "logs", "--raw", task.id))
        assert answering() == task.id
        return task

    image = push_dnsmasq(dev, tmp_path)
    dev.covey("network", "create", "-d", "macvlan", *LAN, "lan")
    options = ("--hostname={{.Task.ID}}", "--constraint=node.role==worker", "--cap-add=NET_ADMIN")
    dev.create("dns", f"--network=name=lan,ip={ADDRESS}", *options, f"{image}:1")
    task = next_task()

    assert "paused" in dev.refused("service", "update", "--image", f"{image}:missing", "dns")
    assert answering() == task.id
    dev.covey("service", "update", "-d", "--force", "--image", f"{image}:1", "dns")
    task = next_task(task.id)

    dev.covey("node", "update", "--availability", "drain", drained := task.node)
    task = next_task(task.id)
    dev.covey("node", "update", "--availability", "active", drained)

    nodes.power_loss(dev.paths, task.node)
    dev.until("the wait", lambda: any(f"may still use {ADDRESS}" in each.error for each in dev.tasks("dns")))
    assert [each.id for each in dev.tasks("dns") if each.desired.wants_up] == [task.id]
    dev.covey("service", "update", "-d", "--data-wait", "3s", "dns")
    task = next_task(task.id)
    dev.power_on()
    dev.until_audit_is_clean()
    assert answering() == task.id


@pytest.mark.campaign
def test_dockers_clients_fix_addresses(dev: DevCluster) -> None:
    api = dev.paths.docker_socket("m1")
    dev.covey("network", "create", "-d", "macvlan", *LAN, "lan")
    shown(api, "network", "create", "--subnet", "10.55.0.0/24", "back")
    wanted = ("--network=lan", f"--ip={ADDRESS}", "--init", dev.tools, "sleep", "600")
    shown(api, "run", "-d", "--name=old", *wanted)
    shown(api, "create", "--name=new", *wanted)  # as Compose replaces a container
    assert "already in use by old" in docker(api, "start", "new").stderr
    shown(api, "stop", "old")
    shown(api, "start", "new")
    shown(api, "network", "connect", "--ip=10.55.0.9", "back", "new")
    for _ in range(2):
        (text,) = shown(api, "inspect", "-f", "{{json .NetworkSettings.Networks}}", "new")
        inside = " ".join(shown(api, "exec", "new", "ip", "-o", "address")).split()
        for name, cidr in (("lan", f"{ADDRESS}/16"), ("back", "10.55.0.9/24")):
            found = json.loads(text)[name]
            assert found["IPAddress"] == found["IPAMConfig"]["IPv4Address"] == cidr[:-3]
            assert cidr in inside
        shown(api, "restart", "new")
    via_lan = f"default via {address_of(OUTSIDE)} "
    assert via_lan in dev.covey("exec", "new", "ip", "route")
    dev.covey("network", "connect", "--gw-priority=1", "bridge", "new")
    routes = dev.covey("exec", "new", "ip", "route")
    assert "default via" in routes
    assert via_lan not in routes
    dev.until_audit_is_clean()
