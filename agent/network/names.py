"""The names of our links, firewall tables and namespaces, by which they are recognised.

In the node's own namespace, which belongs to the host, our links and tables begin with `covey_`, and nothing else there
is ours. In the namespaces that we created, everything is ours, except for tables of other parts of the agent in a task's
namespace (`covey_dns`), and what a container manages itself (`self_managed`).
A link's name has at most 15 bytes, so the name of a task's link contains a hash of the task's
and network's ids.
"""

from functools import lru_cache
from hashlib import blake2b

from .firewall import Family
from .state import NODE

LINK_NAME_BYTES_MAX = 15

GATEWAY_BRIDGE = "covey_gw0"
INGRESS_BRIDGE = "covey_in0"
INGRESS_VXLAN = "covey_vx0"
OVERLAY_BRIDGE = "br0"
OVERLAY_VXLAN = "vx0"

VIP_TABLE = "covey_vip"
MESH_TABLE = "covey_mesh"
GATEWAY_TABLE = "covey_gateway"
RETURN_TABLE = "covey_return"
HOST_RETURN_TABLE = "covey_host_return"
EGRESS_TABLE = "covey_egress"
UNDERLAY_TABLE = "covey_underlay"
INVALID_TABLE = "covey_invalid"
CLOSED_TABLE = "covey_closed"
BLOCKED_TABLE = "covey_blocked"
TRANSIT_TABLE = "covey_transit"
TABLES = frozenset(
    {
        VIP_TABLE,
        MESH_TABLE,
        GATEWAY_TABLE,
        RETURN_TABLE,
        HOST_RETURN_TABLE,
        UNDERLAY_TABLE,
        INVALID_TABLE,
        CLOSED_TABLE,
        BLOCKED_TABLE,
        TRANSIT_TABLE,
    }
)
"""Tables of IPv4. IPv6 has the same, each with a `6` behind its name."""
TABLES_IPV6 = frozenset(f"{name}6" for name in TABLES)
TUNNELS_TABLE = "covey_tunnels"
"""The guard of `agent.tunnels`, in the node's own namespace: nothing in this package changes it."""
BRIDGE_TABLE = "covey_bridges"
"""The table of the family `bridge`, in the node's own namespace."""

LINK_TABLES = frozenset({EGRESS_TABLE})
"""Tables of the family `netdev`, which sees the frames of one link: they disappear with the link."""

NODE_PREFIX = "covey_"
_OVERLAY_PREFIX = "net-"
_BASE32 = "abcdefghijklmnopqrstuvwxyz234567"


def table_name(name: str, family: Family) -> str:
    """The name in `family` of the table that has this name in IPv4: no two tables have the same name."""
    return f"{name}6" if family is Family.IPV6 else name


def table_family(table_name: str) -> Family:
    """The family of the table with this name."""
    if table_name in LINK_TABLES:
        return Family.LINK
    if table_name == BRIDGE_TABLE:
        return Family.BRIDGE
    if table_name == TUNNELS_TABLE:
        return Family.INET
    return Family.IPV6 if table_name.endswith("6") else Family.IPV4


def overlay_netns(network_id: str) -> str:
    """The namespace with this node's part of an overlay network."""
    return _OVERLAY_PREFIX + network_id


def is_task_netns(sandbox_name: str) -> bool:
    """Tell whether a namespace of ours is a task's."""
    return sandbox_name != NODE and not sandbox_name.startswith(_OVERLAY_PREFIX)


def network_of_netns(sandbox_name: str) -> str:
    """The network id in the name of an overlay network's namespace."""
    return sandbox_name.removeprefix(_OVERLAY_PREFIX)


def gateway_port(task_id: str) -> str:
    """The port of the gateway bridge to a task."""
    return NODE_PREFIX + "g" + _short(task_id)


def ingress_port(task_id: str) -> str:
    """The port of the ingress bridge to a task."""
    return NODE_PREFIX + "i" + _short(task_id)


def overlay_port(task_id: str, network_id: str) -> str:
    """The port of an overlay network's bridge to a task."""
    return "v" + _short(f"{task_id} {network_id}")


def link_is_ours(namespace: str, link: str) -> bool:
    """Tell whether a link in this namespace is ours to change or remove."""
    return namespace != NODE or link.startswith(NODE_PREFIX)


def table_is_ours(table: str) -> bool:
    """Tell whether a firewall table in the node's own namespace is ours."""
    return table.startswith(NODE_PREFIX)


@lru_cache(maxsize=65_536)
def _short(text: str) -> str:
    """A hash of 8 characters, 40 bits: with 1,000 tasks on a node, one node in two million has a collision."""
    number = int.from_bytes(blake2b(text.encode(), digest_size=5).digest(), "big")
    return "".join(_BASE32[(number >> (5 * place)) & 31] for place in range(8))
