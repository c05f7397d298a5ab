"""A download behind wg-quick and wireguard-go. Its server is also reachable directly; the switch counts packets."""

import os
import re
import signal
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest

from devcluster import namespaces
from devcluster.images import oci_layout
from devcluster.paths import FABRIC, OUTSIDE, address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data.database_image import programs, push
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(900)]

SERVER, LINK = address_of(OUTSIDE), f"vpn{os.getpid()}"
COUNTERS = f"""
table bridge vpn {{
    counter direct {{}}
    counter tunnelled {{}}
    chain seen {{
        type filter hook prerouting priority -300
        ip daddr {SERVER} udp dport 8098 counter name tunnelled return
        ip daddr {SERVER} tcp sport {{ 8481, 8482 }} return
        ip daddr {SERVER} meta l4proto {{ tcp, udp }} counter name direct
    }}
}}
"""
FIREWALL = """
table inet own {
    chain out {
        type filter hook output priority 0; policy drop
        oifname { lo, wg0 } accept
        ct direction reply accept
        udp dport 8098 accept
    }
}
"""
CLIENT = """
[Interface]
PrivateKey = {key}
Address = 10.99.0.2/24
[Peer]
PublicKey = {server_key}
Endpoint = {server}:8098
AllowedIPs = 0.0.0.0/0
"""
STACK = """
services:
  vpn:
    image: {image}
    command: [bash, -c, "nft -f /firewall && wg-quick up /wg0.conf && touch /up && exec sleep 9999"]
    healthcheck: {{test: [CMD, test, -e, /up], interval: 1s, start_period: 2m}}
    cap_add: [NET_ADMIN]
    devices: [/dev/net/tun]
    sysctls: {{net.ipv4.conf.all.src_valid_mark: 1}}
    dns: {server}
    ports: ["8481:80", {{published: 8482, target: 80, mode: host}}]
    stop_grace_period: 0s
    deploy: {{restart_policy: {{delay: 100ms}}}}
  page: {{image: {web}:1, network_mode: "service:vpn"}}
  download:
    image: {tools}
    network_mode: "service:vpn"
    stop_grace_period: 0s
    command: [sh, -c, "for n in $$(seq 3000); do {fetch} && echo got; {direct} || echo failed; sleep 0.2; done"]
"""
FETCH = "timeout 2 wget -qO /dev/null http://{}:8099/file"


def on_switch(dev: DevCluster, *words: str) -> str:
    return subprocess.check_output(namespaces.command(dev.paths.netns(FABRIC), ["nft", *words]), text=True)


def key_pair() -> tuple[str, str]:
    key = subprocess.check_output(["wg", "genkey"], text=True)
    return key.strip(), subprocess.check_output(["wg", "pubkey"], text=True, input=key).strip()


@pytest.fixture
def client_settings(dev: DevCluster, tmp_path: Path) -> Iterator[str]:
    """Run the tunnel's other end, a name server and the download's server. Yields what wg-quick needs to connect."""
    enter = namespaces.command(dev.paths.netns(OUTSIDE), [])
    (own, own_public), (client, client_public) = key_pair(), key_pair()
    for name, text in {"key": own, "counters": COUNTERS, "file": "x" * 50_000}.items():
        (tmp_path / name).write_text(text)
    with ExitStack() as stack:
        for command in (
            f"wireguard-go -f {LINK}",
            f"busybox httpd -f -p 8099 -h {tmp_path}",
            f"dnsmasq -k -C /dev/null --pid-file= --no-resolv --local=/test/ --host-record=files.test,{SERVER}",
        ):
            stack.callback(stack.enter_context(subprocess.Popen([*enter, *command.split()])).terminate)
        dev.until("wireguard-go", lambda: dev.exec(OUTSIDE, "wg", "show", LINK))
        on_switch(dev, "-f", f"{tmp_path}/counters")
        stack.callback(on_switch, dev, "delete table bridge vpn")
        for command in (
            f"wg set {LINK} listen-port 8098 private-key {tmp_path}/key peer {client_public} allowed-ips 10.99.0.2/32",
            f"ip addr add 10.99.0.1/24 dev {LINK}",
            f"ip link set {LINK} up",
        ):
            subprocess.run([*enter, *command.split()], check=True)
        yield CLIENT.format(key=client, server_key=own_public, server=SERVER)


