"""Conditions: what is wrong with nodes, as their agents report it. Whatever shows them reads them with `in_effect`.

A new kind of trouble needs a name here, a source for `agent/condition_reporter.py`, and a row in
docs/how-to/answer-alerts.md. The source reports `NodeCondition(KIND, cause, remedy, effect=EFFECT_...)`. Kinds are
strings and carry their effect, so that managers and commands treat those of newer agents rightly as well.

| Effect | For a node | New tasks | Its running tasks |
|---|---|---|---|
| none | whose tasks are not concerned, or with a broken path | as usual | stay |
| `EFFECT_RANK_LAST` | on which tasks work, or that may not be at fault | only if no other node fits | stay |
| `EFFECT_EXCLUDE` | on which a new task cannot work | none | stay |
| `EFFECT_UNREACHABLE` | whose running tasks get no requests either | none | are replaced, unless they have data there |

An effect of a newer agent counts as `EFFECT_RANK_LAST`. A condition with a peer has no effect.

A table of kinds and effects in the manager would be wrong for each kind that a newer agent adds. A full disk is found
by writing to it: free space does not show quotas or I/O errors, and a threshold would stop a cluster that works with 3
% free.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from msgspec.structs import astuple, replace

from covey import limits
from covey.model.names import node_name
from covey.model.objects import AuditSummary, Node, NodeCondition, NodeDescription, NodeTrust
from covey.model.states import Availability, NodeState

DISK_FULL = "disk-full"
DISK_LOW = "disk-low"
DISK_NEARLY_FULL = "disk-nearly-full"
DISK_SLOW = "disk-slow"
DISK_UNMOUNTED = "disk-unmounted"
DISK_UNWRITABLE = "disk-unwritable"
LOG_DISK_FULL = "log-disk-full"
LOG_COLLECTOR_DOWN = "log-collector-down"
MOUNT_MISSING = "mount-missing"
PATH_BLOCKED = "path-blocked"
PATH_MTU = "path-mtu"
TUNNEL_BLOCKED = "tunnel-blocked"
TUNNEL_MTU = "tunnel-mtu"
LEADER_UNREACHABLE = "leader-unreachable"
CLOCK_OFF = "clock-off"
ADDRESS_GONE = "address-gone"
DEVICE_UNUSABLE = "device-unusable"
DNS_STALE = "dns-stale"
PROXY_MISSING = "proxy-missing"
PROXY_PORT_TAKEN = "proxy-port-taken"
PROXY_FAILED = "proxy-failed"
PROXY_OUTDATED = "proxy-outdated"
CERTIFICATE_REFUSED = "certificate-refused"
SIGNATURE_POLICY = "signature-policy"

LACKING_SPACE = frozenset({DISK_NEARLY_FULL, DISK_LOW, DISK_FULL})
"""The stages of a disk that fills. A disk has one of them at a time."""

EFFECT_RANK_LAST = "rank-last"
EFFECT_EXCLUDE = "exclude"
EFFECT_UNREACHABLE = "unreachable"

_EXCLUDING = frozenset({EFFECT_EXCLUDE, EFFECT_UNREACHABLE})
_NO_ROUTES = frozenset({PROXY_MISSING, PROXY_PORT_TAKEN, PROXY_FAILED})
_SEEN_FROM_BOTH_ENDS = frozenset({PATH_BLOCKED, TUNNEL_BLOCKED})


class ConditionInEffect(NamedTuple):
    """A condition with its node, and with its peer if it has one."""

    node: Node
    condition: NodeCondition
    peer: Node | None

    @property
    def place(self) -> str:
        """The name of the node, or the path: `w1 to w2`."""
        return node_name(self.node) + (f" to {node_name(self.peer)}" if self.peer is not None else "")

    @property
    def words(self) -> str:
        """Cause and remedy."""
        return f"{self.condition.cause}; {self.condition.remedy}"

    @property
    def text(self) -> str:
        """Place, cause and remedy."""
        return f"{self.place}: {self.words}"


def in_effect(nodes: Iterable[Node]) -> list[ConditionInEffect]:
    """List the conditions that count, ordered by place. `nodes` are all nodes of the cluster.

    What a node reported counts only while it is ready, and its peer too. That nothing gets through counts once the peer
    says so as well: a host that has just died does not answer either.
    """
    ready = {node.id: node for node in nodes if node.status.state is NodeState.READY}
    found = [
        ConditionInEffect(node, each, ready.get(each.peer_id))
        for node in ready.values()
        for each in node.description.conditions
        if not each.peer_id or (each.peer_id in ready and _is_confirmed(each, node, ready[each.peer_id]))
    ]
    return sorted(found, key=lambda each: (each.place, each.condition.kind))


def _is_confirmed(condition: NodeCondition, node: Node, peer: Node) -> bool:
    if condition.kind not in _SEEN_FROM_BOTH_ENDS:
        return True
    paths = [(each.kind, each.peer_id) for each in peer.description.conditions if each.peer_id]
    lists_no_more = len(paths) >= limits.node_broken_paths_max
    return (condition.kind, node.id) in paths or lists_no_more


def first_texts(conditions: Sequence[ConditionInEffect]) -> list[str]:
    """Describe the first few conditions, and say where the others are."""
    most = limits.conditions_shown_max
    more = f"nodes have {len(conditions) - most} more conditions; `covey system audit` lists them"
    return [*(each.text for each in conditions[:most]), *([more] if conditions[most:] else [])]


def bounded(conditions: Iterable[NodeCondition]) -> tuple[NodeCondition, ...]:
    """Cut a node's conditions to what managers accept."""
    most = limits.node_condition_chars_max

    def cut(text: str) -> str:
        return "".join(each if each.isprintable() else " " for each in text[:most])

    listed = list(conditions)[: limits.node_conditions_max]
    return tuple(NodeCondition(*map(cut, astuple(each))) for each in listed)


