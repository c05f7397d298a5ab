"""WireGuard in the kernel: links of the kind `wireguard`.

`kernel_messages` is imported when there is a device: its pyroute2 takes 8 MB, and most nodes have no encrypted network.
"""

from collections.abc import Iterable

from ..plan import RemovePeer, SetPeer
from . import links
from .wireguard import DeviceConfig


class KernelWireGuard:
    """The kernel's devices in the namespace of the calling thread, on which no event loop may run."""

    kind = "kernel"

    def create(self, name: str) -> None:
        """See `WireGuard.create`."""
        links.remove(name)
        links.create_wireguard(name)

    def remove(self, name: str) -> None:
        """See `WireGuard.remove`."""
        links.remove(name)

    def read(self, name: str) -> DeviceConfig | None:
        """See `WireGuard.read`."""
        from . import kernel_messages

        return kernel_messages.read(name)

    def set_key(self, name: str, private_key: bytes, port: int) -> None:
        """See `WireGuard.set_key`."""
        from . import kernel_messages

        kernel_messages.set_key(name, private_key, port)

    def set_peers(self, name: str, steps: Iterable[SetPeer | RemovePeer]) -> None:
        """See `WireGuard.set_peers`."""
        from . import kernel_messages

        kernel_messages.set_peers(name, steps)

    def maintain(self, name: str) -> None:
        """See `WireGuard.maintain`: the kernel needs nothing."""

    def close(self) -> None:
        """See `WireGuard.close`: nothing stays open."""
