"""The keys `ipv4_address`, `ipv6_address` and `gw_priority`.

Release 0.4.0 took any value of them. So one that cannot be honoured has no effect, and a warning says why.
Managers do the same with what only they can know (`manager.control.stacks.fixed_addresses`).
"""

from collections.abc import Iterable, Mapping
from functools import partial
from ipaddress import ip_address

from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument
from covey.model.fixed_addresses import KEPT_FREE_LABEL, without_address
from covey.model.specs import NetworkSpec, ServiceSpec
from covey.parse.addresses import gateway_priority
from covey.validation.fixed_addresses import address_fault, overlap_fault

from .items import Reader, StackItem, number
from .problems import Problems
from .stack import ComposeService

_NO_EFFECT = "this has no effect, so the cluster chooses the address"


def _address(version: int, item: StackItem) -> str:
    text = item.node.value if isinstance(item.node.value, str) else item.node.source
    if fault := address_fault(text, version):
        item.warn(f"{_NO_EFFECT}: {text!r} {fault}")
        return ""
    return str(ip_address(text))


def _priority(item: StackItem) -> int:
    try:
        return gateway_priority(str(number(item)))
    except InvalidArgument as error:
        item.warn(f"this has no effect, so the priority is 0: {error}")
        return 0


ADDRESS_KEYS: Mapping[str, Reader] = {
    "ipv4_address": partial(_address, 4),
    "ipv6_address": partial(_address, 6),
    "gw_priority": _priority,
}


def without_shared_addresses(
    spec: ServiceSpec, service: ComposeService, key: str, problems: Problems
) -> ServiceSpec:
    """Return a spec without its fixed addresses if several of its tasks would need them at once."""
    if not (fault := overlap_fault(spec)):
        return spec
    for name, network in service.networks.items():
        for field, text in (("ipv4_address", network.ipv4_address), ("ipv6_address", network.ipv6_address)):
            if text:
                at = ("services", key, "networks", name, field)
                problems.warn(problems.place_of(at), at, f"{_NO_EFFECT}: {text!r} {fault}")
    return replace(spec, task=replace(spec.task, networks=tuple(map(without_address, spec.task.networks))))


def keeping_free(network: NetworkSpec, key: str, services: Iterable[ComposeService]) -> NetworkSpec:
    """Return a network that keeps the fixed addresses of these services free, whichever of them is deployed first."""
    wanted = (each.networks[key] for each in services if key in each.networks)
    text = " ".join(sorted({each.ipv4_address or each.ipv6_address for each in wanted} - {""}))
    if not 0 < len(text) <= limits.label_length_bytes_max - len(KEPT_FREE_LABEL):
        return network
    return replace(network, labels={**network.labels, KEPT_FREE_LABEL: text})