def for_planners(description: NodeDescription) -> NodeDescription:
    """Return a description without what no planner reads: conditions that have no effect, and periodic reports."""
    return replace(
        description,
        conditions=tuple(filter(_has_effect, description.conditions)),
        route_faults=(),
        needs_reboot=False,
        no_room_to_rewrite="",
        audit=AuditSummary(),
        trust=NodeTrust(),
        networking=replace(description.networking, tunnel_keys=(), remarks=(), last_repair=None),
    )


def excluding(node: Node) -> NodeCondition | None:
    """Find a condition because of which a node gets no new tasks."""
    return next((each for each in _effective(node) if each.effect in _EXCLUDING), None)


def is_schedulable(node: Node) -> bool:
    """Tell whether new tasks may go to a node, conditions aside: it is ready, and neither paused nor drained."""
    return node.status.state is NodeState.READY and node.spec.availability is Availability.ACTIVE


def is_ranked_last(node: Node) -> bool:
    """Tell whether other nodes are filled first."""
    return bool(_effective(node))


def is_unreachable(node: Node) -> bool:
    """Tell whether the running tasks of a node get no requests."""
    return any(each.effect == EFFECT_UNREACHABLE for each in _effective(node))


def should_serve_routes(node: Node) -> bool:
    """Tell whether a node offers to serve routes, and the managers let it."""
    return node.description.networking.serves_routes and not node.spec.routes_denied


def why_no_routes(node: Node) -> str:
    """Say why a node does not serve the cluster's routes; empty if it does."""
    if node.spec.routes_denied:
        return "it is not allowed to serve routes; to change that: covey node update --routes allow NODE"
    if not node.description.networking.serves_routes:
        return "it has the setting no-routes"
    found = (each for each in node.description.conditions if each.kind in _NO_ROUTES)
    return next((f"{each.cause}; {each.remedy}" for each in found), "")


def _effective(node: Node) -> Sequence[NodeCondition]:
    """List the conditions that planners act on. They last through an election, in which no node is ready."""
    conditions = node.description.conditions
    if not conditions or node.status.state is NodeState.DOWN:
        return ()
    return [each for each in conditions if _has_effect(each)]


def _has_effect(condition: NodeCondition) -> bool:
    return bool(condition.effect) and not condition.peer_id
