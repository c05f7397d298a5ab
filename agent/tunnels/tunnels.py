"""The interface to a node's tunnels. `NodeTunnels` implements it."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Protocol

from agent.audit_result import AuditResult
from covey.model.networks.tables import PeerRow
from covey.model.objects import ClusterVersion, NetworkRepair, TunnelKey

NO_TABLE = ClusterVersion()


@dataclass(frozen=True, slots=True)
class EncryptedNetwork:
    """An encrypted network with a task here: its VNI, the version of its table (none yet: zero), its peers."""

    network_id: str
    vni: int
    version: ClusterVersion = NO_TABLE
    peers: tuple[PeerRow, ...] = ()


class Tunnels(Protocol):
    """The tunnels of this node. Every method is idempotent; calls are carried out one after another.

    Errors: `FailedPrecondition` if this node cannot encrypt, `TunnelFault` (a `CoveyError`) if the host refuses a step.
    Whatever happens, nothing of an encrypted network leaves in plaintext.
    """

    @property
    def address(self) -> str:
        """This node's tunnel address, "" if it cannot encrypt."""
        ...

    async def use(self, network: EncryptedNetwork) -> None:
        """Build the tunnels to a network's peers."""
        ...

    async def drop(self, network_id: str) -> None:
        """Forget a network, if it is known. With the last one, all tunnels and keys are removed."""
        ...

    async def reconcile(self, networks: Iterable[EncryptedNetwork]) -> None:
        """Build exactly the tunnels for these networks, and remove all others of ours."""
        ...

    async def keys(self, told: tuple[TunnelKey, ...] | None = None) -> tuple[TunnelKey, ...]:
        """Return the public keys, the newest last; with `told`, wait until they differ from those."""
        ...

    def last_repair(self) -> NetworkRepair:
        """The latest repair of a tunnel's device, address or route that had disappeared."""
        ...

    def remarks(self) -> tuple[str, ...]:
        """Warnings for people: what keeps tunnels from working here."""
        ...

    async def audit(self, *, repair: bool = False) -> AuditResult:
        """Compare what is there with what should be; with `repair`, repair it first."""
        ...

    async def close(self) -> None:
        """Release threads and sockets. The tunnels stay and go on working."""
        ...
