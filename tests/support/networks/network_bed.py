"""A test bed of three hosts: network namespaces on a bridge, with `NetlinkNetworks` running in each.

The hosts have IPv4 and IPv6 addresses. The networks are IPv4-only unless the bed is created with other families.
"""

import contextlib
import dataclasses
import os
import select
import signal
import socket
import subprocess
from collections.abc import Mapping
from pathlib import Path

import msgspec
from msgspec.structs import replace

from agent.network.networks import Attachment, Sandbox
from covey.io import netns
from covey.model.networks.addressing import addresses_of, is_ipv6
from covey.model.networks.tables import EndpointRow, NetworkTable, ServiceRow
from covey.model.objects import ClusterVersion, Endpoint, Network, Subnet
from covey.model.specs import NetworkSpec, PortConfig
from covey.model.states import Affinity, EndpointState, Protocol, PublishMode
from tests.support.networks.kernel_view import links
from tests.support.networks.network_traffic import Server
from tests.support.processes import preloaded

HERE = Path(__file__).parent
ROOT = HERE.parents[2]
NOBODY: Mapping[str, tuple[int, int]] = {}
OUTSIDE, OUTSIDE_IPV6 = "192.0.2.200", "fd00:c0de::200"
VIP, VIP_IPV6 = "10.7.0.200", "fd07::a07:c8"
PUBLISHED = 8080
NET = Network(id="n" * 25, spec=NetworkSpec(name="net1"), vni=5001, subnets=(Subnet(cidr="10.7.0.0/24"),))
INGRESS = Network(
    id="i" * 25,
    spec=NetworkSpec(name="ingress", ingress=True),
    vni=5000,
    subnets=(Subnet(cidr="10.255.0.0/16"),),
)
IPV6_SUBNETS = {NET.id: Subnet(cidr="fd07::/64"), INGRESS.id: Subnet(cidr="fd0f::/64")}
PORTS = (
    PortConfig(target_port=80, published_port=PUBLISHED),
    PortConfig(target_port=80, published_port=PUBLISHED, protocol=Protocol.UDP),
)

# What a host booted with ipv6.disable=1 shows: no such settings.
WITHOUT_IPV6 = ("unshare", "-m", "sh", "-c", 'mount -t tmpfs none /proc/sys/net/ipv6 && exec "$0" "$@"')
HOST_PORTS = (PortConfig(target_port=80, published_port=9000, publish_mode=PublishMode.HOST),)  # t2's


def run_in(path: Path, *command: str) -> str:
    done = subprocess.run(
        ["nsenter", f"--net={path}", *command], capture_output=True, text=True, timeout=30, check=False
    )
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


class Host:
    """A host: its namespace, and the process that runs `NetlinkNetworks` in it."""

    def __init__(self, bed: "Bed", number: int) -> None:
        self.bed = bed
        self.node_id = f"node{number}"
        self.address = f"192.0.2.{number}"
        self.path = bed.directory / f"h{number}"
        self.netns_dir = bed.directory / f"run{number}" / "netns"
        self.log = bed.directory / f"log{number}"
        self.ingress = f"10.255.0.{number + 1}"
        self.ipv6 = f"fd00:c0de::{number}"
        self.sandboxes: dict[str, Sandbox] = {}
        self.process: preloaded.Process | None = None
        self.keeps = True  # whether the routing mesh keeps the client's address
        self.has_ipv6 = True  # as the agent sees it
        self.restores = False  # whether it restores deleted firewall tables
        self.blocked: tuple[str, ...] = ()  # the subnets that its tasks must not reach
        self.code = ROOT  # the code that it runs: this checkout, or a release

    def start(self) -> None:
        launcher = () if self.has_ipv6 else WITHOUT_IPV6
        if self.code != ROOT:
            launcher += ("env", f"PYTHONPATH={self.code}")
        arguments = [str(self.netns_dir), self.node_id, self.address]
        arguments += ["keeps" if self.keeps else "masquerades", "restores" if self.restores else "audits"]
        arguments += self.blocked
        (script,) = self.code.glob("tests/support/**/network_host.py")  # up to 0.4.0, it is in no folder
        self.process = preloaded.start(script, arguments, self.log, self.path, launcher=launcher)

    def logged(self) -> str:
        """What the host's process has logged."""
        return self.log.read_text()

    def stop(self, number: int = signal.SIGKILL) -> None:
        if self.process is not None:
            preloaded.end(self.process, number)
            self.process = None
            print(self.logged())

    def call(self, method: str, **arguments: object) -> float:
        """Call a method on the host; returns how many milliseconds it took."""
        self.ask(method, **arguments)
        return self.took_ms

    def ask(self, method: str, **arguments: object) -> str:
        assert self.process
        assert self.process.stdin
        assert self.process.stdout
        self.process.stdin.write(msgspec.json.encode({"method": method, **arguments}) + b"\n")
        self.process.stdin.flush()
        ready, _, _ = select.select([self.process.stdout], [], [], 30)
        assert ready, f"{self.node_id} did not answer {method} in 30 s"
        answer = msgspec.json.decode(self.process.stdout.readline())
        assert not answer["error"], answer["error"]
        self.took_ms = float(answer["ms"])
        return str(answer["result"])

    def reconcile(self, processes: Mapping[str, tuple[int, int]] = NOBODY) -> float:
        return self.call("reconcile", processes=processes, **self.bed.known_of(self))

    def task_path(self, task: str) -> Path:
        path = self.netns_dir / task
        # a host without IPv6 has mounts of its own
        return path if self.has_ipv6 or not self.process else Path(f"/proc/{self.process.pid}/root{path}")

    def own_links(self) -> list[str]:
        """Covey's links in the host's own namespace."""
        return [name for name in links(self.path) if name.startswith("covey_")]

    def unbind_everything(self) -> None:
        """Simulate a reboot: unbind all namespaces, and delete Covey's links and firewall tables."""
        if self.netns_dir.is_dir():
            for each in self.netns_dir.iterdir():
                netns.delete(each)
                each.touch()  # a RUN directory that is no tmpfs keeps the empty files
        for name in self.own_links():
            with contextlib.suppress(AssertionError):
                run_in(self.path, "ip", "link", "del", name)
        run_in(self.path, "nft", "flush", "ruleset")


