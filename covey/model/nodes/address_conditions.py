"""The conditions of a node whose host has lost one of its addresses. Its agent reports them, and `covey info` too."""

from collections.abc import Callable

from covey.model.nodes.conditions import ADDRESS_GONE, EFFECT_RANK_LAST, EFFECT_UNREACHABLE
from covey.model.nodes.node_config import NodeConfig
from covey.model.objects import NodeCondition
from covey.model.states import NodeRole


def address_conditions(config: NodeConfig, has_address: Callable[[str], bool]) -> tuple[NodeCondition, ...]:
    """Return one condition with all addresses that are gone, and the command that replaces them; none if none is."""
    advertise, data, listen = config.advertise_address, config.source_address, config.listen_address
    flags = {data: "--data-path-addr"}
    if config.role is NodeRole.MANAGER and not config.listens_on_all:
        flags[listen] = "--listen-addr ADDRESS --data-path-addr" if listen == data else "--listen-addr"
    if config.advertise_is_local or advertise == data:
        flags[advertise] = "--advertise-addr"  # those that are equal to it change with it
    gone = [address for address in flags if address and not has_address(address)]
    if not gone:
        return ()
    command = " ".join(f"{flags[address]} ADDRESS" for address in gone)
    harm = ", so other nodes cannot reach its tasks" if data in gone else ""
    return (
        NodeCondition(
            ADDRESS_GONE,
            f"the host does not have the node's address {' and '.join(gone)}{harm}",
            f"restore that address, or run on the host: covey node set-address {command}",
            effect=EFFECT_UNREACHABLE if data in gone else EFFECT_RANK_LAST,
        ),
    )
