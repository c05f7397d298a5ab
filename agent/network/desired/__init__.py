"""The desired state: what each network namespace of this node should hold, computed from what managers say. Pure.

`NetworkFacts` (`facts`) has the inputs. Each kind of namespace is computed by one file:

- `overlay`: `net-<network id>`, one for each overlay network with a task here.
- `task`: `<task id>`, one for each task, with the firewall table `covey_vip`. `macvlan` has its interfaces on a LAN, and
  `return_path` adds the tables `covey_return` and `covey_egress`.
- `node`: the node's own, with the table `covey_gateway`. `mesh` has `covey_mesh`, `underlay` has `covey_underlay`, and
  `invalid_segments` has `covey_invalid`. `blocked_subnets` has `covey_blocked`, and `transit` has `covey_transit`.

Who may connect is in the node's tables too: `closed_ingress` keeps tasks apart, and `allow_lists` limits published ports.
Both have a chain for each service (`service_chains`), and rely on `bridge_filter`, which has `covey_bridges`.

`forwarding_rules` has the firewall rules that these files share. `table_index` is an index of a network's table, kept up
to date row by row; `cache` holds it and what else was computed already. `addressing` says who has which addresses.
`gateway` assigns the addresses on the gateway bridge: the one thing that is decided here and not by managers, since no
other node ever sees them. `gone_addresses` remembers the addresses of endpoints that have left.
"""

from ..state import NODE, Netns
from . import node, overlay, task
from .facts import NetworkFacts

__all__ = ["NetworkFacts", "desired_namespaces", "desired_netns", "netns_names"]


def netns_names(facts: NetworkFacts) -> set[str]:
    """The names of the namespaces that should exist, with the node's own."""
    return {NODE, *facts.sandboxes, *overlay.overlay_netns_names(facts)}


def desired_netns(facts: NetworkFacts, name: str) -> Netns:
    """What the namespace `name`, one of `netns_names(facts)`, should hold."""
    if name == NODE:
        return node.desired(facts)
    if name in facts.sandboxes:
        return task.desired(facts, facts.sandboxes[name])
    return overlay.desired(facts, name)


def desired_namespaces(facts: NetworkFacts) -> dict[str, Netns]:
    """What every namespace should hold, by name."""
    return {name: desired_netns(facts, name) for name in sorted(netns_names(facts))}
