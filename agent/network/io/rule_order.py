"""Keeps the routing rules of the return path before those of a container, so that published ports answer beside a tunnel.

No fixed priority can do that: the kernel puts a rule without one, as wg-quick adds them, before all that are there.
"""

from collections.abc import Collection

from ..state import RoutingRule
from . import dump
from . import rtnetlink as rt
from .netlink import NetlinkChannel


def keep_first(channel: NetlinkChannel, ours: Collection[RoutingRule]) -> None:
    """Move those of our rules that a namespace still has to just before all others. Raises OSError.

    They also move back when others go. Otherwise each new start of a tunnel would use up some priorities.
    """
    found = list(dump.ranked_rules(channel))
    first = min((priority for priority, rule in found if priority and rule not in ours), default=0)
    wanted = max(first - 1, 1)
    for priority, rule in found:
        if rule is not None and rule in ours and priority != wanted:
            adding = [] if (wanted, rule) in found else [rt.routing_rule(rule, priority=wanted)]
            failures = channel.batch(adding) or channel.batch(
                [rt.routing_rule(rule, remove=True, priority=priority)]
            )
            if failures:
                raise OSError(failures[0].number, f"routing rule {priority}: {failures[0]}")
