"""The nodes that an operation on volumes is for."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self

from covey import limits
from covey.model.objects import Node, VolumeLocation
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.channel import Channel

from .cluster import ClusterClient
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

    async def locations(self, name: str = "") -> Sequence[VolumeLocation]:
        """Return what the managers know of the volumes of all nodes."""
        return await ClusterClient(self.channel).list_volume_locations(name)

    async def copies(self, name: str = "", *, sizes: bool = False) -> VolumeCopies:
        """Return the volumes of the nodes with what the managers know of them, even if no node answers."""
        answers = await find_volumes(self.channel, self.nodes, name, sizes=sizes)
        locations = await self.locations(name)
        moves = any(each.move for each in locations)
        return VolumeCopies(
            answers, locations, await ClusterClient(self.channel).nodes() if moves else self.nodes
        )


def checked(found: NodeAnswers) -> NodeAnswers:
    """Raise the error of a node if none has answered."""
    if found.problems and not found.answers:
        raise found.problems[0][1]
    return found
