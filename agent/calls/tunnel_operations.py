"""Tries the tunnels to other nodes before networks depend on them, and confirms a switch of encryption."""

# shell: waits for probes, and for the end of each trial

import asyncio
import logging
from collections.abc import AsyncGenerator, Sequence

from agent.network.desired.facts import (
    NetworkFacts,
    check_mtu,
    encapsulation_overhead,
    is_encrypted,
    is_lan,
    mtu,
)
from agent.network.desired.host import NetworkHostInfo
from agent.paths.path_prober import PathProber
from agent.paths.targets import PathKey, Target
from agent.tunnels.tunnels import EncryptedNetwork, Tunnels
from covey import limits
from covey.errors import CoveyError, Unavailable
from covey.io.waiting import poll_until
from covey.model.networks.encryption import TUNNEL
from covey.model.networks.tables import PeerRow
from covey.model.objects import Network
from covey.v1 import objects_pb2
from covey.v1.encryption_pb2 import TriedTunnels
from covey.v1.node_calls_pb2 import NodeCallResponse
from covey.wire.codec import from_message, to_message

from .received_call import Operations, ReceivedCall

_CHECK_S = 0.05
_NO_VNI = 0  # the guard drops the plain packets of each VNI that it is given

_log = logging.getLogger(__name__)


class TunnelOperations:
    """A trial's tunnels stay between its calls, and for a while after the last one if no manager ends it."""

    def __init__(self, tunnels: Tunnels, prober: PathProber) -> None:
        self._tunnels, self._prober, self._facts = tunnels, prober, prober.facts
        self._expiries: dict[str, asyncio.Task[None]] = {}  # by trial

    def operations(self) -> Operations:
        """List the operations."""
        return {"try_tunnels": self.try_tunnels, "await_switch": self.await_switch}

    async def try_tunnels(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Build tunnels to the peers, and probe them if asked. Send this node's keys, and the paths that are broken."""
        asked = call.request.try_tunnels
        if (facts := self._facts()) is None:
            raise Unavailable("its agent is still starting; try again")
        networks = [from_message(each, Network) for each in asked.networks]
        peers = tuple(from_message(each, PeerRow) for each in asked.peers)
        if (expiry := self._expiries.pop(asked.trial_id, None)) is not None:
            expiry.cancel()
        if peers:
            self._expiries[asked.trial_id] = asyncio.create_task(self._expire(asked.trial_id), name="trial")
            await self._tunnels.use(EncryptedNetwork(asked.trial_id, _NO_VNI, peers=peers))
            self._prober.trial_vtep = self._tunnels.address
        else:
            await self._end(asked.trial_id)
        for network in networks:
            check_mtu(network, facts.host)
        broken = await self._prober.try_paths(_paths(facts.host, networks, peers)) if asked.probe else ()
        yield NodeCallResponse(
            tried_tunnels=TriedTunnels(
                keys=[to_message(each, objects_pb2.TunnelKey) for each in await self._tunnels.keys()],
                broken_paths=[to_message(each, objects_pb2.NodeCondition) for each in broken],
            )
        )

    async def _end(self, trial_id: str) -> None:
        if not self._expiries:
            self._prober.trial_vtep = ""
        await self._tunnels.drop(trial_id)

    async def _expire(self, trial_id: str) -> None:
        await asyncio.sleep(limits.tunnel_trial_s)
        del self._expiries[trial_id]
        try:
            await self._end(trial_id)
        except CoveyError as error:
            _log.warning("cannot remove the tunnels of a trial, trying again: %s", error)

    async def await_switch(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Respond once this node's networks follow the cluster's new setting."""

        async def has_switched() -> bool:
            facts = self._facts()
            return facts is not None and _has_switched(facts, encrypts=call.request.await_switch.encrypt)

        if not await poll_until(has_switched, _CHECK_S, limits.encryption_switch_s):
            raise Unavailable("its networks have not switched yet")
        yield NodeCallResponse(data=b"")


def _paths(
    host: NetworkHostInfo, networks: Sequence[Network], peers: Sequence[PeerRow]
) -> dict[PathKey, Target]:
    """The paths through the tunnels, with the largest packets that a network sends."""
    if not networks:
        return {}
    largest = max(networks, key=lambda each: mtu(each, host))
    about = mtu(largest, host), largest.spec.name, encapsulation_overhead(largest)
    others = (each for each in peers if each.node_id != host.node_id)
    return {PathKey(each.node_id, encrypted=True): Target(each.tunnel_address, *about) for each in others}


def _has_switched(facts: NetworkFacts, *, encrypts: bool) -> bool:
    """A network and its table arrive apart, so both are looked at."""
    for network in (each for each in facts.networks.values() if not is_lan(each)):
        table = facts.tables.get(network.id)
        is_current = is_encrypted(network) if encrypts else network.protection != TUNNEL
        if not is_current or (table and table.endpoints and bool(table.peers) != is_encrypted(network)):
            return False
    return True
