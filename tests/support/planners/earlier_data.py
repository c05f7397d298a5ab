"""Makes today's objects look as an earlier release has stored or sent them."""

from typing import TypeVar

from msgspec import Struct

from covey import feature_level
from covey.model.objects import KINDS, Cluster, Node, Object
from covey.option import Option, fields_of
from manager.store.draft import Draft
from tests.support.planners.planner_cluster import PlannerCluster

S = TypeVar("S", bound=Struct)


def _is_later(option: Option) -> bool:
    return option.since > 1 or bool(option.members_since)


def as_of_level(value: S, level: int) -> S:
    """Return a value without the fields that a level did not have."""
    return feature_level._reset(value, fields_of(type(value), _is_later), level)


def upgrade_from(cluster: PlannerCluster, level: int) -> None:
    """Leave only what managers of a level have stored, and let a leader of today take over."""

    def forget(draft: Draft) -> None:
        found: list[Object] = [each for kind in KINDS for each in draft.all(kind)]
        for each in found:
            if feature_level.KINDS_SINCE.get(type(each), 1) > level:
                draft.delete(type(each), each.id)
            elif not isinstance(each, Cluster | Node):
                draft.put(as_of_level(each, level))

    cluster.write(forget)
    cluster.new_leader()
