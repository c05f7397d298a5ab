"""Stops and restarts the services of a project in the order of `depends_on`, so that clients still find their servers."""

from collections.abc import Sequence
from contextlib import suppress
from functools import partial

from cli.app import run
from cli.wait_for import stop_target, wait_for
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.retry import retry_on_conflict
from covey.client.views import ServiceDetail
from covey.errors import NotFound


def dependents_first(services: Sequence[ServiceDetail]) -> list[list[ServiceDetail]]:
    """Group services so that none depends on one of an earlier group. A cycle, and what it needs, is the last group."""
    groups, left = list[list[ServiceDetail]](), list(services)
    while left:
        needed = {other.service for each in left for other in each.revision.spec.depends_on}
        groups.append([each for each in left if each.service.name not in needed] or left)
        left = [each for each in left if each not in groups[-1]]
    return groups


def stop_in_order(host: Host, groups: Sequence[Sequence[ServiceDetail]]) -> None:
    """Stop each group once the one before has ended. If the wait fails or is interrupted, the rest stops at once."""

    async def stop(services: Sequence[ServiceDetail]) -> list[ServiceDetail]:
        found = list[ServiceDetail]()
        async with connect(host) as cluster:
            for each in services:
                with suppress(NotFound):  # removed meanwhile
                    await retry_on_conflict(partial(cluster.stop_service, each.service.id))
                    found.append(each)
        return found

    left = list(groups)
    try:
        while left:
            stopped = run(partial(stop, left[0]))
            del left[0]
            wait_for(host, [stop_target(each) for each in stopped], quiet=True)
    finally:
        if left:
            run(partial(stop, [each for group in left for each in group]))
