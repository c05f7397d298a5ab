"""Removes a stack, for `stack rm` and `compose down`."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import aclosing, suppress
from functools import partial

from cli.app import for_each, print_warnings
from cli.show.service_convergence import unconfirmed_stops
from cli.undo import preview_removal, undo_note
from cli.wait_for import stop_target
from covey.client.cluster import ClusterClient
from covey.client.views import ServiceDetail
from covey.errors import FailedPrecondition, NotFound
from covey.model.routing.access import access_of
from covey.model.stacks import stack_of
from covey.model.states import FileKind
from covey.wording.text import enum_text

from .leaving_networks import wait_for_networks


async def remove_stack(cluster: ClusterClient, name: str, *, wait: bool) -> bool:
    """Remove everything that belongs to a stack, and print it. Returns whether there was anything.

    Services go first, because they use the rest. What other services use stays, with an error.
    """

    warned = set[str]()

    def warn(warnings: Sequence[str]) -> None:
        print_warnings([each for each in warnings if each not in warned])
        warned.update(warnings)

    async def remove_service(service_id: str) -> None:
        await cluster.remove_service(service_id, warn=warn)
        trashed.extend(previews[service_id])

    removals = dict[str, Callable[[], Awaitable[None]]]()
    services = [item for item in await cluster.services() if stack_of(item.revision.spec.labels) == name]
    # Those with limits go last, so that none of the others gets their requests for a moment.
    for item in sorted(services, key=lambda item: (any(access_of(item.revision.spec)), item.service.name)):
        removals[f"service {item.service.name}"] = partial(remove_service, item.service.id)
    for kind in FileKind:
        for file in await cluster.files(kind):
            if stack_of(file.spec.labels) == name:
                removals[f"{enum_text(kind)} {file.spec.name}"] = partial(cluster.remove_file, file.id)
    networks = [item for item in await cluster.networks() if stack_of(item.spec.labels) == name]
    for network in networks:
        removals[f"network {network.spec.name}"] = partial(cluster.remove_network, network.id)

    async def remove(what: str) -> str:
        await removals[what]()
        return f"Removing {what}"

    ids = [item.service.id for item in services]
    previews = dict(
        zip(ids, await asyncio.gather(*(preview_removal(cluster, id) for id in ids)), strict=True)
    )
    with undo_note() as trashed:
        await for_each(removals, remove)
    if wait:
        warn(await _wait_removed(cluster, name, services))
        await wait_for_networks(cluster, {network.spec.name for network in networks})
    return bool(removals)


async def _wait_removed(cluster: ClusterClient, name: str, services: Sequence[ServiceDetail]) -> list[str]:
    """Wait until the tasks of removed services have ended. Returns warnings for those on nodes that are down."""

    async def watch(service_id: str) -> list[str]:
        left = list[str]()
        with suppress(NotFound):
            async with aclosing(cluster.watch_service(service_id)) as moments:
                async for moment in moments:
                    left = unconfirmed_stops(moment)
        return left

    timeout_s = max((stop_target(item).timeout_s for item in services), default=0)
    try:
        async with asyncio.timeout(timeout_s):
            found = await asyncio.gather(*(watch(item.service.id) for item in services))
    except TimeoutError:
        raise FailedPrecondition(
            f"tasks of {name} have not ended after {timeout_s:.0f} s; they end in the background, and `covey node ps` "
            "shows where they are"
        ) from None
    return [warning for warnings in found for warning in warnings]
