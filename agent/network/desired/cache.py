"""A cache of computed results, passed on from one version of `NetworkFacts` to the next. Only speed depends on it."""

from dataclasses import dataclass, field

from covey.model.specs import PortConfig

from ..delta_dict import DeltaDict
from ..firewall import FAMILIES, Chain, Family
from ..state import Netns
from .table_index import TableIndex


@dataclass(frozen=True, slots=True)
class VipChains:
    """The firewall chains behind the virtual addresses that a task can call, in one family.

    `table_indexes` are those they were computed from, by network; `elements` maps each virtual address to its chain.
    """

    table_indexes: dict[str, TableIndex]
    chains: DeltaDict[str, Chain] = field(default_factory=DeltaDict[str, Chain])
    elements: DeltaDict[str, str] = field(default_factory=DeltaDict[str, str])


@dataclass(frozen=True, slots=True)
class PortChains:
    """The firewall chains of published ports, in one family, and the index they were computed from.

    `elements` maps each port (`tcp 8080`) to its chain, and `services` to the services that publish it. `masqueraded` are
    the ports that hide the client's address from the task, by service.
    """

    table_index: TableIndex
    services: DeltaDict[str, tuple[str, ...]] = field(default_factory=DeltaDict[str, tuple[str, ...]])
    chains: DeltaDict[str, Chain] = field(default_factory=DeltaDict[str, Chain])
    elements: DeltaDict[str, str] = field(default_factory=DeltaDict[str, str])
    masqueraded: DeltaDict[str, tuple[PortConfig, ...]] = field(
        default_factory=DeltaDict[str, tuple[PortConfig, ...]]
    )


@dataclass(frozen=True, slots=True)
class ServiceChains:
    """A firewall chain for some services of the ingress network, in one family, and the index they were computed from.

    `elements` maps the address of each of their tasks to the chain.
    """

    table_index: TableIndex
    chains: DeltaDict[str, Chain] = field(default_factory=DeltaDict[str, Chain])
    elements: DeltaDict[str, str] = field(default_factory=DeltaDict[str, str])


@dataclass(slots=True)
class DesiredStateCache:
    """Indexes by network and VXLAN device, each with what it was computed from; chains by task and family; and the VTEPs
    of other nodes.

    `vteps` are the sets that the last union was made from, and the union. `built_tasks` has for each task what its
    namespace was computed from, and the namespace without virtual addresses.
    """

    table_indexes: dict[tuple[str, str], tuple[tuple[object, ...], TableIndex]] = field(
        default_factory=dict[tuple[str, str], tuple[tuple[object, ...], TableIndex]]
    )
    vip_chains: dict[tuple[str, Family], VipChains] = field(
        default_factory=dict[tuple[str, Family], VipChains]
    )
    built_tasks: dict[str, tuple[tuple[object, ...], Netns]] = field(
        default_factory=dict[str, tuple[tuple[object, ...], Netns]]
    )
    port_chains: dict[Family, PortChains] = field(default_factory=dict[Family, PortChains])
    service_chains: dict[tuple[str, Family], ServiceChains] = field(
        default_factory=dict[tuple[str, Family], ServiceChains]
    )
    vteps: tuple[list[frozenset[str]], frozenset[str]] = field(
        default_factory=lambda: (list[frozenset[str]](), frozenset[str]())
    )

    def forget_task(self, task_id: str) -> None:
        """Drop what was computed for a task."""
        self.built_tasks.pop(task_id, None)
        for family in FAMILIES:
            self.vip_chains.pop((task_id, family), None)

    def forget_network(self, network_id: str) -> None:
        """Drop what was computed for a network."""
        for key in [each for each in self.table_indexes if each[0] == network_id]:
            del self.table_indexes[key]
