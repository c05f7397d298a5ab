"""Routes whose requests fail, as nodes report them. Pure.

Such a fault is of the route, not of the node that has seen it. So it is no condition: it has no effect on tasks, takes
none of the few places for conditions, and raises no alert for each node.
"""

from collections.abc import Iterable
from enum import StrEnum

from covey import limits
from covey.model.objects import RouteFault


class RouteFaultReason(StrEnum):
    """Why the requests for a route fail, the most telling first. A fault may also have one of a later release."""

    REFUSED = "refused"
    """Its tasks refuse connections to the port."""
    NO_ANSWER = "no-answer"
    """Connections to its tasks time out, or find no path."""
    ERRORS = "errors"
    """Its tasks take connections, but most requests end with a status of 500 or more."""


def first_faults(faults: Iterable[RouteFault]) -> tuple[RouteFault, ...]:
    """Return as many as a node may report. They count towards the size of its description."""
    room, kept = limits.node_route_faults_chars_max, list[RouteFault]()
    for each in faults:
        if (size := len(each.route) + len(each.reason) + 12) <= room:
            room -= size
            kept.append(each)
    return tuple(kept)
