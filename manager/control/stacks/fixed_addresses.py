"""Leaves out the fixed addresses of a stack that the cluster cannot give, with warnings.

Release 0.4.0 ignored these keys, so its files must still deploy. But a service that has a fixed address on a network
is past that: it does not lose it by a mistyped one, which is refused as a flag is.
"""

from collections.abc import Mapping

from msgspec.structs import replace

from covey.errors import FailedPrecondition, InvalidArgument
from covey.model.fixed_addresses import (
    fixed_address,
    fixed_numbers,
    not_upgraded_text,
    with_plain_networks,
    without_address,
)
from covey.model.specs import NetworkAttachmentSpec, ServiceSpec
from manager.allocator.address_claims import check_in_network, claim_addresses, older_nodes
from manager.store.draft import Draft
from manager.store.lookup import find_network


def with_possible_addresses(
    draft: Draft, spec: ServiceSpec, before: ServiceSpec | None, unwritten: Mapping[str, ServiceSpec]
) -> tuple[ServiceSpec, list[str]]:
    """Return the spec to deploy, and warnings. `unwritten` has what the deploy will make of further services."""
    if older := older_nodes(draft, spec, before):
        return with_plain_networks(spec), [not_upgraded_text(spec.name, older)]
    warnings = list[str]()

    def possible(wanted: NetworkAttachmentSpec) -> NetworkAttachmentSpec:
        if not fixed_address(wanted):
            return wanted
        network = find_network(draft, wanted.target, in_spec=True)
        giving_up = {
            name
            for name, other in unwritten.items()
            if fixed_address(wanted) not in map(fixed_address, other.task.networks)
        }
        try:
            check_in_network(draft, wanted, network)
            claim_addresses(
                draft, replace(spec, task=replace(spec.task, networks=(wanted,))), before, giving_up
            )
        except (InvalidArgument, FailedPrecondition) as error:
            field = error.field if isinstance(error, InvalidArgument) else ""
            rest = replace(wanted, ipv6_address="") if field == "ip6" else without_address(wanted)
            if not fixed_address(rest) and before is not None and network.id in fixed_numbers(before):
                raise
            key = "ipv4_address" if rest.ipv4_address != wanted.ipv4_address else "ipv6_address"
            warnings.append(
                f"service {spec.name}: {key} has no effect, so the cluster chooses the address ({error})"
            )
            return possible(rest)
        return wanted

    return replace(spec, task=replace(spec.task, networks=tuple(map(possible, spec.task.networks)))), warnings