def vpn_image(dev: DevCluster, settings: str) -> str:
    real = programs("/usr/bin/bash", "/usr/bin/ip", "/usr/bin/wg", "/usr/bin/wireguard-go", "/usr/sbin/nft")
    files = (
        oci_layout.copied("usr/bin/wg-quick", Path("/usr/bin/wg-quick")),
        oci_layout.symlink("bin/bash", "/usr/bin/bash"),
        oci_layout.text("usr/bin/sysctl", "#!/bin/sh\n", 0o755),  # the stack file sets what wg-quick may not
        oci_layout.text("firewall", FIREWALL),
        oci_layout.text("wg0.conf", settings, 0o600),
    )
    layers = (oci_layout.busybox_layer(), real, files)
    return push(dev.paths, "vpn", oci_layout.Image(layers, {"Env": ["PATH=/usr/sbin:/usr/bin:/bin"]}))


def test_nothing_leaves_outside_the_tunnel_whatever_is_killed(
    dev: DevCluster, client_settings: str, tmp_path: Path
) -> None:
    def packets(way: str) -> int:
        return int(re.search(r"packets (\d+)", on_switch(dev, f"list counter bridge vpn {way}"))[1])

    def working(but: str = "") -> str:
        """Wait until another task than this one downloads by name, and the ports answer. Returns that task."""
        (task,) = dev.until("a download", lambda: [t for t in dev.running("s_download") if t.id != but], 120)
        before = packets("tunnelled")
        output = partial(dev.covey, "service", "logs", "--raw", "--tail", "9", task.id)
        wait_until("its file", lambda: "got" in output(), details=output)
        dev.until("more packets", lambda: packets("tunnelled") > before + 20)
        dev.until("the ports", lambda: dev.answers("m1", 8481) and dev.answers(task.node, 8482))
        assert packets("direct") == 0
        return task.id

    def owners_process() -> int:
        (owner,) = dev.running("s_vpn")
        (pid,) = (p.name for p in Path("/proc").glob("[0-9]*") if is_first_process(p, owner.id))
        return int(pid)

    image, fetch, direct = vpn_image(dev, client_settings), FETCH.format("files.test"), FETCH.format(SERVER)
    text = STACK.format(image=image, server=SERVER, web=dev.web, tools=dev.tools, fetch=fetch, direct=direct)
    (tmp_path / "s.yml").write_text(text)
    with dev.having("w1", allow=["/dev/net/tun"]):
        dev.covey("stack", "deploy", "-d", "--allow", "devices", "-c", str(tmp_path / "s.yml"), "s")
        task = working()
        dev.kill("w1", "agent")
        dev.until_audit_is_clean()
        assert working() == task

        os.kill(owners_process(), signal.SIGKILL)
        task = working(but=task)

        pid = owners_process()
        dev.kill("w1", "agent", signal.SIGSTOP)
        os.kill(pid, signal.SIGKILL)
        (log,) = dev.paths.state("w1").glob(f"**/containers/{task}/*log")
        failed = log.read_text().count("failed")
        dev.until("attempts without a tunnel", lambda: log.read_text().count("failed") > failed + 1)
        dev.kill("w1", "agent")
        task = working(but=task)

        with dev.having("w2", allow=["/dev/net/tun"]):
            dev.covey("dev", "kill", "w1", "--name", dev.paths.name)
            working(but=task)
            dev.power_on()
            dev.covey("stack", "rm", "s")
    assert packets("direct") == 0
    dev.covey("run", "--rm", dev.tools, *direct.split())
    assert packets("direct") > 0, "a task without the tunnel is seen"


def is_first_process(folder: Path, task_id: str) -> bool:
    try:
        return task_id in (folder / "cgroup").read_text() and (folder / "comm").read_text() == "sleep\n"
    except (FileNotFoundError, ProcessLookupError):
        return False
