"""Firewall chains by service, to which the addresses of its tasks on the ingress network lead. Pure.

All tasks count, whatever their state: one that drains or lingers still has its connections.
"""

from collections.abc import Callable
from dataclasses import dataclass

from covey.model.networks.tables import NetworkTable, ServiceRow

from ..delta_dict import changed_keys
from ..firewall import Chain, Family, NftRule, VerdictMap, family_of
from .cache import ServiceChains
from .facts import NetworkFacts
from .table_index import TableIndex


@dataclass(frozen=True, slots=True)
class TablePart:
    """Chains and maps that a file adds to the table of another.

    `forwarded` are rules for its one chain on the hook `forward`: each further one would slow down all packets.
    """

    forwarded: tuple[NftRule, ...] = ()
    chains: tuple[Chain, ...] = ()
    maps: tuple[VerdictMap, ...] = ()


def service_chains(
    facts: NetworkFacts,
    index: TableIndex,
    family: Family,
    prefix: str,
    rules_of: Callable[[ServiceRow], tuple[NftRule, ...]],
) -> ServiceChains:
    """The chains of the services that have rules, by names that begin with `prefix`.

    What did not change is copied from the last time, so the rules may depend on nothing but the row and the family.
    """
    known = facts.cache.service_chains.get((prefix, family)) or ServiceChains(TableIndex(NetworkTable()))
    before = known.table_index
    changed = {
        f"{prefix}-{id}": index.services.get(id) for id in changed_keys(before.services, index.services)
    }
    rules = {name: rules_of(row) for name, row in changed.items() if row is not None}
    chains = known.chains.with_changes(
        {name: Chain(name, each) for name, each in rules.items() if each}, changed
    )

    addresses = set(changed_keys(before.service_at, index.service_at))
    if any((name in chains) != (name in known.chains) for name in changed):
        addresses.update(index.service_at)
    leading = {
        each: name
        for each in (addresses if chains else ())
        if family_of(each) is family and (name := f"{prefix}-{index.service_at.get(each)}") in chains
    }
    elements = known.elements.with_changes(leading, addresses)
    found = facts.cache.service_chains[prefix, family] = ServiceChains(index, chains, elements)
    return found
