"""Has nodes build tunnels to each other, and send full-size VXLAN packets through them."""

# shell: calls nodes

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from typing import Self

from msgspec.structs import replace

from covey import limits
from covey.errors import CoveyError, FailedPrecondition, Unavailable
from covey.model.names import listed, node_name
from covey.model.networks.tables import PeerRow
from covey.model.networks.tunnels import wrong_with
from covey.model.nodes.conditions import ConditionInEffect
from covey.model.objects import Cluster, Network, Node, NodeCondition, TunnelKey
from covey.v1 import encryption_pb2 as pb
from covey.v1 import objects_pb2, tables_pb2
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.wire.codec import from_message, to_message
from manager.dispatcher.call_node import CallNode, last_response
from manager.dispatcher.network_table import peer_row


class TunnelTrial:
    """`peers` has, for each node, itself and the nodes that it is to reach. The tunnels go when the block ends.

    A node that is not told of the end removes them by itself after a while.
    """

    def __init__(
        self, call_node: CallNode, cluster: Cluster, id: str, peers: Mapping[str, Sequence[Node]]
    ) -> None:
        self._call_node, self._id, self._peers = call_node, id, peers
        self._nodes = {
            node_id: next(each for each in found if each.id == node_id) for node_id, found in peers.items()
        }
        self._rows = {node_id: peer_row(cluster, node) for node_id, node in self._nodes.items()}

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is not asyncio.CancelledError:
            end = NodeCallRequest(try_tunnels=pb.TryTunnels(trial_id=self._id))
            await call_nodes(self._call_node, dict.fromkeys(self._nodes, end))

    async def run(self, networks: Sequence[Network]) -> None:
        """Raise `FailedPrecondition` unless the packets of these networks fit each node, and pass each tunnel."""
        for node_id, answer in (await self._step(networks)).items():  # each node makes its key
            self._rows[node_id] = _with_keys(self._rows[node_id], answer, self._nodes[node_id])
        await self._step(networks)  # and learns those of the others
        _refuse(_broken_paths(await self._step(networks, probe=True), self._nodes))

    async def _step(self, networks: Sequence[Network], *, probe: bool = False) -> dict[str, pb.TriedTunnels]:
        rows = {node_id: to_message(row, tables_pb2.PeerRow) for node_id, row in self._rows.items()}
        sent_networks = [to_message(each, objects_pb2.Network) for each in networks]

        def request(peers: Sequence[Node]) -> NodeCallRequest:
            sent = [rows[each.id] for each in peers] if len(peers) > 1 else []  # one node needs no tunnel
            asked = pb.TryTunnels(trial_id=self._id, peers=sent, networks=sent_networks, probe=probe)
            return NodeCallRequest(try_tunnels=asked)

        answers = await call_nodes(self._call_node, {id: request(each) for id, each in self._peers.items()})
        errors = {id: each for id, each in answers.items() if isinstance(each, CoveyError)}
        _refuse(f"{node_name(self._nodes[id])}: {error}" for id, error in errors.items())
        return {id: each.tried_tunnels for id, each in answers.items() if not isinstance(each, CoveyError)}


async def call_nodes(
    call_node: CallNode, requests: Mapping[str, NodeCallRequest]
) -> dict[str, NodeCallResponse | CoveyError]:
    """Call nodes at the same time, by id; return the response of each, or its error."""

    async def call(node_id: str, request: NodeCallRequest) -> NodeCallResponse | CoveyError:
        addressed = NodeCallRequest(node_id=node_id)
        addressed.MergeFrom(request)
        try:
            async with asyncio.timeout(limits.tunnel_trial_s):
                return await last_response(call_node, addressed)
        except TimeoutError:
            return Unavailable(f"it has not answered within {limits.tunnel_trial_s:g} s; see its agent's log")
        except CoveyError as error:
            return error

    answers = await asyncio.gather(*(call(*each) for each in requests.items()))
    return dict(zip(requests, answers, strict=True))


def _with_keys(row: PeerRow, answer: pb.TriedTunnels, node: Node) -> PeerRow:
    keys = tuple(from_message(each, TunnelKey) for each in answer.keys)
    if wrong := wrong_with(keys):
        raise FailedPrecondition(f"{node_name(node)}: {wrong}")
    return replace(row, keys=keys)


def _broken_paths(answers: Mapping[str, pb.TriedTunnels], nodes: Mapping[str, Node]) -> Iterable[str]:
    """Describe them; those with the same cause and remedy together, and each pair of nodes once."""
    places = dict[str, dict[frozenset[str], str]]()
    for id, answer in answers.items():
        for condition in (from_message(each, NodeCondition) for each in answer.broken_paths):
            found = ConditionInEffect(nodes[id], condition, nodes.get(condition.peer_id))
            places.setdefault(found.words, {}).setdefault(frozenset((id, condition.peer_id)), found.place)
    return (f"{listed(sorted(each.values()))}: {words}" for words, each in places.items())


def _refuse(faults: Iterable[str]) -> None:
    if found := sorted(faults):
        most = limits.conditions_shown_max
        raise FailedPrecondition(
            ". ".join([*found[:most], *([f"And {len(found) - most} more"] if found[most:] else [])])
        )
