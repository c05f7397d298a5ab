"""The addresses of the endpoints that lately left a network's table. Pure.

Nobody answers at such an address, so a proxy that still sends to it would wait for its own timeout. Tasks refuse these
connections themselves (`task.vip_table`).

It is not enough that no row has an address: a row may be on its way, and a container may have added an address of its
own. So this is the one thing that depends on earlier tables. An agent that starts knows of none.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from covey import limits
from covey.model.networks.tables import EndpointRow

from ..delta_dict import changed_keys
from ..firewall import FAMILIES, Family, family_of


@dataclass(frozen=True, slots=True)
class GoneAddresses:
    """The `endpoints` of the last table, and the addresses as elements of a firewall set, the oldest first."""

    endpoints: Mapping[str, EndpointRow] = field(default_factory=dict[str, EndpointRow])
    elements: Mapping[Family, Mapping[str, str]] = field(
        default_factory=lambda: {each: {} for each in FAMILIES}
    )

    def after(self, endpoints: Mapping[str, EndpointRow]) -> "GoneAddresses":
        """What is gone once the table has these endpoints. An address that is given out again no longer is."""
        if endpoints is self.endpoints:
            return self
        changed = sorted(changed_keys(self.endpoints, endpoints))
        left = [each for id in changed if id in self.endpoints for each in self.endpoints[id].addresses]
        taken = {each for id in changed if id in endpoints for each in endpoints[id].addresses}
        elements = {}
        for family, known in self.elements.items():
            gone = (*known, *(each for each in left if family_of(each) is family))
            kept = [each for each in gone if each not in taken][-limits.gone_addresses_max :]
            elements[family] = dict.fromkeys(kept, "")
        return GoneAddresses(endpoints, elements)
