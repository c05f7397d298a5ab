"""The interface to a node's networks: what the agent asks for, and nothing of how it is done.

`NetlinkNetworks` implements it with namespaces of the kernel.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address
from typing import NamedTuple, Protocol

from agent.audit_result import AuditResult
from covey.errors import CoveyError
from covey.io.netns import PinnedProcess
from covey.model.networks.predefined import BRIDGE
from covey.model.networks.tables import NetworkTable
from covey.model.objects import Endpoint, Network, NetworkRepair, Subnet
from covey.model.specs import PortConfig

NO_PROCESSES: Mapping[str, PinnedProcess] = {}


class Listener(NamedTuple):
    """A TCP socket that accepts connections."""

    address: IPv4Address | IPv6Address
    port: int


class NetworkFault(CoveyError):
    """The host refused a step: the message names the step, the namespace, and the kernel's reason.

    `vni` is the network's if its VXLAN device could not be created, else 0.
    """

    def __init__(self, message: str, vni: int = 0) -> None:
        super().__init__(message)
        self.vni = vni


@dataclass(frozen=True, slots=True)
class Attachment:
    """A network that a task is on, and the task's endpoint there.

    While the endpoint is on standby, the interface has no address, and on a LAN it is down.
    `gw_priority` is relative to `bridge`.
    """

    network: Network
    endpoint: Endpoint
    gw_priority: int = 0


@dataclass(frozen=True, slots=True)
class Sandbox:
    """All networking of one task: its attachments, in the order of its spec.

    The ingress attachment may be anywhere among them: its interface is always created after the others.
    `host_ports` are the ports published in host mode: only this node forwards them to this task.
    Only clients in the subnets `allow_from` reach them; with none, everybody does.
    With `loopback_only` it has only a loopback interface. One that is `on_bridge` reaches the outside even if all
    its networks are internal.

    `places` is for tasks whose networks change while they run: the id of the network of each interface by its number,
    `bridge` for the gateway, and "" for a number that is free.

    It is `self_managed` once a container that can change it has been started in it (`agent.network.self_managed`).
    While it is `closed`, it accepts connections only from loopback.
    With `user_namespace`, its network namespace is owned by a new one of those, in which its container runs.
    """

    task_id: str
    attachments: tuple[Attachment, ...] = ()
    host_ports: tuple[PortConfig, ...] = ()
    loopback_only: bool = False
    allow_from: tuple[str, ...] = ()
    on_bridge: bool = False
    places: tuple[str, ...] = ()

    self_managed: bool = False
    closed: bool = False
    user_namespace: bool = False

    def place_of(self, network_id: str) -> int:
        """The number of its interface to a network."""
        return (self.places or self.places_after(())).index(network_id)

    def places_after(self, before: tuple[str, ...]) -> tuple[str, ...]:
        """Number the interfaces so that those stay as they are which it had `before`."""
        ordered = sorted(self.attachments, key=lambda each: each.network.spec.ingress)
        wanted = [*(each.network.id for each in ordered), BRIDGE]
        new = (each for each in wanted if each not in before)
        return (*[each if each in wanted else "" if each else next(new, "") for each in before], *new)


class Networks(Protocol):
    """The networks of this node. Every method is idempotent; calls are carried out one after another.

    Errors: subclasses of `Refused` for what the caller must change (an endpoint without an address), `NetworkFault` if
    the host refuses (a missing kernel feature, a taken VNI). After an error the change is not in effect.
    """

    async def learn(self, network: Network) -> None:
        """Apply a new or changed network. The ingress network is built from this and its table."""
        ...

    async def attach(self, sandbox: Sandbox) -> str:
        """Build the task's network namespace and return its path, for the runtime."""
        ...

    async def detach(self, task_id: str) -> None:
        """Remove the task's namespace, and everything that led to it."""
        ...

    async def close_ports(self, task_id: str) -> None:
        """Stop forwarding new connections to the task's host-mode ports; open connections go on.

        No error if it has none, or is not here.
        """
        ...

    async def limit_ports(self, task_id: str, allow_from: tuple[str, ...], *, closed: bool = False) -> None:
        """Set the task's `allow_from` and `closed`, also for open connections. No error if it is not here."""
        ...

    async def leave_alone(self, task_id: str) -> None:
        """Make the task's namespace `self_managed`. No error if it is not here."""
        ...

    async def listeners(self, pid: int) -> tuple[Listener, ...]:
        """The listening sockets in the network namespace of process `pid`; none if the process has ended."""
        ...

    async def wait_drained(self, pid: int) -> None:
        """Return once no inbound TCP connection is left in the network namespace of process `pid`.

        This may take forever, so the caller sets a timeout. It returns at once if the process has ended. Other calls do
        not wait for this one.
        """
        ...

    async def apply(self, table: NetworkTable) -> None:
        """Apply a network's newest table: forwarding entries, virtual addresses, published ports."""
        ...

    async def forget(self, network_id: str) -> None:
        """Forget the network and its table. Tasks still on it keep their addresses, but reach no other node."""
        ...

    async def reconcile(
        self,
        networks: Iterable[Network],
        tables: Iterable[NetworkTable],
        sandboxes: Iterable[Sandbox],
        processes: Mapping[str, PinnedProcess] = NO_PROCESSES,
    ) -> frozenset[str]:
        """Build exactly these networks: keep what is right, create what is missing, remove the rest of ours.

        Returns the ids of the networks that do not work:

        * The host refuses the network, since its VNI is taken. It is blocked, with the tasks on it, and the others are
          built. `learn`, `attach` and `apply` for it try again. The tasks' namespaces stay, since containers may be in
          them.
        * The kernel refuses its table. The network has no table for now.

        `processes` are the first processes of tasks' containers. By them a namespace is found that has lost its name.
        """
        ...

    def last_repair(self) -> NetworkRepair:
        """The latest repair of what another program had removed or changed in the host's namespace."""
        ...

    def remarks(self) -> tuple[str, ...]:
        """Warnings for people: what on this host keeps networks from working, as far as is known now."""
        ...

    def gateway_addresses(self, task_id: str) -> tuple[str, ...]:
        """The task's addresses on the gateway bridge, where the node's published ports lead; none if it is not on it."""
        ...

    def gateway_subnets(self) -> tuple[Subnet, ...]:
        """The subnets of the gateway bridge, each with the node's address; none while no task is on it."""
        ...

    def interfaces(self) -> tuple[str, ...]:
        """The host's interfaces that macvlan networks can use, as far as is known now."""
        ...

    async def audit(
        self, *, repair: bool = False, processes: Mapping[str, PinnedProcess] = NO_PROCESSES
    ) -> AuditResult:
        """Compare everything that is there with what should be; with `repair`, repair it first.

        `processes` are as in `reconcile`.
        """
        ...

    async def close(self) -> None:
        """Close sockets and threads. Namespaces and traffic stay as they are."""
        ...
