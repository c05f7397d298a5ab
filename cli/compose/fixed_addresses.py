"""The keys `ipv4_address`, `ipv6_address` and `gw_priority`."""

from collections.abc import Iterable, Mapping
from functools import partial
from ipaddress import ip_address

from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument
from covey.model.networks.fixed_addresses import KEPT_FREE_LABEL
from covey.model.specs import NetworkSpec
from covey.parse.addresses import gateway_priority
from covey.validation.fixed_addresses import address_fault

from .items import Reader, StackItem, number
from .stack import ComposeService


def _address(version: int, item: StackItem) -> str:
    text = item.node.value if isinstance(item.node.value, str) else item.node.source
    if item.node.value == "":
        return ""
    if fault := address_fault(text, version):
        item.refuse(f"{text!r} {fault}")
        return ""
    return str(ip_address(text))


def _priority(item: StackItem) -> int:
    try:
        return gateway_priority(str(number(item)))
    except InvalidArgument as error:
        item.refuse(str(error))
        return 0


ADDRESS_KEYS: Mapping[str, Reader] = {
    "ipv4_address": partial(_address, 4),
    "ipv6_address": partial(_address, 6),
    "gw_priority": _priority,
}


def keeping_free(network: NetworkSpec, key: str, services: Iterable[ComposeService]) -> NetworkSpec:
    """Return a network that keeps the fixed addresses of these services free, whichever of them is deployed first."""
    wanted = (each.networks[key] for each in services if key in each.networks)
    text = " ".join(sorted({each.ipv4_address or each.ipv6_address for each in wanted} - {""}))
    if not 0 < len(text) <= limits.label_length_bytes_max - len(KEPT_FREE_LABEL):
        return network
    return replace(network, labels={**network.labels, KEPT_FREE_LABEL: text})
