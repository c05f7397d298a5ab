"""Finds out what the swarm has and runs now, as an import begins."""

import asyncio
from collections.abc import Mapping
from typing import NamedTuple

from covey.errors import CoveyError, FailedPrecondition

from ..exported import Json, SwarmExport, SwarmNode
from ..history import ENDED
from ..inventory import Inventory, node_names
from ..start_rule import SwarmActivity
from .docker_api import DockerApi
from .secret_reader import is_reader
from .source_host import SourceHost


class _Answers(NamedTuple):
    services: list[Json]
    tasks: list[Json]
    nodes: list[Json]
    uses_sudo: bool


async def find_activity(export: SwarmExport, hosts: Mapping[str, SourceHost]) -> SwarmActivity:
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
        is_over = task["DesiredState"] in ("shutdown", "remove") and (not node_id or node_id in off)
        if task.get("ServiceID") in names and task["Status"]["State"] not in ENDED and not is_over:
            running.add(names[task["ServiceID"]])
    named = node_names(nodes) | {id: each.node.name for id, each in by_id.items()}
    inventory = Inventory([SwarmNode(*each) for each in named.items()], {}, tasks)
    return SwarmActivity(
        frozenset(running),
        services={names[each["ID"]]: inventory.placed(each) for each in services if not is_reader(each)},
        down=frozenset(named[id] for id in down),
        drained=frozenset(named[each["ID"]] for each in nodes if each["Spec"]["Availability"] != "active"),
        uses_sudo=uses_sudo,
    )


def _read(export: SwarmExport) -> _Answers:
    if not export.address:
        raise FailedPrecondition(f"the export was made on {export.machine}, by a socket of that machine")
    with DockerApi(export.address) as docker:
        if docker.ask("/swarm")["ID"] != export.swarm_id:
            raise FailedPrecondition(f"Docker at {export.address} is of another cluster than the export")
        return _Answers(docker.ask("/services"), docker.ask("/tasks"), docker.ask("/nodes"), docker.uses_sudo)


async def _may_run_containers(host: SourceHost) -> bool:
    try:
        return await host.runs_containers()
    except FailedPrecondition:
        return True
