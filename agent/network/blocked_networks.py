"""Networks that this host refuses for now. Pure: the time comes in.

A VNI may be taken by another program's VXLAN device (Docker's, say). The network cannot be built then, but the others
can: it is blocked with its tasks, and retried periodically.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from covey.model.objects import Network

from .networks import NetworkFault, Sandbox

BLOCKED_NETWORK_RETRY_MS = 5_000  # trying a VNI that is in use delays the other networks for a second


@dataclass(slots=True)
class BlockedNetworks:
    """By network id: why each is blocked, and from when on it may be tried again."""

    reasons: dict[str, str] = field(default_factory=dict[str, str])
    retry_at_ms: dict[str, int] = field(default_factory=dict[str, int])

    def add(self, network_id: str, reason: str, now_ms: int) -> None:
        """Block a network."""
        self.reasons[network_id] = reason
        self.retry_at_ms[network_id] = now_ms + BLOCKED_NETWORK_RETRY_MS

    def forget(self, network_id: str) -> None:
        """Unblock a network: it is gone, or is to be tried again."""
        self.reasons.pop(network_id, None)
        self.retry_at_ms.pop(network_id, None)

    def retry(self, network_ids: Iterable[str], now_ms: int) -> bool:
        """Unblock those of these networks that are blocked; tell whether there was any.

        Raises `NetworkFault` with the reason if one was tried a moment ago: an attempt delays all other changes.
        """
        blocked = [each for each in network_ids if each in self.reasons]
        for each in blocked:
            if now_ms < self.retry_at_ms[each]:
                self.check([each])
        for each in blocked:
            self.forget(each)
        return bool(blocked)

    def check(self, network_ids: Iterable[str]) -> None:
        """Raise `NetworkFault` with the reason if one of these networks is blocked."""
        for each in network_ids:
            if each in self.reasons:
                raise NetworkFault(self.reasons[each])

    def blocked_tasks(self, sandboxes: Mapping[str, Sandbox]) -> set[str]:
        """The tasks on blocked networks. Their namespaces are left alone: containers may be in them."""
        if not self.reasons:
            return set()
        return {
            task_id
            for task_id, sandbox in sandboxes.items()
            if any(each.network.id in self.reasons for each in sandbox.attachments)
        }

    def find_by_vni(self, vni: int, networks: Iterable[Network]) -> str:
        """The id of the network with this VNI that is not blocked yet, "" if there is none."""
        with_vni = (each.id for each in networks if vni and each.vni == vni)
        return next((each for each in with_vni if each not in self.reasons), "")
