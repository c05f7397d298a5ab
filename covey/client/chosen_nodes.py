"""The nodes that an operation on volumes is for."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self

from covey import limits
from covey.model.objects import Node
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.channel import Channel

from .cluster import ClusterClient
from .stored_volumes import read_volumes
from .volume_copies import VolumeCopies
from .volumes import NodeAnswers, ask_nodes, find_volumes


@dataclass(frozen=True, slots=True)
class ChosenNodes:
    """The manager, and the nodes that the user means."""

    channel: Channel
    nodes: Sequence[Node]

    @classmethod
    async def of(cls, cluster: ClusterClient, nodes: Sequence[Node] | None) -> Self:
        """Choose these nodes; with None, all."""
        return cls(cluster.channel, await cluster.nodes() if nodes is None else nodes)

    async def ask(
        self, request: NodeCallRequest, timeout_s: float = limits.volume_node_answer_s
    ) -> NodeAnswers:
        """Ask the nodes. Raises the error if there is only one node, and it has one."""
        return checked(await ask_nodes(self.channel, self.nodes, request, timeout_s))

    async def copies(self, name: str = "", *, sizes: bool = False) -> VolumeCopies:
        """Return the volumes of the nodes with what the managers know of them, even if no node answers."""
        cluster = ClusterClient(self.channel)
        answers = await find_volumes(self.channel, self.nodes, name, sizes=sizes)
        return VolumeCopies(answers, await read_volumes(cluster, name), await bound_slots(cluster, name))


async def bound_slots(cluster: ClusterClient, name: str = "") -> dict[tuple[str, str], tuple[str, ...]]:
    """Name the slots that get each volume, like `db.1`, by its node and name. Bindings do not tell their numbers."""
    return {
        (each.node_id, each.name): tuple(f"{claim.service}.{claim.slot}" for claim in each.claims)
        for each in await cluster.list_volume_locations(name)
    }


def checked(found: NodeAnswers) -> NodeAnswers:
    """Raise the error of a node if none has answered."""
    if found.problems and not found.answers:
        raise found.problems[0][1]
    return found
