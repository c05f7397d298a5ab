"""Finds out what the swarm has and runs now, as an import begins."""

import asyncio
from collections.abc import Callable, Collection, Mapping
from functools import cache
from typing import NamedTuple

from msgspec.structs import replace

from covey.errors import CoveyError, FailedPrecondition

from ..exported import Json, SwarmExport, SwarmNode, SwarmService
from ..history import ENDED
from ..inventory import Inventory, node_names, running_images
from ..start_rule import SwarmActivity
from .docker_api import DockerApi
from .secret_reader import is_reader
from .source_host import SourceHost


class _Answers(NamedTuple):
    services: list[Json]
    tasks: list[Json]
    nodes: list[Json]
    uses_sudo: bool


async def find_activity(
    export: SwarmExport, hosts: Mapping[str, SourceHost], warn: Callable[[str], None]
) -> SwarmActivity:
    """Ask a manager. If none answers, or a node is down, ask the hosts themselves whether they have containers."""
    try:
        services, tasks, nodes, uses_sudo = await asyncio.to_thread(_read, export)
    except CoveyError as error:
        for host in hosts.values():
            if await _may_run_containers(host):
                return SwarmActivity(unknown=f"{error}; name a manager with --from")
        return SwarmActivity(is_off=True)
    names = {each["ID"]: each["Spec"]["Name"] for each in services}
    by_id = {each.node.id: each for each in hosts.values()}
    down = {each["ID"] for each in nodes if each["Status"]["State"] != "ready"}
    off = {id for id in down & by_id.keys() if not await _may_run_containers(by_id[id])}
    running = set[str]()
    for task in tasks:
        node_id = task.get("NodeID", "")
        # A task on a node that is down keeps its last reported state. It counts as ended only if it was told to stop,
        # and either its host runs no containers or it never had a node.
        is_over = task["DesiredState"] in ("shutdown", "remove") and (not node_id or node_id in off)
        if task.get("ServiceID") in names and task["Status"]["State"] not in ENDED and not is_over:
            running.add(names[task["ServiceID"]])
    named = node_names(nodes) | {id: each.node.name for id, each in by_id.items()}
    inventory = Inventory([SwarmNode(*each) for each in named.items()], {}, tasks)
    live = {names[each["ID"]]: inventory.from_manager(each) for each in services if not is_reader(each)}
    await asyncio.to_thread(_add_images, export, live, running, warn)
    return SwarmActivity(
        frozenset(running),
        services=live,
        down=frozenset(named[id] for id in down),
        removed=frozenset(named[id] for id in by_id.keys() - {each["ID"] for each in nodes}),
        drained=frozenset(named[each["ID"]] for each in nodes if each["Spec"]["Availability"] != "active"),
        uses_sudo=uses_sudo,
    )


def _add_images(
    export: SwarmExport, live: dict[str, SwarmService], running: Collection[str], warn: Callable[[str], None]
) -> None:
    """Set `last_run.image` in `live` for the running services whose spec has only a tag, by asking their nodes.

    A task that has restarted since the export may run a newer image of that tag than the export has found.
    """
    addresses = {each.name: each.address for each in export.nodes}

    @cache
    def containers(node: str) -> list[Json]:
        try:
            with DockerApi(addresses[node]) as docker:
                return list(docker.ask("/containers/json"))
        except CoveyError as error:
            warn(f"it is not known which images run on {node} now: {error}")
            return []

    for exported in (each for each in export.services if each.unpinned_image and each.name in running):
        service = live[exported.name]
        if service.last_run.index > exported.last_run.index:
            asked = (containers(node) for node in service.nodes if addresses.get(node))
            found = [image for each in asked for image in running_images(each, service.name)]
            image = exported.unpinned_image if exported.unpinned_image in found else next(iter(found), "")
            live[service.name] = replace(service, last_run=replace(service.last_run, image=image))


def _read(export: SwarmExport) -> _Answers:
    if not export.address:
        raise FailedPrecondition(f"the export was made on {export.machine}, by a socket of that machine")
    with DockerApi(export.address) as docker:
        if docker.ask("/swarm")["ID"] != export.swarm_id:
            raise FailedPrecondition(
                f"Docker at {export.address} belongs to a different cluster from the export"
            )
        return _Answers(docker.ask("/services"), docker.ask("/tasks"), docker.ask("/nodes"), docker.uses_sudo)


async def _may_run_containers(host: SourceHost) -> bool:
    try:
        return await host.runs_containers()
    except FailedPrecondition:
        return True
