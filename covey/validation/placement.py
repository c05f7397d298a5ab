"""Checks a service's placement: constraints, preferences, platforms and the number of tasks per node."""

import re
from ipaddress import ip_network

from covey import limits
from covey.model.placement import constraint
from covey.model.placement.constraint import Constraint
from covey.model.placement.placement_rules import full_names, rules_text
from covey.model.specs import Placement, PlacementRules, ServiceSpec
from covey.model.states import ServiceModeKind
from covey.model.volume_sharing import EXCLUSIVE, SEPARATE, SHARED
from covey.option import checking

from .errors import check_name, check_unique, invalid, is_word

_SPREAD = re.compile(r"(?:node|engine)\.labels\.[^\s=]+", re.IGNORECASE)


def check_placement(placement: Placement, kind: ServiceModeKind) -> None:
    """Check each setting by itself, and whether they contradict each other."""
    with checking("constraint"):
        _check_constraints(constraint.parse_all(placement.constraints))
    if placement.volume_sharing not in ("", SHARED, SEPARATE, EXCLUSIVE):
        raise invalid(
            "volume-sharing", placement.volume_sharing, "is not known; use shared, separate or exclusive"
        )
    if placement.volume_sharing == SHARED and kind.everywhere:
        problem = "does not apply to a global service, which uses each node's own copy; use separate"
        raise invalid("volume-sharing", SHARED, problem)
    for preference in placement.preferences:
        if not _SPREAD.fullmatch(preference.spread):
            problem = "is not node.labels.NAME or engine.labels.NAME; write it like spread=node.labels.rack"
            raise invalid("placement-pref", preference.spread, problem)
    spreads = [preference.spread for preference in placement.preferences]
    check_unique("placement-pref", spreads, "is given twice; remove one of them")
    most = placement.max_replicas_per_node
    if most and kind.everywhere:
        raise invalid(
            "replicas-max-per-node",
            most,
            "does not apply to global services, which run one task on each node; remove it",
        )
    for platform in placement.platforms:
        if not is_word(platform.os or platform.architecture) or not all(
            is_word(part) for part in (platform.os, platform.architecture) if part
        ):
            text = f"{platform.os}/{platform.architecture}"
            raise invalid("platform", text, "is not a platform; write one like linux/amd64")


def check_rules(spec: ServiceSpec) -> None:
    """Check the rules of `--place`."""
    if (rules := spec.task.placement.rules) is None:
        return
    names = [*rules.near, *rules.away]
    for name in names:
        check_name("place", name)
    check_unique("place", names, "is named twice; name it once, with near or away")
    if problem := _rules_problem(spec, rules, names):
        raise invalid("place", rules_text(rules), problem)


def _rules_problem(spec: ServiceSpec, rules: PlacementRules, names: list[str]) -> str:
    placement, reserved = spec.task.placement, spec.task.resources.reservations
    if not (rules.pack or names) or spec.mode.kind.everywhere:
        return (
            "has no effect here, as a global service or one without rules has no choice of nodes; remove it"
        )
    if len(names) > limits.placement_rules_max:
        return f"names more than {limits.placement_rules_max} services; use labels of nodes and --constraint"
    if any(spec.name in full_names(spec, name) for name in names):
        return "names the service itself; its tasks are spread anyway, and pack keeps them together"
    if rules.pack and placement.preferences:
        return "packs tasks, and --placement-pref spreads them; remove one of the two"
    if rules.pack and not (reserved.nano_cpus or reserved.memory_bytes or placement.max_replicas_per_node):
        return "would put all tasks on one node, which is never full; set --reserve-cpu or --reserve-memory"
    return ""


def _check_constraints(constraints: tuple[Constraint, ...]) -> None:
    """Refuse constraints that no node could ever meet together."""
    required: dict[str, Constraint] = {}
    for each in constraints:
        if not each.equal:
            continue
        first = required.setdefault(each.key, each)
        if not _can_both_hold(first, each):
            raise invalid(
                "constraint", str(each), f"contradicts {str(first)!r}: no node can meet both; remove one"
            )
    for each in constraints:
        wanted = required.get(each.key)
        if wanted is not None and not each.equal and _is_excluded(wanted, each):
            raise invalid(
                "constraint", str(each), f"contradicts {str(wanted)!r}: no node can meet both; remove one"
            )
    excluded = {each.value.lower() for each in constraints if each.key == "node.role" and not each.equal}
    if len(excluded) > 1:
        problem = "excludes every node; remove one of them"
        raise invalid("constraint", "node.role != manager, node.role != worker", problem)


def _can_both_hold(one: Constraint, other: Constraint) -> bool:
    """Tell whether a node can meet two `==` constraints on the same key."""
    if one.key == "node.ip":
        return ip_network(one.value, strict=False).overlaps(ip_network(other.value, strict=False))
    return _value(one) == _value(other)


def _is_excluded(wanted: Constraint, excluded: Constraint) -> bool:
    """Tell whether one constraint (`!=`) excludes every node that meets the other (`==`)."""
    if wanted.key != "node.ip":
        return _value(wanted) == _value(excluded)
    inner, outer = (ip_network(each.value, strict=False) for each in (wanted, excluded))
    if inner.version != outer.version:
        return False
    return inner.network_address in outer and inner.prefixlen >= outer.prefixlen


def _value(constrained: Constraint) -> str:
    """Return a constraint's value in the form in which it is compared."""
    match constrained.key:
        case "node.id":
            return constrained.value
        case "node.platform.arch":
            return constraint.architecture(constrained.value)
        case _:
            return constrained.value.lower()
