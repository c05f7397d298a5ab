"""Fixed addresses: a spec names the address of its task on a network. Pure.

Each task of such a spec has an endpoint with that address, but only one of them *holds* it. The others are on *standby*:
they are in no table, and their interfaces lack the address. So a task is prepared while the one before it still runs.

Without an endpoint until the old task has ended, the container could not be created before, and a wrong command would
stop the service. A fixed virtual address would exist only inside other tasks, where a LAN cannot reach it. Nothing
fences a silent node, so a short data wait can put an address on a LAN twice.
"""

from collections.abc import Iterator
from contextlib import suppress

from msgspec.structs import replace

from covey.model.specs import NetworkAttachmentSpec, NetworkSpec, ServiceSpec

from .addressing import number_of

AddressKey = tuple[str, int]
"""The id of a network, and the number of an endpoint there."""

KEPT_FREE_LABEL = "covey.fixed-addresses"
"""On a stack's network: the addresses that its files fix, also for services that do not exist yet."""


def kept_free(network: NetworkSpec) -> Iterator[int]:
    """Yield the numbers of the addresses in that label."""
    for word in network.labels.get(KEPT_FREE_LABEL, "").split():
        with suppress(ValueError):  # anybody can write a label
            yield number_of(word)


def fixed_address(attachment: NetworkAttachmentSpec) -> str:
    """Return the address that decides the number of the endpoint; empty if the managers choose one."""
    return attachment.ipv4_address or attachment.ipv6_address


def fixed_numbers(spec: ServiceSpec) -> dict[str, int]:
    """Return the numbers of a valid spec's fixed addresses, by network."""
    return {
        each.target: number_of(address) for each in spec.task.networks if (address := fixed_address(each))
    }


def without_address(attachment: NetworkAttachmentSpec) -> NetworkAttachmentSpec:
    """Return an attachment whose address the managers choose."""
    return replace(attachment, ipv4_address="", ipv6_address="")