class Bed:
    """Hosts h1 to h3, an `outside` client, one overlay with a service behind a VIP, and ingress."""

    def __init__(self, directory: Path, hosts: int = 3, *, ipv4: bool = True, ipv6: bool = False) -> None:
        self.directory = directory
        self.net, self.ingress = (_network(each, ipv4=ipv4, ipv6=ipv6) for each in (NET, INGRESS))
        self.states: dict[str, EndpointState] = {}
        self.abandoned = set[str]()
        self.version = 0
        self.ports: tuple[PortConfig, ...] = PORTS
        self.affinity = Affinity.NONE
        self.closed = True  # the ingress network, as in new clusters
        self.allow_from: tuple[str, ...] = ()
        self.servers: dict[str, Server] = {}
        self.fabric, self.outside = directory / "fabric", directory / "outside"
        self.hosts = [Host(self, number) for number in range(1, hosts + 1)]

    def build(self) -> None:
        for path in (self.fabric, self.outside, *(host.path for host in self.hosts)):
            netns.create(path)
            # Without duplicate address detection, no address changes its state later.
            run_in(path, "sysctl", "-qw", "net.ipv6.conf.default.accept_dad=0")
        run_in(self.fabric, "ip", "link", "add", "br0", "up", "type", "bridge")
        members = [(self.outside, OUTSIDE, OUTSIDE_IPV6)]
        members += [(host.path, host.address, host.ipv6) for host in self.hosts]
        for number, (path, address, ipv6) in enumerate(members):
            here, there = f"p{number}", f"/proc/self/fd/{os.open(path, os.O_RDONLY)}"
            descriptor = int(there.rsplit("/", 1)[1])
            try:
                subprocess.run(
                    [
                        "nsenter",
                        f"--net={self.fabric}",
                        "sh",
                        "-c",
                        f"ip link add {here} type veth peer name eth0 netns {there} && "
                        f"ip link set {here} master br0 up",
                    ],
                    pass_fds=[descriptor],
                    check=True,
                    timeout=30,
                )
            finally:
                os.close(descriptor)
            addresses = (f"addr add {address}/24 dev eth0", f"addr add {ipv6}/64 dev eth0 nodad")
            for command in (*addresses, "link set eth0 up", "link set lo up"):
                run_in(path, "ip", *command.split())
        for host in self.hosts:
            host.start()
            host.call("reconcile", networks=[self.ingress])

    def sandbox(self, host: Host, name: str, *, published: bool = True) -> Sandbox:
        number = int(name[1:])
        net, ingress = self.net, self.ingress
        attachments = [Attachment(net, self.endpoint(net, host, name, f"10.7.0.{number}"))]
        if published:
            attachments.append(Attachment(ingress, self.endpoint(ingress, host, name, f"10.255.1.{number}")))
        return Sandbox(name, tuple(attachments), HOST_PORTS if name == "t2" else ())

    def endpoint(self, network: Network, host: Host, task: str, address: str) -> Endpoint:
        """Create an endpoint. Its number is that of the IPv4 address, or its low 16 bits on an IPv6-only network."""
        number = int.from_bytes(socket.inet_aton(address), "big")
        if all(is_ipv6(each.cidr) for each in network.subnets):
            number &= 0xFFFF
        return Endpoint(
            id=f"{address}",
            network_id=network.id,
            node_id=host.node_id,
            task_id=task,
            number=number,
            addresses=addresses_of(network.subnets, number),
        )

    def populate(self, caller: str = "") -> None:
        """Attach the service's tasks: t2 on h1, t3 on h2, none on h3. `caller` is a task on h1 outside the service."""
        first, second, *_ = self.hosts
        if caller:
            self.attach(first, caller, None, published=False)
        self.attach(first, "t2", EndpointState.ACTIVE)
        self.attach(second, "t3", EndpointState.ACTIVE)
        self.push()

    def attach(self, host: Host, name: str, state: EndpointState | None, *, published: bool = True) -> None:
        """Attach a task on `host`. With a `state`, it is an endpoint of the service and runs a server."""
        sandbox = self.sandbox(host, name, published=published)
        host.sandboxes[name] = sandbox
        assert host.ask("attach", sandbox=sandbox) == str(host.netns_dir / name)
        path = host.task_path(name)
        if state is not None:
            self.states[name] = state
            self.servers[name] = Server(name, path)

    def remove(self, host: Host, name: str) -> None:
        host.sandboxes.pop(name)
        self.states.pop(name, None)
        if name in self.servers:
            self.servers.pop(name).close()
        host.call("detach", name=name)

    def table(self, network: Network) -> NetworkTable:
        rows = []
        for host in self.hosts:
            if network.spec.ingress:
                own = self.endpoint(network, host, "", host.ingress)
                rows.append(self._row(own, host))
            for sandbox in host.sandboxes.values():
                rows += [
                    self._row(each.endpoint, host)
                    for each in sandbox.attachments
                    if each.network.id == network.id
                ]
        service = ServiceRow(
            service_id="web",
            name="web",
            virtual_ips=() if network.spec.ingress else self._virtual_ips(network),
            ports=self.ports if network.spec.ingress else (),
            affinity=self.affinity,
            allow_from=self.allow_from if network.spec.ingress else (),
        )
        self.version += 1
        return NetworkTable(
            network_id=network.id,
            version=ClusterVersion(1, self.version),
            endpoints=tuple(rows),
            services=(service,),
        )

    def _virtual_ips(self, network: Network) -> tuple[str, ...]:
        families = {is_ipv6(each.cidr) for each in network.subnets}
        return tuple(each for each in (VIP, VIP_IPV6) if is_ipv6(each) in families)

    def _row(self, endpoint: Endpoint, host: Host) -> EndpointRow:
        state = self.states.get(endpoint.task_id)
        return EndpointRow(
            endpoint_id=endpoint.id,
            number=endpoint.number,
            addresses=endpoint.addresses,
            node_id=host.node_id,
            vtep=host.address,
            state=state if state is not None else EndpointState.ACTIVE,
            task_id=endpoint.task_id,
            service_id="web" if state is not None else "",
            keeps_client_address=host.keeps,
            closed=self.closed and not endpoint.task_id,
            abandoned=endpoint.task_id in self.abandoned,
        )

    def known_of(self, host: Host) -> dict[str, object]:
        """Return the arguments for a host's `reconcile`: its networks, tables and sandboxes."""
        tables = [self.table(self.net), self.table(self.ingress)]
        return {
            "networks": [self.net, self.ingress],
            "tables": tables,
            "sandboxes": list(host.sandboxes.values()),
        }

    def push(self) -> None:
        """Send every host the current tables."""
        for network in (self.net, self.ingress):
            table = self.table(network)
            for host in self.hosts:
                if host.process is not None:
                    host.call("apply", table=table)

    def limit(self, *subnets: str) -> None:
        """Give the service an allow list, also for its ports in host mode."""
        self.allow_from = subnets
        self.push()
        for host in self.hosts:
            for name in [name for name, each in host.sandboxes.items() if each.host_ports]:
                host.sandboxes[name] = dataclasses.replace(host.sandboxes[name], allow_from=subnets)
                if host.process is not None:
                    host.call("limit_ports", name=name, allow_from=subnets)

    def close(self) -> None:
        for server in self.servers.values():
            server.close()
        for host in self.hosts:
            host.stop()
            if host.netns_dir.is_dir():
                for each in host.netns_dir.iterdir():
                    netns.delete(each)
            netns.delete(host.path)
        netns.delete(self.outside)
        netns.delete(self.fabric)


def _network(network: Network, *, ipv4: bool, ipv6: bool) -> Network:
    if ipv4 and not ipv6:
        return network
    subnets = (*(network.subnets if ipv4 else ()), IPV6_SUBNETS[network.id])
    return replace(network, spec=replace(network.spec, ipv4=ipv4, ipv6=ipv6), subnets=subnets)
