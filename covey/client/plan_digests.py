"""Confirms a change for the plan that was shown. The manager plans again, and acts only if the digest is the same.

A digest covers which services stop or change, their target revisions and the risks; not times, task ids or chosen nodes.
"""

import hashlib
import re
from collections.abc import Iterable

from covey.errors import InvalidArgument
from covey.wire.metadata import plan_metadata

from .cluster import ClusterClient
from .views import NodePlan, Plan, PlanAction, StackRollback

_CHARS = 16
_QUANTITY = re.compile(r"\d[\d.,]*")


def plan_digest(plan: Plan | NodePlan | StackRollback) -> str:
    """Return what tells a plan from one that does something else."""
    parts: list[object] = [plan.risk_code]
    if isinstance(plan, Plan):
        parts += _of_service(plan)
    elif isinstance(plan, NodePlan):
        parts += (_texts(plan.warnings), *((each.name, _of_service(each.tasks)) for each in plan.services))
    else:
        parts += (plan.target, plan.skipped, _texts(plan.warnings))
        parts += ((e.name, int(e.action), e.restores, e.changes, _of_service(e.tasks)) for e in plan.steps)
    return hashlib.sha256(repr(parts).encode()).hexdigest()[:_CHARS]


def _of_service(plan: Plan) -> list[object]:
    steps = {(int(each.action), each.revision) for each in plan.steps if each.action is not PlanAction.KEEP}
    return [plan.changes, sorted(steps), _texts(plan.harms)]


def _texts(texts: Iterable[str]) -> list[str]:
    """Ages and sizes in a warning change while somebody reads it."""
    return sorted({_QUANTITY.sub("", each) for each in texts})


def confirming(cluster: ClusterClient, digest: str) -> ClusterClient:
    """Return a client whose changes raise `Conflict` unless their plan still has this digest."""
    if not re.fullmatch(f"[0-9a-f]{{{_CHARS}}}", digest):
        raise InvalidArgument(
            f"{digest[:40]!r} is not the digest of a plan; open the plan, and use its button"
        )
    return ClusterClient(cluster.channel.adding_metadata(plan_metadata(digest)))
