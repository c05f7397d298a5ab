"""Serves the switch of encryption, and the check of a new node's tunnels."""

# shell: serves requests, and calls nodes

import asyncio
import logging
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from functools import partial
from random import Random

from covey.errors import Conflict, CoveyError, FailedPrecondition, NotFound, NotLeader, Refused, Unavailable
from covey.feature_level import ENCRYPTION_SWITCH
from covey.ids import new_id
from covey.model.names import node_name
from covey.model.networks.encryption import cannot_encrypt
from covey.model.objects import Network, Node
from covey.model.states import NodeState
from covey.v1 import encryption_pb2 as pb
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.version_gate import older, require
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import EncryptionService
from manager.control.networks.encryption import (
    is_vpn_unnoticed,
    networks_when_encrypted,
    require_able_nodes,
    set_protection,
)
from manager.dispatcher.call_node import CallNode
from manager.store.draft import Draft
from manager.store.lookup import get_cluster, is_single_node
from manager.store.store import Store

from .tunnel_trial import TunnelTrial, call_nodes

VPN_CHECK_S = 2.0
CHECKED_PEERS_MAX = 16  # of a new node: its firewall shows with any of them

log = logging.getLogger(__name__)


class EncryptionServer:
    """Serves `covey.v1.Encryption` on the leader."""

    def __init__(
        self,
        store: Store,
        call_node: CallNode,
        rng: Random,
    ) -> None:
        self._store, self._call_node, self._rng = store, call_node, rng

    def bindings(self) -> list[BoundMethod]:
        """List the methods this serves."""
        return [
            bind(EncryptionService.set_encryption, self._set_encryption),
            bind(EncryptionService.check_tunnels, self._check_tunnels),
        ]

    async def notice_vpn(self) -> None:
        """Give a cluster of an earlier release the setting of a new one, if all its nodes are on a VPN."""

        def notice(draft: Draft) -> None:
            if is_vpn_unnoticed(draft):
                set_protection(draft, encrypts=False, over_vpn=True)

        while get_cluster(self._store).spec.encrypt_networks is None:
            try:
                if is_vpn_unnoticed(self._store):
                    await self._store.update(notice)
                    log.info("all nodes are on a VPN: overlay networks use only that from now on")
            except (NotLeader, Refused, Unavailable) as error:
                log.warning("cannot store that all nodes are on a VPN, trying again: %s", error)
            await asyncio.sleep(VPN_CHECK_S)

    async def _set_encryption(
        self, request: pb.SetEncryptionRequest, caller: Caller
    ) -> AsyncIterator[pb.SetEncryptionResponse]:
        await self._store.barrier()
        is_encrypted = bool(get_cluster(self._store).spec.encrypt_networks)
        if request.encrypt != is_encrypted:
            require(self._store, ENCRYPTION_SWITCH)
        if request.encrypt and not is_encrypted:
            late = await self._encrypt()
        else:
            await self._store.update(partial(set_protection, encrypts=request.encrypt))
            late = await self._await_nodes(encrypts=request.encrypt)
        yield pb.SetEncryptionResponse(late_nodes=late)

    async def _encrypt(self) -> list[str]:
        nodes, networks = list(self._store.all(Node)), networks_when_encrypted(self._store)

        def switch(draft: Draft) -> None:
            if _ids(draft.all(Node), networks_when_encrypted(draft)) - _ids(nodes, networks):
                raise Conflict("a node or a network was added meanwhile, so nothing was changed; try again")
            set_protection(draft, encrypts=True)

        try:
            require_able_nodes(nodes)
            async with self._trial({node.id: nodes for node in nodes}) as trial:
                await trial.run(networks)
                await self._store.update(switch)
                return await self._await_nodes(encrypts=True)
        except FailedPrecondition as error:
            raise FailedPrecondition(f"the networks stay plain, and nothing was changed: {error}") from error

    async def _await_nodes(self, *, encrypts: bool) -> list[str]:
        """Wait until the nodes' networks follow the setting. Returns the names of those that do not confirm it."""
        nodes = [] if is_single_node(self._store) else list(self._store.all(Node))
        confirm = NodeCallRequest(await_switch=pb.AwaitSwitch(encrypt=encrypts))
        asked = {each.id: confirm for each in nodes if not older(ENCRYPTION_SWITCH, [each])}
        answers = await call_nodes(self._call_node, asked)
        return sorted(node_name(each) for each in nodes if isinstance(answers.get(each.id), CoveyError))

    def _trial(self, peers: Mapping[str, Sequence[Node]]) -> TunnelTrial:
        return TunnelTrial(self._call_node, get_cluster(self._store), new_id(self._rng), peers)

    async def _check_tunnels(
        self, request: pb.CheckTunnelsRequest, caller: Caller
    ) -> AsyncIterator[pb.CheckTunnelsResponse]:
        await self._store.barrier()
        if (node := self._store.get(Node, request.node_id)) is None:
            raise NotFound(f"there is no node {request.node_id!r}; `covey node ls` lists them")
        ready = [each for each in self._store.all(Node) if _takes_trials(each)]
        others = sorted(
            (each for each in ready if each.id != node.id), key=lambda each: each.meta.created_at_ns
        )
        if others := others[:CHECKED_PEERS_MAX]:
            require_able_nodes([node, *others])
        if others and _takes_trials(node):
            peers = {node.id: [node, *others]} | {each.id: [each, node] for each in others}
            async with self._trial(peers) as trial:
                await trial.run([each for each in networks_when_encrypted(self._store) if each.spec.ingress])
        yield pb.CheckTunnelsResponse()


def _ids(nodes: Iterable[Node], networks: Iterable[Network]) -> set[str]:
    return {each.id for each in nodes} | {each.id for each in networks}


def _takes_trials(node: Node) -> bool:
    is_ready = node.status.state is NodeState.READY
    return is_ready and not cannot_encrypt(node) and not older(ENCRYPTION_SWITCH, [node])
