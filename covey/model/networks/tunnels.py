"""What managers and agents both need to know about the tunnels of encrypted networks: addresses and keys."""

import binascii
from base64 import b64decode
from hashlib import blake2b
from ipaddress import IPv6Address, IPv6Network

from covey.model.objects import TunnelKey

_KEY_BYTES = 32  # of Curve25519 (RFC 7748)
_GENERATIONS = 2  # a node has keys of this many generations


def tunnel_prefix(cluster_id: str) -> IPv6Network:
    """Return the cluster's own /48 of unique local addresses (RFC 4193), whose 40 random bits come from its id."""
    own = blake2b(cluster_id.encode(), digest_size=5, person=b"covey tunnels").digest()
    return IPv6Network((b"\xfd" + own + bytes(10), 48))


def tunnel_address(cluster_id: str, node_id: str) -> str:
    """Return a node's address in this prefix. Its 64 bits come from the node's id, so it is neither allocated nor stored.

    With 10,000 nodes, two have the same address in one of 10^11 clusters.
    """
    host = blake2b(node_id.encode(), digest_size=8, person=b"covey tunnels").digest()
    return str(IPv6Address(tunnel_prefix(cluster_id).network_address.packed[:8] + host))


def wrong_with(keys: tuple[TunnelKey, ...]) -> str:
    """Return what is wrong with the keys of a node, if anything. All other nodes pass them to WireGuard."""
    if len({key.generation for key in keys}) < len(keys) or len(keys) > _GENERATIONS:
        return f"a node has tunnel keys of {_GENERATIONS} generations at most, one of each"
    for key in keys:
        if not 0 < key.port < 1 << 16:
            return f"{key.port} is not a valid tunnel port"
        if not _is_key(key.public_key):
            return f"{key.public_key[:64]!r} is not a tunnel key of {_KEY_BYTES} bytes in base64"
    return ""


def _is_key(text: str) -> bool:
    try:
        return len(b64decode(text, validate=True)) == _KEY_BYTES
    except (binascii.Error, ValueError):
        return False
