"""Checks fixed addresses, as far as that needs no network."""

from ipaddress import ip_address

from covey.model.networks.fixed_addresses import fixed_address
from covey.model.services.jobs import extent
from covey.model.specs import ServiceSpec
from covey.model.states import UpdateOrder

from .errors import invalid, is_address

_EXAMPLES = {4: "10.0.0.7", 6: "fd00::7"}


def check_fixed_addresses(spec: ServiceSpec) -> None:
    """Refuse texts that are no addresses, and services that would need an address twice."""
    for each in spec.task.networks:
        for field, text, version in (("ip", each.ipv4_address, 4), ("ip6", each.ipv6_address, 6)):
            if fault := text and address_fault(text, version):
                raise invalid(field, text, fault)
        if fault := fixed_address(each) and overlap_fault(spec):
            raise invalid("ip" if each.ipv4_address else "ip6", fixed_address(each), fault)


def address_fault(text: str, version: int) -> str:
    """Say why a text is no address of this IP version; empty if it is one."""
    if is_address(text) and "%" not in text and ip_address(text).version == version:
        return ""
    return f"is not an IPv{version} address; write it like {_EXAMPLES[version]}"


def overlap_fault(spec: ServiceSpec) -> str:
    """Say why several tasks of a service may run at once, which a fixed address forbids; empty if they never do."""
    mode = spec.mode
    at_once = extent(mode)[1] if mode.kind.job else mode.replicas
    causes = (
        (mode.kind.everywhere, "runs on every node; use one replica"),
        (spec.autoscale is not None, "autoscales; turn autoscaling off"),
        (at_once > 1, f"has {at_once} replicas; use one"),
        (spec.canary is not None, "starts canaries beside it; turn them off"),
        (spec.update.order is UpdateOrder.START_FIRST, "has the update order start-first; use stop-first"),
        (
            spec.rollback.order is UpdateOrder.START_FIRST,
            "has the rollback order start-first; use stop-first",
        ),
    )
    cause = next((text for applies, text in causes if applies), "")
    return cause and f"is a fixed address for one task, but the service {cause}, or remove the address"
