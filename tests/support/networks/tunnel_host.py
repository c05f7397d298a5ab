"""A test host with networks and tunnels, as the agent has them, called line by line on stdin."""

import asyncio
import logging
import sys
from pathlib import Path

import msgspec

from agent.network.netlink_networks import NetlinkNetworks
from agent.network.settings import NetworkSettings
from agent.tunnels.io.devices import IMPLEMENTATIONS
from agent.tunnels.io.tunnelled_networks import TunnelledNetworks
from agent.tunnels.node_tunnels import NodeTunnels, TunnelSettings
from agent.tunnels.tunnels import EncryptedNetwork
from covey import limits
from covey.model.networks.tables import PeerRow
from covey.model.objects import TunnelKey
from tests.support.networks.network_host import Call, perform, serve

OVERLAP_S = 2.0  # tests do not wait as long as nodes do


class TunnelCall(msgspec.Struct):
    method: str
    told: tuple[TunnelKey, ...] | None = None
    peers: tuple[PeerRow, ...] = ()


async def perform_tunnel_call(tunnels: NodeTunnels, call: TunnelCall) -> str:
    """Execute the calls that are specific to tunnels."""
    match call.method:
        case "notes":
            return "\n".join((await tunnels.audit()).notes)
        case "keys":
            return msgspec.json.encode(await tunnels.keys()).decode()
        case "use":
            await tunnels.use(EncryptedNetwork("n", 77, peers=call.peers))
        case _:
            raise AssertionError(call.method)
    return ""


async def main() -> None:
    """Serve calls until stdin ends."""
    directory, node_id, address, cluster_id, why, kind = sys.argv[1:]
    logging.basicConfig(level=logging.INFO, format=f"{node_id} %(message)s")
    run = Path(directory)
    limits.tunnel_overlap_s = OVERLAP_S
    make = None if why else next(each for each in IMPLEMENTATIONS if each.kind == kind)()
    tunnels = NodeTunnels(
        TunnelSettings(cluster_id, node_id, address, run.parent / "state" / "tunnels.json", period_s=0.2),
        make,
        why,
    )
    settings = NetworkSettings(
        run, node_id, address, keeps_client_address=True, tunnel_address=tunnels.address
    )
    networks = TunnelledNetworks(NetlinkNetworks(settings), tunnels)

    async def execute(line: bytes) -> str:
        if msgspec.json.decode(line)["method"] in ("keys", "use", "notes"):
            return await perform_tunnel_call(tunnels, msgspec.json.decode(line, type=TunnelCall))
        return await perform(networks, msgspec.json.decode(line, type=Call))

    await serve(execute)
    await networks.close()


if __name__ == "__main__":
    asyncio.run(main())
