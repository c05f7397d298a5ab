"""Whether this host's data path can protect the traffic between nodes, as its cluster demands."""

# shell: runs the agent's probe of WireGuard

import sys
from pathlib import Path

from covey import limits
from covey.errors import FailedPrecondition, Unavailable
from covey.io import process
from covey.model.networks.encryption import ENCRYPT_COMMAND, PLAIN_COMMAND, TUNNEL, VPN


def is_on_vpn(address: str) -> bool:
    """Tell whether an interface of WireGuard or Tailscale has this address."""
    from agent.network.io import vpn_links  # only for init and join

    return vpn_links.is_on_vpn(address)


async def require_protection(protection: str, address: str, node_id: str, run: Path) -> None:
    """Raise `FailedPrecondition` unless what this host sends from `address` can have the cluster's protection."""
    if protection == VPN and not is_on_vpn(address):
        raise FailedPrecondition(
            f"this host has not joined: the cluster relies on a VPN to encrypt the traffic between nodes, and {address} "
            "is on no interface of WireGuard or Tailscale. Name that interface with --advertise-addr or "
            f"--data-path-addr, or, if the VPN's MTU is 1,360 or more, have the cluster encrypt: `{ENCRYPT_COMMAND}`"
        )
    if protection == TUNNEL and (reason := await _why_no_tunnels(address, node_id, run)):
        raise FailedPrecondition(
            f"this host has not joined, because it cannot encrypt the traffic between nodes: {reason}. "
            f"If a VPN or a network that you trust connects all nodes, you can run `{PLAIN_COMMAND}` instead"
        )


async def _why_no_tunnels(address: str, node_id: str, run: Path) -> str:
    argv = [sys.executable, "-P", "-m", "agent.tunnels", str(run / "trial"), node_id, address]
    done = await process.run(argv, timeout_s=limits.membership_timeout_s / 2)
    if done.code != 0:
        raise Unavailable(f"cannot find out whether this host can encrypt: {done.stderr_tail}")
    return done.stdout.decode()
