"""Finds the nodes that `--node` of a command about volumes names."""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

from covey.client.chosen_nodes import ChosenNodes
from covey.client.cluster import ClusterClient
from covey.client.host import Host
from covey.client.manager_connection import open_manager
from covey.model.objects import Node

from .nodes import find_node


@asynccontextmanager
async def choose_nodes(host: Host, names: Sequence[str]) -> AsyncIterator[ChosenNodes]:
    """Connect to the manager, and find the nodes with these names; without names, all."""
    async with connect_for_nodes(host, names) as (cluster, nodes):
        yield await ChosenNodes.of(cluster, nodes)


@asynccontextmanager
async def connect_for_nodes(
    host: Host, names: Sequence[str]
) -> AsyncIterator[tuple[ClusterClient, Sequence[Node] | None]]:
    """Yield the first arguments of an operation of the client: the manager, and the named nodes or None for all."""
    async with open_manager(host) as channel:
        cluster = ClusterClient(channel)
        found = {each.id: each for each in [await find_node(cluster, host, name) for name in names]}
        yield cluster, list(found.values()) or None
