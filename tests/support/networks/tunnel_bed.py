"""A test bed of hosts on an encrypted network, with networks, tunnels and wireguard-go in each."""

import os
from pathlib import Path

import msgspec

from agent.network.networks import Attachment, Sandbox
from agent.tunnels import names
from agent.tunnels.io.wireguard_go import WireGuardGo
from covey.model.networks.tables import NetworkTable, PeerRow
from covey.model.networks.tunnels import tunnel_address
from covey.model.objects import Network, Subnet, TunnelKey
from covey.model.specs import NetworkSpec
from tests.support.networks.kernel_view import routes
from tests.support.networks.network_bed import HERE, Bed, Host
from tests.support.networks.network_traffic import Server, ask_tcp, ask_udp
from tests.support.processes import preloaded
from tests.support.runs.leftovers import RUN, prefix
from tests.support.waiting import wait_until

SECRET = Network(
    id="e" * 25,
    spec=NetworkSpec(name="secret", options={"encrypted": ""}),
    vni=5002,
    subnets=(Subnet(cidr="10.7.0.0/24"),),
)
PLAIN = Network(id="p" * 25, spec=NetworkSpec(name="plain"), vni=5003, subnets=(Subnet(cidr="10.7.0.0/24"),))


class TunnelHost(Host):
    """A host with tunnels. If `why` is set, it cannot encrypt, for that reason."""

    def __init__(self, bed: "TunnelBed", number: int) -> None:
        super().__init__(bed, number)
        self.node_id = f"node{number}-{os.getpid()}-{bed.directory.name}"
        self.tunnel_address = tunnel_address(bed.cluster_id, self.node_id)
        self.state = self.netns_dir.parent / "state" / "tunnels.json"
        self.wireguard = bed.wireguard
        self.why = ""

    @property
    def devices(self) -> tuple[str, ...]:
        """The names of this host's tunnel devices."""
        return names.devices(self.node_id)

    def leads_to(self, other: "TunnelHost") -> bool:
        """Whether there is a route to the other host over one of the tunnel devices."""
        return any(
            to == f"{other.tunnel_address}/128" and link in self.devices for to, _, link in routes(self.path)
        )

    def start(self) -> None:
        """Start the host's process."""
        arguments = str(self.netns_dir), self.node_id, self.address, "cluster", self.why, self.wireguard
        self.process = preloaded.start(
            HERE / "tunnel_host.py", arguments, self.log, self.path, {RUN: prefix()}
        )

    def reported(self) -> tuple[TunnelKey, ...]:
        """The public keys that the host would report."""
        return msgspec.json.decode(self.ask("keys"), type=tuple[TunnelKey, ...])


class TunnelBed(Bed):
    """Hosts on one encrypted network (`network`), with tables as managers would build them."""

    cluster_id = "cluster"
    wireguard = WireGuardGo.kind  # which implementation the hosts use, if they have any

    def __init__(self, directory: Path, hosts: int = 2, network: Network = SECRET) -> None:
        super().__init__(directory, 0)
        self.network = network
        self.generation = 0
        self.members = [TunnelHost(self, number) for number in range(1, hosts + 1)]
        self.hosts = list[Host](self.members)

    def sandbox(self, host: Host, name: str, *, published: bool = True) -> Sandbox:
        """A task on the network."""
        place = self.endpoint(self.network, host, name, f"10.7.0.{int(name[1:])}")
        return Sandbox(name, (Attachment(self.network, place),))

    def join(self, host: Host, name: str) -> None:
        """Start a task on the network, with a server."""
        sandbox = self.sandbox(host, name)
        host.sandboxes[name] = sandbox
        self.servers[name] = Server(name, Path(host.ask("attach", sandbox=sandbox)))

    def table(self, network: Network) -> NetworkTable:
        """The table with the peers, and their keys as they report them."""
        table = super().table(network)
        if network is not SECRET:
            return table
        tunnels = {host.node_id: host.tunnel_address for host in self.members}
        rows = [msgspec.structs.replace(row, vtep=tunnels[row.node_id]) for row in table.endpoints]
        peers = [
            PeerRow(host.node_id, host.address, host.tunnel_address, self.known(host), self.generation)
            for host in self.members
            if host.sandboxes
        ]
        return msgspec.structs.replace(table, endpoints=tuple(rows), peers=tuple(peers))

    def known(self, host: TunnelHost) -> tuple[TunnelKey, ...]:
        """The keys that managers know of a host: those it reported last."""
        if host.process is not None:
            self._reported[host.node_id] = host.reported()
        return self._reported.get(host.node_id, ())

    _reported: dict[str, tuple[TunnelKey, ...]]

    def push(self) -> None:
        """Send every host the table twice: with the first it may make a key, which the second tells the others."""
        for _ in range(2):
            table = self.table(self.network)
            for host in self.hosts:
                if host.process is not None:
                    host.call("apply", table=table)

    def build(self) -> None:
        """Create the hosts."""
        self._reported = {}
        super().build()

    def reconcile(self, host: Host) -> None:
        """Do what an agent does when it starts."""
        table = self.table(self.network)
        sandboxes = list(host.sandboxes.values())
        host.call("reconcile", networks=[self.network], tables=[table], sandboxes=sandboxes)

    def close(self) -> None:
        """Remove everything, also what killed hosts have left."""
        for host in self.members:
            host.stop()
        for name in (name for host in self.members for name in host.devices):
            WireGuardGo().remove(name)
        super().close()


def served_by(name: str) -> int:
    """The pid of the wireguard-go of a device."""
    for process in Path("/proc").glob("[0-9]*"):
        try:
            words = (process / "cmdline").read_text().split("\0")
        except OSError:
            continue
        if words[1:3] == ["-f", name]:
            return int(process.name)
    return 0


def meets(bed: TunnelBed) -> None:
    """Tasks reach each other. The first packets through a new tunnel may be lost."""
    wait_until("tasks to reach each other", lambda: _reach_each_other(bed))


def _reach_each_other(bed: TunnelBed) -> bool:
    first, second = bed.members
    try:
        there = ask_tcp(first.task_path("t1"), "10.7.0.2")
        back = ask_udp(second.task_path("t2"), "10.7.0.1")
    except OSError:
        return False
    assert (there, back) == ({("t2", "10.7.0.1"): 1}, {("t1", "10.7.0.2"): 1})
    return True


def wait_for_a_clean_audit(host: TunnelHost) -> None:
    wait_until(
        f"a clean audit of {host.node_id}", lambda: host.ask("audit") == "", details=lambda: host.ask("audit")
    )


def leave(bed: TunnelBed, host: TunnelHost, task: str) -> None:
    bed.remove(host, task)
    host.call("forget", name=bed.network.id)
